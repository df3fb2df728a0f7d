import type { Severity } from "../api/event";
import type { FilteredEvents } from "../query/filtered-events";
import { type Period, startOf } from "./period";
import type { Bounds } from "./scope";

/** Numbers of events by severity. */
export type Counts = Record<Severity, number>;

/** Response of `GET /v1/history/count`. */
export interface CountPart {
  Groups: { Values: [Severity]; Steps?: { Time: string; Count: number }[] }[];
  Oldest: number;
  Newest: number;
  To: number;
  More: boolean;
}

/** The sum of the numbers of several steps. */
export function addUp(steps: Counts[]): Counts {
  const sum = { info: 0, warning: 0, error: 0 };
  for (const { info, warning, error } of steps) {
    sum.info += info;
    sum.warning += warning;
    sum.error += error;
  }
  return sum;
}

/** The number of events of all severities. */
export function totalOf({ info, warning, error }: Counts): number {
  return info + warning + error;
}

/** Exact numbers of events in steps of time. Each update counts only the frames that are new since the last one, so it is
 * cheap and still finds events that were published late. */
export class Histogram {
  /** The oldest and the newest frame of the server at the last update. */
  oldest = 0;
  newest = 0;
  private readonly events: Pick<FilteredEvents, "read">;
  /** By the beginning of the step. */
  private readonly steps = new Map<number, Counts>();
  /** The steps and the end for which the numbers hold. */
  private question = "";
  /** The last frame that was counted. */
  private counted: number | undefined;

  constructor(events: Pick<FilteredEvents, "read">) {
    this.events = events;
  }

  /** Counts until it has reached the newest frame. `bounds.since` may only move forward from one update to the next. */
  async update({ startMs, stepMs }: Period, bounds: Bounds, signal: AbortSignal): Promise<void> {
    const question = JSON.stringify([stepMs, ((startMs % stepMs) + stepMs) % stepMs, bounds.until]);
    if (question !== this.question) this.clear();
    this.question = question;
    const grouping = { by: "severity", step: `${stepMs / 1000}s`, origin: new Date(startMs).toISOString() };
    for (let hasMore = true; hasMore; ) {
      const after = this.counted === undefined ? {} : { after: `${Math.max(this.counted, Number(bounds.after ?? 0))}` };
      const part = await this.events.read<CountPart>("/v1/history/count", { ...bounds, ...grouping, ...after }, signal);
      // The server has dropped events that were counted, or has another timeline.
      const isOutdated = this.counted !== undefined && (part.Oldest !== this.oldest || part.Newest < this.newest);
      this.oldest = part.Oldest;
      this.newest = part.Newest;
      if (isOutdated) this.clear();
      else this.add(part);
      hasMore = isOutdated || part.More;
    }
    for (const start of this.steps.keys()) {
      if (start + stepMs <= Date.parse(bounds.since ?? "")) this.steps.delete(start);
    }
  }

  /** The beginnings of the steps that have events. */
  get starts(): number[] {
    return [...this.steps.keys()];
  }

  /** The numbers of each step of a period. */
  within(period: Period): Counts[] {
    return Array.from({ length: period.steps }, (_, step) => ({
      ...(this.steps.get(startOf(period, step)) ?? addUp([])),
    }));
  }

  private add(part: CountPart): void {
    for (const { Values, Steps = [] } of part.Groups) {
      for (const { Time, Count } of Steps) {
        const counts = this.steps.get(Date.parse(Time)) ?? addUp([]);
        counts[Values[0]] += Count;
        this.steps.set(Date.parse(Time), counts);
      }
    }
    this.counted = part.More ? part.To : part.Newest;
  }

  private clear(): void {
    this.steps.clear();
    this.counted = undefined;
  }
}
