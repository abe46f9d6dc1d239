/** One object: its state, YAML, events, and for pods logs and a terminal. */

import { useState } from "preact/hooks";
import { formatAge } from "../age";
import { type ResourceType, nameOfMany, pathOf } from "../api/discovery";
import { useClock, useObjects } from "../api/hooks";
import { type EventObject, type KubeObject, eventTime } from "../api/objects";
import { EVENTS, linkToObject, linkToType } from "../route";
import { matchField } from "../selector";
import { Loading, Status } from "../ui/parts";
import { Actions } from "./actions";
import { EditObject, OrphanedDraft } from "./edit";
import { Logs } from "./logs";
import { Refused } from "./refused";
import { Summary } from "./summary";
import { Terminal } from "./terminal";

interface Props {
  type: ResourceType;
  namespace: string;
  name: string;
  tab: string;
  options: string[];
}

export function ObjectPage({ type, namespace, name, tab, options }: Props) {
  const path = `${pathOf(type, namespace)}?fieldSelector=${matchField("metadata.name", name)}`;
  const { items, isLoading, error } = useObjects(path);
  const [last, setLast] = useState<KubeObject>();
  const present = items[0];
  if (present && present !== last) setLast(present);
  if (isLoading) return <Loading />;
  const draft = <OrphanedDraft path={pathOf(type, namespace, name)} />;
  if (error) {
    return (
      <>
        <Refused type={type} namespace={namespace} error={error} />
        {draft}
      </>
    );
  }
  // The object stays visible after its deletion, so that the user can read why.
  const object = present ?? last;
  if (!object) {
    return (
      <>
        <section class="panel notice">
          <h2>{name} does not exist</h2>
          <p>
            It may have been deleted. <a href={linkToType(type)}>Show all {type.plural}</a>
          </p>
        </section>
        {draft}
      </>
    );
  }
  const isPod = type.group === "" && type.plural === "pods";
  const tabs = ["", "yaml", "events", ...(isPod ? ["logs", "terminal"] : [])];
  const names: Record<string, string> = { "": "Summary", yaml: "YAML", events: "Events", logs: "Logs", terminal: "Terminal" };
  const complete = { ...object, kind: type.kind, apiVersion: type.group ? `${type.group}/${type.version}` : type.version };
  return (
    <>
      <nav class="path" aria-label="Path">
        <a href={linkToType(type)}>{nameOfMany(type.kind)}</a>
        {namespace && <span class="quiet">{namespace}</span>}
      </nav>
      <div class="heading">
        <h1>{name}</h1>
        {!present && <Status text="deleted" tone="idle" />}
        {present?.metadata.deletionTimestamp && <Status text="being deleted" tone="busy" />}
        {present && <Actions type={type} object={complete} />}
      </div>
      <nav class="tabs" aria-label="Views">
        {tabs.map((each) => (
          <a
            key={each}
            href={linkToObject(type, namespace, name, each)}
            aria-current={each === tab ? "page" : undefined}
          >
            {names[each]}
          </a>
        ))}
      </nav>
      {tab === "yaml" && <EditObject type={type} object={complete} />}
      {tab === "events" && <Events object={object} />}
      {tab === "logs" && <Logs key={[object.metadata.uid, ...options].join()} pod={object} options={options} />}
      {tab === "terminal" && <Terminal key={object.metadata.uid} pod={object} />}
      {tab === "" && <Summary key={object.metadata.uid} type={type} object={complete} />}
    </>
  );
}

function Events({ object }: { object: KubeObject }) {
  const { namespace = "", uid } = object.metadata;
  const path = `${pathOf(EVENTS, namespace)}?fieldSelector=${matchField("involvedObject.uid", uid)}`;
  const { items, isLoading, error } = useObjects<EventObject>(path);
  const nowMs = useClock(5);
  if (isLoading) return <Loading />;
  if (error) return <Refused type={EVENTS} namespace={namespace} error={error} />;
  if (!items.length) return <p class="panel quiet empty">No events. The cluster keeps them for one hour.</p>;
  return (
    <div class="scroll">
      <table class="wrapped">
        <thead>
          <tr>
            <th>Time</th>
            <th>Type</th>
            <th>Reason</th>
            <th>Message</th>
          </tr>
        </thead>
        <tbody>
          {items
            .sort((one, other) => eventTime(other).localeCompare(eventTime(one)))
            .map((event) => (
              <tr key={event.metadata.uid}>
                <td class="quiet">
                  {formatAge(eventTime(event), nowMs)}
                  {(event.count ?? 1) > 1 && ` (×${event.count})`}
                </td>
                <td>
                  <Status text={event.type ?? ""} />
                </td>
                <td>{event.reason}</td>
                <td>{event.message}</td>
              </tr>
            ))}
        </tbody>
      </table>
    </div>
  );
}
