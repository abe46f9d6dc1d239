/** The color of a state: good, busy (it changes or waits), bad, or idle (nothing to do). */

import type { Condition } from "./api/objects";

export type Tone = "good" | "busy" | "bad" | "idle";

const GOOD = ["Running", "Ready", "Active", "Bound", "Available", "True", "Approved,Issued"];
const BUSY = ["Pending", "ContainerCreating", "PodInitializing", "Terminating", "SchedulingDisabled", "Released"];
const IDLE = ["Completed", "Complete", "Succeeded", "Normal"];

/** Returns the tone of a text in a column Status, such as `Running`, `Ready,SchedulingDisabled` or `Init:0/1`. */
export function toneOfStatus(status: string): Tone | null {
  const words = status.split(",");
  if (GOOD.includes(status)) return "good";
  if (IDLE.includes(status)) return "idle";
  if (words.includes("NotReady")) return "bad";
  if (BUSY.some((word) => words.includes(word)) || /^Init:\d/.test(status)) return "busy";
  return /Error|BackOff|Fail|Evicted|OOM|Invalid|Unknown|Lost|Warning|^OutOf|^Err/.test(status) ? "bad" : null;
}

/** Returns the tone of a pod. `ready` is the column Ready, such as `1/2`. */
export function toneOfPod(ready: string, status: string): Tone {
  const tone = toneOfStatus(status) ?? "busy";
  const [running, wanted] = ready.split("/");
  return tone === "good" && running !== wanted ? "busy" : tone;
}

const BAD_IF_TRUE = /(Pressure|Unavailable|Failed|Failure|FailureTarget|Degraded|Error|Stalled|Denied|Conflicted|Unhealthy|Infeasible)$/;
const BUSY_IF_TRUE = /(Remaining|Pending|InProgress|Resizing|Reconciling|Terminating|Suspended|ScalingLimited|DisruptionTarget)$/;
const GOOD_IF_TRUE =
  /(Ready|ReadyToStartContainers|Available|Initialized|Scheduled|Established|Accepted|Programmed|ResolvedRefs|Complete|Succeeded|SuccessCriteriaMet|Approved|Healthy|Synced|Allowed|AbleToScale|ScalingActive)$/;

/** Only the type of a condition tells whether True is good. An unknown type therefore gets no judgment. */
export function toneOfCondition({ type, status, reason }: Condition): Tone {
  if (reason === "PodCompleted") return "idle";
  if (reason === "ProgressDeadlineExceeded") return "bad";
  const negated = type.match(/Not?([A-Z]\w*)$/)?.[1];
  if (negated) return toneOfCondition({ type: negated, status: { True: "False", False: "True" }[status] ?? status });
  if (BAD_IF_TRUE.test(type)) return status === "False" ? "good" : "bad";
  if (BUSY_IF_TRUE.test(type)) return status === "False" ? "idle" : "busy";
  if (GOOD_IF_TRUE.test(type)) return status === "True" ? "good" : status === "False" ? "busy" : "bad";
  return "idle";
}
