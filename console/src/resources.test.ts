import { expect, test } from "vitest";
import { formatAmount, parseQuantity, sumRequests } from "./resources";

test("quantities have decimal and binary suffixes, or an exponent", () => {
  const texts = ["250m", "1500000n", "2", "1k", "64Mi", "1.5Gi", "1e3", "1E", undefined];
  expect(texts.map(parseQuantity)).toEqual([0.25, 0.0015, 2, 1000, 64 * 2 ** 20, 1.5 * 2 ** 30, 1000, 1e18, 0]);
});

test("amounts have the unit of their resource", () => {
  expect([0, 0.25, 1, 2.5].map((value) => formatAmount("cpu", value))).toEqual(["0m", "250m", "1 core", "2.5 cores"]);
  expect([0, 1536, 2 ** 30].map((value) => formatAmount("memory", value))).toEqual(["0 B", "1.5 KiB", "1 GiB"]);
  expect(formatAmount("pods", 110)).toBe("110");
});

test("an init container counts with the sidecars before it", () => {
  const asking = (cpu: string) => ({ resources: { requests: { cpu } } });
  const spec = { containers: [asking("1"), asking("2")], initContainers: [{ ...asking("1"), restartPolicy: "Always" }] };
  expect(sumRequests(spec, "cpu")).toBe(4);
  expect(sumRequests({ ...spec, initContainers: [...spec.initContainers, asking("5")] }, "cpu")).toBe(6);
  expect(sumRequests({ ...spec, ...asking("8"), overhead: { cpu: "1" } }, "cpu")).toBe(9);
});
