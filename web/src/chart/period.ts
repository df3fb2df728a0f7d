/** The time that the chart shows, in steps of equal length. */
export interface Period {
  startMs: number;
  stepMs: number;
  steps: number;
}

/** A period has at most one step more than this. */
export const STEPS = 100;

const DAY_S = 86_400;
/** Lengths of steps. Longer ones are whole days. */
const STEPS_S = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200, DAY_S];

/** All steps that a range touches. Steps are aligned to midnight in the browser's time zone. */
export function periodOfRange(fromMs: number, untilMs: number): Period {
  const seconds = Math.max(1, (untilMs - fromMs) / 1000);
  const stepMs = 1000 * (STEPS_S.find((step) => seconds / step <= STEPS) ?? Math.ceil(seconds / STEPS / DAY_S) * DAY_S);
  const origin = new Date(untilMs).getTimezoneOffset() * 60_000;
  const startMs = origin + Math.floor((fromMs - origin) / stepMs) * stepMs;
  return { startMs, stepMs, steps: Math.max(1, Math.ceil((untilMs - startMs) / stepMs)) };
}

/** The beginning of a step. The step after the last one begins at the end of the period. */
export function startOf(period: Period, step: number): number {
  return period.startMs + step * period.stepMs;
}

/** Where a time is in a period, from 0 to 100. */
export function percentAt(period: Period, ms: number): number {
  return Math.min(100, Math.max(0, (100 * (ms - period.startMs)) / (period.steps * period.stepMs)));
}
