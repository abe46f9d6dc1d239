/** The containers and volumes of a pod, or of the template of a workload. */

import type { ComponentChildren } from "preact";
import type { KubeObject } from "../api/objects";
import type { Resources } from "../resources";
import { linkToObject } from "../route";
import { Facts, Grid, Panel, Status, Words } from "../ui/parts";

interface Container {
  name: string;
  image: string;
  ports?: { name?: string; containerPort: number; protocol?: string; hostPort?: number }[];
  resources?: Resources;
  volumeMounts?: { name: string; mountPath: string; readOnly?: boolean }[];
}

interface ContainerStatus {
  name: string;
  ready: boolean;
  restartCount: number;
  state?: Record<string, { reason?: string; message?: string; exitCode?: number }>;
}

const listContainers = (spec: KubeObject["spec"]): Container[] => [...(spec.initContainers ?? []), ...spec.containers];

/** `pod` is missing for a template, which has no state. */
export function Containers({ spec, pod }: { spec: KubeObject["spec"]; pod?: KubeObject }) {
  const statuses: ContainerStatus[] = [...(pod?.status?.initContainerStatuses ?? []), ...(pod?.status?.containerStatuses ?? [])];
  const listAmounts = (amounts = {}) => Object.entries(amounts).map(([resource, amount]) => `${resource}=${amount}`);
  return (
    <Panel title="Containers">
      {listContainers(spec).map((container) => {
        const { name, image, ports = [], resources } = container;
        const status = statuses.find((each) => each.name === name);
        const numbers = ports.map(
          (port) => `${port.containerPort}/${port.protocol ?? "TCP"}${port.name ? ` ${port.name}` : ""}${port.hostPort ? ` host ${port.hostPort}` : ""}`,
        );
        return (
          <article key={name} class="container">
            <header>
              <strong>{name}</strong>
              {!spec.containers.includes(container) && <small>init container</small>}
              {pod && <State status={status} />}
            </header>
            <Facts
              facts={[
                ["Image", <Words words={[image]} />],
                ["Ports", numbers.length > 0 && <Words words={numbers} />],
                ["Requests", resources?.requests ? <Words words={listAmounts(resources.requests)} /> : "none"],
                ["Limits", resources?.limits && <Words words={listAmounts(resources.limits)} />],
                ["Restarts", status?.restartCount],
                ["Message", Object.values(status?.state ?? {})[0]?.message],
              ]}
            />
          </article>
        );
      })}
    </Panel>
  );
}

function State({ status }: { status: ContainerStatus | undefined }) {
  const [phase = "waiting", details] = Object.entries(status?.state ?? {})[0] ?? [];
  const isBad = details?.exitCode ? true : /Err|BackOff/.test(details?.reason ?? "");
  const tone = isBad ? "bad" : phase === "running" ? (status?.ready ? "good" : "busy") : phase === "waiting" ? "busy" : "idle";
  return <Status text={details?.reason ?? (phase === "running" && !status?.ready ? "not ready" : phase)} tone={tone} />;
}

/** For each kind of volume that refers to an object: the object's type, and the field with its name. */
const SOURCES: Record<string, [string, string]> = {
  configMap: ["configmaps", "name"],
  secret: ["secrets", "secretName"],
  persistentVolumeClaim: ["persistentvolumeclaims", "claimName"],
};

export function Volumes({ spec, namespace }: { spec: KubeObject["spec"]; namespace?: string }) {
  const volumes: ({ name: string } & Record<string, any>)[] = spec.volumes ?? [];
  if (!volumes.length) return null;
  const mounts = listContainers(spec).flatMap((container) => container.volumeMounts ?? []);
  const rows = volumes.map(({ name, ...source }): ComponentChildren[] => {
    const [kind = "", fields = {}] = Object.entries(source)[0] ?? [];
    const [plural, field = ""] = SOURCES[kind] ?? [];
    const link = plural && <a href={linkToObject({ group: "", plural }, namespace, fields[field])}>{fields[field]}</a>;
    const paths = mounts.filter((mount) => mount.name === name).map((mount) => mount.mountPath);
    return [
      name,
      <>
        {kind} {link ?? fields.path}
      </>,
      <Words words={[...new Set(paths)]} />,
    ];
  });
  return (
    <Panel title="Volumes">
      <Grid columns={["Name", "Source", "Mounted at"]} rows={rows} />
    </Panel>
  );
}
