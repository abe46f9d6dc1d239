/** Links to the most important types, and to all custom ones. */

import { isCustom, nameOfMany } from "../api/discovery";
import { useCluster } from "../cluster";
import { type Route, linkToType } from "../route";

const SECTIONS: [string, string[]][] = [
  ["Workloads", ["pods", "deployments", "statefulsets", "daemonsets", "jobs", "cronjobs"]],
  ["Network", ["services", "ingresses", "gateways", "httproutes", "networkpolicies"]],
  ["Configuration", ["configmaps", "secrets", "persistentvolumeclaims"]],
  ["Cluster", ["nodes", "namespaces", "events"]],
];
const CUSTOM_MAX = 12;

export function Navigation({ route, isOpen }: { route: Route; isOpen: boolean }) {
  const { types } = useCluster();
  const sections = SECTIONS.map(([title, plurals]) => {
    const found = plurals.map((plural) => types.find((type) => type.plural === plural && !isCustom(type)));
    return { title, types: found.filter((type) => type !== undefined) };
  });
  const custom = types.filter(isCustom).slice(0, CUSTOM_MAX);
  if (custom.length) sections.push({ title: "Custom resources", types: custom });
  return (
    <nav class={`side ${isOpen ? "open" : ""}`} aria-label="Main">
      <a href="#/" aria-current={route.page === "overview" ? "page" : undefined}>
        Overview
      </a>
      <a href="#/start-order" aria-current={route.page === "start-order" ? "page" : undefined}>
        Start order
      </a>
      {sections.map((section) => (
        <section key={section.title}>
          <h2>{section.title}</h2>
          {section.types.map((type) => (
            <a
              key={linkToType(type)}
              href={linkToType(type)}
              aria-current={type.plural === route.plural && type.group === route.group ? "page" : undefined}
            >
              {nameOfMany(type.kind)}
            </a>
          ))}
        </section>
      ))}
      <section>
        <a href="#/types" aria-current={route.page === "types" ? "page" : undefined}>
          All types
        </a>
      </section>
    </nav>
  );
}
