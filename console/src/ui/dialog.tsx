/** A question that the user must answer before anything else. The browser keeps the focus in it, and Escape closes it. */

import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Failure } from "./parts";

interface Props {
  title: string;
  /** Without one, the dialog only reports something. */
  action?: string;
  isDangerous?: boolean;
  /** Runs the action. An error stays visible in the dialog. */
  onConfirm?(): Promise<void>;
  /** True if the caller replaces the dialog with the result of the action. */
  staysOpen?: boolean;
  onClose(): void;
  children: ComponentChildren;
}

export function Dialog({ title, action, isDangerous, onConfirm, staysOpen, onClose, children }: Props) {
  const element = useRef<HTMLDialogElement>(null);
  const [failure, setFailure] = useState("");
  const [isBusy, setIsBusy] = useState(false);
  useEffect(() => element.current?.showModal(), []);

  async function confirm(event: Event) {
    event.preventDefault();
    setIsBusy(true);
    setFailure("");
    try {
      await onConfirm?.();
      if (!staysOpen) onClose();
    } catch (error) {
      setFailure((error as Error).message);
      setIsBusy(false);
    }
  }

  return (
    <dialog ref={element} onClose={onClose} aria-labelledby="dialog-title">
      <form onSubmit={confirm}>
        <h2 id="dialog-title">{title}</h2>
        {children}
        {failure && <Failure message={failure} />}
        <div class="actions">
          <button type="button" onClick={onClose}>
            {action ? "Cancel" : "Close"}
          </button>
          {action && (
            <button type="submit" class={isDangerous ? "danger" : "primary"} disabled={isBusy}>
              {action}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}
