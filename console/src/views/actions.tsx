/** Changes of an object with one click: scale, restart, delete. */

import { useState } from "preact/hooks";
import { type ResourceType, pathOf } from "../api/discovery";
import type { KubeObject } from "../api/objects";
import { patch, request } from "../api/session";
import { linkToType } from "../route";
import { Dialog } from "../ui/dialog";
import { NodeActions } from "./node";

const RESTARTABLE = ["Deployment", "StatefulSet", "DaemonSet"];

export function Actions({ type, object }: { type: ResourceType; object: KubeObject }) {
  const [open, setOpen] = useState<"" | "scale" | "restart" | "delete">("");
  const { name, namespace } = object.metadata;
  const path = pathOf(type, namespace, name);
  const replicas: number | undefined = object.spec?.replicas;
  const [wanted, setWanted] = useState(0);

  // `kubectl rollout restart` sets the same annotation.
  const annotations = { "kubectl.kubernetes.io/restartedAt": new Date().toISOString() };

  return (
    <div class="actions">
      {type.subresources.includes("scale") && replicas !== undefined && (
        <button
          type="button"
          onClick={() => {
            setWanted(replicas);
            setOpen("scale");
          }}
        >
          Scale
        </button>
      )}
      {type.group === "apps" && RESTARTABLE.includes(type.kind) && (
        <button type="button" onClick={() => setOpen("restart")}>
          Restart
        </button>
      )}
      {type.group === "" && type.kind === "Node" && <NodeActions node={object} />}
      {type.verbs.includes("delete") && (
        <button type="button" class="danger" onClick={() => setOpen("delete")}>
          Delete
        </button>
      )}
      {open === "scale" && (
        <Dialog
          title={`Scale ${name}`}
          action="Scale"
          onClose={() => setOpen("")}
          onConfirm={() => patch(`${path}/scale`, { spec: { replicas: wanted } })}
        >
          <label>
            Replicas
            <input
              type="number"
              min="0"
              required
              value={wanted}
              onInput={(event) => setWanted(event.currentTarget.valueAsNumber)}
            />
          </label>
        </Dialog>
      )}
      {open === "restart" && (
        <Dialog
          title={`Restart ${name}?`}
          action="Restart"
          onClose={() => setOpen("")}
          onConfirm={() => patch(path, { spec: { template: { metadata: { annotations } } } })}
        >
          <p>New pods replace the present ones step by step.</p>
        </Dialog>
      )}
      {open === "delete" && (
        <Dialog
          title={`Delete ${name}?`}
          action="Delete"
          isDangerous
          onClose={() => setOpen("")}
          onConfirm={async () => {
            const page = location.hash;
            await request(`${path}?propagationPolicy=Background`, { method: "DELETE" });
            if (location.hash === page) location.hash = linkToType(type);
          }}
        >
          <p>
            This deletes the {type.kind} <strong>{name}</strong>
            {namespace && ` in the namespace ${namespace}`}, and all objects that belong to it.
          </p>
        </Dialog>
      )}
    </div>
  );
}
