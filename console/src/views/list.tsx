/** All objects of a type, with the columns of `kubectl get`. */

import { formatAge, parseAge } from "../age";
import { type ResourceType, isEvent, nameOfMany, pathOf } from "../api/discovery";
import { useClock, useTable } from "../api/hooks";
import { type Column, type EventObject, type Row, eventTime } from "../api/objects";
import { useCluster } from "../cluster";
import { linkToCreate, linkToObject, usePageState, useScrollPosition } from "../route";
import { Loading, Status } from "../ui/parts";
import { VisibleRows } from "../ui/rows";
import { InvolvedObject } from "./involved";
import { formatUsage, useLatestUsage } from "./pods";
import { Refused } from "./refused";
import { MEASURES } from "./usage";

/** Only these columns contain states. A ConfigMap may have the name `Error`. */
const STATE_COLUMNS = ["Status", "Phase", "Type", "Ready", "Available"];

interface Shown {
  column: Column;
  index: number;
}

export function List({ type }: { type: ResourceType }) {
  const { namespace } = useCluster();
  const scope = type.namespaced ? namespace : "";
  // The cells of an event contain neither its exact time nor the type of its object.
  const listing = useTable(`${pathOf(type, scope)}${isEvent(type) ? "?includeObject=Object" : ""}`);
  const [filter, setFilter] = usePageState("filter", "");
  const [sorted, setSorted] = usePageState("sorted", { index: -1, isDescending: false });
  useScrollPosition(!listing.isLoading);
  const nowMs = useClock(5);
  const isMeasured = type.group === "" && (type.plural === "pods" || type.plural === "nodes");
  const findUsage = useLatestUsage(type.plural === "pods" ? "pods" : "nodes");
  if (listing.isLoading) return <Loading />;
  if (listing.error) return <Refused type={type} namespace={scope} error={listing.error} followsSelection />;
  const columns: Shown[] = (listing.table?.columnDefinitions ?? [])
    .map((column, index) => ({ column, index }))
    .filter(({ column }) => column.priority === 0 || column.name === "Node" || column.name === "IP");
  const matching = listing.items.filter((row) => matches(row, filter));
  const order = columns.find(({ index }) => index === sorted.index);
  const rows = order ? sortRows(type, matching, order, sorted.isDescending) : matching;
  const withNamespace = type.namespaced && !namespace;
  return (
    <>
      <div class="heading">
        <h1>{nameOfMany(type.kind)}</h1>
        <span class="quiet">
          {rows.length === listing.items.length ? rows.length : `${rows.length} of ${listing.items.length}`}
        </span>
        <input
          type="search"
          placeholder="Filter by name, label or state"
          aria-label="Filter"
          value={filter}
          onInput={(event) => setFilter(event.currentTarget.value)}
        />
        {type.verbs.includes("create") && (
          <a class="button" href={linkToCreate(type)}>
            Create
          </a>
        )}
      </div>
      {listing.items.length === 0 ? (
        <p class="panel quiet empty">
          {scope ? `The namespace ${scope} contains no ${type.plural}.` : `The cluster contains no ${type.plural}.`}
        </p>
      ) : (
        <div class="scroll">
          <table>
            <thead>
              <tr>
                {withNamespace && <th>Namespace</th>}
                {columns.map(({ column, index }) => (
                  <th
                    key={column.name}
                    title={column.description}
                    aria-sort={sorted.index === index ? (sorted.isDescending ? "descending" : "ascending") : undefined}
                  >
                    <button
                      type="button"
                      onClick={() =>
                        setSorted({ index, isDescending: sorted.index === index && !sorted.isDescending })
                      }
                    >
                      {column.name}
                    </button>
                  </th>
                ))}
                {isMeasured && MEASURES.map(([, title]) => <th key={title}>{title}</th>)}
              </tr>
            </thead>
            <VisibleRows items={rows} columns={columns.length + Number(withNamespace) + (isMeasured ? MEASURES.length : 0)}>
              {(row) => (
                <tr key={row.object.metadata.uid}>
                  {withNamespace && <td class="quiet">{row.object.metadata.namespace}</td>}
                  {columns.map((shown) => (
                    <td key={shown.index}>{renderCell(type, row, shown, nowMs)}</td>
                  ))}
                  {isMeasured && formatUsage(findUsage(row.object.metadata.namespace, row.object.metadata.name)).map((text) => <td>{text}</td>)}
                </tr>
              )}
            </VisibleRows>
          </table>
        </div>
      )}
    </>
  );
}

/** Returns the time whose age a column shows, if the row contains it. The server's text would not advance. */
function findTime(type: ResourceType, { object }: Row, column: Column): string | undefined {
  if (isEvent(type) && column.name === "Last Seen") return eventTime(object as EventObject);
  return column.name === "Age" ? object.metadata.creationTimestamp : undefined;
}

function renderCell(type: ResourceType, row: Row, { column, index }: Shown, nowMs: number) {
  const { name, namespace } = row.object.metadata;
  const text = String(row.cells[index] ?? "");
  if (column.format === "name") return <a href={linkToObject(type, namespace, name)}>{text}</a>;
  if (isEvent(type) && column.name === "Object") return <InvolvedObject event={row.object as EventObject} text={text} />;
  const time = findTime(type, row, column);
  if (time) return formatAge(time, nowMs);
  return STATE_COLUMNS.includes(column.name) ? <Status text={text} /> : text;
}

/** Returns whether a row contains all words, in its cells or in its labels. */
export function matches(row: Row, filter: string): boolean {
  const { namespace = "", labels = {} } = row.object.metadata;
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean);
  if (!words.length) return true;
  const pairs = Object.entries(labels).map(([key, value]) => `${key}=${value}`);
  const text = [namespace, ...row.cells, ...pairs].join("\n").toLowerCase();
  return words.every((word) => text.includes(word));
}

/** Sorts ages and durations by their length, and other texts as people read them: `2` comes before `10`. */
function sortRows(type: ResourceType, rows: Row[], { column, index }: Shown, isDescending: boolean): Row[] {
  const nowMs = Date.now();
  const keyed = rows.map((row) => {
    const [time, text] = [findTime(type, row, column), String(row.cells[index] ?? "")];
    const seconds = time ? Math.max(0, Math.floor((nowMs - Date.parse(time)) / 1000)) : parseAge(text);
    return { row, key: column.format === "name" ? text : String(seconds ?? text) };
  });
  const compare = new Intl.Collator(undefined, { numeric: true }).compare;
  return keyed.sort((one, other) => (isDescending ? -1 : 1) * compare(one.key, other.key)).map(({ row }) => row);
}
