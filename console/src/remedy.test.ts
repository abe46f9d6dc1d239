import { expect, test } from "vitest";
import { linkRemedy } from "./remedy";

const findType = (name: string) => ({ group: "", plural: name, namespaced: !name.startsWith("node") });

const show = (remedy: string) =>
  linkRemedy(remedy, "shop", findType)
    .map((part) => (typeof part === "string" ? part : "code" in part ? `<${part.code}>` : `[${part.text}](${part.href})`))
    .join("");

test.each([
  [
    "Read its last output: `kubectl logs web --namespace=shop --container=app --previous`.",
    "Read its last output: [Logs of web](#/types/core/pods/shop/web/logs/app/previous).",
  ],
  ["Run `kubectl uncordon a`.", "Open [the page of a](#/types/core/nodes/-/a), and select Uncordon."],
  [
    "Run `kfs why pvc/a` and `kfs why pvc/b`.",
    "Open [the page of a](#/types/core/pvc/shop/a) and [the page of b](#/types/core/pvc/shop/b).",
  ],
  [
    "Run `kubectl rollout resume deployment web`.",
    "Open [the YAML of web](#/types/core/deployment/shop/web/yaml), and remove spec.paused.",
  ],
  ["Change it: `kubectl edit pdb a --namespace=b`.", "Change it: [the YAML of a](#/types/core/pdb/b/a/yaml)."],
  ["Run `kubectl delete pod web --force`.", "Run <kubectl delete pod web --force>."],
])("%s", (remedy, shown) => expect(show(remedy)).toBe(shown));
