import rules from "../../crates/core/event/src/summary_rules.json";
import { truncate } from "./escape";
import { summarize, type TimelineEvent } from "./event";
import { ExactNumber } from "./exact";

// The same as `crates/core/event/src/summary.rs`, which describes the rules. `summary.test.ts` compares the results.

const TEXT_CHARS_MAX = 200;
const MESSAGE_END_CHARS = 150;
const ITEMS_MAX = 12;
const SHORT_ID_CHARS = 8;
const NO_KEY = "(none)";
const ACTIONS: [string, string][] = [
  ["Deregistered", "deregistered"],
  ["Deregistration", "deregistered"],
  ["Registered", "registered"],
  ["Registration", "registered"],
  ["Upserted", "updated"],
  ["Updated", "updated"],
  ["Created", "created"],
  ["Deleted", "deleted"],
  ["Claim", "claims changed"],
];

/** All words that a sentence can have in addition to those of its event, in lower case. */
export const SENTENCE_WORDS = JSON.stringify([rules, ACTIONS]).toLowerCase();

/** A readable sentence about an event, in parts. */
export interface Summary {
  /** What the event is about and what happened: `Deployment of web: successful`. */
  title: string;
  /** Further facts: `app: 1 of 1 healthy`. */
  details: string[];
  /** The node that the event is about. Empty if there is none. */
  node: string;
}

interface Selected {
  each?: string;
  with?: string;
  if?: string;
  unless?: string;
  text?: string;
  first?: Part[];
}

type Part = string | Selected;

interface Rule {
  object?: string;
  title: Part[];
  details?: Part[];
  node?: string;
}

/** The values that a text can refer to. */
interface Scope {
  key: string;
  node: string;
  action: string;
  object: unknown;
  /** The name of the current item; `object` is its value. */
  item?: string;
}

type Facts = Pick<TimelineEvent, "Topic" | "Type" | "Key" | "Node" | "Source" | "Payload">;

/** A readable sentence about an event. `undefined` if there is no rule for it. */
export function summaryOf(event: Facts): Summary | undefined {
  const all = rules as Record<string, Rule>;
  for (const name of [`${event.Topic}/${event.Type}`, event.Topic, "*"]) {
    const rule = Object.hasOwn(all, name) ? all[name] : undefined;
    const summary = rule && apply(rule, event);
    if (summary) return summary;
  }
  return undefined;
}

function apply(rule: Rule, event: Facts): Summary | undefined {
  const payload = event.Payload;
  const object = rule.object === undefined ? payload : field(payload, rule.object);
  if (object === undefined) return undefined;
  const [, word] = ACTIONS.find(([end]) => event.Type.endsWith(end)) ?? ["", ""];
  const action = field(payload, "Deleted") === true ? "deleted" : word;
  const scope: Scope = { key: event.Key, node: event.Node, action, object };
  const isDeleted = rule.object !== undefined && action === "deleted";
  let title: string | undefined;
  for (const part of rule.title) {
    if (!isDeleted) title = partsOf(scope, part)[0];
    else if (typeof part === "string") {
      // The status before the deletion would mislead.
      const subject = fill(scope, part.split(": ")[0]!);
      title = subject && `${subject}: deleted`;
    }
    if (title !== undefined) break;
  }
  if (title === undefined) return undefined;
  // The server that copied an event from Nomad is not what the event is about.
  const sender = event.Source === "nomad" ? "" : event.Node;
  return {
    title,
    details: (rule.details ?? []).flatMap((part) => partsOf(scope, part)),
    node: (rule.node !== undefined && fill(scope, rule.node)) || sender,
  };
}

/** The complete texts of a part: several for `each`, otherwise one or none. */
function partsOf(scope: Scope, part: Part): string[] {
  if (typeof part === "string") part = { text: part };
  let scopes = [scope];
  if (part.each !== undefined) scopes = itemsOf(scope, part.each);
  else if (part.with !== undefined) {
    const object = find(scope.object, part.with);
    scopes = object === undefined ? [] : [{ ...scope, object }];
  }
  const texts: string[] = [];
  for (const scope of scopes) {
    if (part.if !== undefined && !holds(scope, part.if)) continue;
    if (part.unless !== undefined && holds(scope, part.unless)) continue;
    let filled = part.text === undefined ? undefined : fill(scope, part.text);
    for (const alternative of part.first ?? []) filled ??= partsOf(scope, alternative)[0];
    if (filled !== undefined) texts.push(filled);
    if (texts.length === ITEMS_MAX) break;
  }
  return texts;
}

function holds(scope: Scope, condition: string): boolean {
  return condition.split(" or ").some((path) => {
    const value = path === "@Value" ? scope.object : find(scope.object, path);
    // A comparison also holds for 0.
    return path.includes("=") ? value !== undefined : isSet(value);
  });
}

