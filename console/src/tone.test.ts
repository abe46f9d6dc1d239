import { expect, test } from "vitest";
import { toneOfCondition, toneOfPod, toneOfStatus } from "./tone";

test.each([
  ["Running", "good"],
  ["Ready,SchedulingDisabled", "busy"],
  ["NotReady", "bad"],
  ["NotReady,SchedulingDisabled", "bad"],
  ["Init:0/2", "busy"],
  ["Init:CrashLoopBackOff", "bad"],
  ["ErrImagePull", "bad"],
  ["Completed", "idle"],
  ["ClusterIP", null],
])("%s is %s", (status, tone) => expect(toneOfStatus(status)).toBe(tone));

test.each([
  ["Ready", "True", "good"],
  ["NotReady", "True", "busy"],
  ["NoError", "True", "good"],
  ["Degraded", "True", "bad"],
  ["Degraded", "False", "good"],
  ["DisruptionAllowed", "False", "busy"],
  ["DisruptionTarget", "True", "busy"],
  ["MemoryPressure", "Unknown", "bad"],
  ["OnFire", "True", "idle"],
])("the condition %s=%s is %s", (type, status, tone) => expect(toneOfCondition({ type, status })).toBe(tone));

test("a running pod is good only if all its containers are ready", () => {
  expect(toneOfPod("2/2", "Running")).toBe("good");
  expect(toneOfPod("1/2", "Running")).toBe("busy");
  expect(toneOfPod("0/1", "Completed")).toBe("idle");
});
