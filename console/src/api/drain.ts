/** Empties a node, like `kubectl drain --ignore-daemonsets`. Evictions respect PodDisruptionBudgets. */

import { type KubeObject, controllerOf, isFinished } from "./objects";
import { ApiError, patch, request } from "./session";

const PAUSE_MS = 2000;

export const pathOfPodsOn = (node: string) => `/api/v1/pods?fieldSelector=spec.nodeName%3D${encodeURIComponent(node)}`;

export const cordon = (node: string, isCordoned: boolean) =>
  patch(`/api/v1/nodes/${encodeURIComponent(node)}`, { spec: { unschedulable: isCordoned || null } });

/** Pods of DaemonSets and static pods belong to their node. */
export const mustLeave = (pod: KubeObject) =>
  controllerOf(pod)?.kind !== "DaemonSet" && !pod.metadata.annotations?.["kubernetes.io/config.mirror"];

/** Returns what an eviction destroys for good, or "". */
export function describeLoss(pod: KubeObject): string {
  if (isFinished(pod) || pod.metadata.deletionTimestamp) return "";
  if (!controllerOf(pod)) return "no controller replaces it";
  return pod.spec.volumes?.some((volume: { emptyDir?: object }) => volume.emptyDir) ? "its emptyDir volumes are deleted" : "";
}

export interface Drained {
  evicted: string[];
  /** Pods that have come to the node during the drain. They tolerate the cordon, or name the node. */
  arrived: string[];
}

const nameOf = ({ metadata }: KubeObject) => `${metadata.namespace}/${metadata.name}`;

/**
 * Cordons the node, evicts its pods, and returns when they have ended. Throws ApiError, and Error also if `signal` aborts.
 * @param acceptsLoss whether the user accepts what `describeLoss` returns.
 * @param report receives a line for each remaining pod.
 */
export async function drain(node: string, acceptsLoss: boolean, signal: AbortSignal, report: (lines: string[]) => void): Promise<Drained> {
  const list = async (): Promise<KubeObject[]> => (await request(pathOfPodsOn(node))).items.filter(mustLeave);
  await cordon(node, true);
  let pods = await list();
  const lost = pods.find(describeLoss);
  if (lost && !acceptsLoss) throw new Error(`The node is cordoned, but ${lost.metadata.name} stays: ${describeLoss(lost)}.`);
  // A replacement that tolerates the cordon can get the same node. Evicting it too would never end.
  const uids = new Set(pods.map((pod) => pod.metadata.uid));
  const drained: Drained = { evicted: pods.map(nameOf), arrived: [] };
  while (pods.length) {
    signal.throwIfAborted();
    report(await Promise.all(pods.map(async (pod) => `${nameOf(pod)}: ${await evict(pod)}`)));
    await new Promise((resume) => setTimeout(resume, PAUSE_MS));
    const present = await list();
    pods = present.filter((pod) => uids.has(pod.metadata.uid));
    drained.arrived = present.filter((pod) => !uids.has(pod.metadata.uid)).map(nameOf);
  }
  return drained;
}

/** Returns why the pod still exists. */
async function evict({ metadata: { name, namespace, uid, deletionTimestamp } }: KubeObject): Promise<string> {
  const body = { apiVersion: "policy/v1", kind: "Eviction", metadata: { name, namespace }, deleteOptions: { preconditions: { uid } } };
  try {
    const path = `/api/v1/namespaces/${namespace}/pods/${name}/eviction`;
    if (!deletionTimestamp) await request(path, { method: "POST", body: JSON.stringify(body) });
  } catch (error) {
    if (!(error instanceof ApiError) || ![404, 409, 429].includes(error.status)) throw error;
    // Only the cause names the budget.
    if (error.status === 429) return [error.message, ...error.causes.map(({ message }) => message)].join(" ");
  }
  return "ending";
}
