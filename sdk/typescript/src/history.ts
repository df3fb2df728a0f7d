import type { Calls, Query } from "./calls.js";
import { TidingsError } from "./errors.js";
import type { Frame, Recorded } from "./events.js";
import { Question, type Selection, selectionParameters } from "./question.js";
import { timeParameters } from "./times.js";

/** Frames in one request: the server's maximum. */
const PAGE_FRAMES = 1_000;

export interface HistoryOptions<Summaries extends boolean = boolean> extends Selection {
  /** At most this many events. */
  limit?: number;
  /** Begin with the newest event instead of the oldest. */
  newestFirst?: boolean;
  /** Each event gets a `Summary`. */
  summaries?: Summaries;
}

/** Past events, which are requested as the iteration proceeds. See {@link Client.history}. */
export class History<Event = Recorded> implements AsyncIterableIterator<Event, undefined> {
  readonly #events: AsyncGenerator<Event, undefined>;
  #notice: string | undefined;

  /** Use {@link Client.history}. */
  constructor(calls: Calls, topics: string | readonly string[], options: HistoryOptions) {
    const { since, until, limit = Number.POSITIVE_INFINITY, signal } = options;
    if (limit < 0 || Math.floor(limit) !== limit) {
      throw new TidingsError(`invalid limit ${limit}: use a number of events, or undefined for all`);
    }
    const query: Query = [
      ...selectionParameters(topics, options),
      ...timeParameters({ since, until }),
      ["summary", options.summaries || undefined],
    ];
    const question = new Question(calls, "answer questions about the history", "/v1/history", { query, signal });
    this.#events = this.#read(question, limit, options.newestFirst ?? false);
  }

  /** After an iteration without events: why the filter could not be evaluated, if that was the case. */
  get notice(): string | undefined {
    return this.#notice;
  }

  next(): Promise<IteratorResult<Event, undefined>> {
    return this.#events.next();
  }

  return(): Promise<IteratorResult<Event, undefined>> {
    return this.#events.return(undefined);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async *#read(question: Question, limit: number, newestFirst: boolean): AsyncGenerator<Event, undefined> {
    let position: { after?: number; before?: number } = newestFirst ? {} : { after: 0 };
    let found = 0;
    let notice: string | undefined;
    while (found < limit) {
      const wanted = limit - found;
      const page = await question.page<{ Frames: Frame<Event>[] }>({
        ...position,
        limit: Math.min(wanted, PAGE_FRAMES),
      });
      const all = page.Frames.flatMap((frame) => (frame.Index <= question.newest ? frame.Events : []));
      const events = (newestFirst ? all.reverse() : all).slice(0, wanted);
      found += events.length;
      yield* events;
      notice ??= page.Notice;
      position = newestFirst ? { before: page.From } : { after: page.To };
      if (!page.More || (!newestFirst && page.To >= question.newest)) break;
    }
    if (found === 0) this.#notice = notice;
    return undefined;
  }
}
