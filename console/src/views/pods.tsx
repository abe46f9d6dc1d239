/** The pods of a workload, a Service or a node, with their state and usage. */

import { useTable } from "../api/hooks";
import { type Measured, type Usage, samplesOf, useRounds } from "../api/metrics";
import { formatAmount } from "../resources";
import { NODES, PODS, linkToObject } from "../route";
import { Failure, Grid, Panel, Status } from "../ui/parts";
import { readPods } from "./topology";
import { MEASURES } from "./usage";

/** Returns a function that finds the present usage of a node or pod. */
export function useLatestUsage(measured: Measured): (namespace: string | undefined, name: string) => Usage | undefined {
  const samples = samplesOf(useRounds().at(-1), measured);
  const found = new Map(samples.map((sample) => [`${sample.namespace}/${sample.name}`, sample]));
  return (namespace, name) => found.get(`${namespace}/${name}`);
}

export const formatUsage = (usage: Usage | undefined) =>
  MEASURES.map(([measure]) => (usage ? formatAmount(measure, usage[measure]) : ""));

interface Props {
  path: string;
  /** Pods of one node differ in their namespaces, and those of a workload in their nodes. */
  column: "Namespace" | "Node";
  ifEmpty: string;
}

export function Pods({ path, column, ifEmpty }: Props) {
  const pods = useTable(path);
  const findUsage = useLatestUsage("pods");
  const rows = readPods(pods).map(({ namespace, name, node, status, tone }) => [
    <a href={linkToObject(PODS, namespace, name)}>{name}</a>,
    <Status text={status} tone={tone} />,
    column === "Namespace" ? namespace : node !== "<none>" && <a href={linkToObject(NODES, "", node)}>{node}</a>,
    ...formatUsage(findUsage(namespace, name)),
  ]);
  return (
    <Panel title="Pods" aside={<span class="quiet">{rows.length}</span>}>
      {pods.error ? <Failure message={pods.error.message} /> : !pods.isLoading && !rows.length && <p class="quiet">{ifEmpty}</p>}
      <Grid columns={["Name", "Status", column, ...MEASURES.map(([, title]) => title)]} rows={rows} />
    </Panel>
  );
}
