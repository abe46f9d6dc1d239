/**
 * Signs in with an OpenID provider.
 *
 *     begin ──► the provider's page ──► /console/callback?code=…&state=… ──► finish
 *
 * The gateway exchanges the code for tokens and keeps them. This tab keeps the secret of its attempt, so that no other
 * website can finish a sign-in here.
 */

import { type Session, read, send, storeSession } from "./session";

interface Attempt {
  attempt: string;
  /** The page that the user wanted to see. */
  place: string;
}

const STORED = "kfs-openid";
const CALLBACK = "/console/callback";

export interface Issuer {
  /** Empty if the console was started without a provider. */
  url: string;
  /** The provider's page at which the user can sign out, if it has one. */
  signOutUrl?: string;
}

export async function fetchIssuer(): Promise<Issuer> {
  return read(await send("/console/openid/issuer"));
}

/** Leaves this page for that of the provider. Throws ApiError. */
export async function openProvider(): Promise<void> {
  const { attempt, url } = await read(await send("/console/openid/begin", { method: "POST" }));
  const kept: Attempt = { attempt, place: location.hash };
  sessionStorage.setItem(STORED, JSON.stringify(kept));
  location.assign(url);
}

/** Signs in if the provider has sent the user back to this page. Throws ApiError. */
export async function signInWithProvider(): Promise<void> {
  if (location.pathname !== CALLBACK) return;
  const answer = location.search;
  const { attempt, place }: Attempt = JSON.parse(sessionStorage.getItem(STORED) ?? '{"attempt":"","place":""}');
  sessionStorage.removeItem(STORED);
  // The history must not contain the code.
  history.replaceState(null, "", `/${place}`);
  const session: Session = await read(await send("/console/openid/finish", { method: "POST", body: attempt + answer }));
  storeSession(session);
}
