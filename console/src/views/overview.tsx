/** The start page: what needs attention, rollouts, usage, and the topology. */

import { useObjects, useTable } from "../api/hooks";
import type { KubeObject } from "../api/objects";
import { pathOf } from "../api/discovery";
import { useCluster } from "../cluster";
import { parseQuantity } from "../resources";
import { DEPLOYMENTS, PODS, linkToObject, linkToType } from "../route";
import { Loading, Panel, Progress } from "../ui/parts";
import { Refused } from "./refused";
import { Topology, readPods } from "./topology";
import { UsageCharts } from "./usage";
import { Warnings } from "./warnings";

const TROUBLED_MAX = 6;
const ROLLOUTS_MAX = 6;

export function Overview() {
  const { namespace } = useCluster();
  const pods = useTable(pathOf({ ...PODS, version: "v1" }, namespace));
  const deployments = useObjects(pathOf({ ...DEPLOYMENTS, version: "v1" }, namespace));
  if (pods.isLoading) return <Loading />;
  if (pods.error) return <Refused type={PODS} namespace={namespace} error={pods.error} followsSelection />;
  const shown = readPods(pods);
  const troubled = [...shown.filter(({ tone }) => tone === "bad"), ...shown.filter(({ tone }) => tone === "busy")];
  const isEmpty = shown.every((pod) => pod.namespace.startsWith("kube-"));
  return (
    <div class="overview">
      <h1 class="visually-hidden">Overview</h1>
      {isEmpty && <FirstSteps />}
      <div class="columns">
        <Panel title="Pods that need attention" aside={<span class="quiet">{troubled.length || "none"}</span>}>
          {troubled.length === 0 && (
            <p class="quiet">{shown.length ? `${shown.length === 1 ? "The only pod is" : `All ${shown.length} pods are`} running or completed.` : "No pods yet."}</p>
          )}
          <ul class="plain">
            {troubled.slice(0, TROUBLED_MAX).map((pod) => (
              <li key={pod.uid}>
                <a href={linkToObject(PODS, pod.namespace, pod.name)}>{pod.name}</a>
                <span class={`status ${pod.tone}`}>{pod.status}</span>
              </li>
            ))}
          </ul>
          {troubled.length > TROUBLED_MAX && <a href={linkToType(PODS)}>Show all pods</a>}
        </Panel>
        <Panel title="Deployments" aside={<span class="quiet">{deployments.items.length || "none"}</span>}>
          {deployments.error && <p class="quiet">You may not read Deployments here.</p>}
          <ul class="plain">
            {deployments.items
              .sort((one, other) => Number(isRolledOut(one)) - Number(isRolledOut(other)))
              .slice(0, ROLLOUTS_MAX)
              .map((deployment) => (
                <li key={deployment.metadata.uid}>
                  <Rollout deployment={deployment} />
                </li>
              ))}
          </ul>
        </Panel>
        <Warnings />
      </div>
      {namespace ? <UsageCharts measured="pods" includes={(pod) => pod.namespace === namespace} /> : <ClusterUsage />}
      <Topology pods={shown} />
    </div>
  );
}

function ClusterUsage() {
  const nodes = useObjects("/api/v1/nodes").items;
  const amountOf = (measure: string) => nodes.reduce((sum, { status }) => sum + parseQuantity(status?.allocatable?.[measure]), 0);
  return <UsageCharts measured="nodes" includes={() => true} bound={{ name: "allocatable", amountOf }} />;
}

/** Returns whether all wanted replicas run with the latest template. */
export function isRolledOut({ metadata, spec, status }: KubeObject & { metadata: { generation?: number } }): boolean {
  return (
    (status?.observedGeneration ?? 0) >= (metadata.generation ?? 0) &&
    (status?.updatedReplicas ?? 0) === spec.replicas &&
    (status?.availableReplicas ?? 0) === spec.replicas &&
    (status?.replicas ?? 0) === spec.replicas
  );
}

function Rollout({ deployment }: { deployment: KubeObject }) {
  const { name, namespace } = deployment.metadata;
  return (
    <>
      <a href={linkToObject(DEPLOYMENTS, namespace, name)}>{name}</a>
      <Progress
        label={isRolledOut(deployment) ? "ready" : "rolling out"}
        value={Math.min(deployment.status?.updatedReplicas ?? 0, deployment.status?.readyReplicas ?? 0)}
        max={deployment.spec.replicas}
      />
    </>
  );
}

function FirstSteps() {
  return (
    <section class="panel first-steps">
      <h2>Run your first application</h2>
      <p>
        Nothing of yours runs here yet. Start with a Deployment: it runs copies of a container, and replaces those that
        fail. Its pods then appear on this page.
      </p>
      <a class="button primary" href="#/create">
        Create a Deployment
      </a>
    </section>
  );
}
