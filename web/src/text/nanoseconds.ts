import { formatDateTime } from "./moment";

/** The years 2015 to 2049, in nanoseconds since 1970. */
const [TIME_MIN, TIME_MAX] = [1.42e18, 2.52e18];
/** Names of random numbers, which can be in that range by chance. */
const RANDOM_NAME = /(id|hash|key|digest|seed|nonce|checksum)s?$/i;
/** Names that state the unit. */
const NANOSECONDS_NAME = /(_ns|[a-z]Ns|[Nn]anos(econds)?)$/;
const DURATION_NAME =
  /(time|timeout|deadline|delay|interval|duration|stagger|period|grace|ttl|wait|splay|after|jitter|backoff)$/i;
/** A configured duration is a multiple of 50 ms. Times and durations in larger units hardly ever look like that. */
const ROUND_NS = 50e6;

const UNITS: [string, number][] = [
  ["d", 86_400e9],
  ["h", 3600e9],
  ["min", 60e9],
  ["s", 1e9],
  ["ms", 1e6],
  ["µs", 1e3],
  ["ns", 1],
];

/** A number as a time or a duration, if its size and the name of its field show that it counts nanoseconds. */
export function readableNanoseconds(name: string, number: number): string | undefined {
  if (!Number.isInteger(number) || number <= 0) return undefined;
  if (number >= TIME_MIN) {
    if (number >= TIME_MAX || RANDOM_NAME.test(name)) return undefined;
    const time = new Date(number / 1e6);
    return `${formatDateTime(time)}.${String(time.getMilliseconds()).padStart(3, "0")}`;
  }
  const isDuration = NANOSECONDS_NAME.test(name) || (DURATION_NAME.test(name) && number % ROUND_NS === 0);
  return isDuration ? formatNanoseconds(number) : undefined;
}

/** A duration: `1 h 30 min`, `15 s`, `2.5 ms`. */
export function formatNanoseconds(nanoseconds: number): string {
  const at = UNITS.findIndex(([, size]) => nanoseconds >= size);
  const [unit, size] = UNITS[at] ?? ["s", 1e9];
  if (size <= 1e9) return `${Number((nanoseconds / size).toPrecision(3))} ${unit}`;
  const [smallerUnit, smallerSize] = UNITS[at + 1]!;
  const rest = Math.floor((nanoseconds % size) / smallerSize);
  return `${Math.floor(nanoseconds / size)} ${unit}${rest > 0 ? ` ${rest} ${smallerUnit}` : ""}`;
}

/** The time between two times, in whole seconds from one second on. */
export function formatElapsed(fromMs: number, untilMs: number): string {
  const millis = Math.abs(untilMs - fromMs);
  return formatNanoseconds(millis < 1000 ? millis * 1e6 : Math.round(millis / 1000) * 1e9);
}
