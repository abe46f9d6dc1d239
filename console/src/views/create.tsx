/** Creates objects from YAML, like `kubectl create`. A text can contain several documents. */

import { useState } from "preact/hooks";
import { type ResourceType, fetchTypes, findKind } from "../api/discovery";
import { ApiError } from "../api/session";
import { createFromText } from "../api/texts";
import { useCluster } from "../cluster";
import { useDraft } from "../drafts";
import { linkToObject } from "../route";
import { Editor } from "../ui/editor";
import { Notes } from "../ui/notes";
import { type Entry, findDefinedKinds, findObjects } from "../yaml/entries";
import { exampleOf } from "../yaml/examples";
import { type Problem, locateError, parseText } from "../yaml/problems";

const WEB = [
  { group: "apps", version: "v1", kind: "Deployment" },
  { group: "", version: "v1", kind: "Service" },
]
  .map(exampleOf)
  .join("---\n");

const DEFINITION_ATTEMPTS_MAX = 50;
const DEFINITION_PAUSE_MS = 200;

interface Result {
  name: string;
  link: string;
  notes: string[];
}

interface Draft {
  text: string;
  /** The created objects, by the keys of their entries. A corrected text may contain them again. */
  created: Map<string, Result>;
}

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
  const [draft, setDraft] = useDraft<Draft>(`create ${wanted?.group} ${wanted?.plural}`);
  const { text, created } = draft ?? { text: wanted ? exampleOf(wanted) : WEB, created: new Map<string, Result>() };
  const [problems, setProblems] = useState<Problem[]>([]);
  const [isCreating, setIsCreating] = useState(false);
  /** The page shows them instead of opening the first object, if the cluster has not stored the whole text. */
  const [results, setResults] = useState<Result[]>();

  /** Throws ApiError. */
  async function createObject(entry: Entry, isDefinedHere: boolean): Promise<Result> {
    const { apiVersion, kind } = entry;
    if (!apiVersion || !kind) throw new ApiError(400, "An object needs the fields apiVersion and kind.");
    const reject = (field: string) => new ApiError(404, "", "", [{ field, message: `The cluster does not know ${apiVersion} ${kind}.` }]);
    const type = findKind(types, apiVersion, kind) ?? (await findNewKind(apiVersion, kind, isDefinedHere));
    if (!type) throw reject("kind");
    const version = apiVersion.slice(apiVersion.indexOf("/") + 1);
    if (!type.versions.includes(version)) throw reject("apiVersion");
    const place = type.namespaced ? entry.namespace || namespace || "default" : "";
    const { name, notes } = await createFromText({ ...type, version }, place, entry.text, entry.item);
    return { name, link: linkToObject(type, place, name), notes: notes.map((note) => `${kind} ${name}: ${note}`) };
  }

  async function create(event: Event) {
    event.preventDefault();
    const { documents, lines, problems: found } = parseText(text);
    const entries = found.length ? [] : findObjects(documents);
    if (!found.length && !entries.length) found.push({ line: 1, message: "The list contains no object." });
    setProblems(found);
    if (found.length) return;
    const [done, page, defined] = [new Map(created), location.hash, findDefinedKinds(entries)];
    setIsCreating(true);
    for (const entry of entries.filter(({ key }) => !done.has(key))) {
      try {
        done.set(entry.key, await createObject(entry, defined.some(({ kind }) => kind === entry.kind)));
        setDraft({ text, created: new Map(done) });
      } catch (error) {
        setIsCreating(false);
        if (!(error instanceof ApiError)) throw error;
        setProblems(locateError(error, entry.document, lines, entry.item === undefined ? [] : ["items", entry.item]));
        return;
      }
    }
    // The next page reads the types once, so the cluster must serve the new ones by then. The objects exist even if this fails.
    for (const { apiVersion, kind } of defined) await findNewKind(apiVersion, kind, true).catch(() => {});
    setDraft(undefined);
    const all = [...done.values()];
    if (all.some(({ notes }) => notes.length)) {
      setResults(all);
      setIsCreating(false);
    } else if (location.hash === page) {
      // The form stays disabled until the next page replaces it.
      location.hash = all[0]?.link ?? "";
    }
  }

  if (results) {
    return (
      <>
        <Notes title="Created, but not all as you wrote it" notes={results.flatMap(({ notes }) => notes)} />
        <div class="actions">
          <button type="button" onClick={() => setResults(undefined)}>
            Create more
          </button>
          <Links results={results} />
        </div>
      </>
    );
  }

  return (
    <form onSubmit={create}>
      <div class="heading">
        <h1>Create</h1>
        <span class="quiet">in the namespace {namespace || "default"}, if the text names no other</span>
      </div>
      <Editor text={text} problems={problems} isReadOnly={isCreating} onChange={(edited) => setDraft({ text: edited, created })} />
      <div class="actions">
        <button type="submit" class="primary" disabled={isCreating}>
          Create
        </button>
        <button
          type="button"
          disabled={!draft || isCreating}
          onClick={() => {
            setDraft(undefined);
            setProblems([]);
          }}
        >
          Discard
        </button>
        {created.size > 0 && <Links results={[...created.values()]} />}
      </div>
    </form>
  );
}

const Links = ({ results }: { results: Result[] }) => (
  <span role="status">
    Created:{" "}
    {results.map(({ name, link }) => (
      <a key={link} href={link}>
        {name}{" "}
      </a>
    ))}
  </span>
);
