/** The short facts of an object: its age, addresses, owners, labels, and those of its kind. */

import { formatAge } from "../age";
import { findKind } from "../api/discovery";
import { useClock } from "../api/hooks";
import type { KubeObject } from "../api/objects";
import { useCluster } from "../cluster";
import { NODES, linkToObject } from "../route";
import { type Fact, Facts, Panel, Words } from "../ui/parts";
import { InvolvedObject } from "./involved";

const showWords = (words: string[] | undefined) => Boolean(words?.length) && <Words words={words ?? []} />;

/** By `apiVersion` and kind, because a custom type can have the name of a built-in one. */
const OF_KIND: Record<string, (object: KubeObject) => Fact[]> = {
  "v1 Pod": ({ metadata, spec, status }) => [
    ["Node", spec.nodeName && <a href={linkToObject(NODES, "", spec.nodeName)}>{spec.nodeName}</a>],
    ["Address", showWords(status?.podIPs?.map(({ ip }: { ip: string }) => ip))],
    ["QoS class", status?.qosClass],
    [
      "Account",
      spec.serviceAccountName && (
        <a href={linkToObject({ group: "", plural: "serviceaccounts" }, metadata.namespace, spec.serviceAccountName)}>
          {spec.serviceAccountName}
        </a>
      ),
    ],
  ],
  "v1 Node": ({ spec, status }) => [
    ...(status?.addresses ?? []).map(({ type, address }: Record<string, string>) => [type, address]),
    ["Pod range", showWords(spec?.podCIDRs)],
    ["System", status?.nodeInfo?.osImage],
    ["Kernel", status?.nodeInfo?.kernelVersion],
    ["Architecture", status?.nodeInfo?.architecture],
    ["Kubelet", status?.nodeInfo?.kubeletVersion],
    ["Runtime", status?.nodeInfo?.containerRuntimeVersion],
  ],
  "v1 Service": ({ spec }) => [
    ["Type", spec.type],
    ["Address", showWords(spec.clusterIPs) || spec.externalName],
    ["Ports", showWords(spec.ports?.map(({ port, protocol, targetPort }: Record<string, string>) => `${port}/${protocol} → ${targetPort}`))],
  ],
  "v1 Event": (event) => [["Object", <InvolvedObject event={event} />]],
  "events.k8s.io/v1 Event": (event) => [["Object", <InvolvedObject event={event} />]],
  "apps/v1 Deployment": ({ spec }) => [["Strategy", spec.strategy?.type]],
};

export function ObjectFacts({ object }: { object: KubeObject }) {
  const { types } = useCluster();
  const nowMs = useClock(5);
  const { apiVersion, kind, metadata, status } = object;
  const owners = (metadata.ownerReferences ?? []).map((owner): Fact => {
    const type = findKind(types, owner.apiVersion, owner.kind);
    const place = type?.namespaced ? metadata.namespace : "";
    const name = type ? <a href={linkToObject(type, place, owner.name)}>{owner.name}</a> : owner.name;
    return [owner.kind, name];
  });
  const external: unknown = status?.loadBalancer?.ingress;
  const facts: Fact[] = [
    ["Created", metadata.creationTimestamp && `${formatAge(metadata.creationTimestamp, nowMs)} ago`],
    ...(OF_KIND[`${apiVersion} ${kind}`]?.(object) ?? []),
    ["External address", Array.isArray(external) && showWords(external.map(({ ip, hostname }) => ip ?? hostname))],
    ...owners,
  ];
  const labels = Object.entries(metadata.labels ?? {}).map(([key, value]) => `${key}=${value}`);
  const taints: Record<string, string>[] = (`${apiVersion} ${kind}` === "v1 Node" && object.spec?.taints) || [];
  const lists = {
    Taints: taints.map(({ key, value, effect }) => `${key}${value ? `=${value}` : ""}:${effect}`),
    Labels: labels,
  };
  return (
    <>
      <Panel title="Facts">
        <Facts facts={facts} />
      </Panel>
      {Object.entries(lists).map(([title, words]) => words.length > 0 && <Panel title={title}>{showWords(words)}</Panel>)}
    </>
  );
}
