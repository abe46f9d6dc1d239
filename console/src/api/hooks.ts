/** Hooks that connect the components of the page to the cluster. */

import { useEffect, useState } from "preact/hooks";
import { type Listing, followObjects, followTable } from "./live";
import type { KubeObject, Row } from "./objects";

const LOADING = { items: [], isLoading: true };

/** Returns the objects at a path, and keeps them up to date. Without a path, the result stays empty. */
export function useObjects<T extends KubeObject = KubeObject>(path: string | null): Listing<T> {
  return useListing(path, followObjects<T>);
}

export function useTable(path: string | null): Listing<Row> {
  return useListing(path, followTable);
}

function useListing<T>(
  path: string | null,
  follow: (path: string, onChange: (listing: Listing<T>) => void) => () => void,
): Listing<T> {
  const [state, setState] = useState<{ path: string | null; listing: Listing<T> }>({ path, listing: LOADING });
  useEffect(() => {
    if (path !== null) return follow(path, (listing) => setState({ path, listing }));
    // The next user must not see the objects of this one.
    setState({ path, listing: LOADING });
  }, [path]);
  return state.path === path ? state.listing : LOADING;
}

/** Returns the present time in milliseconds, and renders the component again every `seconds`. */
export function useClock(seconds: number): number {
  const [now, setNow] = useState(Date.now());
  useEffect(() => {
    const timer = window.setInterval(() => setNow(Date.now()), seconds * 1000);
    return () => window.clearInterval(timer);
  }, [seconds]);
  return now;
}
