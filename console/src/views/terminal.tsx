/** A shell in a container, or another command. The terminal is loaded when the user opens the first one. */

import { useEffect, useRef, useState } from "preact/hooks";
import { pathOf } from "../api/discovery";
import { EXEC_PROTOCOLS, decodeMessage, encodeInput, encodeSize } from "../api/exec";
import type { KubeObject } from "../api/objects";
import { type ApiError, openSocket, request } from "../api/session";
import { PODS } from "../route";
import { ContainerChoice, findDefaultContainer } from "../ui/containers";

/** Images contain bash or only sh. */
const SHELL = "command -v bash >/dev/null && exec bash || exec sh";

export function Terminal({ pod }: { pod: KubeObject }) {
  const [container, setContainer] = useState(findDefaultContainer(pod));
  const [started, setStarted] = useState(0);
  const [state, setState] = useState("");
  const place = useRef<HTMLDivElement>(null);

  useEffect(() => {
    if (!place.current) return;
    const { namespace, name } = pod.metadata;
    const query = new URLSearchParams({ container, stdin: "true", stdout: "true", stderr: "true", tty: "true" });
    for (const word of ["sh", "-c", SHELL]) query.append("command", word);
    const path = `${pathOf({ ...PODS, version: "v1" }, namespace, name)}/exec?${query}`;
    return runCommand(path, place.current, setState);
  }, [container, started]);

  return (
    <>
      <div class="actions">
        <ContainerChoice pod={pod} value={container} onChange={setContainer} />
        <button type="button" onClick={() => setStarted(started + 1)}>
          New shell
        </button>
        <span class="quiet" role="status">
          {state}
        </span>
      </div>
      <div class="shell" ref={place} />
    </>
  );
}

/** Connects a terminal in `place` to a command until the returned function is called. */
function runCommand(path: string, place: HTMLElement, setState: (state: string) => void): () => void {
  const cleanups: (() => void)[] = [];
  let isStopped = false;

  async function start() {
    setState("connecting …");
    const [{ Terminal: Xterm }, { FitAddon }] = await Promise.all([
      import("@xterm/xterm"),
      import("@xterm/addon-fit"),
      import("@xterm/xterm/css/xterm.css"),
    ]);
    if (isStopped) return;
    const terminal = new Xterm({ fontSize: 13, cursorBlink: true, screenReaderMode: true, theme: { background: "#11151c" } });
    const fit = new FitAddon();
    terminal.loadAddon(fit);
    terminal.open(place);
    fit.fit();
    terminal.focus();
    cleanups.push(() => terminal.dispose());

    const socket = openSocket(path, EXEC_PROTOCOLS);
    cleanups.push(() => socket.close());
    let isOpen = false;
    let result = "The connection was closed.";
    socket.onopen = () => {
      isOpen = true;
      setState("connected");
      socket.send(encodeSize(terminal.cols, terminal.rows));
    };
    socket.onmessage = ({ data }: MessageEvent<ArrayBuffer>) => {
      const message = decodeMessage(data);
      if (message?.kind === "output") terminal.write(message.data);
      if (message?.kind === "end") result = message.message || "The command has ended.";
    };
    socket.onclose = async () => {
      const text = isOpen ? result : await findReason(path);
      if (!isStopped) setState(text);
    };
    terminal.onData((text) => socket.readyState === WebSocket.OPEN && socket.send(encodeInput(text)));
    terminal.onResize(({ cols, rows }) => socket.readyState === WebSocket.OPEN && socket.send(encodeSize(cols, rows)));
    const observer = new ResizeObserver(() => fit.fit());
    observer.observe(place);
    cleanups.push(() => observer.disconnect());
  }

  start().catch((error: Error) => {
    if (!isStopped) setState(`The terminal cannot start. Load the page again. ${error.message}`);
  });
  return () => {
    isStopped = true;
    for (const cleanup of cleanups) cleanup();
  };
}

/** Browsers hide why a WebSocket was refused. An ordinary request gets the same answer in plain text. */
async function findReason(path: string): Promise<string> {
  try {
    await request(path);
    return "The terminal cannot connect.";
  } catch (error) {
    return (error as ApiError).message;
  }
}
