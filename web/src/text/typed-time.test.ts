import { afterEach, expect, test, vi } from "vitest";

import examples from "../../../crates/core/typed-time/examples.json";
import { parseRange } from "./moment";
import { parseTime } from "./typed-time";

afterEach(() => vi.unstubAllEnvs());

test.each(examples)("times agree with the command line in $Zone at $Now", ({ Zone, Now, Times, Ranges }) => {
  vi.stubEnv("TZ", Zone);
  for (const [text, time] of Times) {
    expect(parseTime(text!, Date.parse(Now)), text!).toBe(time === null ? undefined : Date.parse(time!));
  }
  for (const [since, until, start, end] of Ranges ?? []) {
    const range = start ? { from: new Date(start).toISOString(), until: new Date(end!).toISOString() } : undefined;
    expect(parseRange(`${since}..${until}`, new Date(Now)), `${since}..${until}`).toEqual(range);
  }
});
