import type { Calls, Query } from "./calls.js";
import { Question } from "./question.js";
import { type Moment, timeParameters } from "./times.js";

export interface DiffOptions {
  /** The earlier version is the one at this index or time. */
  from?: Moment;
  /** The later version is the one at this index or time. */
  to?: Moment;
  /** Include the fields that change by themselves, such as indexes, timestamps and status. */
  all?: boolean;
  /** Default: that of the client. */
  namespace?: string;
  signal?: AbortSignal;
}

/** The event that has a version of the object. */
export interface Version {
  Index: number;
  Time: string;
  Type: string;
  /** Whether the event deleted the object. */
  Deleted?: boolean;
}

/** A field that differs. `Path` is such as `Job.TaskGroups[app].Count`. */
export type Change =
  | { Path: string; Change: "added"; New: unknown }
  | { Path: string; Change: "removed"; Old: unknown }
  | { Path: string; Change: "changed"; Old: unknown; New: unknown };

/** The differences between two versions of an object. */
export interface Diff {
  Topic: string;
  Namespace: string;
  Key: string;
  /** `null` if the object has no earlier version. */
  From: Version | null;
  To: Version;
  Changes: Change[];
  /** The number of further changes, in fields that change by themselves. */
  Hidden: number;
  /** The number of changes beyond the limit of the server. */
  Omitted?: number;
}

export async function diff(calls: Calls, topic: string, key: string, options: DiffOptions): Promise<Diff> {
  const { from, to, all, namespace, signal } = options;
  const query: Query = [
    ["topic", `${topic}:${key}`],
    ["namespace", namespace],
    ["all", all || undefined],
    ...timeParameters({ from, to }),
  ];
  const call = { query, workMs: calls.timeoutMs, signal };
  return (await new Question(calls, "compare versions", "/v1/history/diff", call).ask<Diff>()).value;
}
