import { expect, test } from "vitest";

import { formatElapsed, readableNanoseconds } from "./nanoseconds";

test("times in nanoseconds are readable", () => {
  const nanoseconds = new Date(2026, 11, 1, 10, 32, 7, 247).getTime() * 1e6 + 94_308;
  expect(readableNanoseconds("SubmitTime", nanoseconds)).toBe("2026-12-01 10:32:07.247");
  expect(readableNanoseconds("TraceID", nanoseconds)).toBeUndefined();
  expect(readableNanoseconds("Time", 9e18)).toBeUndefined();
});

test.each([
  ["KillTimeout", 5e9, "5 s"],
  ["HealthyDeadline", 300e9, "5 min"],
  ["Interval", 5400e9, "1 h 30 min"],
  ["MaxDelay", 90_000e9, "1 d 1 h"],
  ["Stagger", 250e6, "250 ms"],
  ["took_ns", 17_023, "17 µs"],
  ["ElapsedNs", 1_234_567_890, "1.23 s"],
])("%s of %d nanoseconds is %s", (name, number, text) => {
  expect(readableNanoseconds(name, number)).toBe(text);
});

test.each([
  ["Time", 1_796_083_308],
  ["Time", 1_796_083_308_247],
  ["timeout", 2_592_000_000],
  ["MemoryBytes", 5e9],
  ["Connections", 5e9],
  ["Delay", 0],
  ["Delay", -5e9],
])("%s of %d is not in nanoseconds", (name, number) => {
  expect(readableNanoseconds(name, number)).toBeUndefined();
});

test("elapsed time is rounded to seconds", () => {
  expect([0, 40, 1400, 59_800, 125_000].map((millis) => formatElapsed(0, millis))).toEqual([
    "0 s",
    "40 ms",
    "1 s",
    "1 min",
    "2 min 5 s",
  ]);
});
