/** The objects in a text for the page Create. A document can be a list of them, as `kubectl get -o yaml` prints it. */

import { stringify } from "yaml";
import type { Parsed } from "./problems";

/** The fields that select the path of the request are empty unless they are texts. The API server reports all other faults. */
export interface Entry extends Parsed {
  apiVersion: string;
  kind: string;
  namespace: string;
  /** The index in the list that the document contains. */
  item?: number;
  /** Identifies the object when the user has corrected other parts of the text. */
  key: string;
  spec: any;
}

const readText = (value: unknown) => (typeof value === "string" ? value : "");

export function findObjects(documents: Parsed[]): Entry[] {
  const counts = new Map<string, number>();
  function read(parsed: Parsed, object: any, item?: number): Entry {
    // Equal objects with `generateName` are several objects.
    const content = stringify(object);
    const count = (counts.get(content) ?? 0) + 1;
    counts.set(content, count);
    const [apiVersion, kind, namespace] = [readText(object?.apiVersion), readText(object?.kind), readText(object?.metadata?.namespace)];
    return { ...parsed, apiVersion, kind, namespace, item, key: `${count} ${content}`, spec: object?.spec };
  }
  return documents.flatMap((parsed) => {
    const object = parsed.document.toJS({ maxAliasCount: -1 });
    const isList = readText(object?.kind).endsWith("List") && Array.isArray(object.items);
    return isList ? object.items.map((item: unknown, index: number) => read(parsed, item, index)) : [read(parsed, object)];
  });
}

/** Returns the kinds that the CustomResourceDefinitions among the entries add. */
export function findDefinedKinds(entries: Entry[]): { apiVersion: string; kind: string }[] {
  return entries
    .filter(({ kind, spec }) => kind === "CustomResourceDefinition" && Array.isArray(spec?.versions))
    .flatMap(({ spec }) => {
      const served = spec.versions.find((version: { served?: unknown } | null) => version?.served);
      return served ? [{ apiVersion: `${spec.group}/${served.name}`, kind: readText(spec.names?.kind) }] : [];
    });
}
