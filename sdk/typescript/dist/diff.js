import { Question } from "./question.js";
import { timeParameters } from "./times.js";
export async function diff(calls, topic, key, options) {
    const { from, to, all, namespace, signal } = options;
    const query = [
        ["topic", `${topic}:${key}`],
        ["namespace", namespace],
        ["all", all || undefined],
        ...timeParameters({ from, to }),
    ];
    const call = { query, workMs: calls.timeoutMs, signal };
    return (await new Question(calls, "compare versions", "/v1/history/diff", call).ask()).value;
}
