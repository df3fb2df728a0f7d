import { Refused } from "./errors.js";
import { Question, repeated, selectionParameters } from "./question.js";
import { timeParameters } from "./times.js";
/** How long the server counts before it returns a part: without and with reports of progress. */
const PART_MS = 10_000;
const PART_WITH_PROGRESS_MS = 1_000;
/** How many groups and steps the client keeps in memory. */
const CELLS_MAX = 2_000_000;
export async function count(calls, topics, options) {
    const { since, until, by = [], step, top, onProgress, signal } = options;
    const query = [
        ...selectionParameters(topics, options),
        ...timeParameters({ since, until, origin: step ? new Date(new Date().setHours(0, 0, 0, 0)) : undefined }),
        ...repeated("by", by),
        ["step", step],
    ];
    const workMs = onProgress ? PART_WITH_PROGRESS_MS : PART_MS;
    const question = new Question(calls, "count events", "/v1/history/count", { query, workMs, parse, signal });
    const first = await question.page({ top });
    const sums = new Sums();
    sums.add(first);
    for (let part = first; part.More && part.To < first.Newest;) {
        onProgress?.((part.To + 1 - first.From) / (first.Newest + 1 - first.From));
        part = await question.page({ after: part.To, before: first.Newest + 1 });
        sums.add(part);
    }
    return sums.result(top);
}
/** Parses a part. Rounding would merge the groups of different 64-bit IDs. */
function parse(text) {
    const marked = text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g, (token) => /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `{"bigint":"${token}"}` : token);
    return JSON.parse(marked, (_, value) => (value?.bigint ? BigInt(value.bigint) : value));
}
/** The parts of a count, added up. */
class Sums {
    /** By the JSON of their values. */
    #groups = new Map();
    #cells = 0;
    #total = 0;
    #notice;
    add(part) {
        this.#total += part.Total;
        this.#notice ??= part.Notice;
        for (const { Values, Count, Steps = [] } of part.Groups) {
            const key = Values.map((value) => (typeof value === "bigint" ? `${value}` : JSON.stringify(value))).join("\0");
            const known = this.#groups.get(key);
            const group = known ?? { values: Values, count: 0, steps: new Map() };
            this.#cells -= known ? 1 + group.steps.size : 0;
            group.count += Count;
            for (const step of Steps)
                group.steps.set(step.Time, (group.steps.get(step.Time) ?? 0) + step.Count);
            this.#cells += 1 + group.steps.size;
            this.#groups.set(key, group);
        }
        if (this.#cells > CELLS_MAX) {
            const remedy = "use fewer fields, a longer step or a shorter range";
            throw new Refused("too_many_groups", `the count has more than ${CELLS_MAX} groups and steps: ${remedy}`);
        }
    }
    result(top) {
        const byKey = ([one], [other]) => (one < other ? -1 : 1);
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
