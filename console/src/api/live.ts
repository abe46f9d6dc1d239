/**
 * Lists that stay up to date.
 *
 *     list ──► watch ──► the watch ends ──► list …
 *
 * Watches use WebSockets, since browsers open only 6 other connections to one server. Events there contain complete
 * objects. A list with the server's columns (a Table) therefore reads the Table again after a change.
 *
 * If the server does not answer, a list keeps its latest objects and tries again. It also repeats a refused request,
 * because an administrator can grant the permission.
 */

import type { KubeObject, Row, Table } from "./objects";
import { ApiError, openSocket, request } from "./session";

export interface Listing<T> {
  items: T[];
  /** The complete answer of the list, which contains the columns of a Table. */
  table?: Table;
  /** True until the first answer. */
  isLoading: boolean;
  /** The server's refusal, for example because the user may not read the objects. */
  error?: ApiError;
}

interface WatchEvent {
  type: "ADDED" | "MODIFIED" | "DELETED" | "BOOKMARK" | "ERROR";
  object: KubeObject;
}

const TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io";
const WATCH_PROTOCOL = "base64.binary.k8s.io";
const RETRY_MS = 1000;
const RETRY_MS_MAX = 5000;
/** Changes within this time are displayed together. */
const GATHER_MS = 100;
/** The page spends at most a fifth of its time with reading an answer again. */
export const REST_FACTOR = 4;

/** Calls `onChange` with the objects at a path, now and after each change, until the returned function is called. */
export function followObjects<T extends KubeObject>(path: string, onChange: (listing: Listing<T>) => void): () => void {
  const known = new Map<string, T>();
  return follow(path, {
    async list() {
      const list = await request(path);
      known.clear();
      for (const item of list.items as T[]) known.set(item.metadata.uid, item);
      return list.metadata.resourceVersion;
    },
    apply({ type, object }) {
      if (type === "DELETED") known.delete(object.metadata.uid);
      else known.set(object.metadata.uid, object as T);
    },
    publish: (state) => onChange({ items: [...known.values()], ...state }),
  });
}

/** Does the same with rows that contain the columns of `kubectl get`. */
export function followTable(path: string, onChange: (listing: Listing<Row>) => void): () => void {
  let table: Table | undefined;
  let isChanged = false;
  let readAt = 0;
  let readMs = 0;
  /** Requests are numbered, because the answer to an earlier one can arrive later. */
  let sent = 0;
  let shown = 0;
  async function read() {
    const started = performance.now();
    const number = ++sent;
    isChanged = false;
    const answer = (await request(path, { accept: TABLE })) as Table;
    if (number < shown) return;
    [table, shown] = [answer, number];
    readAt = performance.now();
    readMs = readAt - started;
  }
  return follow(path, {
    async list() {
      await read();
      return table?.metadata.resourceVersion;
    },
    apply() {
      isChanged = true;
    },
    async refresh() {
      if (isChanged) await read();
    },
    pauseMs: () => Math.max(GATHER_MS, readAt + readMs * REST_FACTOR - performance.now()),
    publish: (state) => onChange({ items: table?.rows ?? [], table, ...state }),
  });
}

/** The lists that wait for an answer of the server after a failure. */
const waiting = new Map<Source, ApiError>();
let onOutage: (failure: ApiError | undefined) => void = () => {};

/** Calls the function with the failure when the server no longer answers, and without one when it answers again. */
export function watchOutages(listener: typeof onOutage) {
  onOutage = listener;
  listener([...waiting.values()].at(-1));
}

function noteAnswer(source: Source, failure?: ApiError) {
  waiting.delete(source);
  if (failure) waiting.set(source, failure);
  onOutage([...waiting.values()].at(-1));
}

interface Source {
  /** Reads everything, and returns the resource version. */
  list(): Promise<string | undefined>;
  apply(event: WatchEvent): void;
  refresh?(): Promise<void>;
  pauseMs?(): number;
  publish(state: { isLoading: boolean; error?: ApiError }): void;
}

function follow(path: string, source: Source): () => void {
  let isStopped = false;
  let socket: WebSocket | undefined;
  let timer = 0;
  let retryMs = RETRY_MS;
  let isLoading = true;

  async function start() {
    try {
      const version = await source.list();
      if (isStopped) return;
      isLoading = false;
      retryMs = RETRY_MS;
      noteAnswer(source);
      source.publish({ isLoading });
      watch(version);
    } catch (error) {
      fail(error);
    }
  }

  function fail(error: unknown) {
    if (isStopped) return;
    if (!(error instanceof ApiError)) throw error;
    noteAnswer(source, error.isRefusal ? undefined : error);
    if (error.isRefusal) source.publish({ isLoading: false, error });
    restart();
  }

  function restart() {
    window.clearTimeout(timer);
    timer = window.setTimeout(start, retryMs);
    retryMs = Math.min(retryMs * 2, RETRY_MS_MAX);
  }

  function watch(version = "") {
    const query = `watch=true&allowWatchBookmarks=true&resourceVersion=${version}`;
    const opened = openSocket(`${path}${path.includes("?") ? "&" : "?"}${query}`, [WATCH_PROTOCOL]);
    socket = opened;
    let isWaiting = false;
    opened.onmessage = (message: MessageEvent<string>) => {
      const event: WatchEvent = JSON.parse(message.data);
      // A bookmark comes each minute. It renews the ages in the cells of a Table.
      if (event.type === "BOOKMARK" && !source.refresh) return;
      if (event.type === "ERROR") return opened.close(); // the version is too old
      source.apply(event);
      if (isWaiting) return;
      isWaiting = true;
      window.setTimeout(update, source.pauseMs?.() ?? GATHER_MS);
    };
    async function update() {
      isWaiting = false;
      if (isStopped || socket !== opened) return;
      try {
        await source.refresh?.();
        if (!isStopped) source.publish({ isLoading });
      } catch {
        opened.close();
      }
    }
    opened.onclose = () => {
      if (!isStopped && socket === opened) restart();
    };
  }

  start();
  return () => {
    isStopped = true;
    noteAnswer(source);
    window.clearTimeout(timer);
    socket?.close();
  };
}
