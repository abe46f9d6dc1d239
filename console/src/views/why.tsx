/** The answer of `kfs why` for an object, with links to the pages that help. */

import { type ResourceType, findKind } from "../api/discovery";
import { useAnswer } from "../api/hooks";
import { type KubeObject, controllerOf } from "../api/objects";
import { request } from "../api/session";
import { useCluster } from "../cluster";
import { linkRemedy } from "../remedy";
import { DEPLOYMENTS, linkToObject } from "../route";

interface Explanation {
  cause: string;
  remedy: string;
  details: string[];
}

export function Why({ type, object }: { type: ResourceType; object: KubeObject }) {
  const { name, namespace = "" } = object.metadata;
  const query = new URLSearchParams({ target: `${type.plural}/${name}`, namespace });
  // The answer also depends on other objects, such as the pods of a Service, so the page keeps asking.
  const state = JSON.stringify([object.spec, object.status]);
  const { answer, error } = useAnswer<Explanation>(() => request(`/console/why?${query}`), [state], true);
  if (!answer || error) return null;
  return (
    <section class={`panel why ${answer.remedy ? "needs-action" : ""}`}>
      <h2>Why?</h2>
      <p>{answer.cause}</p>
      {answer.remedy && <Remedy text={answer.remedy} type={type} object={object} />}
      {answer.details.length > 0 && (
        <details>
          <summary>Details</summary>
          <pre>{answer.details.join("\n")}</pre>
        </details>
      )}
    </section>
  );
}

function Remedy({ text, type, object }: { text: string; type: ResourceType; object: KubeObject }) {
  const { types } = useCluster();
  const { name, namespace = "" } = object.metadata;
  const parts = linkRemedy(text, namespace, (word) =>
    types.find(({ kind, plural, shortNames }) => [kind.toLowerCase(), plural, ...shortNames].includes(word)),
  );
  const hasLink = parts.some((part) => typeof part !== "string" && "href" in part);
  const source = findSource(types, type, object);
  return (
    <>
      <p>
        <strong>Remedy:</strong>{" "}
        {parts.map((part) =>
          typeof part === "string" ? part : "code" in part ? <code>{part.code}</code> : <a href={part.href}>{part.text}</a>,
        )}
      </p>
      {!hasLink && (
        <p class="links">
          <a href={linkToObject(source.type, namespace, source.name, "yaml")}>Edit {source.name}</a>
          <a href={linkToObject(type, namespace, name, "events")}>Show what has happened</a>
        </p>
      )}
    </>
  );
}

/** Returns the object in which a user corrects this one: a pod comes from the template of its workload. */
function findSource(types: ResourceType[], type: ResourceType, object: KubeObject) {
  const owner = controllerOf(object);
  const hash = object.metadata.labels?.["pod-template-hash"];
  if (owner?.kind === "ReplicaSet" && owner.name.endsWith(`-${hash}`)) {
    return { type: DEPLOYMENTS, name: owner.name.slice(0, owner.name.lastIndexOf("-")) };
  }
  const ownerType = owner && findKind(types, owner.apiVersion, owner.kind);
  return ownerType?.namespaced && owner ? { type: ownerType, name: owner.name } : { type, name: object.metadata.name };
}
