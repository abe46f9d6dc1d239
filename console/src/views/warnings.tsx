/** The latest warnings of the selected namespace. */

import { pathOf } from "../api/discovery";
import { useClock, useObjects } from "../api/hooks";
import { type EventObject, eventTime } from "../api/objects";
import { formatAge } from "../age";
import { useCluster } from "../cluster";
import { EVENTS } from "../route";
import { Panel } from "../ui/parts";
import { InvolvedObject } from "./involved";

const SHOWN_MAX = 5;

export function Warnings() {
  const { namespace } = useCluster();
  const path = pathOf(EVENTS, namespace);
  const events = useObjects<EventObject>(`${path}?fieldSelector=type%3DWarning`);
  const nowMs = useClock(10);
  const latest = events.items.sort((one, other) => eventTime(other).localeCompare(eventTime(one)));
  return (
    <Panel title="Warnings" aside={<span class="quiet">{latest.length || "none"}</span>}>
      {events.error && <p class="quiet">You may not read events here.</p>}
      {!events.error && !events.isLoading && latest.length === 0 && <p class="quiet">Nothing has failed in the last hour.</p>}
      <ul class="plain">
        {latest.slice(0, SHOWN_MAX).map((event) => (
          <li key={event.metadata.uid} class="warning">
            <span>
              <InvolvedObject event={event} />
              <small>{formatAge(eventTime(event), nowMs)} ago</small>
            </span>
            <small title={event.message}>
              {event.reason}: {event.message}
            </small>
          </li>
        ))}
      </ul>
    </Panel>
  );
}
