import { TidingsError } from "./errors.js";
import { Question, selectionParameters } from "./question.js";
import { timeParameters } from "./times.js";
/** Frames in one request: the server's maximum. */
const PAGE_FRAMES = 1_000;
/** Past events, which are requested as the iteration proceeds. See {@link Client.history}. */
export class History {
    #events;
    #notice;
    /** Use {@link Client.history}. */
    constructor(calls, topics, options) {
        const { since, until, limit = Number.POSITIVE_INFINITY, signal } = options;
        if (limit < 0 || Math.floor(limit) !== limit) {
            throw new TidingsError(`invalid limit ${limit}: use a number of events, or undefined for all`);
        }
        const query = [
            ...selectionParameters(topics, options),
            ...timeParameters({ since, until }),
            ["summary", options.summaries || undefined],
        ];
        const question = new Question(calls, "answer questions about the history", "/v1/history", { query, signal });
        this.#events = this.#read(question, limit, options.newestFirst ?? false);
    }
    /** After an iteration without events: why the filter could not be evaluated, if that was the case. */
    get notice() {
        return this.#notice;
    }
    next() {
        return this.#events.next();
    }
    return() {
        return this.#events.return(undefined);
    }
    [Symbol.asyncIterator]() {
        return this;
    }
    async *#read(question, limit, newestFirst) {
        let position = newestFirst ? {} : { after: 0 };
        let found = 0;
        let notice;
        while (found < limit) {
            const wanted = limit - found;
            const page = await question.page({
                ...position,
                limit: Math.min(wanted, PAGE_FRAMES),
            });
            const all = page.Frames.flatMap((frame) => (frame.Index <= question.newest ? frame.Events : []));
            const events = (newestFirst ? all.reverse() : all).slice(0, wanted);
            found += events.length;
            yield* events;
            notice ??= page.Notice;
            position = newestFirst ? { before: page.From } : { after: page.To };
            if (!page.More || (!newestFirst && page.To >= question.newest))
                break;
        }
        if (found === 0)
            this.#notice = notice;
        return undefined;
    }
}
