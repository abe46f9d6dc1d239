/** Amounts of processor time and memory: Kubernetes' quantities, and what pods request. */

export type Measure = "cpu" | "memory";

const POWERS: Record<string, number> = { n: -3, u: -2, m: -1, k: 1, K: 1, M: 2, G: 3, T: 4, P: 5, E: 6 };

/** Returns the number of a quantity such as `250m`, `64Mi` or `1e3`. A missing one is 0. */
export function parseQuantity(text = "0"): number {
  const [, digits = text, prefix = "", binary] = text.match(/^([\d.]+)([numkKMGTPE])(i)?$/) ?? [];
  const [base, power] = [binary ? 1024 : 1000, POWERS[prefix] ?? 0];
  return power < 0 ? Number(digits) / base ** -power : Number(digits) * base ** power;
}

const round = (value: number) => String(Number(value.toFixed(value < 10 ? 2 : value < 100 ? 1 : 0)));

/** Formats cores, bytes, or a count. `resource` is a name such as `cpu` or `hugepages-2Mi`. */
export function formatAmount(resource: string, value: number): string {
  if (resource === "cpu") return value < 1 ? `${Math.round(value * 1000)}m` : `${round(value)} ${value === 1 ? "core" : "cores"}`;
  if (!/^(memory$|ephemeral-storage$|hugepages-)/.test(resource)) return String(value);
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, value)) / 10));
  return `${round(value / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

export interface Resources {
  requests?: Record<string, string>;
  limits?: Record<string, string>;
}

interface PodSpec {
  containers: { resources?: Resources }[];
  initContainers?: { resources?: Resources; restartPolicy?: string }[];
  resources?: Resources;
  overhead?: Record<string, string>;
}

/** Returns what the scheduler reserves for a pod. Init containers run one at a time, but sidecars continue. */
export function sumRequests(spec: PodSpec, resource: string): number {
  const read = ({ resources }: { resources?: Resources }) => parseQuantity(resources?.requests?.[resource]);
  let [sidecars, peak] = [0, 0];
  for (const container of spec.initContainers ?? []) {
    peak = Math.max(peak, sidecars + read(container));
    if (container.restartPolicy === "Always") sidecars += read(container);
  }
  const running = spec.containers.reduce((sum, container) => sum + read(container), sidecars);
  return (read(spec) || Math.max(peak, running)) + parseQuantity(spec.overhead?.[resource]);
}
