/** The frame of all pages: header, navigation, and the selected page. */

import { useLayoutEffect, useState } from "preact/hooks";
import type { ResourceType } from "../api/discovery";
import { type Listing, watchOutages } from "../api/live";
import { MetricsReader } from "../api/metrics";
import type { KubeObject } from "../api/objects";
import { type ApiError, currentSession, signOut } from "../api/session";
import { type Cluster, ClusterContext } from "../cluster";
import { type Route, useRoute } from "../route";
import icon from "../icon.svg";
import { Create } from "./create";
import { List } from "./list";
import { Navigation } from "./navigation";
import { ObjectPage } from "./object";
import { Overview } from "./overview";
import { Search } from "./search";
import { StartOrder } from "./start_order";
import { Types } from "./types";

const STORED_NAMESPACE = "kfs-namespace";

interface Props {
  types: ResourceType[];
  user: string;
  /** The namespaces. */
  listing: Listing<KubeObject>;
  /** Reads the types again, since other clients can add some. */
  onNavigate(): void;
}

export function Shell({ types, user, listing, onNavigate }: Props) {
  const route = useRoute();
  const [selected, setSelected] = useState(sessionStorage.getItem(STORED_NAMESPACE));
  const [isMenuOpen, setIsMenuOpen] = useState(false);
  const [outage, setOutage] = useState<ApiError>();
  useLayoutEffect(() => watchOutages(setOutage), []);
  useLayoutEffect(() => {
    setIsMenuOpen(false);
    if (route.page !== "list") window.scrollTo(0, 0);
    document.title = [route.name || route.plural || route.page, "k8sfromscratch"].join(" · ");
    onNavigate();
  }, [route.page, route.plural, route.name]);

  function selectNamespace(name: string) {
    sessionStorage.setItem(STORED_NAMESPACE, name);
    setSelected(name);
  }

  const namespaces = listing.error ? null : listing.items.map((item) => item.metadata.name).sort();
  const isDeleted = Boolean(selected && namespaces && !namespaces.includes(selected));
  useLayoutEffect(() => {
    if (isDeleted) selectNamespace("");
  }, [isDeleted]);
  // A select whose value is not among its options becomes blank, and stays so.
  const namespace = (isDeleted ? "" : selected) ?? (namespaces ? "" : guessNamespace(user));
  const cluster: Cluster = { types, user, server: currentSession()?.server ?? "", namespace, namespaces, selectNamespace };
  return (
    <ClusterContext.Provider value={cluster}>
      <button type="button" class="skip" onClick={() => document.querySelector("main")?.focus()}>
        Skip to the content
      </button>
      <header class="top">
        <button
          type="button"
          class="menu"
          aria-label="Menu"
          aria-expanded={isMenuOpen}
          onClick={() => setIsMenuOpen(!isMenuOpen)}
        >
          ☰
        </button>
        <a class="brand" href="#/">
          <img src={icon} alt="" width="24" height="24" />
          <span>k8sfromscratch</span>
        </a>
        <NamespaceChoice cluster={cluster} />
        <Search />
        <details
          class="user"
          onKeyDown={(event) => {
            if (event.key === "Escape") event.currentTarget.open = false;
          }}
          onFocusOut={(event) => {
            const { currentTarget, relatedTarget } = event;
            if (!currentTarget.contains(relatedTarget as Node | null)) currentTarget.open = false;
          }}
        >
          <summary>{user.split(":").at(-1)}</summary>
          <div class="panel" tabIndex={-1}>
            <p>
              Signed in as <strong>{user}</strong>
            </p>
            {cluster.server && <p class="quiet">{cluster.server}</p>}
            <button type="button" onClick={leave}>
              Sign in as another user
            </button>
          </div>
        </details>
      </header>
      {outage && (
        <p class="banner" role="status">
          {outage.isConsoleDown ? outage.message : "The cluster does not answer."} This page shows its last known state and tries again.
        </p>
      )}
      <div class="frame">
        <Navigation route={route} isOpen={isMenuOpen} />
        <main tabIndex={-1}>
          <MetricsReader namespace={cluster.namespace && (route.namespace || cluster.namespace)}>
            <Page route={route} types={types} />
          </MetricsReader>
        </main>
      </div>
    </ClusterContext.Provider>
  );
}

function Page({ route, types }: { route: Route; types: ResourceType[] }) {
  if (route.page === "overview") return <Overview />;
  if (route.page === "start-order") return <StartOrder />;
  if (route.page === "types") return <Types />;
  const type = types.find(({ group, plural }) => group === route.group && plural === route.plural);
  if (route.page === "create") return <Create key={`${route.group}/${route.plural}`} wanted={type} />;
  if (!type) {
    return (
      <section class="panel notice">
        <h2>This cluster has no {route.plural}</h2>
        <p>
          Another cluster may have them. <a href="#/types">Show all types</a>
        </p>
      </section>
    );
  }
  const key = `${type.group}/${type.plural}/${route.namespace}/${route.name}`;
  return route.page === "list" ? <List key={key} type={type} /> : <ObjectPage key={key} type={type} {...route} />;
}

function NamespaceChoice({ cluster: { namespace, namespaces, selectNamespace } }: { cluster: Cluster }) {
  if (!namespaces) {
    // With `value`, each rendering of the page would remove what the user has typed before Enter.
    return (
      <input
        key={namespace}
        class="namespace"
        aria-label="Namespace"
        defaultValue={namespace}
        onChange={(event) => selectNamespace(event.currentTarget.value.trim())}
      />
    );
  }
  return (
    <select
      class="namespace"
      aria-label="Namespace"
      value={namespace}
      onChange={(event) => selectNamespace(event.currentTarget.value)}
    >
      <option value="">All namespaces</option>
      {namespaces.map((name) => (
        <option key={name}>{name}</option>
      ))}
    </select>
  );
}

/** Returns the namespace of a service account, or that of the kubeconfig. */
export function guessNamespace(user: string): string {
  return user.match(/^system:serviceaccount:([^:]+):/)?.[1] ?? currentSession()?.namespace ?? "default";
}

function leave() {
  sessionStorage.removeItem(STORED_NAMESPACE);
  signOut();
}
