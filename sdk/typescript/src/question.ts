import type { Answer, Call, Calls, Query } from "./calls.js";
import { Gone, Refused, tooOld, Unavailable } from "./errors.js";
import type { Severity } from "./events.js";
import type { Time } from "./times.js";

/** The longest time that a server works on one request. */
const WORK_MS_MAX = 300_000;

/** Selects past events. */
export interface Selection {
  /** Only events at or after this time. */
  since?: Time;
  /** Only events before this time. */
  until?: Time;
  /** Words that the events must have, such as `"word:OOM -sample"`. */
  search?: string;
  /** An expression that the events must match, such as `"Payload.size > 6"`. */
  filter?: string;
  /** Only events of this severity or a higher one. */
  severity?: Severity;
  /** Namespace of the events, or `"*"` for all. Default: that of the client. */
  namespace?: string;
  signal?: AbortSignal;
}

/** What a page of the history and a part of a count have in common. */
export interface Page {
  Oldest: number;
  Newest: number;
  From: number;
  To: number;
  More: boolean;
  Notice?: string;
}

/** The parameters for a selection, without its times. */
export function selectionParameters(topics: string | readonly string[], selection: Selection): Query {
  const names = ["search", "filter", "severity", "namespace"] as const;
  return [...repeated("topic", topics), ...names.map((name): Query[number] => [name, selection[name] || undefined])];
}

export function repeated(name: string, values: string | readonly string[]): Query {
  return [values].flat().map((value) => [name, value]);
}

/** Sends the requests of one question. Checks that all responses are about the same history. */
export class Question {
  /** The newest frame at the time of the first page. The answer ends there, even if more events arrive. */
  newest = Number.POSITIVE_INFINITY;
  readonly #calls: Calls;
  readonly #path: string;
  readonly #call: Omit<Call, "isRepeatable">;
  #timeline: string | null = null;

  constructor(
    calls: Calls,
    /** What an agent of an earlier version cannot do. */
    readonly action: string,
    path: string,
    call: Omit<Call, "isRepeatable">,
  ) {
    this.#calls = calls;
    this.#path = path;
    this.#call = call;
  }

  /** Sends one request. `further` parameters replace those of the question. */
  async ask<Value>(further: Record<string, string | number | undefined> = {}): Promise<Answer<Value>> {
    const workMs = Math.ceil(Math.min(this.#call.workMs ?? 0, WORK_MS_MAX));
    const query: Query = [
      ...(this.#call.query ?? []).filter(([name]) => !(name in further)),
      ...Object.entries(further),
      ["timeout", workMs > 0 ? `${workMs}ms` : undefined],
    ];
    const answer = await this.#calls
      .send<Value>("GET", this.#path, { ...this.#call, query, workMs, isRepeatable: true })
      .catch((error: unknown) => {
        throw error instanceof Refused && error.code === "no_such_path" ? tooOld(this.action) : error;
      });
    const timeline = answer.headers.get("X-Tidings-Timeline");
    if (this.#timeline && timeline && timeline !== this.#timeline) {
      throw new Gone(`the timeline was reset: the agent has ${timeline} instead of ${this.#timeline}`, "reset", 0);
    }
    this.#timeline = timeline ?? this.#timeline;
    return answer;
  }

  /** Requests a page of the history, or a part of a count. */
  async page<Content>(further: Record<string, number | undefined>): Promise<Page & Content> {
    const { value: page } = await this.ask<Page & Content>(further);
    if (page.More === undefined) throw tooOld(this.action);
    if (this.newest === Number.POSITIVE_INFINITY) this.newest = page.Newest;
    if (page.Newest < this.newest)
      throw new Unavailable(`the agent does not have the frame ${this.newest} yet: ask again`);
    const { after } = further;
    if (after && page.Oldest > after + 1) {
      const message = `the frames from ${after + 1} to ${page.Oldest - 1} have expired meanwhile: ask again`;
      throw new Gone(message, "gap", page.Oldest - 1);
    }
    return page;
  }
}
