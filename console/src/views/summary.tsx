/** The state of an object in a few words and numbers. A wide column has charts and tables, and a narrow one short facts. */

import { type ResourceType, isCustom, pathOf } from "../api/discovery";
import { pathOfPodsOn } from "../api/drain";
import type { Condition, KubeObject } from "../api/objects";
import { formatAmount, parseQuantity, sumRequests } from "../resources";
import { PODS } from "../route";
import { type Selector, formatSelector, isSelected } from "../selector";
import { toneOfCondition } from "../tone";
import { Facts, Panel, Progress, Status } from "../ui/parts";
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
        {typeof spec?.replicas === "number" && <Replicas object={object} kind={kind} />}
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

/** `kind` is empty for a custom type. Built-in ones omit a count of 0, but a custom one may not count at all. */
function Replicas({ object, kind }: { object: KubeObject; kind: string }) {
  const { replicas } = object.spec;
  const { updatedReplicas, readyReplicas = kind ? 0 : undefined } = object.status ?? {};
  return (
    <Panel title={kind === "Deployment" && !isRolledOut(object) ? "Rolling out" : "Replicas"}>
      {typeof updatedReplicas === "number" && <Progress label="With the latest template" value={updatedReplicas} max={replicas} />}
      {typeof readyReplicas === "number" ? (
        <Progress label="Ready" value={readyReplicas} max={replicas} />
      ) : (
        <Facts facts={[["Wanted", String(replicas)]]} />
      )}
    </Panel>
  );
}

function Conditions({ conditions }: { conditions: Condition[] }) {
  return (
    <Panel title="Conditions">
      <ul class="plain">
        {conditions.map((condition) => (
          <li key={condition.type}>
            <span>
              <strong>{condition.type}</strong>
              <small>{condition.message || condition.reason}</small>
            </span>
            <Status text={String(condition.status)} tone={toneOfCondition(condition)} />
          </li>
        ))}
      </ul>
    </Panel>
  );
}

/** The keys of a ConfigMap with their values. Values of Secrets stay hidden until the user opens them. */
function Data({ object }: { object: KubeObject }) {
  const { data = {}, binaryData = {} } = object as KubeObject & Partial<Record<"data" | "binaryData", Record<string, string>>>;
  const isSecret = object.kind === "Secret";
  const encoded = Object.entries(isSecret ? data : binaryData).map(([key, value]) => [key, decodeBase64(value)]);
  const entries = [...Object.entries(isSecret ? {} : data), ...encoded];
  return (
    <Panel title="Data">
      {entries.length === 0 && <p class="quiet">No data.</p>}
      {entries.map(([key, value]) => (
        <details key={key} open={!isSecret}>
          <summary>{key}</summary>
          <pre>{value}</pre>
        </details>
      ))}
    </Panel>
  );
}

/** Returns the text, or the size of bytes that are no UTF-8. */
function decodeBase64(encoded: string): string {
  const bytes = Uint8Array.from(atob(encoded), (character) => character.charCodeAt(0));
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    return `(${formatAmount("memory", bytes.length)} of binary data)`;
  }
}
