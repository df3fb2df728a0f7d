import type { JSX } from "preact";

import type { Severity } from "../api/event";
import { formatShortCount } from "../text/count";
import type { Counts } from "./histogram";
import { countTicks } from "./scale";

/** Least height of a bar in percent, so that one event among millions stays visible. */
const HEIGHT_MIN = { all: 3, errors: 12 };

interface Props {
  kind: "all" | "errors";
  steps: Counts[];
}

/** One bar for each step, and their scale. Errors have bars of their own, since they are too few to show among all. */
export function Bars({ kind, steps }: Props): JSX.Element {
  const severities: Severity[] = kind === "all" ? ["error", "warning", "info"] : ["error"];
  const sums = steps.map((counts) => severities.reduce((sum, severity) => sum + counts[severity], 0));
  const highest = Math.max(0, ...sums);
  const ticks = kind === "all" ? countTicks(highest, 2) : [Math.max(1, highest)];
  const top = ticks.at(-1)!;
  const bottoms = steps.map(() => 100);
  const pathOf = (severity: Severity) =>
    steps.map((counts, at) => {
      if (counts[severity] === 0) return "";
      // The whole bar has the least height, so that a few warnings in each step do not look like many.
      const height = (counts[severity] / sums[at]!) * Math.max((100 * sums[at]!) / top, HEIGHT_MIN[kind]);
      bottoms[at]! -= height;
      return `M${at + 0.1} ${bottoms[at]!.toFixed(2)}h.8v${height.toFixed(2)}h-.8z`;
    });
  return (
    <div class={`bars ${kind}`}>
      {highest > 0 &&
        ticks.map((tick) => (
          <span key={tick} class="tick" style={{ bottom: `${(100 * tick) / top}%` }}>
            <span>{formatShortCount(tick)}</span>
          </span>
        ))}
      <span class="caption">{kind === "all" ? "Events" : "Errors"}</span>
      <svg viewBox={`0 0 ${Math.max(1, steps.length)} 100`} preserveAspectRatio="none" aria-hidden="true">
        {severities.map((severity) => (
          <path key={severity} class={severity} d={pathOf(severity).join("")} />
        ))}
      </svg>
    </div>
  );
}
