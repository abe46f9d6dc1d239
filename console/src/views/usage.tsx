/** Charts of the use of processors and memory. */

import { type Measured, type Sample, samplesOf, sumUsage, useRounds } from "../api/metrics";
import { ApiError } from "../api/session";
import { type Measure, formatAmount } from "../resources";
import { Panel } from "../ui/parts";

export const MEASURES: [Measure, string][] = [
  ["cpu", "Processor"],
  ["memory", "Memory"],
];
/** The size of a chart in its own coordinates. The browser stretches it. */
const SIZE = 100;
const SPAN_MS_MIN = 60_000;
/** A bound that is more times above the highest value would flatten the line, so the chart leaves it out. */
const BOUND_FACTOR_MAX = 5;

interface Props {
  measured: Measured;
  /** Selects the nodes or pods whose sum the charts show. */
  includes(sample: Sample): boolean;
  /** What the usage is compared with, such as the requests. An amount of 0 is left out. */
  bound?: { name: string; amountOf(measure: Measure): number };
}

export function UsageCharts({ measured, includes, bound }: Props) {
  const rounds = useRounds();
  const last = rounds.at(-1);
  const points = rounds.flatMap((round) => {
    const samples = samplesOf(round, measured).filter(includes);
    return samples.length ? [{ atMs: round.atMs, ...sumUsage(samples) }] : [];
  });
  const present = points.find(({ atMs }) => atMs === last?.atMs);
  const answer = last?.[measured];
  return (
    <div class="columns">
      {MEASURES.map(([measure, title]) => {
        const amount = bound?.amountOf(measure) ?? 0;
        const text = present && (
          <span>
            <strong>{formatAmount(measure, present[measure])}</strong>
            {amount > 0 && <span class="quiet">{` of ${formatAmount(measure, amount)} ${bound?.name}`}</span>}
          </span>
        );
        return (
          <Panel key={measure} title={title} aside={text}>
            {present ? (
              <Chart measure={measure} points={points.map((point) => [point.atMs, point[measure]])} bound={amount} />
            ) : (
              <p class="quiet no-chart">{answer instanceof ApiError ? explain(answer) : "No measurement yet."}</p>
            )}
          </Panel>
        );
      })}
    </div>
  );
}

function explain({ status, message }: ApiError): string {
  if (status === 403) return "You may not read these metrics.";
  return status === 404 ? "This cluster has no metrics server." : `The metrics are not available: ${message}`;
}

/** `points` are pairs of a time in milliseconds and a value. A dashed line marks `bound`. */
function Chart({ measure, points, bound }: { measure: Measure; points: [number, number][]; bound: number }) {
  const times = points.map(([atMs]) => atMs);
  const endMs = Math.max(...times);
  const spanMs = Math.max(SPAN_MS_MIN, endMs - Math.min(...times));
  const peak = Math.max(...points.map(([, value]) => value));
  const hasBound = bound > 0 && bound <= peak * BOUND_FACTOR_MAX;
  const top = Math.max(peak, hasBound ? bound : 0) * 1.1 || 1;
  const x = (atMs: number) => SIZE - ((endMs - atMs) / spanMs) * SIZE;
  const y = (value: number) => SIZE - (value / top) * SIZE;
  const line = points.map(([atMs, value]) => `${x(atMs)},${y(value)}`);
  const highest = `highest ${formatAmount(measure, peak)}`;
  return (
    <figure class="chart">
      <svg viewBox={`0 0 ${SIZE} ${SIZE}`} preserveAspectRatio="none" role="img" aria-label={`${points.length} measurements, ${highest}`}>
        {hasBound && <path class="bound" d={`M0,${y(bound)} H${SIZE}`} />}
        <path class="area" d={`M${x(Math.min(...times))},${SIZE} ${line.join(" ")} V${SIZE}`} />
        <path class="line" d={`M${line.join(" ")}`} />
        <path class="dot" d={`M${line.at(-1)} h0`} />
      </svg>
      <figcaption>
        <small>{Math.round(spanMs / 60_000)} min ago</small>
        <small>{highest}</small>
        <small>now</small>
      </figcaption>
    </figure>
  );
}
