/**
 * The YAML of an object. The API server checks a change, and the editor shows its errors at the fields.
 *
 * The text follows the object until the user enters the editor. From then on, only the user's own actions change it: a new
 * text would move the cursor and end the selection, so that the next key would change another place.
 */

import { useState } from "preact/hooks";
import { stringify } from "yaml";
import { type ResourceType, pathOf } from "../api/discovery";
import type { KubeObject } from "../api/objects";
import { ApiError, patch, request } from "../api/session";
import { Editor } from "../ui/editor";
import { type Content, applyChanges, findChanges, findConflicts, withoutServerFields } from "../yaml/changes";
import { DIALECT } from "../yaml/dialect";
import { type Problem, locateError, parseText } from "../yaml/problems";

/** Controllers can write an object several times in a row. */
const ATTEMPTS_MAX = 20;

/** Returns the YAML in the usual order, without the managed fields, which no user reads. */
export function formatObject(object: KubeObject): string {
  const { name, namespace, labels, annotations, managedFields: _, ...others } = object.metadata;
  const { apiVersion, kind, metadata: __, status, ...rest } = object;
  const metadata = { name, namespace, labels, annotations, ...others };
  return stringify({ apiVersion, kind, metadata, ...rest, status }, { ...DIALECT, lineWidth: 0 });
}

const versionOf = (object: KubeObject) => Number(object.metadata.resourceVersion);

export function EditObject({ type, object: watched }: { type: ResourceType; object: KubeObject }) {
  // The answer to a request can be newer than the latest event of the watch.
  const [answered, setAnswered] = useState(watched);
  const object = versionOf(answered) > versionOf(watched) ? answered : watched;
  const [base, setBase] = useState(object);
  const [text, setText] = useState(() => formatObject(object));
  const [problems, setProblems] = useState<Problem[]>([]);
  const [message, setMessage] = useState("");
  const [isEntered, setIsEntered] = useState(false);
  const [isSaving, setIsSaving] = useState(false);
  const isEdited = text !== formatObject(base);
  const isOutdated = object.metadata.resourceVersion !== base.metadata.resourceVersion;
  if (isOutdated && !isEntered && !isEdited) load(object);
  const editable = (content: object) => withoutServerFields(content as Content, type.subresources.includes("status"));
  const theirChanges = isOutdated ? findChanges(editable(base), editable(object)) : {};

  function load(latest: KubeObject) {
    setBase(latest);
    setText(formatObject(latest));
    setProblems([]);
  }

  function change(edited: string) {
    setText(edited);
    setMessage("");
  }

  async function save(event: Event) {
    event.preventDefault();
    setMessage("");
    const { documents, lines, problems: found } = parseText(text);
    setProblems(found);
    const [document] = documents;
    if (found.length || !document) return;
    const changes = findChanges(editable(base), editable(document.toJS()));
    setIsSaving(true);
    try {
      await send(changes, object, ATTEMPTS_MAX);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      setProblems(locateError(error, document, lines));
    } finally {
      setIsSaving(false);
    }
  }

  /** Saves the changes unless they conflict with `latest`. If the server has a newer object, repeats with that one. */
  async function send(changes: Content, latest: KubeObject, attempts: number): Promise<void> {
    const conflicts = findConflicts(changes, findChanges(editable(base), editable(latest)));
    if (conflicts.length) {
      setAnswered(latest);
      setBase(latest);
      setText(formatObject(applyChanges({ ...latest }, changes) as unknown as KubeObject));
      setMessage(`Another client has changed ${conflicts.join(", ")} since you began. Save again to keep your values.`);
      return;
    }
    const { namespace, name, resourceVersion } = latest.metadata;
    const path = pathOf(type, namespace, name);
    const metadata = { ...(changes.metadata as Content), resourceVersion };
    try {
      const saved = await patch(`${path}?fieldValidation=Strict`, { ...changes, metadata });
      setAnswered(saved);
      load(saved);
      setMessage("Saved.");
    } catch (error) {
      if (!(error instanceof ApiError) || error.reason !== "Conflict" || attempts <= 1) throw error;
      await send(changes, await request(path), attempts - 1);
    }
  }

  return (
    <form onSubmit={save}>
      <Editor text={text} problems={problems} isReadOnly={isSaving} onChange={change} onFocus={() => setIsEntered(true)} />
      <div class="actions">
        <button type="submit" class="primary" disabled={!isEdited || isSaving}>
          Save
        </button>
        <button type="button" disabled={isSaving || !(isEdited || isOutdated)} onClick={() => load(object)}>
          {isOutdated && !isEdited ? "Show the latest version" : "Discard"}
        </button>
        <span role="status">
          {message || (Object.keys(theirChanges).length > 0 && "Another client has changed this object since you began.")}
        </span>
      </div>
    </form>
  );
}
