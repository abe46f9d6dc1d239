import { expect, test } from "vitest";
import { formatSelector, isSelected } from "./selector";

const SELECTOR = {
  matchLabels: { app: "web" },
  matchExpressions: [
    { key: "tier", operator: "In", values: ["a", "b"] },
    { key: "zone", operator: "NotIn", values: ["c"] },
    { key: "owner", operator: "Exists" },
    { key: "old", operator: "DoesNotExist" },
  ],
};

test("the text contains the expressions", () => {
  expect(formatSelector(SELECTOR)).toBe("app=web,tier in (a,b),zone notin (c),owner,!old");
});

test("each requirement must hold", () => {
  const labels = { app: "web", tier: "b", owner: "" };
  expect(isSelected(SELECTOR, labels)).toBe(true);
  for (const [key, value] of Object.entries({ app: "db", tier: "c", zone: "c", old: "" })) {
    expect(isSelected(SELECTOR, { ...labels, [key]: value })).toBe(false);
  }
});
