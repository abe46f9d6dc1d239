/** Hooks that connect the components of the page to the cluster. */

import { useEffect, useRef, useState } from "preact/hooks";
import { type Listing, REST_FACTOR, followObjects, followTable } from "./live";
import type { KubeObject, Row } from "./objects";
import { ApiError } from "./session";

/** The time between two requests for one answer. It grows if the answer is slow. */
const PAUSE_MS = 2000;
const PAUSE_MS_MAX = 15_000;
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

/**
 * Asks at the start, when one of the `causes` changes, and again after a failure. The earlier answer stays until then.
 * @param isPolled whether to ask again and again, for an answer that depends on more objects than the page can watch.
 */
export function useAnswer<T>(ask: () => Promise<T>, causes: unknown[], isPolled = false): { answer?: T; error?: ApiError } {
  const [state, setState] = useState<{ answer?: T; error?: ApiError }>({});
  /** Requests are numbered, because the answer to an earlier one can arrive later. */
  const numbers = useRef({ sent: 0, shown: 0 }).current;
  useEffect(() => {
    let timer = 0;
    let isCurrent = true;
    async function refresh() {
      const [number, startedMs] = [++numbers.sent, performance.now()];
      const result: typeof state = await ask().then(
        (answer) => ({ answer }),
        (error) => (error instanceof ApiError ? { error } : Promise.reject(error)),
      );
      if (number < numbers.shown) return;
      numbers.shown = number;
      setState((earlier) => ({ ...earlier, error: undefined, ...result }));
      const pauseMs = Math.max(PAUSE_MS, (performance.now() - startedMs) * REST_FACTOR);
      if (isCurrent && (isPolled || result.error)) timer = window.setTimeout(refresh, Math.min(pauseMs, PAUSE_MS_MAX));
    }
    refresh();
    return () => {
      isCurrent = false;
      window.clearTimeout(timer);
    };
  }, causes);
  return state;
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
