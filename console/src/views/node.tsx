/** What only nodes have: capacity, and the actions cordon and drain. */

import { useEffect, useState } from "preact/hooks";
import { type Drained, cordon, describeLoss, drain, mustLeave, pathOfPodsOn } from "../api/drain";
import { useObjects } from "../api/hooks";
import { type KubeObject, isFinished } from "../api/objects";
import { formatAmount, parseQuantity, sumRequests } from "../resources";
import { Dialog } from "../ui/dialog";
import { Grid, Panel } from "../ui/parts";

export function Capacity({ node }: { node: KubeObject }) {
  const listing = useObjects(pathOfPodsOn(node.metadata.name));
  const pods = listing.items.filter((pod) => !isFinished(pod));
  const { capacity = {}, allocatable = {} } = node.status ?? {};
  const resources = Object.keys(capacity).filter((resource) => parseQuantity(capacity[resource]) > 0);
  const rows = resources.map((resource) => {
    const offered = parseQuantity(allocatable[resource]);
    const requested = pods.reduce((sum, pod) => sum + (resource === "pods" ? 1 : sumRequests(pod.spec, resource)), 0);
    const share = offered ? ` (${Math.round((100 * requested) / offered)} %)` : "";
    return [
      resource,
      formatAmount(resource, parseQuantity(capacity[resource])),
      formatAmount(resource, offered),
      listing.isLoading || listing.error ? "" : `${formatAmount(resource, requested)}${share}`,
    ];
  });
  return (
    <Panel title="Capacity">
      <Grid columns={["Resource", "Capacity", "Allocatable", "Requested"]} rows={rows} />
    </Panel>
  );
}

export function NodeActions({ node }: { node: KubeObject }) {
  const [open, setOpen] = useState<"" | "Cordon" | "Uncordon" | "Drain">("");
  const { name } = node.metadata;
  const close = () => setOpen("");
  return (
    <>
      {([node.spec?.unschedulable ? "Uncordon" : "Cordon", "Drain"] as const).map((action) => (
        <button type="button" onClick={() => setOpen(action)}>
          {action}
        </button>
      ))}
      {(open === "Cordon" || open === "Uncordon") && (
        <Dialog title={`${open} ${name}?`} action={open} onClose={close} onConfirm={() => cordon(name, open === "Cordon")}>
          <p>{open === "Cordon" ? "The node gets no new pods. Its present pods continue." : "The node gets new pods again."}</p>
        </Dialog>
      )}
      {open === "Drain" && <Drain name={name} onClose={close} />}
    </>
  );
}

function Drain({ name, onClose }: { name: string; onClose(): void }) {
  const lost = useObjects(pathOfPodsOn(name)).items.filter(mustLeave).filter(describeLoss);
  const [acceptsLoss, setAcceptsLoss] = useState(false);
  const [remaining, setRemaining] = useState<string[]>([]);
  const [drained, setDrained] = useState<Drained>();
  const [controller] = useState(() => new AbortController());
  useEffect(() => () => controller.abort(), []);
  if (drained) return <DrainResult name={name} {...drained} onClose={onClose} />;
  return (
    <Dialog
      title={`Drain ${name}?`}
      action="Drain"
      isDangerous
      onClose={onClose}
      onConfirm={() => drain(name, acceptsLoss, controller.signal, setRemaining).then(setDrained)}
      staysOpen
    >
      <p>
        This cordons the node and evicts its pods, except static pods and those of DaemonSets. Cancel stops the evictions, and the
        node stays cordoned.
      </p>
      {lost.length > 0 && (
        <>
          <Lines lines={lost.map((pod) => `${pod.metadata.name}: ${describeLoss(pod)}`)} />
          <label>
            <input type="checkbox" required checked={acceptsLoss} onChange={(event) => setAcceptsLoss(event.currentTarget.checked)} />
            Evict these pods too
          </label>
        </>
      )}
      {remaining.length > 0 && (
        <div role="status">
          <strong>Waiting for:</strong>
          <Lines lines={remaining} />
        </div>
      )}
    </Dialog>
  );
}

function DrainResult({ name, evicted, arrived, onClose }: Drained & { name: string; onClose(): void }) {
  return (
    <Dialog title={arrived.length ? `${name} is cordoned, but has new pods` : `${name} is drained`} onClose={onClose}>
      <p role="status">
        {evicted.length === 1 ? "1 pod was" : `${evicted.length} pods were`} evicted. The node stays cordoned until you select Uncordon.
      </p>
      {evicted.length > 0 && <Lines lines={evicted} />}
      {arrived.length > 0 && (
        <>
          <p>These pods came during the drain, because they tolerate the cordon or name the node:</p>
          <Lines lines={arrived} />
        </>
      )}
    </Dialog>
  );
}

const Lines = ({ lines }: { lines: string[] }) => (
  <ul class="plain lines">
    {lines.map((line) => (
      <li>{line}</li>
    ))}
  </ul>
);
