/**
 * Texts that the user has not saved yet. They stay while the user visits other pages, and the browser asks before it
 * closes the tab. They are only in memory, because they can contain Secrets.
 */

import { useRef, useState } from "preact/hooks";
import { useCluster } from "./cluster";

const drafts = new Map<string, unknown>();

window.addEventListener("beforeunload", (event) => {
  if (drafts.size) event.preventDefault();
});

/** Like `useState`, but keeps the value for this user and this place until it is set to undefined. */
export function useDraft<T>(place: string): [T | undefined, (draft: T | undefined) => void] {
  const key = JSON.stringify([useCluster().user, place]);
  const [, setRendered] = useState<T>();
  const known = useRef<T>();
  known.current = drafts.get(key) as T | undefined;
  function set(draft: T | undefined) {
    // The answer to a request can arrive after the user has left the page, returned, and typed more.
    if (drafts.get(key) !== known.current) return;
    known.current = draft;
    if (draft === undefined) drafts.delete(key);
    else drafts.set(key, draft);
    setRendered(draft);
  }
  return [known.current, set];
}
