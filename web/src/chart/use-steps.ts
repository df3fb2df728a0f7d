import { useEffect, useState } from "preact/hooks";

import type { Api } from "../api/api";
import type { Span } from "../navigation/route";
import type { Filter } from "../query/filter";
import { FilteredEvents } from "../query/filtered-events";
import type { Moment } from "../text/moment";
import { PeriodFinder } from "./period";
import { RateHistory, type Step } from "./rates";

/** How often the steps are updated, since the newest one keeps growing. */
const REFRESH_MS = 2000;
/** Longest time between two requests for a period in the past, whose numbers are not final. */
const PAST_REFRESH_MS_MAX = 60_000;

/** The steps of the period that belongs to the list. They are updated while events can arrive. */
export function useSteps(api: Api, filter: Filter, span: Span, at: Moment): Step[] {
  const [steps, setSteps] = useState<Step[]>([]);
  // An equal filter must not start the effect again.
  const wanted = JSON.stringify(filter);
  useEffect(() => {
    const abort = new AbortController();
    const filter = JSON.parse(wanted) as Filter;
    const rates = new RateHistory(new FilteredEvents(api, filter));
    const periods = new PeriodFinder(api, span, filter, at);
    let timer = 0;
    let pastWait = REFRESH_MS;
    const refresh = async () => {
      let wait = REFRESH_MS;
      try {
        if (!document.hidden) {
          const now = Date.now();
          const period = await periods.find(now, abort.signal);
          const isFinal = await rates.refresh(period, now, abort.signal);
          setSteps(rates.chart());
          if (isFinal) return;
          const isPast = (period.last + 1) * period.stepMs <= now;
          if (isPast) pastWait = Math.min(2 * pastWait, PAST_REFRESH_MS_MAX);
          wait = isPast ? pastWait : Math.max(REFRESH_MS, period.stepMs / 10);
        }
      } catch {
        // The list reports connection errors.
      }
      if (!abort.signal.aborted) timer = window.setTimeout(refresh, wait);
    };
    void refresh();
    return () => {
      abort.abort();
      clearTimeout(timer);
    };
  }, [api, wanted, span, at]);
  return steps;
}
