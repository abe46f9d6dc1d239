/** All objects of a type, with the columns of `kubectl get`. */

import { formatAge } from "../age";
import { type ResourceType, nameOfMany, pathOf } from "../api/discovery";
import { useClock, useTable } from "../api/hooks";
import type { Column, Row } from "../api/objects";
import { useCluster } from "../cluster";
import { linkToCreate, linkToObject, usePageState, useScrollPosition } from "../route";
import { Loading, Status } from "../ui/parts";
import { VisibleRows } from "../ui/rows";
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
  const listing = useTable(pathOf(type, scope));
  const [filter, setFilter] = usePageState("filter", "");
  const [sorted, setSorted] = usePageState("sorted", { index: -1, isDescending: false });
  useScrollPosition(!listing.isLoading);
  const nowMs = useClock(5);
  const isMeasured = type.group === "" && (type.plural === "pods" || type.plural === "nodes");
  const findUsage = useLatestUsage(type.plural === "pods" ? "pods" : "nodes");
  if (listing.isLoading) return <Loading />;
  if (listing.error) return <Refused what={type.plural} error={listing.error} isClusterWide={!type.namespaced} />;
  const columns: Shown[] = (listing.table?.columnDefinitions ?? [])
    .map((column, index) => ({ column, index }))
    .filter(({ column }) => column.priority === 0 || column.name === "Node" || column.name === "IP");
  const rows = sortRows(
    listing.items.filter((row) => matches(row, filter)),
    sorted.index,
    sorted.isDescending,
    listing.table?.columnDefinitions[sorted.index]?.name === "Age",
  );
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
                {withNamespace && <th class="optional">Namespace</th>}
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
                  {withNamespace && <td class="quiet optional">{row.object.metadata.namespace}</td>}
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

function renderCell(type: ResourceType, row: Row, { column, index }: Shown, nowMs: number) {
  const { name, namespace, creationTimestamp } = row.object.metadata;
  const text = String(row.cells[index] ?? "");
  if (column.format === "name") return <a href={linkToObject(type, namespace, name)}>{text}</a>;
  if (column.name === "Age" && creationTimestamp) return formatAge(creationTimestamp, nowMs);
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

export function sortRows(rows: Row[], index: number, isDescending: boolean, isAge: boolean): Row[] {
  if (index < 0) return rows;
  const keyOf = (row: Row) => (isAge ? (row.object.metadata.creationTimestamp ?? "") : String(row.cells[index] ?? ""));
  const compare = new Intl.Collator(undefined, { numeric: true }).compare;
  // The youngest object has the latest time.
  const direction = isDescending === isAge ? 1 : -1;
  return [...rows].sort((one, other) => direction * compare(keyOf(one), keyOf(other)));
}
