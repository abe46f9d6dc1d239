/**
 * Finds the lines of a YAML text that the API server's errors are about.
 *
 *     spec.template.spec.containers[0].image    the path in an error, from `details.causes`
 *     unknown field "spec.replica"              the same in the text of an error about unknown fields
 *
 * If the field is missing in the text, the problem is at the closest parent that exists.
 */

import { type Document, LineCounter, isNode, isPair, isScalar, parseAllDocuments, visit } from "yaml";
import type { ApiError } from "../api/session";

export interface Problem {
  /** Starts with 1. */
  line: number;
  message: string;
}

/** `document` provides the lines of fields. The cluster gets the `text`, and reads its values by its own rules. */
export interface Parsed {
  document: Document.Parsed;
  text: string;
}

export interface ParsedText {
  documents: Parsed[];
  lines: LineCounter;
  problems: Problem[];
}

export function parseText(text: string): ParsedText {
  const lines = new LineCounter();
  const found = [...parseAllDocuments(text, { merge: true, lineCounter: lines, prettyErrors: false })];
  const problems = found.flatMap(findFaults).map(({ offset, message }) => ({ line: lines.linePos(offset).line, message }));
  const documents = found.filter(hasContent).map((document) => ({ document, text: cutDocument(text, document, lines) }));
  if (!documents.length && !problems.length) problems.push({ line: 1, message: "The text contains no object." });
  return { documents, lines, problems };
}

/** Begins at the start of a line, so that the first line keeps its indentation. */
function cutDocument(text: string, { range: [start, , end] }: Document.Parsed, lines: LineCounter): string {
  return text.slice(start - lines.linePos(start).col + 1, end);
}

function findFaults(document: Document.Parsed): { offset: number; message: string }[] {
  const faults = document.errors.map(({ pos, message }) => ({ offset: pos[0], message }));
  visit(document, {
    Alias(_, alias) {
      const message = `A value that begins with * refers to an anchor, and none has this name. For a text, write "*${alias.source}".`;
      if (!alias.resolve(document)) faults.push({ offset: alias.range?.[0] ?? 0, message });
    },
  });
  try {
    if (!faults.length) document.toJS({ maxAliasCount: -1 });
  } catch (error) {
    // For example, `<<` needs a map.
    faults.push({ offset: document.contents?.range[0] ?? 0, message: (error as Error).message });
  }
  return faults;
}

/** Returns false for a document that consists of comments. */
const hasContent = ({ contents }: Document) => contents !== null && !(isScalar(contents) && contents.value === null);

/**
 * Returns a problem for each field that the error names, or one at the start of the object.
 * @param place the path of the object in the document, if it is part of a list.
 */
export function locateError(
  error: ApiError,
  document: Document,
  lines: LineCounter,
  place: (string | number)[] = [],
): Problem[] {
  const lineOf = (field: string) => findLine(document, lines, [...place, ...parsePath(field)]);
  const causes = error.causes.filter((cause) => cause.field && !["<nil>", "patch"].includes(cause.field));
  if (causes.length) {
    return causes.map(({ field = "", message = "" }) => ({
      line: lineOf(field),
      message: `${field}: ${message}`,
    }));
  }
  const unknown = [...error.message.matchAll(/(unknown|duplicate) field "([^"]+)"/g)];
  if (unknown.length) {
    return unknown.map(([message, , field = ""]) => ({ line: lineOf(field), message }));
  }
  // The cluster's parser counts from the beginning of the document.
  const inDocument = Number(error.message.match(/yaml: line (\d+):/)?.[1]);
  const line = inDocument ? lines.linePos(document.range?.[0] ?? 0).line + inDocument - 1 : lineOf("");
  return [{ line, message: error.message }];
}

/** Splits `spec.containers[0].ports` into its keys. A key in brackets may contain dots. */
export function parsePath(field: string): (string | number)[] {
  return [...field.matchAll(/\[([^\]]*)\]|([^.[\]]+)/g)].map(([, bracket, word]) => {
    const key = bracket ?? word ?? "";
    return /^\d+$/.test(key) ? Number(key) : key;
  });
}

/** Restores keys that contain dots, such as those of labels, in a path that was split at all dots. */
function joinKeys(document: Document, path: (string | number)[], parent: (string | number)[] = []): (string | number)[] {
  for (let length = 1; length <= path.length; length++) {
    const joined = path.slice(0, length).join(".");
    const key = [length === 1 ? (path[0] ?? "") : joined, joined].find((each) => document.hasIn([...parent, each]));
    if (key !== undefined) return joinKeys(document, path.slice(length), [...parent, key]);
  }
  return parent;
}

/** Returns the line of a path, or of its closest parent that exists. */
export function findLine(document: Document, lines: LineCounter, path: (string | number)[]): number {
  const keys = joinKeys(document, path);
  for (let length = keys.length; length > 0; length--) {
    const node = document.getIn(keys.slice(0, length), true);
    if (!isNode(node)) continue;
    let start = node.range?.[0] ?? 0;
    // The key is in the line that a reader looks for. Its value may begin in the next one.
    visit(document, {
      Pair(_, pair) {
        if (isPair(pair) && pair.value === node && isNode(pair.key)) start = pair.key.range?.[0] ?? start;
      },
    });
    return lines.linePos(start).line;
  }
  return lines.linePos(isNode(document.contents) ? (document.contents.range?.[0] ?? 0) : 0).line;
}
