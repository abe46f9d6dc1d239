/** The log of a container. New lines appear while the container runs, and a restart shows the new run. */

import { useEffect, useRef, useState } from "preact/hooks";
import { pathOf } from "../api/discovery";
import type { KubeObject } from "../api/objects";
import { type ApiError, openSocket, request } from "../api/session";
import { PODS } from "../route";
import { ContainerChoice, findDefaultContainer } from "../ui/containers";

const LINES_MAX = 5000;
const RETRY_MS = 2000;
/** The sequences of a terminal for colors and the cursor, and those for titles and links (ECMA-48: CSI and OSC). */
const CONTROL_SEQUENCE = /\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b]*(\x07|\x1b\\)|\x1b\([0-~]/g;

/** `options` are those of the route. */
export function Logs({ pod, options }: { pod: KubeObject; options: string[] }) {
  const [container, setContainer] = useState(options[0] || findDefaultContainer(pod));
  const [isPrevious, setIsPrevious] = useState(options[1] === "previous");
  const [filter, setFilter] = useState("");
  const [lines, setLines] = useState<string[]>([]);
  const [state, setState] = useState("");
  const output = useRef<HTMLPreElement>(null);
  const isAtEnd = useRef(true);
  const { containerStatuses = [], initContainerStatuses = [], ephemeralContainerStatuses = [] } = pod.status ?? {};
  const status = [...containerStatuses, ...initContainerStatuses, ...ephemeralContainerStatuses].find(({ name }) => name === container);
  const isGrowing = useRef(false);
  isGrowing.current = !isPrevious && Boolean(status?.state?.running);

  useEffect(() => {
    const { namespace, name } = pod.metadata;
    const query = new URLSearchParams({ container, tailLines: String(LINES_MAX), previous: String(isPrevious) });
    const path = `${pathOf({ ...PODS, version: "v1" }, namespace, name)}/log?${query}`;
    return followLog(path, () => isGrowing.current, setLines, setState);
  }, [container, isPrevious, status?.containerID, status?.restartCount]);

  useEffect(() => {
    if (isAtEnd.current && output.current) output.current.scrollTop = output.current.scrollHeight;
  }, [lines, filter]);

  const shown = filter ? lines.filter((line) => line.toLowerCase().includes(filter.toLowerCase())) : lines;
  return (
    <>
      <div class="actions">
        <ContainerChoice pod={pod} value={container} onChange={setContainer} />
        <label>
          <input type="checkbox" checked={isPrevious} onChange={(event) => setIsPrevious(event.currentTarget.checked)} />
          Before the last restart
        </label>
        <input
          type="search"
          placeholder="Filter lines"
          aria-label="Filter lines"
          value={filter}
          onInput={(event) => setFilter(event.currentTarget.value)}
        />
        <span class="quiet" role="status">
          {state}
          {status?.restartCount > 0 && ` (restarts: ${status.restartCount})`}
        </span>
      </div>
      <pre
        class="log"
        ref={output}
        tabIndex={0}
        aria-label="Log"
        onScroll={({ currentTarget: { scrollTop, clientHeight, scrollHeight } }) => {
          isAtEnd.current = scrollTop + clientHeight > scrollHeight - 20;
        }}
      >
        {shown.join("\n")}
      </pre>
    </>
  );
}

/**
 * Reads a log until the returned function is called. Waits for a container that has not started yet.
 * @param isGrowing returns whether the container runs. The end of the connection is then not the end of the log.
 */
function followLog(path: string, isGrowing: () => boolean, setLines: (lines: string[]) => void, setState: (state: string) => void): () => void {
  let socket: WebSocket | undefined;
  let timer = 0;
  let isStopped = false;

  async function open() {
    // A WebSocket hides the reason of a refusal, so that an ordinary request comes first.
    try {
      await request(`${path}&limitBytes=1`, { accept: "*/*" });
    } catch (error) {
      if (isStopped) return;
      setState((error as ApiError).message);
      timer = window.setTimeout(open, RETRY_MS);
      return;
    }
    if (isStopped) return;
    let text = "";
    let isWaiting = false;
    const decoder = new TextDecoder();
    socket = openSocket(`${path}&follow=true`, ["binary.k8s.io"]);
    let isOpen = false;
    socket.onopen = () => {
      isOpen = true;
      setState("following");
    };
    socket.onmessage = ({ data }: MessageEvent<ArrayBuffer>) => {
      text += decoder.decode(data, { stream: true });
      if (isWaiting) return;
      isWaiting = true;
      requestAnimationFrame(() => {
        isWaiting = false;
        const lines = text.split("\n").slice(-LINES_MAX);
        text = lines.join("\n");
        if (!isStopped) setLines(lines.map((line) => line.replace(CONTROL_SEQUENCE, "")));
      });
    };
    socket.onclose = () => {
      if (isStopped) return;
      // For a pod without a node, the ordinary request succeeds and the WebSocket does not open.
      resume(isOpen);
    };
  }

  /** The pod's status arrives later than the end of its log, so this function checks it until the container runs. */
  function resume(wasOpen: boolean) {
    const isExpected = () => !wasOpen || isGrowing();
    setState(isExpected() ? "Waiting for the log …" : "The log has ended.");
    timer = window.setTimeout(() => (isExpected() ? open() : resume(wasOpen)), RETRY_MS);
  }

  setLines([]);
  setState("");
  open();
  return () => {
    isStopped = true;
    window.clearTimeout(timer);
    socket?.close();
  };
}
