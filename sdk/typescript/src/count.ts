import type { Calls, Query } from "./calls.js";
import { Refused } from "./errors.js";
import { type Page, Question, repeated, type Selection, selectionParameters } from "./question.js";
import { timeParameters } from "./times.js";

/** How long the server counts before it returns a part: without and with reports of progress. */
const PART_MS = 10_000;
const PART_WITH_PROGRESS_MS = 1_000;

/** How many groups and steps the client keeps in memory. */
const CELLS_MAX = 2_000_000;

export interface CountOptions extends Selection {
  /** Fields to group by, such as `["type", "node", "Payload.Allocation.JobID"]`. */
  by?: string | readonly string[];
  /** Also count in steps of this length, such as `"1h"`. One of them begins at local midnight. */
  step?: string;
  /** Only this many groups, the largest ones. */
  top?: number;
  /** Called about once a second with the part that is done, from 0 to 1. */
  onProgress?: (done: number) => void;
}

/** `null` if the events do not have the field. Integers that a `number` would round are a `bigint`. */
export type GroupValue = string | number | bigint | boolean | null;

/** The events that have the same values. */
export interface Group {
  /** One for each field of `by`. */
  Values: GroupValue[];
  Count: number;
  /** With `step`: the steps that have events, the oldest first. `Time` is when a step begins, as RFC 3339 in UTC. */
  Steps: { Time: string; Count: number }[];
}

/** The exact number of events. */
export interface Count {
  Total: number;
  /** The largest first. */
  Groups: Group[];
  /** The number of events in the groups beyond `top`. */
  Other: number;
  /** If nothing matched: why the filter could not be evaluated, if that was the case. */
  Notice?: string;
}

interface Part {
  Total: number;
  Groups: (Omit<Group, "Steps"> & Partial<Group>)[];
}

export async function count(calls: Calls, topics: string | readonly string[], options: CountOptions): Promise<Count> {
  const { since, until, by = [], step, top, onProgress, signal } = options;
  const query: Query = [
    ...selectionParameters(topics, options),
    ...timeParameters({ since, until, origin: step ? new Date(new Date().setHours(0, 0, 0, 0)) : undefined }),
    ...repeated("by", by),
    ["step", step],
  ];
  const workMs = onProgress ? PART_WITH_PROGRESS_MS : PART_MS;
  const question = new Question(calls, "count events", "/v1/history/count", { query, workMs, parse, signal });
  const first = await question.page<Part>({ top });
  const sums = new Sums();
  sums.add(first);
  for (let part = first; part.More && part.To < first.Newest; ) {
    onProgress?.((part.To + 1 - first.From) / (first.Newest + 1 - first.From));
    part = await question.page<Part>({ after: part.To, before: first.Newest + 1 });
    sums.add(part);
  }
  return sums.result(top);
}

/** Parses a part. Rounding would merge the groups of different 64-bit IDs. */
function parse(text: string): unknown {
  const marked = text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g, (token) =>
    /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `{"bigint":"${token}"}` : token,
  );
  return JSON.parse(marked, (_, value: { bigint?: string } | null) => (value?.bigint ? BigInt(value.bigint) : value));
}

/** The parts of a count, added up. */
class Sums {
  /** By the JSON of their values. */
  readonly #groups = new Map<string, { values: GroupValue[]; count: number; steps: Map<string, number> }>();
  #cells = 0;
  #total = 0;
  #notice: string | undefined;

  add(part: Page & Part): void {
    this.#total += part.Total;
    this.#notice ??= part.Notice;
    for (const { Values, Count, Steps = [] } of part.Groups) {
      const key = Values.map((value) => (typeof value === "bigint" ? `${value}` : JSON.stringify(value))).join("\0");
      const known = this.#groups.get(key);
      const group = known ?? { values: Values, count: 0, steps: new Map<string, number>() };
      this.#cells -= known ? 1 + group.steps.size : 0;
      group.count += Count;
      for (const step of Steps) group.steps.set(step.Time, (group.steps.get(step.Time) ?? 0) + step.Count);
      this.#cells += 1 + group.steps.size;
      this.#groups.set(key, group);
    }
    if (this.#cells > CELLS_MAX) {
      const remedy = "use fewer fields, a longer step or a shorter range";
      throw new Refused("too_many_groups", `the count has more than ${CELLS_MAX} groups and steps: ${remedy}`);
    }
  }

  result(top: number | undefined): Count {
    const byKey = ([one]: [string, unknown], [other]: [string, unknown]) => (one < other ? -1 : 1);
    const largest = [...this.#groups].sort((one, other) => other[1].count - one[1].count || byKey(one, other));
    const groups = largest.slice(0, top).map(([, { values, count, steps }]) => ({
      Values: values,
      Count: count,
      Steps: [...steps].sort(byKey).map(([Time, Count]) => ({ Time, Count })),
    }));
    const other = groups.reduce((rest, group) => rest - group.Count, this.#total);
    const notice = this.#total === 0 && this.#notice ? { Notice: this.#notice } : {};
    return { Total: this.#total, Groups: groups, Other: other, ...notice };
  }
}
