/** The resource types of the cluster, including custom ones, and the paths of their objects. */

import { request } from "./session";

export interface ResourceType {
  /** Empty for the core group. */
  group: string;
  /** The preferred one of `versions`. */
  version: string;
  versions: string[];
  plural: string;
  kind: string;
  namespaced: boolean;
  verbs: string[];
  subresources: string[];
  shortNames: string[];
}

interface DiscoveredGroups {
  items: {
    metadata?: { name?: string };
    versions: {
      version: string;
      resources?: {
        resource: string;
        responseKind: { kind: string };
        scope: string;
        verbs: string[];
        shortNames?: string[];
        subresources?: { subresource: string }[];
      }[];
    }[];
  }[];
}

const ACCEPT = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";

/** Returns all types that can be listed. A type with several versions comes once, with the preferred one. */
export async function fetchTypes(): Promise<ResourceType[]> {
  const documents: DiscoveredGroups[] = await Promise.all(
    ["/api", "/apis"].map((path) => request(path, { accept: ACCEPT })),
  );
  return documents.flatMap(readTypes);
}

export function readTypes(document: DiscoveredGroups): ResourceType[] {
  const types: ResourceType[] = [];
  for (const { metadata, versions } of document.items) {
    const group = metadata?.name ?? "";
    for (const { version, resources } of versions) {
      for (const found of resources ?? []) {
        const known = types.find((type) => type.group === group && type.plural === found.resource);
        known?.versions.push(version);
        if (known || !found.verbs.includes("list")) continue;
        types.push({
          group,
          version,
          versions: [version],
          plural: found.resource,
          kind: found.responseKind.kind,
          namespaced: found.scope === "Namespaced",
          verbs: found.verbs,
          shortNames: found.shortNames ?? [],
          subresources: (found.subresources ?? []).map((sub) => sub.subresource),
        });
      }
    }
  }
  return types;
}

/** Returns the path of a type's objects, or of one object. Without a namespace, the path contains all namespaces. */
export function pathOf(type: Pick<ResourceType, "group" | "version" | "plural">, namespace = "", name = ""): string {
  const root = type.group ? `/apis/${type.group}/${type.version}` : `/api/${type.version}`;
  const scope = namespace ? `/namespaces/${encodeURIComponent(namespace)}` : "";
  return `${root}${scope}/${type.plural}${name ? `/${encodeURIComponent(name)}` : ""}`;
}

export function findKind(types: ResourceType[], apiVersion: string, kind: string): ResourceType | undefined {
  const group = apiVersion.includes("/") ? apiVersion.split("/")[0] : "";
  return types.find((type) => type.kind === kind && type.group === group);
}

/** Returns whether users have added the type. Kubernetes' own groups have no dot, or end in k8s.io. */
export const isCustom = ({ group }: ResourceType) => group.includes(".") && !group.endsWith(".k8s.io");

export const isEvent = ({ group, plural }: ResourceType) => plural === "events" && ["", "events.k8s.io"].includes(group);

/** Returns `NetworkPolicies` for `NetworkPolicy`. */
export function nameOfMany(kind: string): string {
  if (/[^aeiou]y$/.test(kind)) return kind.replace(/y$/, "ies");
  return /(s|x|ch)$/.test(kind) ? `${kind}es` : `${kind}s`;
}
