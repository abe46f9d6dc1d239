/**
 * Replaces the commands in a remedy of `kfs why` with links to the pages that do the same.
 *
 *     Run `kubectl uncordon node-1`.    Open [the page of node-1], and select Uncordon.
 *
 * A command remains if the console cannot do the same.
 */

import { NODES, PODS, type TypeName, linkToCreate, linkToObject, linkToType } from "./route";

export type Part = string | { code: string } | Link;

interface Link {
  text: string;
  href: string;
}

/** Returns the type with a name of kubectl, such as `pvc`, or undefined. */
export type FindType = (name: string) => (TypeName & { namespaced: boolean }) | undefined;

export function linkRemedy(remedy: string, namespace: string, findType: FindType): Part[] {
  const page = (kind: string, name: string, tab = "", place = namespace): Link | undefined => {
    const type = findType(kind);
    const text = `the ${tab ? "YAML" : "page"} of ${name}`;
    return type && { text, href: linkToObject(type, type.namespaced ? place : "", name, tab) };
  };

  /** Returns the link, and what the user must do there. */
  function replace(command: string): [Link | undefined, string?] {
    const [program, verb, first = "", second = "", third = ""] = command.split(" ");
    const flag = (name: string) => command.match(`--${name}=(\\S+)`)?.[1];
    const [kind = "", name = ""] = first.split("/");
    switch (`${program} ${verb}`) {
      case "kfs why":
        return [name ? page(kind, name) : undefined];
      case "kubectl logs": {
        const options = [flag("container") ?? "", ...(command.includes("--previous") ? ["previous"] : [])];
        return [{ text: `Logs of ${first}`, href: [linkToObject(PODS, flag("namespace") ?? namespace, first, "logs"), ...options].join("/") }];
      }
      case "kubectl describe":
        return [page(first, second)];
      case "kubectl edit":
        return [page(first, second, "yaml", flag("namespace"))];
      case "kubectl get":
      case "kubectl top": {
        const type = findType(first);
        return [type && { text: `the page of all ${first}`, href: linkToType(type) }];
      }
      case "kubectl create": {
        const type = first === "secret" ? undefined : findType(first);
        return [type && { text: "the page Create", href: linkToCreate(type) }, ` to add the ${first} ${second}`];
      }
      case "kubectl scale":
        return [page(first, second), ", and select Scale"];
      case "kubectl uncordon":
        return [page(NODES.plural, first), ", and select Uncordon"];
      case "kubectl rollout":
        return first === "resume" ? [page(second, third, "yaml"), ", and remove spec.paused"] : [undefined];
      case "kubectl patch":
        return [page(first, second, "yaml"), command.includes('"suspend":false') ? ", and remove spec.suspend" : ""];
      case "kubectl taint":
        return [page(first, second, "yaml")];
      case "kubectl label":
      case "kubectl annotate":
        return [page(first, second, "yaml"), ` needs ${command.split(" ").slice(4).join(" ")}`];
      default:
        return [undefined];
    }
  }

  const parts: Part[] = [];
  for (const [index, piece] of remedy.split("`").entries()) {
    const [link, then] = index % 2 ? replace(piece) : [];
    if (link) parts.push(String(parts.pop()).replace(/\bRun $/, "Open ").replace(/\brun $/, "open "), link, then ?? "");
    else parts.push(index % 2 ? { code: piece } : piece);
  }
  return parts;
}