/** The items in a field, except one that only repeats the event's key. */
function itemsOf(scope: Scope, path: string): Scope[] {
  const value = find(scope.object, path);
  const items: [string, unknown][] = Array.isArray(value)
    ? value.map((item) => ["", item])
    : isObject(value)
      ? sorted(value)
      : [];
  return items.filter(([, object]) => object !== scope.key).map(([item, object]) => ({ ...scope, item, object }));
}

/** Replaces the fields in a text. `undefined` if one of them is empty. */
function fill(scope: Scope, text: string): string | undefined {
  let isComplete = true;
  const filled = text.replace(/\{([^}]*)\}/g, (_, name: string) => {
    const value = fieldText(scope, name);
    isComplete &&= value !== "";
    return value;
  });
  return isComplete ? filled : undefined;
}

function fieldText(scope: Scope, name: string): string {
  const [path, form] = name.split("|") as [string, string?];
  let text: string;
  if (path === "@Key") text = scope.key === NO_KEY ? "" : scope.key;
  else if (path === "@Node") text = scope.node;
  else if (path === "@Action") text = scope.action;
  else if (path === "@Name") text = scope.item ?? "";
  else if (form === "names") {
    const value = find(scope.object, path);
    text = isObject(value) ? textOf(Object.keys(value).sort()) : "";
  } else text = textOf(path === "@Value" ? scope.object : find(scope.object, path));
  if (form === "message") return messageOf(text);
  if (form === "short") text = [...text].slice(0, SHORT_ID_CHARS).join("");
  if (form === "sentence") text = text.split(". ")[0]!.replace(/\.+$/, "");
  if (text.length <= TEXT_CHARS_MAX) return text;
  const chars = [...text];
  return chars.length > TEXT_CHARS_MAX ? `${chars.slice(0, TEXT_CHARS_MAX).join("")}…` : text;
}

/** The form `message` of a text. */
function messageOf(text: string): string {
  const words = text.split(/[ \t\n\f\r]/).filter((word) => word !== "");
  const chars = [...words.join(" ").replace(/(:\/\/)(?:[^/ "]*@)?([^? "]*)(?:\?[^ "]*)?/g, "$1$2")];
  if (chars.length > 2 * MESSAGE_END_CHARS) chars.splice(MESSAGE_END_CHARS, chars.length - 2 * MESSAGE_END_CHARS, "…");
  return chars.join("");
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function field(value: unknown, name: string): unknown {
  return isObject(value) && Object.hasOwn(value, name) ? value[name] : undefined;
}

/** The fields in the order of the server, which sorts them. */
function sorted(value: Record<string, unknown>): [string, unknown][] {
  return Object.keys(value)
    .sort()
    .map((name) => [name, value[name]]);
}

/** The value at a path. */
function find(value: unknown, path: string): unknown {
  for (const part of path.split(".")) {
    const [name, wanted] = part.split("=") as [string, string?];
    const isWanted = (value: unknown) =>
      value !== undefined &&
      (wanted === undefined || (typeof value !== "object" && wanted.split(",").includes(String(value))));
    if (!Array.isArray(value)) {
      const inner = field(value, name);
      value = isWanted(inner) ? inner : undefined;
    } else if (name === "last") value = value.at(-1);
    else value = value.findLast((item) => isWanted(field(item, name)));
  }
  return value;
}

function isSet(value: unknown): boolean {
  if (typeof value === "object" && value !== null) return Object.keys(value).length > 0;
  return Boolean(value);
}

function textOf(value: unknown): string {
  if (value === undefined || value === null) return "";
  let text = "";
  // What follows is cut anyway.
  const isFull = () => text.length > 4 * TEXT_CHARS_MAX;
  const push = (value: unknown, depth: number): void => {
    if (isFull()) return;
    if (value instanceof ExactNumber) {
      text += value.source;
      return;
    }
    if (typeof value !== "object" || value === null) {
      text += String(value);
      return;
    }
    const [open, close] = depth === 0 ? ["", ""] : Array.isArray(value) ? ["[", "]"] : ["{", "}"];
    const items: [string, unknown][] = Array.isArray(value)
      ? value.slice(0, ITEMS_MAX).map((item) => ["", item])
      : sorted(value as Record<string, unknown>)
          .slice(0, ITEMS_MAX)
          .map(([name, item]) => [`${name}: `, item]);
    text += open;
    items.forEach(([name, item], at) => {
      text += at > 0 ? `, ${name}` : name;
      push(item, depth + 1);
    });
    text += close;
  };
  push(value, 0);
  return text;
}

/** Describes an event on one line: `Deployment of web: successful · app: 1 of 1 healthy`. If there is no rule for it, this
 * is the beginning of its payload. */
export function describe(event: Facts, max = 200): string {
  const summary = summaryOf(event);
  return summary ? truncate([summary.title, ...summary.details].join(" · "), max) : summarize(event.Payload, max);
}
