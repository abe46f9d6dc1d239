/** Small parts that many pages use. */

import type { ComponentChildren } from "preact";
import { type Tone, toneOfStatus } from "../tone";

export function Status({ text, tone }: { text: string; tone?: Tone | null }) {
  const shown = tone === undefined ? toneOfStatus(text) : tone;
  return shown ? <span class={`status ${shown}`}>{text}</span> : <>{text}</>;
}

export function Panel({ title, children, aside }: { title: string; children: ComponentChildren; aside?: ComponentChildren }) {
  return (
    <section class="panel" aria-label={title}>
      <header>
        <h2>{title}</h2>
        {aside}
      </header>
      {children}
    </section>
  );
}

export function Loading() {
  return (
    <p class="quiet" role="status">
      Loading …
    </p>
  );
}

export function Failure({ message }: { message: string }) {
  return (
    <p class="failure" role="alert">
      {message}
    </p>
  );
}

/** Shows how much of something is done, such as ready replicas. */
export function Progress({ label, value, max }: { label: string; value: number; max: number }) {
  return (
    <label class="progress">
      <span>
        {label}{" "}
        <strong>
          {value} / {max}
        </strong>
      </span>
      <progress value={max ? value : 1} max={max || 1} />
    </label>
  );
}

/** A name and its value. */
export type Fact = [string, ComponentChildren];

/** Leaves out the facts without a value. */
export function Facts({ facts }: { facts: Fact[] }) {
  return <dl>{facts.map(([name, value]) => Boolean(value) && [<dt>{name}</dt>, <dd>{value}</dd>])}</dl>;
}

/** Shows texts that a line break must not divide, such as labels and images. */
export function Words({ words }: { words: string[] }) {
  return (
    <span class="words">
      {words.map((word) => (
        <code title={word}>{word}</code>
      ))}
    </span>
  );
}

/** A small table in a panel. Without rows, it shows nothing. */
export function Grid({ columns, rows }: { columns: string[]; rows: ComponentChildren[][] }) {
  if (!rows.length) return null;
  return (
    <div class="grid">
      <table>
        <thead>
          <tr>
            {columns.map((column) => (
              <th>{column}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((cells) => (
            <tr>
              {cells.map((cell) => (
                <td>{cell}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
