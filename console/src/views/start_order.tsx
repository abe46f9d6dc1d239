/** Draws what the workloads of a namespace need before they start. An arrow leads to the object that comes later. */

import { useAnswer } from "../api/hooks";
import { request } from "../api/session";
import { useCluster } from "../cluster";
import { linkToObject } from "../route";
import type { Tone } from "../tone";
import { Failure, Loading, Panel } from "../ui/parts";
import "./start_order.css";

const [WIDTH, HEIGHT, GAP_X, GAP_Y] = [184, 68, 44, 20];

interface Box {
  target: string;
  group_resource: string;
  name: string;
  text: string;
  tone: Tone;
}

interface Arrow {
  start: string;
  end: string;
}

interface Point {
  x: number;
  y: number;
}

interface Drawing {
  namespace: string;
  boxes: Box[];
  arrows: Arrow[];
}

/** Returns the column of each box: one after the last box that it depends on. An arrow that closes a cycle is ignored. */
function findColumns(targets: string[], arrows: Arrow[]): Map<string, number> {
  const columns = new Map<string, number>();
  function visit(target: string): number {
    if (!columns.has(target)) {
      columns.set(target, -1);
      const before = arrows.filter(({ end }) => end === target).map(({ start }) => visit(start));
      columns.set(target, Math.max(-1, ...before) + 1);
    }
    return columns.get(target)!;
  }
  targets.forEach(visit);
  return columns;
}

/** Returns the upper left corner of each box. Groups of boxes that no arrow connects get separate rows. */
function placeBoxes(columns: Map<string, number>, arrows: Arrow[]): Map<string, Point> {
  const places = new Map<string, Point>();
  let firstRow = 0;
  for (const first of columns.keys()) {
    if (places.has(first)) continue;
    const group = new Set([first]);
    const counts = new Map<number, number>();
    for (const target of group) {
      for (const { start, end } of arrows) if (start === target || end === target) group.add(start).add(end);
      const column = columns.get(target)!;
      const row = counts.get(column) ?? 0;
      counts.set(column, row + 1);
      places.set(target, { x: column * (WIDTH + GAP_X), y: GAP_Y + (firstRow + row) * (HEIGHT + GAP_Y) });
    }
    firstRow += Math.max(...counts.values());
  }
  return places;
}

export function StartOrder() {
  const { namespace } = useCluster();
  return <Drawings key={namespace} namespace={namespace} />;
}

function Drawings({ namespace }: { namespace: string }) {
  // The answer joins many types, so the page asks again instead of watching each of them.
  const { answer, error } = useAnswer<{ drawings: Drawing[] }>(() => request(`/console/needs?${new URLSearchParams({ namespace })}`), [], true);
  const drawings = answer?.drawings;
  return (
    <>
      <div class="heading">
        <h1>Start order</h1>
      </div>
      {error ? <Failure message={error.message} /> : !drawings && <Loading />}
      {drawings?.length === 0 && (
        <p class="panel quiet empty">
          No workload waits for another one. An annotation declares that:{" "}
          <code>k8sfromscratch.io/needs: service/db, job/migration</code>
        </p>
      )}
      {drawings?.map((drawing) => (
        <Panel key={drawing.namespace} title={`Namespace ${drawing.namespace}`}>
          <Graph {...drawing} />
        </Panel>
      ))}
    </>
  );
}

function Graph({ namespace, boxes, arrows }: Drawing) {
  const columns = findColumns(boxes.map(({ target }) => target), arrows);
  const places = placeBoxes(columns, arrows);
  const width = Math.max(...[...places.values()].map(({ x }) => x)) + WIDTH;
  const height = Math.max(...[...places.values()].map(({ y }) => y)) + HEIGHT + GAP_Y;
  return (
    <div class="start-order">
      <svg width={width} height={height} role="img" aria-label={arrows.map(({ start, end }) => `${start} before ${end}`).join(", ")}>
        <marker id="arrow-head" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="6" markerHeight="6" orient="auto">
          <path d="M0 0L8 4L0 8z" />
        </marker>
        {arrows.map(({ start, end }) => (
          <path key={`${start} ${end}`} class="arrow" d={route(places.get(start)!, places.get(end)!)} marker-end="url(#arrow-head)" />
        ))}
      </svg>
      {boxes.map(({ target, group_resource, name, text, tone }) => {
        const [plural = "", ...group] = group_resource.split(".");
        const { x, y } = places.get(target)!;
        return (
          <a
            key={target}
            class={`box ${tone}`}
            style={{ left: x, top: y, width: WIDTH, height: HEIGHT }}
            href={linkToObject({ plural, group: group.join(".") }, namespace, name)}
            title={`${target}: ${text}`}
            aria-label={`${target}: ${text}`}
          >
            <small>{target.split("/")[0]}</small>
            <strong>{name}</strong>
            <span>{text}</span>
          </a>
        );
      })}
    </div>
  );
}

/** Returns the path of an arrow. One that passes a column or leads back runs in the gap above its last box. */
function route(start: Point, end: Point): string {
  const [x, y, endY, lane] = [start.x + WIDTH, start.y + HEIGHT / 2, end.y + HEIGHT / 2, end.y - GAP_Y * 0.75];
  if (end.x - x === GAP_X) return `M${x} ${y}C${x + GAP_X / 2} ${y} ${x + GAP_X / 2} ${endY} ${end.x} ${endY}`;
  const exit = end.x > x ? `M${x} ${y}h${GAP_X / 4}` : `M${start.x + WIDTH * 0.75} ${start.y}`;
  return `${exit}V${lane}H${end.x + WIDTH / 2}V${end.y}`;
}
