/** Creates objects from YAML, like `kubectl create`. A text can contain several documents. */

import { useState } from "preact/hooks";
import type { Document } from "yaml";
import { type ResourceType, fetchTypes, findKind, pathOf } from "../api/discovery";
import type { KubeObject } from "../api/objects";
import { ApiError, request } from "../api/session";
import { useCluster } from "../cluster";
import { linkToObject } from "../route";
import { Editor } from "../ui/editor";
import { exampleOf } from "../yaml/examples";
import { type Problem, findLine, locateError, parseText } from "../yaml/problems";

const WEB = [
  { group: "apps", version: "v1", kind: "Deployment" },
  { group: "", version: "v1", kind: "Service" },
]
  .map(exampleOf)
  .join("---\n");

const DEFINITION_ATTEMPTS_MAX = 50;
const DEFINITION_PAUSE_MS = 200;

/** One object of the text. `place` is its path in the document, which is empty unless the document is a list. */
interface Entry {
  object: KubeObject;
  document: Document;
  place: (string | number)[];
}

/** Returns all objects. A document can be a list of them, as `kubectl get -o yaml` prints it. */
export function findObjects(documents: Document[]): Entry[] {
  return documents.flatMap((document): Entry[] => {
    const object = document.toJS();
    if (!object?.kind?.endsWith("List") || !Array.isArray(object.items)) return [{ object, document, place: [] }];
    return object.items.map((item: KubeObject, index: number) => ({ object: item, document, place: ["items", index] }));
  });
}

const isDefinitionOf = (object: unknown, kind: string) => {
  const { kind: own, spec } = (object ?? {}) as { kind?: string; spec?: { names?: { kind?: string } } };
  return own === "CustomResourceDefinition" && spec?.names?.kind === kind;
};

/** Reads the types again. The cluster needs a moment until it serves a type that the same text has defined. */
async function findNewKind(version: string, kind: string, isDefinedHere: boolean): Promise<ResourceType | undefined> {
  for (let left = isDefinedHere ? DEFINITION_ATTEMPTS_MAX : 1; left > 0; left--) {
    const type = findKind(await fetchTypes(), version, kind);
    if (type) return type;
    if (left > 1) await new Promise((resume) => setTimeout(resume, DEFINITION_PAUSE_MS));
  }
  return undefined;
}

/** `wanted` is the type whose example the page shows first. */
export function Create({ wanted }: { wanted: ResourceType | undefined }) {
  const { types, namespace } = useCluster();
  const [text, setText] = useState(() => (wanted ? exampleOf(wanted) : WEB));
  const [problems, setProblems] = useState<Problem[]>([]);
  /** Links to the created objects, with their texts. A corrected text may contain them again. */
  const [created, setCreated] = useState<Map<string, string>>(new Map());

  async function create(event: Event) {
    event.preventDefault();
    const { documents, lines, problems: found } = parseText(text);
    if (!documents.length) found.push({ line: 1, message: "The text contains no object." });
    setProblems(found);
    if (found.length) return;
    const [done, page] = [new Map(created), location.hash];
    const entries = findObjects(documents);
    for (const { object, document, place: inDocument } of entries) {
      const content = JSON.stringify(object);
      if (done.has(content)) continue;
      const [version, kind] = [object?.apiVersion ?? "", object?.kind ?? ""];
      const isDefinedHere = entries.some(({ object }) => isDefinitionOf(object, kind));
      const type = findKind(types, version, kind) ?? (await findNewKind(version, kind, isDefinedHere));
      if (!type) {
        const wanted = object?.kind ? `${object.apiVersion} ${object.kind}` : "an object without kind";
        setProblems([{ line: findLine(document, lines, inDocument), message: `The cluster does not know ${wanted}.` }]);
        return;
      }
      const place = type.namespaced ? (object.metadata?.namespace ?? (namespace || "default")) : "";
      try {
        const path = `${pathOf(type, place)}?fieldValidation=Strict`;
        const answer = await request(path, { method: "POST", body: content });
        done.set(content, linkToObject(type, place, answer.metadata.name));
        setCreated(new Map(done));
      } catch (error) {
        if (!(error instanceof ApiError)) throw error;
        setProblems(locateError(error, document, lines, inDocument));
        return;
      }
    }
    // The next page reads the types once, so the cluster must serve the new ones by then.
    for (const { object } of entries) {
      if (object.kind !== "CustomResourceDefinition") continue;
      const { group, names, versions } = object.spec;
      const served = versions.find((version: { served: boolean }) => version.served);
      // The objects exist even if this request fails.
      if (served) await findNewKind(`${group}/${served.name}`, names.kind, true).catch(() => {});
    }
    if (location.hash === page) location.hash = [...done.values()][0] ?? "";
  }

  return (
    <form onSubmit={create}>
      <div class="heading">
        <h1>Create</h1>
        <span class="quiet">in the namespace {namespace || "default"}, if the text names no other</span>
      </div>
      <Editor text={text} problems={problems} onChange={setText} />
      <div class="actions">
        <button type="submit" class="primary">
          Create
        </button>
        {created.size > 0 && (
          <span role="status">
            Created:{" "}
            {[...created.values()].map((link) => (
              <a key={link} href={link}>
                {decodeURIComponent(link.split("/").at(-1) ?? "")}{" "}
              </a>
            ))}
          </span>
        )}
      </div>
    </form>
  );
}
