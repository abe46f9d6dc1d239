/** Selects and orders the results of a search. */

import { type ResourceType, isEvent } from "./api/discovery";

export interface Entry {
  kind: string;
  name: string;
  namespace?: string;
  link: string;
}

/** Of objects with the same name, users most often want these, in this order. */
const FIRST = ["deployments", "statefulsets", "daemonsets", "cronjobs", "jobs", "pods", "services", "namespaces", "nodes"];

/** Returns the types whose objects a search reads. Metrics and events only repeat the names of other objects. */
export function selectSearched(types: ResourceType[]): ResourceType[] {
  const rank = ({ plural }: ResourceType) => (FIRST.includes(plural) ? FIRST.indexOf(plural) : FIRST.length);
  return types.filter((type) => type.group !== "metrics.k8s.io" && !isEvent(type)).sort((one, other) => rank(one) - rank(other));
}

/**
 * Returns the entries whose name contains the first word: exact names, then those that begin with it, then the others.
 * Further words must be in the name, the namespace or the kind.
 */
export function findEntries(entries: Entry[], text: string): Entry[] {
  const [first, ...others] = text.toLowerCase().split(/\s+/).filter(Boolean);
  if (!first) return [];
  const rank = ({ name }: Entry) => (name.toLowerCase() === first ? 0 : name.toLowerCase().startsWith(first) ? 1 : 2);
  return entries
    .filter(({ name }) => name.toLowerCase().includes(first))
    .filter(({ name, namespace = "", kind }) => others.every((word) => `${name} ${namespace} ${kind}`.toLowerCase().includes(word)))
    .sort((one, other) => rank(one) - rank(other));
}
