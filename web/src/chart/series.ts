import type { Api } from "../api/api";
import { choiceOf, contextOf } from "../query/choices";
import { type Filter, NO_FILTER } from "../query/filter";
import { FilteredEvents } from "../query/filtered-events";
import { type Counts, Histogram, totalOf } from "./histogram";
import { type Period, periodOfRange, startOf } from "./period";
import type { Scope } from "./scope";

/** What the chart draws. */
export interface Series {
  period: Period;
  /** The selected events in each step. */
  events: Counts[];
  /** The number of changes in each step. */
  changes: number[];
  /** Changes whenever the server has other events in the scope. */
  version: string;
}

/** The changes that the chart marks beside the events of a filter. */
export function changesOf(filter: Filter): Filter {
  const context = contextOf(filter);
  return { ...NO_FILTER, ...context, include: [...context.include, choiceOf("change", true)] };
}

/** Returns a function that loads the series. Each call after the first one requests only what is new. */
export function seriesLoader(api: Api, filter: Filter, scope: Scope): (signal: AbortSignal) => Promise<Series> {
  const events = new Histogram(new FilteredEvents(api, filter));
  const changes = new Histogram(new FilteredEvents(api, changesOf(filter)));
  /** The times of events outside of the scope's extent. */
  let [earliest, latest] = [Infinity, -Infinity];
  return async (signal) => {
    const now = Date.now();
    const [[from, until], bounds] = await Promise.all([scope.extent(now, signal), scope.bounds(now, signal)]);
    const { oldest } = events;
    let period: Period;
    let hasOutliers: boolean;
    do {
      period = periodOfRange(Math.min(from, earliest), Math.max(until, latest));
      // If one request fails, the other must end before the next update begins.
      const updates = [events, changes].map((histogram) => histogram.update(period, bounds, signal));
      await Promise.allSettled(updates);
      await Promise.all(updates);
      const [start, end] = [period.startMs, startOf(period, period.steps)];
      const outliers = scope.hasFixedStart ? events.starts.filter((time) => time < start || time >= end) : [];
      for (const time of outliers) [earliest, latest] = [Math.min(earliest, time), Math.max(latest, time + 1)];
      hasOutliers = outliers.length > 0;
    } while (hasOutliers);
    if (oldest !== 0 && oldest !== events.oldest) {
      scope.forgetTimes();
      [earliest, latest] = [Infinity, -Infinity];
    }
    return {
      period,
      events: events.within(period),
      changes: changes.within(period).map(totalOf),
      version: `${events.oldest} ${events.newest} ${bounds.since}`,
    };
  };
}
