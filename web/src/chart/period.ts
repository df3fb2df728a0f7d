import type { Api } from "../api/api";
import type { Frame } from "../api/event";
import type { Span } from "../navigation/route";
import { isIndex, type Moment, type MomentRange } from "../text/moment";

/** The time that the chart shows, in steps of equal length. Step 0 begins in 1970. */
export interface Period {
  stepMs: number;
  first: number;
  last: number;
}

/** Number of steps in a chart of the latest events, and the maximum for a range. */
export const STEPS = 60;

const DAY_S = 86_400;
const SPAN_S: Record<Span, number> = { "5m": 300, "1h": 3600, "6h": 21_600, "24h": DAY_S };
/** Lengths of steps for ranges. */
const RANGE_STEPS_S = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14_400, 21_600, 43_200, DAY_S];

/** The last minutes or hours until `end`. */
export function spanUntil(span: Span, end: number): Period {
  const stepMs = (SPAN_S[span] / STEPS) * 1000;
  const last = Math.floor(end / stepMs);
  return { stepMs, first: last - STEPS + 1, last };
}

/** All steps that a range touches. */
export function periodOfRange(from: number, until: number): Period {
  const seconds = Math.max(1, (until - from) / 1000);
  const stepS = RANGE_STEPS_S.find((step) => seconds / step <= STEPS) ?? Math.ceil(seconds / STEPS / DAY_S) * DAY_S;
  const stepMs = stepS * 1000;
  const first = Math.floor(from / stepMs);
  return { stepMs, first, last: Math.max(first, Math.ceil(until / stepMs) - 1) };
}

/** Finds the period that belongs to the events in the list: the chosen range, or `span` around the chosen moment, or
 * until now. */
export class PeriodFinder {
  private readonly api: Api;
  private readonly span: Span;
  private readonly range: MomentRange;
  private readonly at: Moment;
  /** Times of indexes, which never change. */
  private readonly times = new Map<Moment, number>();

  constructor(api: Api, span: Span, range: MomentRange, at: Moment) {
    this.api = api;
    this.span = span;
    this.range = range;
    this.at = at;
  }

  async find(now: number, signal: AbortSignal): Promise<Period> {
    const { span } = this;
    const [from, until, at] = await Promise.all(
      [this.range.from, this.range.until, this.at].map((moment) => this.timeOf(moment, signal)),
    );
    if (from !== undefined) return periodOfRange(from, Math.max(from, Math.min(now, until ?? now)));
    if (until !== undefined) return spanUntil(span, Math.min(now, until - 1));
    const latest = spanUntil(span, now);
    if (at === undefined || at >= latest.first * latest.stepMs) return latest;
    return spanUntil(span, at + (STEPS / 2) * latest.stepMs - 1);
  }

  /** The time of a moment, or of the event at an index. `undefined` without one. */
  private async timeOf(moment: Moment, signal: AbortSignal): Promise<number | undefined> {
    if (moment === "") return undefined;
    if (!isIndex(moment)) return Date.parse(moment);
    const known = this.times.get(moment);
    if (known !== undefined) return known;
    const parameters = new URLSearchParams({ after: `${Math.max(0, Number(moment) - 1)}`, limit: "1", namespace: "*" });
    const { body } = await this.api.get<{ Frames: Frame[] }>("/v1/history", parameters, signal);
    const event = body.Frames[0]?.Events[0];
    if (event === undefined) return undefined;
    // The end of a range includes the event.
    const time = Date.parse(event.Time) + (moment === this.range.until ? 1 : 0);
    this.times.set(moment, time);
    return time;
  }
}
