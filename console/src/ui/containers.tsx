/** Selects a container of a pod. */

import type { KubeObject } from "../api/objects";

interface Props {
  pod: KubeObject;
  value: string;
  onChange(name: string): void;
}

function listNames(pod: KubeObject): string[] {
  const { containers, initContainers = [], ephemeralContainers = [] } = pod.spec;
  return [...containers, ...initContainers, ...ephemeralContainers].map(({ name }: { name: string }) => name);
}

/** Returns the container that kubectl selects: the one in the annotation if it exists, or the first one. */
export function findDefaultContainer(pod: KubeObject): string {
  const wanted = pod.metadata.annotations?.["kubectl.kubernetes.io/default-container"];
  return listNames(pod).find((name) => name === wanted) ?? pod.spec.containers[0].name;
}

export function ContainerChoice({ pod, value, onChange }: Props) {
  return (
    <label>
      Container
      <select value={value} onChange={(event) => onChange(event.currentTarget.value)}>
        {listNames(pod).map((name) => (
          <option key={name}>{name}</option>
        ))}
      </select>
    </label>
  );
}
