/** Links to the object that an event is about. */

import { findKind } from "../api/discovery";
import type { EventObject } from "../api/objects";
import { useCluster } from "../cluster";
import { linkToObject } from "../route";

export function InvolvedObject({ event, text }: { event: EventObject; text?: string }) {
  const { types } = useCluster();
  const { apiVersion, kind = "", name = "", namespace = event.metadata.namespace } = event.involvedObject ?? event.regarding ?? {};
  // Some components leave out the version.
  const type = apiVersion ? findKind(types, apiVersion, kind) : types.find((each) => each.kind === kind);
  if (!type || !name) return <>{text ?? name}</>;
  return <a href={linkToObject(type, type.namespaced ? namespace : "", name)}>{text ?? name}</a>;
}
