/** Displays only the visible rows of a long table. All rows have the same height. */

import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";

const ROW_PX = 37;
/** Rows above and below the visible ones, so that fast scrolling shows no gaps. */
const SPARE = 15;

interface Props<T> {
  items: T[];
  columns: number;
  children(item: T): ComponentChildren;
}

export function VisibleRows<T>({ items, columns, children }: Props<T>) {
  const body = useRef<HTMLTableSectionElement>(null);
  const [first, setFirst] = useState(0);
  const count = Math.ceil(window.innerHeight / ROW_PX) + 2 * SPARE;
  useLayoutEffect(() => {
    const update = () => {
      const hiddenPx = -(body.current?.getBoundingClientRect().top ?? 0);
      // Steps of SPARE rows avoid a new rendering for each pixel.
      setFirst(Math.max(0, Math.floor(hiddenPx / ROW_PX / SPARE) * SPARE - SPARE));
    };
    window.addEventListener("scroll", update, { passive: true });
    return () => window.removeEventListener("scroll", update);
  }, []);
  const start = Math.min(first, Math.max(0, items.length - count));
  const rest = Math.max(0, items.length - start - count - SPARE);
  return (
    <tbody ref={body}>
      {start > 0 && <Gap rows={start} columns={columns} />}
      {items.slice(start, start + count + SPARE).map(children)}
      {rest > 0 && <Gap rows={rest} columns={columns} />}
    </tbody>
  );
}

const Gap = ({ rows, columns }: { rows: number; columns: number }) => (
  <tr class="gap" aria-hidden="true">
    <td colSpan={columns} style={{ height: `${rows * ROW_PX}px` }} />
  </tr>
);
