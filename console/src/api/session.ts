/**
 * The user's token, and requests with it.
 *
 * `kfs console` opens the page with a key in the address, which works once. The page exchanges it for a token. A user can
 * also enter the token of another user. The token stays in this tab.
 */

export interface Session {
  token: string;
  server: string;
  namespace: string;
}

/** A field of an object that the API server rejects. */
export interface Cause {
  field?: string;
  message?: string;
  reason?: string;
}

export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
    readonly reason = "",
    readonly causes: Cause[] = [],
  ) {
    super(message);
  }

  /** True if the request has not reached `kfs console`. */
  get isConsoleDown(): boolean {
    return this.status === 0;
  }

  /** True if repeating the request does not help. */
  get isRefusal(): boolean {
    return this.status >= 400 && this.status < 500 && this.status !== 429;
  }
}

const STORED = "kfs-session";
const NO_ANSWER = "The command `kfs console` does not answer. Start it again in your terminal, and open the address that it prints.";
/** Chromium fails requests when an address of the machine changes, for example at the start of a container. */
const ATTEMPTS_MAX = 4;
const RETRY_MS = 250;

let session: Session | null = null;
let onSignOut: (message: string) => void = () => {};

export const currentSession = () => session;

/** Continues the session of this tab after the page was loaded again. */
export function restoreSession() {
  session = JSON.parse(sessionStorage.getItem(STORED) ?? "null");
}

/** Calls the function when the session has ended, with an explanation. */
export function watchSignOut(listener: (message: string) => void) {
  onSignOut = listener;
}

/** Exchanges the key in the address, if it has one, for a session. Throws ApiError. */
export async function signInWithAddress(): Promise<void> {
  const key = location.hash.startsWith("#key=") ? location.hash.slice("#key=".length) : "";
  if (!key) return;
  history.replaceState(null, "", "/");
  await signOut();
  // The key works once, so a repeated request does no harm.
  storeSession(await read(await send("/console/session", { method: "POST", body: key }, true)));
}

/** Signs in as the user of a token. Throws ApiError if the cluster rejects it. */
export async function signInWithToken(token: string): Promise<void> {
  const headers = { Authorization: `Bearer ${token}` };
  // The answer contains the user's name, which every user may read.
  await read(await send(REVIEW_PATH, { method: "POST", headers: { ...headers, ...JSON_BODY }, body: REVIEW }, true));
  storeSession({ token, server: session?.server ?? "", namespace: "default" });
}

/** Ends the session at the gateway, so that its token is worthless, and then in this tab. */
export async function signOut(message = ""): Promise<void> {
  const ended = session;
  if (!ended) return;
  const headers = { Authorization: `Bearer ${ended.token}` };
  // A gateway that does not answer has stopped, and all its sessions with it.
  await send("/console/openid/end", { method: "POST", headers, keepalive: true }, true).catch(() => {});
  if (session !== ended) return;
  storeSession(null);
  onSignOut(message);
}

/** Returns the name of the signed-in user. */
export async function fetchUserName(): Promise<string> {
  const review = await request(REVIEW_PATH, { method: "POST", body: REVIEW });
  return review.status.userInfo.username;
}

interface Options {
  method?: string;
  body?: string;
  accept?: string;
  contentType?: string;
}

/** Sends a request as the signed-in user, and returns the parsed answer, or its text. Throws ApiError. */
export async function request(path: string, options: Options = {}): Promise<any> {
  const sender = session;
  const headers: Record<string, string> = { Authorization: `Bearer ${session?.token}` };
  headers.Accept = options.accept ?? "application/json";
  if (options.body !== undefined) headers["Content-Type"] = options.contentType ?? "application/json";
  const response = await send(path, { method: options.method, headers, body: options.body });
  // A late answer to the request of an earlier session must not end the present one.
  if (response.status === 401 && session && session === sender) {
    await signOut("The cluster no longer accepts your credentials. Sign in again.");
  }
  return read(response);
}

/** Like `fetch`, but repeats a request that changes nothing if its connection fails. Throws ApiError. */
export async function send(path: string, init: RequestInit = {}, isRepeatable = !init.method): Promise<Response> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await fetch(path, init);
    } catch {
      if (!isRepeatable || attempt === ATTEMPTS_MAX) throw new ApiError(0, NO_ANSWER);
    }
    await new Promise((resume) => setTimeout(resume, RETRY_MS));
  }
}

/** Sends a JSON merge patch, and returns the changed object. Throws ApiError. */
export const patch = (path: string, changes: unknown) =>
  request(path, { method: "PATCH", body: JSON.stringify(changes), contentType: "application/merge-patch+json" });

/** Opens a WebSocket as the signed-in user. Browsers can send a token only in the list of protocols. */
export function openSocket(path: string, protocols: string[]): WebSocket {
  const bytes = new TextEncoder().encode(session?.token);
  const encoded = btoa(String.fromCharCode(...bytes)).replaceAll("+", "-").replaceAll("/", "_").replace(/=+$/, "");
  const address = `${location.origin.replace(/^http/, "ws")}${path}`;
  const socket = new WebSocket(address, [`base64url.bearer.authorization.k8s.io.${encoded}`, ...protocols]);
  socket.binaryType = "arraybuffer";
  return socket;
}

const JSON_BODY = { "Content-Type": "application/json" };
const REVIEW_PATH = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
const REVIEW = JSON.stringify({ apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" });

export function storeSession(changed: Session | null) {
  session = changed;
  if (changed) sessionStorage.setItem(STORED, JSON.stringify(changed));
  else sessionStorage.removeItem(STORED);
}

/** Returns the content of an answer. Throws ApiError. */
export async function read(response: Response): Promise<any> {
  const text = await response.text().catch(() => {
    throw new ApiError(0, NO_ANSWER);
  });
  const isJson = response.headers.get("Content-Type")?.includes("json");
  const content = isJson && text ? JSON.parse(text) : text;
  if (response.ok) return content;
  if (!isJson) throw new ApiError(response.status, text || response.statusText);
  throw new ApiError(response.status, content.message ?? response.statusText, content.reason, content.details?.causes);
}
