/** Explains why a page shows no objects, and what the user can do. */

import { useState } from "preact/hooks";
import type { ApiError } from "../api/session";
import { useCluster } from "../cluster";
import { buildGrant } from "../grant";
import type { TypeName } from "../route";

interface Props {
  type: TypeName & { namespaced: boolean };
  /** The namespace of the refused request. Empty for all. */
  namespace: string;
  error: ApiError;
  /** True if the page shows the selected namespace, so that another selection can help. */
  followsSelection?: boolean;
}

export function Refused({ type, namespace, error, followsSelection }: Props) {
  const { user } = useCluster();
  if (error.status !== 403) {
    return (
      <section class="panel notice" role="alert">
        <h2>The cluster cannot show {type.plural}</h2>
        <p>{error.message}</p>
      </section>
    );
  }
  const place = namespace ? ` in the namespace ${namespace}` : " of all namespaces";
  return (
    <section class="panel notice" role="alert">
      <h2>
        You may not read {type.plural}
        {type.namespaced && place}
      </h2>
      <p>
        You are signed in as <strong>{user}</strong>. {!type.namespaced && `The ${type.plural} belong to the whole cluster.`}
      </p>
      {type.namespaced && followsSelection && <OtherNamespace />}
      <details>
        <summary>Ask an administrator for access</summary>
        <p>These commands let you read them:</p>
        <pre>{buildGrant(user, type, namespace).join("\n")}</pre>
        <p class="quiet">The cluster's answer: {error.message}</p>
      </details>
    </section>
  );
}

function OtherNamespace() {
  const { selectNamespace } = useCluster();
  const [wanted, setWanted] = useState("");
  return (
    <>
      <p>Your permissions may cover other namespaces. Enter the name of one:</p>
      <form
        class="inline"
        onSubmit={(event) => {
          event.preventDefault();
          selectNamespace(wanted.trim());
        }}
      >
        <input
          aria-label="Name of a namespace"
          placeholder="namespace"
          required
          value={wanted}
          onInput={(event) => setWanted(event.currentTarget.value)}
        />
        <button type="submit">Open</button>
      </form>
    </>
  );
}
