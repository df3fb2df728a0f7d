import type { JSX, TargetedMouseEvent } from "preact";
import { useEffect, useState } from "preact/hooks";

import type { Api } from "../api/api";
import { colourOf } from "../controls/colour";
import type { Feed } from "../list/feed";
import { SPANS, type Span } from "../navigation/route";
import type { Filter } from "../query/filter";
import { formatCount, formatShortCount } from "../text/count";
import { formatDateTime, formatMoment, type Moment, type MomentRange } from "../text/moment";
import { Legend } from "./legend";
import { countListed, type Step, topicTotals } from "./rates";
import { useSteps } from "./use-steps";

const TIME_LABELS = 4;
const DAY_MS = 86_400_000;

interface Props {
  api: Api;
  /** The events of the list. */
  feed: Feed;
  filter: Filter;
  /** Top of the list. Empty: the newest event. */
  at: Moment;
  span: Span;
  onSpan: (span: Span) => void;
  onTopics: (topics: string[]) => void;
  /** The user selected a step of the chart, which ends at this time. */
  onTime: (time: string) => void;
  /** The user selected several steps. */
  onRange: (range: MomentRange) => void;
}

/** A bar chart of the number of events by topic over time. */
export function Chart({ api, feed, filter, at, span, onSpan, onTopics, onTime, onRange }: Props): JSX.Element {
  const hasStart = filter.from !== "";
  /** Whether a selected topic is too rare for the server to name it among all others. */
  const [isRare, setRare] = useState(false);
  // Count all topics, so that the legend also offers those that the filter excludes.
  const counted = useSteps(api, isRare ? filter : { ...filter, topics: [] }, span, at);
  /** The step under the pointer. */
  const [hovered, setHovered] = useState<number>();
  /** The step where the user began to select a range. */
  const [pressed, setPressed] = useState<number>();

  const isSelected = (topic: string) => filter.topics.length === 0 || filter.topics.includes(topic);
  // The server estimates the number of events in a long time, and may find none of a few.
  const steps = countListed(counted, () => feed.rows.events(), feed.listedTimes, isSelected);
  // Sorted by name rather than by count, so that the order is stable.
  const all = topicTotals(steps);
  const topics = all
    .map(([topic]) => topic)
    .filter(isSelected)
    .sort();
  const sums = steps.map(({ counts }) => topics.reduce((sum, topic) => sum + (counts.get(topic) ?? 0), 0));
  const highest = Math.max(1, ...sums);
  const step = hovered === undefined ? undefined : steps[hovered];
  const isHidden = all.some(([topic]) => topic === "") && filter.topics.some((topic) => !topics.includes(topic));
  useEffect(() => {
    if (isHidden) setRare(true);
  }, [isHidden]);
  const total = (step ? [sums[hovered!] ?? 0] : sums).reduce((sum, count) => sum + count, 0);
  const isExact = (step ? [step] : steps).every((step) => step.isExact);
  const stepMs = steps[0] ? steps[0].until.getTime() - steps[0].from.getTime() : 1000;
  const when = step ? `from ${shortTime(step.from, stepMs)}` : hasStart ? "in this range" : `in ${span}`;
  /** The first and last step that a click would select. */
  const marked = hovered === undefined ? undefined : [hovered, pressed ?? hovered].sort((one, other) => one - other);

  const select = (event: TargetedMouseEvent<SVGSVGElement>) => {
    const end = stepAt(event, steps.length);
    const [first, last] = [steps[Math.min(end, pressed ?? end)], steps[Math.max(end, pressed ?? end)]];
    setPressed(undefined);
    if (!first || !last) return;
    if (first === last) onTime(last.until.toISOString());
    else onRange({ from: first.from.toISOString(), until: last.until.toISOString() });
  };

  return (
    <section class="chart" aria-label="Events by topic">
      <div class="plot">
        {sums.some((sum) => sum > 0) && <span class="highest">{perSecond(highest, stepMs)}</span>}
        <svg
          viewBox={`0 0 ${Math.max(1, steps.length)} 100`}
          preserveAspectRatio="none"
          role="img"
          aria-label={`${formatCount(total)} events ${when}`}
          onPointerMove={(event) => setHovered(stepAt(event, steps.length))}
          onPointerLeave={() => {
            setHovered(undefined);
            setPressed(undefined);
          }}
          onPointerDown={(event) => setPressed(stepAt(event, steps.length))}
          onPointerUp={select}
        >
          {marked && <rect class="hovered" x={marked[0]} y={0} width={marked[1]! - marked[0]! + 1} height={100} />}
          {steps.map((step, at) => (
            <Bar key={step.from.getTime()} at={at} step={step} topics={topics} highest={highest} />
          ))}
        </svg>
      </div>
      <div class="axis" aria-hidden="true">
        {Array.from({ length: TIME_LABELS }, (_, label) => {
          const step = steps[Math.floor((label * steps.length) / TIME_LABELS)];
          return <span key={label}>{step && shortTime(step.from, stepMs)}</span>;
        })}
      </div>
      <div class="legend">
        <span class="total">
          <b>
            {isExact ? "" : "≈ "}
            {formatShortCount(total)}
          </b>{" "}
          {when}
        </span>
        <Legend counts={new Map(step ? topicTotals([step]) : all)} selected={filter.topics} onTopics={onTopics} />
        <fieldset class="spans" aria-label="Time span">
          {SPANS.map((one) => (
            <button key={one} type="button" aria-pressed={one === span && !hasStart} onClick={() => onSpan(one)}>
              {one}
            </button>
          ))}
        </fieldset>
      </div>
    </section>
  );
}

/** The step under the pointer. */
function stepAt(event: TargetedMouseEvent<SVGSVGElement>, steps: number): number {
  const { left, width } = event.currentTarget.getBoundingClientRect();
  return Math.min(steps - 1, Math.max(0, Math.floor(((event.clientX - left) / width) * steps)));
}

/** The beginning of a step, as precise as its length: `10:32:05`, `10:32`, `11-22`. The date is shown if it is not
 * today's. */
function shortTime(time: Date, stepMs: number): string {
  const [date = "", clock = ""] = formatDateTime(time).split(" ");
  const isToday = formatMoment(time.toISOString(), new Date()) === clock;
  if (stepMs >= DAY_MS) return date;
  return `${isToday ? "" : `${date.slice(5)} `}${clock.slice(0, stepMs < 60_000 ? 8 : 5)}`;
}

/** The rate that the highest bar represents. */
function perSecond(count: number, stepMs: number): string {
  const rate = count / (stepMs / 1000);
  return `${rate >= 10 ? formatShortCount(rate) : rate.toFixed(1)}/s`;
}

interface BarProps {
  at: number;
  step: Step;
  topics: string[];
  highest: number;
}

/** The stacked bar of one step, with a segment for each topic. */
function Bar({ at, step, topics, highest }: BarProps): JSX.Element {
  let y = 100;
  return (
    <g>
      {topics.map((topic) => {
        const count = step.counts.get(topic);
        if (!count) return null;
        // Even a single event stays visible.
        const height = Math.max((count / highest) * 96, 0.8);
        y -= height;
        return <rect key={topic} data-colour={colourOf(topic)} x={at + 0.1} width={0.8} y={y} height={height} />;
      })}
    </g>
  );
}
