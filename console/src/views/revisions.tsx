/** The revisions of a Deployment, which are its ReplicaSets, and the return to one, like `kubectl rollout undo`. */

import { useState } from "preact/hooks";
import { formatAge } from "../age";
import { pathOf } from "../api/discovery";
import { useClock, useObjects } from "../api/hooks";
import { type KubeObject, controllerOf } from "../api/objects";
import { request } from "../api/session";
import { DEPLOYMENTS, linkToObject } from "../route";
import { formatSelector } from "../selector";
import { Dialog } from "../ui/dialog";
import { Failure, Grid, Panel, Status, Words } from "../ui/parts";

const REPLICA_SETS = { group: "apps", version: "v1", plural: "replicasets" };
/** These annotations of a Deployment do not belong to a revision. */
const UNVERSIONED = /^(deployment\.kubernetes\.io\/|kubectl\.kubernetes\.io\/last-applied-configuration$)/;

const revisionOf = ({ metadata }: KubeObject) => Number(metadata.annotations?.["deployment.kubernetes.io/revision"] ?? 0);
const imagesOf = ({ spec }: KubeObject): string[] => spec.template.spec.containers.map(({ image }: { image: string }) => image);

export function Revisions({ deployment }: { deployment: KubeObject }) {
  const { name, namespace, uid } = deployment.metadata;
  const selector = encodeURIComponent(formatSelector(deployment.spec.selector));
  const { items, error } = useObjects(`${pathOf(REPLICA_SETS, namespace)}?labelSelector=${selector}`);
  const [chosen, setChosen] = useState<KubeObject>();
  const nowMs = useClock(5);
  const sets = items.filter((set) => controllerOf(set)?.uid === uid).sort((one, other) => revisionOf(other) - revisionOf(one));
  const rows = sets.map((set, index) => [
    <a href={linkToObject(REPLICA_SETS, namespace, set.metadata.name)}>{revisionOf(set)}</a>,
    <>
      <Words words={imagesOf(set)} />
      <small>{set.metadata.annotations?.["kubernetes.io/change-cause"]}</small>
    </>,
    `${set.status?.readyReplicas ?? 0} / ${set.spec.replicas}`,
    formatAge(set.metadata.creationTimestamp, nowMs),
    index === 0 ? (
      <Status text="current" tone="good" />
    ) : (
      <button type="button" aria-label={`Roll back to revision ${revisionOf(set)}`} onClick={() => setChosen(set)}>
        Roll back
      </button>
    ),
  ]);
  return (
    <Panel title="Revisions">
      {error && <Failure message={error.message} />}
      <Grid columns={["Revision", "Images", "Ready", "Age", ""]} rows={rows} />
      {chosen && (
        <Dialog
          title={`Roll ${name} back to revision ${revisionOf(chosen)}?`}
          action="Roll back"
          onClose={() => setChosen(undefined)}
          onConfirm={() => rollBack(deployment, chosen)}
        >
          <p>Pods with the template of this revision replace the present ones.</p>
          <Words words={imagesOf(chosen)} />
        </Dialog>
      )}
    </Panel>
  );
}

async function rollBack({ metadata, spec }: KubeObject, set: KubeObject) {
  if (spec.paused) throw new Error("The rollout is paused. First remove spec.paused in the YAML.");
  const template = structuredClone(set.spec.template);
  delete template.metadata.labels["pod-template-hash"];
  const annotations = Object.fromEntries([
    ...Object.entries(metadata.annotations ?? {}).filter(([key]) => UNVERSIONED.test(key)),
    ...Object.entries(set.metadata.annotations ?? {}).filter(([key]) => !UNVERSIONED.test(key)),
  ]);
  // A merge patch would keep the fields that only the present template has.
  const operations = [
    { op: "replace", path: "/spec/template", value: template },
    { op: "add", path: "/metadata/annotations", value: annotations },
  ];
  await request(pathOf({ ...DEPLOYMENTS, version: "v1" }, metadata.namespace, metadata.name), {
    method: "PATCH",
    body: JSON.stringify(operations),
    contentType: "application/json-patch+json",
  });
}
