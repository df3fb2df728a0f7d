import type { ObjectHistory } from "../api/object";
import { parseMoment } from "../text/moment";

/** The shortest range of the lanes. */
const RANGE_MS_MIN = 1000;
/** Room before the first span and after the last one, as a share of the time between them. */
const MARGIN = 0.03;

/** The range of time that the lanes show. */
export interface TimeScale {
  fromMs: number;
  untilMs: number;
}

/** Parses a time of the page's address, such as `1h` or RFC 3339. `undefined` if it is empty, invalid or an index. */
export function millisOf(time: string, now: Date): number | undefined {
  const moment = time === "" ? undefined : parseMoment(time, now);
  return moment === undefined || /^\d+$/.test(moment) ? undefined : Date.parse(moment);
}

/** The range that the user chose. An open end fits the lanes, and reaches to now if a state still lasts. */
export function scaleOf({ Lanes, Versions }: ObjectHistory, from: string, until: string, now: Date): TimeScale {
  const spans = Lanes.flatMap(({ Spans }) => Spans);
  const times = [...spans.flatMap(({ Since, Until }) => [Since, Until]), ...Versions.map(({ Time }) => Time)];
  const millis = times.map((time) => (time === null ? now.getTime() : Date.parse(time)));
  const [chosenFrom, chosenUntil] = [millisOf(from, now), millisOf(until, now)];
  const first = chosenFrom ?? millis.reduce((one, other) => Math.min(one, other), chosenUntil ?? now.getTime());
  const newest = millis.reduce((one, other) => Math.max(one, other), first);
  const last = chosenUntil ?? (chosenFrom === undefined ? newest : Math.max(newest, now.getTime()));
  const margin = Math.max(RANGE_MS_MIN, (last - first) * MARGIN);
  const fromMs = chosenFrom ?? first - margin;
  return { fromMs, untilMs: Math.max(chosenUntil ?? last + margin, fromMs + RANGE_MS_MIN) };
}

/** The position of a time, from 0 to 100. */
export function percentOf({ fromMs, untilMs }: TimeScale, ms: number): number {
  return Math.min(100, Math.max(0, (100 * (ms - fromMs)) / (untilMs - fromMs)));
}

/** Whether the lanes show a time. */
export function isWithin({ fromMs, untilMs }: TimeScale, ms: number): boolean {
  return fromMs <= ms && ms <= untilMs;
}
