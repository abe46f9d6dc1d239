/** Signs the user in, reads what the cluster offers, and displays the page. */

import { render } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { type ResourceType, fetchTypes } from "./api/discovery";
import { useObjects } from "./api/hooks";
import {
  type ApiError,
  currentSession,
  fetchUserName,
  restoreSession,
  signInWithAddress,
  watchSignOut,
} from "./api/session";
import { signInWithProvider } from "./api/openid";
import { Failure, Loading } from "./ui/parts";
import { Shell } from "./views/shell";
import { SignIn } from "./views/sign_in";
import "./style.css";

const RETRY_MS = 2000;

function App() {
  const [message, setMessage] = useState("");
  const [isSignedIn, setIsSignedIn] = useState(currentSession() !== null);
  const [known, setKnown] = useState<{ types: ResourceType[]; user: string } | null>(null);
  // All first requests run at the same time, so that the page appears sooner.
  const namespaces = useObjects(isSignedIn ? "/api/v1/namespaces" : null);
  const refreshes = useRef({ sent: 0, shown: 0 }).current;

  useLayoutEffect(() => {
    watchSignOut((reason) => {
      setMessage(reason);
      setKnown(null);
      setIsSignedIn(false);
    });
  }, []);

  useEffect(() => {
    if (!isSignedIn || known) return;
    let timer = 0;
    let isStopped = false;
    async function start() {
      try {
        const [types, user] = await Promise.all([fetchTypes(), fetchUserName()]);
        if (isStopped) return;
        setMessage("");
        setKnown({ types, user });
      } catch (error) {
        if (isStopped) return;
        setMessage((error as ApiError).message);
        timer = window.setTimeout(start, RETRY_MS);
      }
    }
    start();
    return () => {
      isStopped = true;
      window.clearTimeout(timer);
    };
  }, [isSignedIn, known]);

  if (!isSignedIn) return <SignIn message={message} onSignedIn={() => setIsSignedIn(true)} />;
  if (!known || namespaces.isLoading) return <main>{message ? <Failure message={message} /> : <Loading />}</main>;

  async function refresh() {
    const number = ++refreshes.sent;
    // A server that does not answer has no new types. The banner reports it.
    const types = await fetchTypes().catch(() => null);
    if (!types || number < refreshes.shown) return;
    refreshes.shown = number;
    setKnown((present) => present && { ...present, types });
  }
  return <Shell {...known} listing={namespaces} onNavigate={refresh} />;
}

restoreSession();
// A new address of `kfs console` in an open tab changes only the part after #, so that the browser keeps the page.
window.addEventListener("hashchange", () => {
  if (location.hash.startsWith("#key=")) location.reload();
});
const failure = await signInWithAddress()
  .then(signInWithProvider)
  .then(
    () => "",
    (error: ApiError) => error.message,
  );
const place = document.getElementById("app");
if (place) render(failure ? <SignIn message={failure} onSignedIn={() => location.reload()} /> : <App />, place);
