/** A text field for YAML with line numbers. It marks the lines with problems and lists the problems below. */

import { useLayoutEffect, useRef } from "preact/hooks";
import type { Problem } from "../yaml/problems";

/** The height of a line in the style sheet. */
const LINE_PX = 20;
/** Lines that stay visible above a selected one. */
const LINES_ABOVE = 6;

interface Props {
  text: string;
  problems: Problem[];
  /** True while the answer to a request can replace the text. */
  isReadOnly?: boolean;
  onChange(text: string): void;
  onFocus?(): void;
}

export function Editor({ text, problems, isReadOnly, onChange, onFocus }: Props) {
  const field = useRef<HTMLTextAreaElement>(null);
  const numbers = useRef<HTMLDivElement>(null);
  const lines = text.split("\n");
  const marked = new Map(problems.map(({ line, message }) => [line, message]));

  // With `useEffect`, the selection could change after the user has begun to correct the text.
  useLayoutEffect(() => {
    if (problems[0]) select(problems[0].line);
  }, [problems]);

  function select(line: number) {
    const start = lines.slice(0, line - 1).reduce((length, each) => length + each.length + 1, 0);
    if (!field.current) return;
    field.current.focus();
    field.current.setSelectionRange(start, start + (lines[line - 1]?.length ?? 0));
    field.current.scrollTop = (line - LINES_ABOVE) * LINE_PX;
  }

  return (
    <>
      {problems.length > 0 && (
        <ul class="problems" role="alert">
          {problems.map(({ line, message }) => (
            <li key={`${line}${message}`}>
              <button type="button" onClick={() => select(line)}>
                Line {line}
              </button>
              {message}
            </li>
          ))}
        </ul>
      )}
      <div class="editor">
        <div class="numbers" ref={numbers} aria-hidden="true">
          {lines.map((_, index) => (
            <span key={index} class={marked.has(index + 1) ? "marked" : ""} title={marked.get(index + 1)}>
              {index + 1}
            </span>
          ))}
        </div>
        <textarea
          ref={field}
          aria-label="YAML"
          aria-invalid={problems.length > 0}
          spellcheck={false}
          autocapitalize="off"
          wrap="off"
          value={text}
          readOnly={isReadOnly}
          onFocus={onFocus}
          onInput={(event) => onChange(event.currentTarget.value)}
          onScroll={(event) => {
            if (numbers.current) numbers.current.scrollTop = event.currentTarget.scrollTop;
          }}
        />
      </div>
    </>
  );
}
