/** Finds objects of all types by their names, and resource types. */

import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { type ResourceType, fetchTypes, pathOf } from "../api/discovery";
import { useAnswer } from "../api/hooks";
import type { Metadata } from "../api/objects";
import { ApiError, request } from "../api/session";
import { useCluster } from "../cluster";
import { linkToObject, linkToType } from "../route";
import { type Entry, findEntries, selectSearched } from "../search";

const SHOWN_MAX = 50;
/** A user who presses no key for this time has finished the text. */
const TYPING_MS = 1000;
const NAMES_ONLY = "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io";

export function Search() {
  const { namespace } = useCluster();
  const [text, setText] = useState("");
  const [isSubmitted, setIsSubmitted] = useState(false);
  const form = useRef<HTMLFormElement>(null);

  function change(changed: string) {
    setText(changed);
    setIsSubmitted(false);
  }

  return (
    <form
      class="search"
      role="search"
      ref={form}
      onSubmit={(event) => {
        event.preventDefault();
        setIsSubmitted(true);
      }}
      onKeyDown={(event) => event.key === "Escape" && change("")}
      onFocusOut={(event) => {
        if (!form.current?.contains(event.relatedTarget as Node | null)) change("");
      }}
    >
      <input type="search" placeholder="Search" aria-label="Search" value={text} onInput={(event) => change(event.currentTarget.value)} />
      {text.trim() && <Results key={namespace} text={text} isSubmitted={isSubmitted} onClose={() => change("")} />}
    </form>
  );
}

/**
 * Reads the names for the first text. A later text filters the known names at once, and `isCurrent` is false until they are
 * read again. That happens once, after the previous answer: when the user stops typing, or at once if `isUrgent`.
 */
function useNames(namespace: string, text: string, isUrgent: boolean) {
  /** A new object for each change, also for one that returns to an earlier text. */
  const typed = useMemo(() => ({ atMs: performance.now() }), [text]);
  const [asked, setAsked] = useState(typed);
  const { answer, error } = useAnswer(async () => ({ ...(await readEntries(namespace)), asked }), [asked]);
  useEffect(() => {
    if (answer?.asked !== asked || asked === typed) return;
    const timer = window.setTimeout(() => setAsked(typed), isUrgent ? 0 : typed.atMs + TYPING_MS - performance.now());
    return () => window.clearTimeout(timer);
  }, [answer, asked, typed, isUrgent]);
  return { answer, error, isCurrent: answer?.asked === typed };
}

/** Enter waits for the present names, unless the text contains a known one. */
function Results({ text, isSubmitted, onClose }: { text: string; isSubmitted: boolean; onClose(): void }) {
  const { namespace } = useCluster();
  const { answer, error, isCurrent } = useNames(namespace, text, isSubmitted);
  const found = findEntries(answer?.entries ?? [], text);
  useLayoutEffect(() => {
    if (!isSubmitted || !found[0] || !(isCurrent || text.split(/\s+/).includes(found[0].name))) return;
    location.hash = found[0].link;
    onClose();
  }, [isSubmitted, answer]);
  return (
    <div class="panel results" tabIndex={-1}>
      <p class="quiet" role="status">
        {isCurrent ? describeCount(found.length, namespace) : (error?.message ?? "Searching …")}
      </p>
      <ul class="plain">
        {found.slice(0, SHOWN_MAX).map((entry) => (
          <li key={entry.link}>
            <a href={entry.link} onClick={onClose}>
              {entry.name}
            </a>
            <small>{entry.namespace ? `${entry.kind} in ${entry.namespace}` : entry.kind}</small>
          </li>
        ))}
      </ul>
      {answer && answer.unread.length > 0 && (
        <small title={answer.unread.join(", ")}>Without {answer.unread.length} of the types, which the cluster does not list for you.</small>
      )}
    </div>
  );
}

function describeCount(count: number, namespace: string): string {
  const place = namespace ? ` in the namespace ${namespace}` : "";
  const advice = count > SHOWN_MAX ? ` The first ${SHOWN_MAX} follow. Add a namespace or a kind.` : "";
  return `${count || "Nothing"} found${place}.${advice}`;
}

/** `unread` are the kinds whose list has failed. Throws ApiError if the cluster does not answer. */
async function readEntries(namespace: string): Promise<{ entries: Entry[]; unread: string[] }> {
  const types = await fetchTypes();
  const unread: string[] = [];
  const read = (type: ResourceType) =>
    readNames(type, namespace).catch((error) => {
      if (!(error instanceof ApiError)) throw error;
      unread.push(type.kind);
      return [];
    });
  const lists = await Promise.all(selectSearched(types).map(read));
  return { entries: [...lists.flat(), ...types.map((type) => ({ kind: "type", name: type.kind, link: linkToType(type) }))], unread };
}

async function readNames(type: ResourceType, namespace: string): Promise<Entry[]> {
  const list = await request(pathOf(type, type.namespaced ? namespace : ""), { accept: NAMES_ONLY });
  return (list.items ?? []).map(({ metadata }: { metadata: Metadata }) => ({
    kind: type.kind,
    name: metadata.name,
    namespace: metadata.namespace,
    link: linkToObject(type, metadata.namespace, metadata.name),
  }));
}
