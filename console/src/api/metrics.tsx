/**
 * The use of processors and memory in the last minutes.
 *
 * The API metrics.k8s.io returns only the present values. The console therefore reads them in rounds as long as it is
 * open, on each of its pages, and keeps the rounds.
 */

import { type ComponentChildren, createContext } from "preact";
import { useContext, useEffect, useState } from "preact/hooks";
import { type Measure, parseQuantity } from "../resources";
import { pathOf } from "./discovery";
import type { Metadata } from "./objects";
import { ApiError, request } from "./session";

const PAUSE_MS = 10_000;
const KEPT_MS = 10 * 60_000;

export type Usage = Record<Measure, number>;
export type Measured = "nodes" | "pods";

export interface Sample extends Usage {
  name: string;
  namespace?: string;
  labels?: Record<string, string>;
}

/** The usage of all nodes and pods at one time, or why the cluster has not returned it. */
export type Round = { atMs: number } & Record<Measured, Sample[] | ApiError>;

interface Metrics {
  metadata: Metadata;
  usage?: Record<Measure, string>;
  containers?: { usage: Record<Measure, string> }[];
}

const Rounds = createContext<Round[]>([]);

/** Returns the rounds, the oldest first. */
export const useRounds = () => useContext(Rounds);

/** Reads the usage of the nodes, and of the pods in a namespace or in all, for the components in `children`. */
export function MetricsReader({ namespace, children }: { namespace: string; children: ComponentChildren }) {
  const [rounds, setRounds] = useState<Round[]>([]);
  useEffect(() => {
    let timer = 0;
    let isStopped = false;
    async function read() {
      const [nodes, pods] = await Promise.all([fetchSamples("nodes"), fetchSamples("pods", namespace)]);
      if (isStopped) return;
      const atMs = Date.now();
      setRounds((earlier) => [...earlier.filter((round) => round.atMs > atMs - KEPT_MS), { atMs, nodes, pods }]);
      timer = window.setTimeout(read, PAUSE_MS);
    }
    read();
    return () => {
      isStopped = true;
      window.clearTimeout(timer);
    };
  }, [namespace]);
  return <Rounds.Provider value={rounds}>{children}</Rounds.Provider>;
}

async function fetchSamples(plural: Measured, namespace = ""): Promise<Sample[] | ApiError> {
  try {
    const list: { items: Metrics[] } = await request(pathOf({ group: "metrics.k8s.io", version: "v1beta1", plural }, namespace));
    return list.items.map(({ metadata: { name, namespace, labels }, usage, containers = [] }) => {
      const parts = usage ? [usage] : containers.map((container) => container.usage);
      const parsed = parts.map(({ cpu, memory }) => ({ cpu: parseQuantity(cpu), memory: parseQuantity(memory) }));
      return { name, namespace, labels, ...sumUsage(parsed) };
    });
  } catch (error) {
    // Another metrics server can return an unexpected content.
    return error instanceof ApiError ? error : new ApiError(0, String(error));
  }
}

export function sumUsage(parts: Usage[]): Usage {
  const sum = (measure: Measure) => parts.reduce((total, part) => total + part[measure], 0);
  return { cpu: sum("cpu"), memory: sum("memory") };
}

/** Returns the samples of a round. A failed request has none. */
export const samplesOf = (round: Round | undefined, measured: Measured): Sample[] => {
  const samples = round?.[measured];
  return Array.isArray(samples) ? samples : [];
};
