/** The parts of Kubernetes objects that the console reads. The API server has already validated them. */

export interface Metadata {
  name: string;
  namespace?: string;
  uid: string;
  resourceVersion?: string;
  creationTimestamp?: string;
  deletionTimestamp?: string;
  labels?: Record<string, string>;
  annotations?: Record<string, string>;
  ownerReferences?: { apiVersion: string; kind: string; name: string; uid: string; controller?: boolean }[];
  managedFields?: unknown;
}

export interface KubeObject {
  apiVersion: string;
  kind: string;
  metadata: Metadata;
  spec?: any;
  status?: any;
}

export interface Condition {
  type: string;
  status: string;
  reason?: string;
  message?: string;
  lastTransitionTime?: string;
}

type Reference = Partial<Record<"apiVersion" | "kind" | "name" | "namespace", string>>;

/** The group events.k8s.io has the fields `regarding` and `deprecatedLastTimestamp`. */
export interface EventObject extends KubeObject {
  involvedObject?: Reference;
  regarding?: Reference;
  deprecatedLastTimestamp?: string;
  type?: string;
  reason?: string;
  message?: string;
  count?: number;
  firstTimestamp?: string;
  lastTimestamp?: string;
  eventTime?: string;
  series?: { count: number; lastObservedTime: string };
}

export interface Column {
  name: string;
  type: string;
  format: string;
  description: string;
  /** Columns with a priority above 0 are those of `kubectl get --output=wide`. */
  priority: number;
}

export interface Row {
  cells: (string | number | boolean | null)[];
  object: { metadata: Metadata };
}

export interface Table {
  metadata: { resourceVersion?: string };
  columnDefinitions: Column[];
  rows: Row[] | null;
}

export const controllerOf = ({ metadata }: KubeObject) => metadata.ownerReferences?.find((owner) => owner.controller);

export const isFinished = (pod: KubeObject) => ["Succeeded", "Failed"].includes(pod.status?.phase);

export function eventTime(event: EventObject): string {
  return (
    event.series?.lastObservedTime ??
    event.lastTimestamp ??
    event.deprecatedLastTimestamp ??
    event.eventTime ??
    event.firstTimestamp ??
    event.metadata.creationTimestamp ??
    ""
  );
}
