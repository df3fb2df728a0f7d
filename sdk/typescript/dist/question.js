import { Gone, Refused, tooOld, Unavailable } from "./errors.js";
/** The longest time that a server works on one request. */
const WORK_MS_MAX = 300_000;
/** The parameters for a selection, without its times. */
export function selectionParameters(topics, selection) {
    const names = ["search", "filter", "severity", "namespace"];
    return [...repeated("topic", topics), ...names.map((name) => [name, selection[name] || undefined])];
}
export function repeated(name, values) {
    return [values].flat().map((value) => [name, value]);
}
/** Sends the requests of one question. Checks that all responses are about the same history. */
export class Question {
    action;
    /** The newest frame at the time of the first page. The answer ends there, even if more events arrive. */
    newest = Number.POSITIVE_INFINITY;
    #calls;
    #path;
    #call;
    #timeline = null;
    constructor(calls, 
    /** What an agent of an earlier version cannot do. */
    action, path, call) {
        this.action = action;
        this.#calls = calls;
        this.#path = path;
        this.#call = call;
    }
    /** Sends one request. `further` parameters replace those of the question. */
    async ask(further = {}) {
        const workMs = Math.ceil(Math.min(this.#call.workMs ?? 0, WORK_MS_MAX));
        const query = [
            ...(this.#call.query ?? []).filter(([name]) => !(name in further)),
            ...Object.entries(further),
            ["timeout", workMs > 0 ? `${workMs}ms` : undefined],
        ];
        const answer = await this.#calls
            .send("GET", this.#path, { ...this.#call, query, workMs, isRepeatable: true })
            .catch((error) => {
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
    async page(further) {
        const { value: page } = await this.ask(further);
        if (page.More === undefined)
            throw tooOld(this.action);
        if (this.newest === Number.POSITIVE_INFINITY)
            this.newest = page.Newest;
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
