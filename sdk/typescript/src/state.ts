import type { Calls, Query } from "./calls.js";
import { Refused, TidingsError, tooOld } from "./errors.js";
import type { Entry } from "./events.js";
import { Question } from "./question.js";
import { type Moment, timeParameters } from "./times.js";

/** Entries of the state that a list requests at once. */
const ENTRIES_PER_PAGE = 1_000;

/** Options of calls that read the state. */
export interface ReadOptions {
  /** A namespace, or `"*"` for all in a list. Default: that of the client. */
  namespace?: string;
  /**
   * Reads the state at this index or time. If the history does not reach back that far, the call throws {@link Refused}
   * with the code `history_too_short`. Default: the current state.
   */
  at?: Moment;
  /** Each entry gets a `Summary`. */
  summaries?: boolean;
  signal?: AbortSignal;
}

/** Selects the entries of a list. */
export interface ListOptions extends ReadOptions {
  /** Only keys that begin with this text. */
  prefix?: string;
  /** An expression that the entries must match, such as `"Payload.port > 80"`. */
  filter?: string;
  /** How many entries the client requests at once. Default: 1,000. */
  perPage?: number;
  /**
   * Called with the number of entries of a page whose version at `at` has left the history. The list then continues
   * without them. Without this function, it throws {@link Refused} instead.
   */
  onUnknown?: (entries: number) => void;
}

export async function getEntry<Value>(
  calls: Calls,
  topic: string,
  key: string,
  options: ReadOptions,
): Promise<Entry<Value> | undefined> {
  try {
    const { value, headers } = await questionOf(calls, pathOf(topic, key), options, []).ask<Entry<Value>>();
    checkApplied(options, headers, [value]);
    return value;
  } catch (error) {
    if (!isAbsent(error)) throw error;
    checkApplied(options, error.headers, []);
    return undefined;
  }
}

export async function* listEntries<Value>(
  calls: Calls,
  topic: string,
  options: ListOptions,
): AsyncGenerator<Entry<Value>, void, undefined> {
  const { at, prefix, filter, perPage = ENTRIES_PER_PAGE, onUnknown } = options;
  const question = questionOf(calls, pathOf(topic), options, [
    ["prefix", prefix],
    ["filter", filter],
    ["per_page", perPage],
    ["partial", at !== undefined && onUnknown ? true : undefined],
  ]);
  let position: { next_token?: string; at?: string } = {};
  do {
    const { value, headers } = await question.ask<Entry<Value>[]>(position);
    checkApplied(options, headers, value);
    const unknown = Number(headers.get("X-Tidings-Unknown"));
    if (unknown > 0) onUnknown?.(unknown);
    yield* value;
    // By its index, all pages have the same state.
    position = { next_token: headers.get("X-Nomad-NextToken") ?? "", at: headers.get("X-Tidings-At") ?? undefined };
  } while (position.next_token);
}

function questionOf(calls: Calls, path: string, options: ReadOptions, further: Query): Question {
  const { namespace, at, summaries, signal } = options;
  const query: Query = [
    ["namespace", namespace],
    ["summary", summaries || undefined],
    ...timeParameters({ at }),
    ...further,
  ];
  return new Question(calls, "read the state", path, { query, workMs: at === undefined ? 0 : calls.timeoutMs, signal });
}

/** An agent of an earlier version ignores these options. */
function checkApplied({ at, summaries }: ReadOptions, headers: Headers, entries: Entry<unknown>[]): void {
  if (at !== undefined && !headers.has("X-Tidings-At")) throw tooOld("read the state of the past");
  if (summaries && entries.some((entry) => !entry.Summary)) throw tooOld("summarize entries");
}

function isAbsent(error: unknown): error is Refused {
  return error instanceof Refused && error.code === "no_entry";
}

/** Converts the agent's error for a missing entry to `undefined`. */
export async function undefinedIfAbsent<Answer>(answer: Promise<Answer>): Promise<Answer | undefined> {
  try {
    return await answer;
  } catch (error) {
    if (isAbsent(error)) return undefined;
    throw error;
  }
}

export function pathOf(...parts: string[]): string {
  for (const part of parts) {
    // A URL cannot contain them: `fetch` would request another path.
    if (/^\.{0,2}$/.test(part)) {
      throw new TidingsError(`${JSON.stringify(part)} cannot be a topic or a key of the state`);
    }
  }
  return `/v1/state/${parts.map(encodeURIComponent).join("/")}`;
}
