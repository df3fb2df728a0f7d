import { Refused, TidingsError, tooOld } from "./errors.js";
import { Question } from "./question.js";
import { timeParameters } from "./times.js";
/** Entries of the state that a list requests at once. */
const ENTRIES_PER_PAGE = 1_000;
export async function getEntry(calls, topic, key, options) {
    try {
        const { value, headers } = await questionOf(calls, pathOf(topic, key), options, []).ask();
        checkApplied(options, headers, [value]);
        return value;
    }
    catch (error) {
        if (!isAbsent(error))
            throw error;
        checkApplied(options, error.headers, []);
        return undefined;
    }
}
export async function* listEntries(calls, topic, options) {
    const { at, prefix, filter, perPage = ENTRIES_PER_PAGE, onUnknown } = options;
    const question = questionOf(calls, pathOf(topic), options, [
        ["prefix", prefix],
        ["filter", filter],
        ["per_page", perPage],
        ["partial", at !== undefined && onUnknown ? true : undefined],
    ]);
    let position = {};
    do {
        const { value, headers } = await question.ask(position);
        checkApplied(options, headers, value);
        const unknown = Number(headers.get("X-Tidings-Unknown"));
        if (unknown > 0)
            onUnknown?.(unknown);
        yield* value;
        // By its index, all pages have the same state.
        position = { next_token: headers.get("X-Nomad-NextToken") ?? "", at: headers.get("X-Tidings-At") ?? undefined };
    } while (position.next_token);
}
function questionOf(calls, path, options, further) {
    const { namespace, at, summaries, signal } = options;
    const query = [
        ["namespace", namespace],
        ["summary", summaries || undefined],
        ...timeParameters({ at }),
        ...further,
    ];
    return new Question(calls, "read the state", path, { query, workMs: at === undefined ? 0 : calls.timeoutMs, signal });
}
/** An agent of an earlier version ignores these options. */
function checkApplied({ at, summaries }, headers, entries) {
    if (at !== undefined && !headers.has("X-Tidings-At"))
        throw tooOld("read the state of the past");
    if (summaries && entries.some((entry) => !entry.Summary))
        throw tooOld("summarize entries");
}
function isAbsent(error) {
    return error instanceof Refused && error.code === "no_entry";
}
/** Converts the agent's error for a missing entry to `undefined`. */
export async function undefinedIfAbsent(answer) {
    try {
        return await answer;
    }
    catch (error) {
        if (isAbsent(error))
            return undefined;
        throw error;
    }
}
export function pathOf(...parts) {
    for (const part of parts) {
        // A URL cannot contain them: `fetch` would request another path.
        if (/^\.{0,2}$/.test(part)) {
            throw new TidingsError(`${JSON.stringify(part)} cannot be a topic or a key of the state`);
        }
    }
    return `/v1/state/${parts.map(encodeURIComponent).join("/")}`;
}
