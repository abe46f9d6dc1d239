/** Lists the parts of a text that the cluster has not stored. */

import { useLayoutEffect } from "preact/hooks";

export function Notes({ title, notes }: { title: string; notes: string[] }) {
  useLayoutEffect(() => window.scrollTo(0, 0), []);
  return (
    <section class="panel notes" role="alert" aria-label="Not stored">
      <h2>{title}</h2>
      <ul class="plain lines">
        {notes.map((note) => (
          <li>{note}</li>
        ))}
      </ul>
    </section>
  );
}
