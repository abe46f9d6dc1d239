/** The state of an object in a few words and numbers. A wide column has charts and tables, and a narrow one short facts. */

import { type ResourceType, isCustom, pathOf } from "../api/discovery";
import { pathOfPodsOn } from "../api/drain";
import type { Condition, KubeObject } from "../api/objects";
import { parseQuantity, sumRequests } from "../resources";
import { PODS } from "../route";
import { type Selector, formatSelector, isSelected } from "../selector";
import { Panel, Progress, Status } from "../ui/parts";
import { Containers, Volumes } from "./containers";
import { ObjectFacts } from "./facts";
import { Capacity } from "./node";
import { isRolledOut } from "./overview";
import { Pods } from "./pods";
import { Revisions } from "./revisions";
import { UsageCharts } from "./usage";
import { Why } from "./why";

const WORKLOADS = ["Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "Job"];
/** Types that `kfs why` explains. */
const EXPLAINED = ["Pod", "Node", "Service", "PersistentVolumeClaim", ...WORKLOADS];

export function Summary({ type, object }: { type: ResourceType; object: KubeObject }) {
  const { metadata, spec, status } = object;
  // A custom type can have the name of a built-in one.
  const kind = isCustom(type) ? "" : type.kind;
  const podSpec = kind === "Pod" ? spec : WORKLOADS.includes(kind) && spec.template.spec;
  const selector: Selector = (kind === "Service" ? { matchLabels: spec.selector } : spec?.selector) ?? {};
  return (
    <div class="summary">
      {EXPLAINED.includes(kind) && <Why type={type} object={object} />}
      <div class="wide">
        {kind === "Node" && <NodeLoad node={object} />}
        {kind === "Pod" && <PodUsage pod={object} />}
        {formatSelector(selector) && <SelectedPods namespace={metadata.namespace} selector={selector} />}
        {podSpec && <Containers spec={podSpec} pod={kind === "Pod" ? object : undefined} />}
        {kind === "Deployment" && <Revisions deployment={object} />}
        {podSpec && <Volumes spec={podSpec} namespace={metadata.namespace} />}
        {(kind === "ConfigMap" || kind === "Secret") && <Data object={object} />}
      </div>
      <div class="narrow">
        {typeof spec?.replicas === "number" && <Replicas object={object} />}
        <ObjectFacts object={object} />
        {Array.isArray(status?.conditions) && <Conditions conditions={status.conditions} />}
      </div>
    </div>
  );
}

function NodeLoad({ node }: { node: KubeObject }) {
  const { name } = node.metadata;
  return (
    <>
      <UsageCharts
        measured="nodes"
        includes={(sample) => sample.name === name}
        bound={{ name: "allocatable", amountOf: (measure) => parseQuantity(node.status?.allocatable?.[measure]) }}
      />
      <Capacity node={node} />
      <Pods path={pathOfPodsOn(name)} column="Namespace" ifEmpty="The node has no pods." />
    </>
  );
}

function PodUsage({ pod: { metadata, spec } }: { pod: KubeObject }) {
  return (
    <UsageCharts
      measured="pods"
      includes={({ namespace, name }) => namespace === metadata.namespace && name === metadata.name}
      bound={{ name: "requested", amountOf: (measure) => sumRequests(spec, measure) }}
    />
  );
}

function SelectedPods({ namespace, selector }: { namespace?: string; selector: Selector }) {
  const labels = formatSelector(selector);
  const path = `${pathOf({ ...PODS, version: "v1" }, namespace)}?labelSelector=${encodeURIComponent(labels)}`;
  return (
    <>
      <UsageCharts measured="pods" includes={(pod) => (!namespace || pod.namespace === namespace) && isSelected(selector, pod.labels)} />
      <Pods path={path} column="Node" ifEmpty={`No pod has the labels ${labels}.`} />
    </>
  );
}

function Replicas({ object }: { object: KubeObject }) {
  const { spec, status = {} } = object;
  return (
    <Panel title={object.kind === "Deployment" && !isRolledOut(object) ? "Rolling out" : "Replicas"}>
      {status.updatedReplicas !== undefined && (
        <Progress label="With the latest template" value={status.updatedReplicas} max={spec.replicas} />
      )}
      <Progress label="Ready" value={status.readyReplicas ?? 0} max={spec.replicas} />
    </Panel>
  );
}

/** Conditions with these types are good if they are false. */
const BAD_IF_TRUE = /Pressure$|Unavailable$|Failed$|Failure$|Remaining$|^Disruption/;

function Conditions({ conditions }: { conditions: Condition[] }) {
  return (
    <Panel title="Conditions">
      <ul class="plain">
        {conditions.map(({ type, status, reason, message }) => {
          const isGood = BAD_IF_TRUE.test(type) ? status === "False" : status === "True";
          return (
            <li key={type}>
              <span>
                <strong>{type}</strong>
                <small>{message || reason}</small>
              </span>
              <Status text={status} tone={isGood ? "good" : status === "Unknown" ? "bad" : "busy"} />
            </li>
          );
        })}
      </ul>
    </Panel>
  );
}

/** The keys of a ConfigMap with their values. Values of Secrets stay hidden until the user opens them. */
function Data({ object }: { object: KubeObject }) {
  const { data = {} } = object as KubeObject & { data?: Record<string, string> };
  const isSecret = object.kind === "Secret";
  return (
    <Panel title="Data">
      {Object.keys(data).length === 0 && <p class="quiet">No data.</p>}
      {Object.entries(data).map(([key, value]) => (
        <details key={key} open={!isSecret}>
          <summary>{key}</summary>
          <pre>{isSecret ? decodeBase64(value) : value}</pre>
        </details>
      ))}
    </Panel>
  );
}

function decodeBase64(text: string): string {
  return new TextDecoder().decode(Uint8Array.from(atob(text), (character) => character.charCodeAt(0)));
}
