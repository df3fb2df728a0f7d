import { tickStep } from "d3-array";
import { timeTicks as roundTimes } from "d3-time";

import { formatDateTime } from "../text/moment";

/** A labelled point of a time axis. */
export interface TimeTick {
  ms: number;
  label: string;
}

/** At most `max` round times of the browser's zone between two times. Midnight is labelled with its date, and January 1 with its year. */
export function timeTicks(fromMs: number, untilMs: number, max: number): TimeTick[] {
  const between = (count: number) =>
    roundTimes(new Date(fromMs), new Date(untilMs), count).filter((time) => time.getMilliseconds() === 0);
  let times = between(max);
  // The count is only a hint for the library.
  for (let count = max - 1; times.length > max && count > 0; count--) times = between(count);
  // Steps of two days begin anew in each month, so two ticks can be close together.
  const gap = (at: number) => (at === 0 ? Infinity : +times[at]! - +times[at - 1]!);
  const usualGap = (+times.at(-1)! - +times[0]!) / (times.length - 1) || 0;
  const hasSeconds = times.some((time) => time.getSeconds() > 0);
  return times
    .filter((_, at) => gap(at) > 0.7 * usualGap)
    .slice(0, max)
    .map((time) => ({ ms: time.getTime(), label: labelOf(time, hasSeconds) }));
}

function labelOf(time: Date, hasSeconds: boolean): string {
  const clock = formatDateTime(time).slice(11);
  if (clock !== "00:00:00") return clock.slice(0, hasSeconds ? 8 : 5);
  const [, month, day, year] = time.toDateString().split(" ");
  return month === "Jan" && day === "01" ? year! : `${month} ${Number(day)}`;
}

/** Round counts above zero for the lines of a scale, about `lines` of them. The last one is at least `highest`. */
export function countTicks(highest: number, lines: number): number[] {
  if (highest <= 1) return [1];
  const step = Math.max(1, tickStep(0, highest, lines));
  const count = Math.ceil(highest / step);
  return Array.from({ length: count }, (_, at) => (at + 1) * step);
}

/** Two times, as precise as they need to be: `10:30 – 10:45`, `2026-11-22 10:30:05 – 10:30:10`. */
export function formatRange(fromMs: number, untilMs: number): string {
  const length = fromMs % 60_000 === 0 && untilMs % 60_000 === 0 ? 16 : 19;
  const [from = "", until = "", today = ""] = [fromMs, untilMs, Date.now()].map((ms) =>
    formatDateTime(new Date(ms)).slice(0, length),
  );
  const withoutDateOf = (time: string, other: string) => (time.startsWith(other.slice(0, 10)) ? time.slice(11) : time);
  return `${withoutDateOf(from, today)} – ${withoutDateOf(until, from)}`;
}

/** The length of a step in its largest whole unit: `30 s`, `15 min`, `1 h`, `2 d`. */
export function formatStep(stepMs: number): string {
  const units = [
    ["d", 86_400_000],
    ["h", 3_600_000],
    ["min", 60_000],
    ["s", 1000],
  ] as const;
  const [unit, size] = units.find(([, size]) => stepMs % size === 0) ?? units[3];
  return `${stepMs / size} ${unit}`;
}
