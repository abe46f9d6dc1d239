/**
 * The displayed page, which is in the address after #.
 *
 *     #/                                  overview
 *     #/create                            new objects from YAML
 *     #/create/apps/deployments           the same, with an example of a type
 *     #/start-order                       what workloads need before they start
 *     #/types                             all resource types
 *     #/types/apps/deployments            objects of a type; `core` stands for the core group
 *     #/types/apps/deployments/NS/NAME    one object; `-` stands for no namespace
 *     #/types/core/pods/NS/NAME/logs      one tab of an object
 *     …/logs/CONTAINER/previous           the log of a container, optionally before its last restart
 */

import { useLayoutEffect, useState } from "preact/hooks";
import type { ResourceType } from "./api/discovery";

export interface Route {
  page: "overview" | "create" | "start-order" | "types" | "list" | "object";
  group: string;
  plural: string;
  namespace: string;
  name: string;
  tab: string;
  /** The words after the tab. */
  options: string[];
}

export function parseRoute(hash: string): Route {
  const [first = "", group = "", plural = "", namespace = "", name = "", tab = "", ...options] = hash
    .replace(/^#\/?/, "")
    .split("/")
    .map(decodeWord);
  const place = { group: group === "core" ? "" : group, plural, namespace: namespace === "-" ? "" : namespace, name, tab, options };
  if (first === "create" || first === "start-order") return { page: first, ...place };
  if (first !== "types") return { page: "overview", ...place };
  return { page: name ? "object" : plural ? "list" : "types", ...place };
}

/** Users also type addresses. A % that begins no valid escape stands for itself. */
function decodeWord(word: string): string {
  try {
    return decodeURIComponent(word);
  } catch {
    return word;
  }
}

export type TypeName = Pick<ResourceType, "group" | "plural">;

export const linkToType = (type: TypeName) => `#/types/${type.group || "core"}/${type.plural}`;

export const linkToCreate = (type: TypeName) => linkToType(type).replace("#/types", "#/create");

export function linkToObject(type: TypeName, namespace: string | undefined, name: string, tab = ""): string {
  const words = [namespace || "-", name, ...(tab ? [tab] : [])];
  return `${linkToType(type)}/${words.map(encodeURIComponent).join("/")}`;
}

export const PODS = { group: "", plural: "pods", namespaced: true };
export const EVENTS = { group: "", version: "v1", plural: "events", namespaced: true };
export const NODES: TypeName = { group: "", plural: "nodes" };
export const SERVICES: TypeName = { group: "", plural: "services" };
export const DEPLOYMENTS: TypeName = { group: "apps", plural: "deployments" };

/**
 * Like `useState`, but the browser keeps the value with the page in its history, so that Back restores it.
 * @param name distinguishes the values of a page.
 */
export function usePageState<T>(name: string, initial: T): [T, (value: T) => void] {
  const [value, setValue] = useState<T>(() => history.state?.[name] ?? initial);
  const set = (next: T) => {
    setValue(next);
    keepInHistory(name, next);
  };
  return [value, set];
}

const keepInHistory = (name: string, value: unknown) => history.replaceState({ ...history.state, [name]: value }, "");

/** Scrolls to where the user has left the page, as soon as it has its content. */
export function useScrollPosition(isComplete: boolean) {
  const [leftAtPx] = useState<number>(() => history.state?.scrolledPx ?? 0);
  useLayoutEffect(() => {
    if (!isComplete) return;
    window.scrollTo(0, leftAtPx);
    const keep = () => keepInHistory("scrolledPx", window.scrollY);
    window.addEventListener("scrollend", keep);
    return () => window.removeEventListener("scrollend", keep);
  }, [isComplete]);
}

/** Returns the displayed page. `useEffect` would run after the browser shows the links, and miss an early click. */
export function useRoute(): Route {
  const [hash, setHash] = useState(location.hash);
  useLayoutEffect(() => {
    const update = () => setHash(location.hash);
    window.addEventListener("hashchange", update);
    return () => window.removeEventListener("hashchange", update);
  }, []);
  return parseRoute(hash);
}
