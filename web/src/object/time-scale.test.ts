import { expect, test } from "vitest";

import type { ObjectHistory } from "../api/object";
import { percentOf, scaleOf } from "./time-scale";

const at = (clock: string) => `2026-12-01T${clock}:00Z`;
const now = new Date(at("12:00"));
const history = (Until: string | null) =>
  ({ Lanes: [{ Spans: [{ Since: at("08:00"), Until }] }], Versions: [] }) as unknown as ObjectHistory;
const minutes = ({ fromMs, untilMs }: { fromMs: number; untilMs: number }) =>
  [fromMs, untilMs].map((ms) => new Date(ms).toISOString().slice(11, 16));

test("without a range, the lanes fit the life of the object", () => {
  expect(minutes(scaleOf(history(at("09:40")), "", "", now))).toEqual(["07:57", "09:43"]);
  expect(minutes(scaleOf(history(null), "", "", now))).toEqual(["07:52", "12:07"]);
});

test("a chosen range is kept, and an open one reaches to now", () => {
  expect(minutes(scaleOf(history(null), at("09:00"), at("09:30"), now))).toEqual(["09:00", "09:30"]);
  expect(minutes(scaleOf(history(at("09:40")), "1h", "", now))).toEqual(["11:00", "12:01"]);
});

test("an object with one event has a range", () => {
  const scale = scaleOf(history(at("08:00")), "", "", now);
  expect(percentOf(scale, Date.parse(at("08:00")))).toBe(50);
});
