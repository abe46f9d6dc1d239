/**
 * The YAML of an object. The API server checks a change, and the editor shows its errors at the fields.
 *
 * The text follows the object until the user enters the editor. From then on, only the user's own actions change it: a new
 * text would move the cursor and end the selection, so that the next key would change another place.
 */

import { useLayoutEffect, useState } from "preact/hooks";
import { type ResourceType, pathOf } from "../api/discovery";
import { useAnswer } from "../api/hooks";
import type { KubeObject } from "../api/objects";
import { ApiError } from "../api/session";
import { type Conflict, type ObjectText, type Saved, fetchText, saveText } from "../api/texts";
import { useDraft } from "../drafts";
import { Editor } from "../ui/editor";
import { Notes } from "../ui/notes";
import { Failure, Loading } from "../ui/parts";
import { type Problem, findLine, locateError, parseText } from "../yaml/problems";

const ONLY_ONE = "The editor saves only this object. Move the others to the page Create.";

interface Draft {
  original: ObjectText;
  text: string;
}

/** Removes the status and the resourceVersion, whose changes do not concern the user's edit. */
const withoutState = ({ text }: ObjectText) => text.replace(/^status:.*\n( .*\n|\n)*|^ {2}resourceVersion:.*\n/gm, "");

export function EditObject({ type, object: { metadata } }: { type: ResourceType; object: KubeObject }) {
  const path = pathOf(type, metadata.namespace, metadata.name);
  const { answer, error } = useAnswer(() => fetchText(path), [metadata.resourceVersion]);
  const [draft] = useDraft<Draft>(path);
  const fetched = answer ?? draft?.original;
  if (!fetched) return error ? <Failure message={error.message} /> : <Loading />;
  return <EditText type={type} path={path} fetched={fetched} />;
}

function EditText({ type, path, fetched }: { type: ResourceType; path: string; fetched: ObjectText }) {
  const [draft, setDraft] = useDraft<Draft>(path);
  /** The text that stays since the user has entered the editor. */
  const [held, setHeld] = useState(draft?.original);
  const [problems, setProblems] = useState<Problem[]>([]);
  const [conflicts, setConflicts] = useState<Conflict[]>([]);
  const [saved, setSaved] = useState<Saved>();
  const [isSaving, setIsSaving] = useState(false);
  const original = held ?? fetched;
  const text = draft?.text ?? original.text;
  // The answer to a save can be newer than the latest event of the watch.
  const isOutdated = Number(fetched.version) > Number(original.version);
  const hasOtherEdit = isOutdated && withoutState(fetched) !== withoutState(original);

  function load(loaded: ObjectText) {
    setHeld(loaded);
    setDraft(undefined);
    setProblems([]);
    setConflicts([]);
    setSaved(undefined);
  }

  function change(edited: string) {
    setHeld(original);
    setDraft(edited === original.text ? undefined : { original, text: edited });
    // The notes stay while the user corrects the text.
    if (!saved?.notes.length) setSaved(undefined);
  }

  async function save(accepted: Conflict[]) {
    setSaved(undefined);
    const { documents, lines, problems: found } = parseText(text);
    const [parsed, another] = documents;
    if (another) found.push({ line: findLine(another.document, lines, []), message: ONLY_ONE });
    setProblems(found);
    if (found.length || !parsed) return;
    setIsSaving(true);
    try {
      const answer = await saveText(type, path, { original: original.text, edited: parsed.text, accepted });
      if ("conflicts" in answer) return setConflicts(answer.conflicts);
      load(answer);
      setSaved(answer);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      setProblems(locateError(error, parsed.document, lines));
    } finally {
      setIsSaving(false);
    }
  }

  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        save([]);
      }}
    >
      {draft && conflicts.length > 0 && <Conflicts conflicts={conflicts} isSaving={isSaving} onAccept={() => save(conflicts)} />}
      {saved && saved.notes.length > 0 && (
        <Notes title={saved.isChanged ? "Saved, but not all as you wrote it" : "Nothing has changed"} notes={saved.notes} />
      )}
      <Editor text={text} problems={problems} isReadOnly={isSaving} onChange={change} onFocus={() => setHeld(original)} />
      <div class="actions">
        <button type="submit" class="primary" disabled={!draft || isSaving}>
          Save
        </button>
        <button type="button" disabled={isSaving || !(draft || isOutdated)} onClick={() => load(isOutdated ? fetched : original)}>
          {isOutdated && !draft ? "Show the latest version" : "Discard"}
        </button>
        <span role="status">
          {saved?.notes.length === 0 ? "Saved." : hasOtherEdit && "Another client has changed this object since you began."}
        </span>
      </div>
    </form>
  );
}

function Conflicts({ conflicts, isSaving, onAccept }: { conflicts: Conflict[]; isSaving: boolean; onAccept(): void }) {
  useLayoutEffect(() => window.scrollTo(0, 0), [conflicts]);
  const isReplaced = conflicts.some(({ field }) => field === "metadata.uid");
  return (
    <section class="panel conflicts" role="alert" aria-label="Conflicts">
      <h2>Not saved: another client has {isReplaced ? "replaced this object" : "changed the same fields"}</h2>
      {conflicts.map(({ field, edited, latest }) => (
        <div key={field} class="versions">
          <code>{field}</code>
          <Version title="Yours" text={edited} />
          <Version title="In the cluster" text={latest} />
        </div>
      ))}
      <div class="actions">
        {/* This button can appear below the pointer during a double click on Save. */}
        <button type="button" class="danger" disabled={isSaving} onClick={({ detail }) => detail < 2 && onAccept()}>
          Save with my values
        </button>
        <span class="quiet">The other changes in the cluster stay. To keep its value of a field, copy it into your text.</span>
      </div>
    </section>
  );
}

const Version = ({ title, text }: { title: string; text: string }) => (
  <figure>
    <figcaption class="quiet">{title}</figcaption>
    <pre>{text || <em>removed</em>}</pre>
  </figure>
);

/** Shows the unsaved edit of an object that the page cannot show anymore, so that the user can copy it. */
export function OrphanedDraft({ path }: { path: string }) {
  const [draft, setDraft] = useDraft<Draft>(path);
  if (!draft) return null;
  return (
    <>
      <div class="actions">
        <span>You have not saved this edit.</span>
        <button type="button" onClick={() => setDraft(undefined)}>
          Discard
        </button>
      </div>
      <Editor text={draft.text} problems={[]} onChange={(text) => setDraft({ ...draft, text })} />
    </>
  );
}
