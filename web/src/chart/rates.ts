import type { TimelineEvent } from "../api/event";
import type { FilteredEvents } from "../query/filtered-events";
import type { Period } from "./period";

/** Response of `GET /v1/history/rates`. */
export interface Rates {
  From: string;
  StepMs: number;
  Exact: boolean[];
  Topics: Record<string, number[]>;
}

/** Number of events by topic for each step of a period. Past steps do not change, so that each refresh of a live period
 * requests only the newest ones. */
export class RateHistory {
  private readonly events: FilteredEvents;
  /** Counts by topic and step. */
  private readonly steps = new Map<number, { counts: Map<string, number>; isExact: boolean }>();
  private period: Period = { stepMs: 0, first: 0, last: 0 };

  constructor(events: FilteredEvents) {
    this.events = events;
  }

  /** Loads the steps of a period. Returns whether their numbers are final. */
  async refresh(period: Period, now: number, signal: AbortSignal): Promise<boolean> {
    const { stepMs, first, last } = period;
    const known = this.period;
    const isPast = (last + 1) * stepMs <= now;
    // The server may need several requests to find all events of a period in the past.
    const continues = !isPast && stepMs === known.stepMs && first >= known.first && first <= known.last;
    // The newest step still grows, and the one before may have been incomplete at the last refresh.
    const next = continues ? Math.max(first, known.last - 1) : first;
    const parameters = {
      from: new Date(next * stepMs).toISOString(),
      to: new Date((last + 1) * stepMs).toISOString(),
      step: `${stepMs / 1000}s`,
    };
    const response = await this.events.get("/v1/history/rates", parameters, signal);
    const body = (await response.json()) as Rates;
    if (!continues) this.steps.clear();
    for (const [at, isExact] of body.Exact.entries()) this.steps.set(next + at, { counts: new Map(), isExact });
    for (const [topic, counts] of Object.entries(body.Topics)) {
      for (const [at, count] of counts.entries()) if (count > 0) this.steps.get(next + at)?.counts.set(topic, count);
    }
    for (const step of this.steps.keys()) if (step < first) this.steps.delete(step);
    this.period = period;
    return isPast && body.Exact.every((isExact) => isExact);
  }

  /** The steps of the period, oldest first. */
  chart(): Step[] {
    const { stepMs, first, last } = this.period;
    return Array.from({ length: last - first + 1 }, (_, at) => {
      const step = this.steps.get(first + at);
      return {
        from: new Date((first + at) * stepMs),
        until: new Date((first + at + 1) * stepMs),
        counts: step?.counts ?? new Map<string, number>(),
        isExact: step?.isExact ?? true,
      };
    });
  }
}

export interface Step {
  from: Date;
  until: Date;
  counts: Map<string, number>;
  /** Whether all events were counted. If not, the counts are estimated from a sample. */
  isExact: boolean;
}

/** Replaces estimates in the steps between two times, from which the list has every event of these topics. */
export function countListed(
  steps: Step[],
  listed: () => Pick<TimelineEvent, "Time" | "Topic">[],
  [start, end]: [number, number],
  isListed: (topic: string) => boolean,
): Step[] {
  const counted = steps.map((step) => {
    const hasAll = step.from.getTime() >= start && step.until.getTime() <= end;
    if (step.isExact || !hasAll) return step;
    return { ...step, isExact: true, counts: new Map([...step.counts].filter(([topic]) => !isListed(topic))) };
  });
  const first = steps[0]?.from.getTime() ?? 0;
  const stepMs = (steps[0]?.until.getTime() ?? 1) - first;
  if (counted.every((step, at) => step === steps[at])) return steps;
  for (const { Time, Topic } of listed()) {
    const at = Math.floor((Date.parse(Time) - first) / stepMs);
    const step = counted[at];
    if (step && step !== steps[at]) step.counts.set(Topic, (step.counts.get(Topic) ?? 0) + 1);
  }
  return counted;
}

/** The number of events of each topic in all steps together, the most frequent topic first. */
export function topicTotals(steps: Step[]): [string, number][] {
  const totals = new Map<string, number>();
  for (const { counts } of steps) {
    for (const [topic, count] of counts) totals.set(topic, (totals.get(topic) ?? 0) + count);
  }
  return [...totals].sort((one, other) => other[1] - one[1] || (one[0] < other[0] ? -1 : 1));
}
