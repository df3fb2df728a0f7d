import type { JSX } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

import { findTopic } from "../controls/colour";
import { type Navigate, SPANS, type Span } from "../navigation/route";
import { type Filter, joinTopics, splitTopics } from "../query/filter";
import { formatDateTime, isIndex, type Moment, parseMoment, parseRange } from "../text/moment";
import { Chips } from "./chips";

/** The search applies when the user has typed nothing for this long. */
const TYPING_PAUSE_MS = 300;

interface Props {
  filter: Filter;
  at: Moment;
  span: Span;
  /** Whether the controls that can fold away are shown. */
  isOpen: boolean;
  onOpen: (isOpen: boolean) => void;
  navigate: Navigate;
}

/** The search, and the filter as input fields. The fields apply when the user presses Enter or leaves them. */
export function FilterBar({ filter, at, span, isOpen, onOpen, navigate }: Props): JSX.Element {
  const [problem, setProblem] = useState("");
  const form = useRef<HTMLFormElement>(null);

  const apply = () => {
    const fields = new FormData(form.current!);
    const text = (name: string) => String(fields.get(name) ?? "").trim();
    const range = parseRange(text("at"), new Date());
    const isSame = text("at") === shownMoment(at);
    const moment = isSame ? at : range || text("at") === "" ? "" : parseMoment(text("at"), new Date());
    if (moment === undefined) {
      setProblem(
        "Invalid time, index or range. Examples: 10:32, 2h, yesterday, 2026-11-22 10:32, 4711, 10:00..10:40 (the earlier time first).",
      );
      return;
    }
    setProblem("");
    const next = {
      ...filter,
      search: text("search"),
      topics: splitTopics(text("topics")).map((topic) => findTopic(topic) ?? topic),
      key: text("key"),
      namespace: text("namespace"),
      node: text("node"),
      expression: text("expression"),
      from: range?.from ?? filter.from,
      until: range?.until ?? filter.until,
    };
    if (JSON.stringify(next) !== JSON.stringify(filter) || moment !== at) navigate({ filter: next, at: moment });
  };
  // A range moves from the field "Go to" into its own button. Its change resets the field.
  const range = `${filter.from}..${filter.until}`;
  const field = (name: string, label: string, value: string, placeholder: string) => (
    <Field name={name} label={label} value={value} placeholder={placeholder} resetOn={range} onLeave={apply} />
  );
  return (
    <search aria-label="Filter">
      <form
        ref={form}
        class={isOpen ? "filter open" : "filter"}
        onSubmit={(event) => {
          event.preventDefault();
          apply();
        }}
      >
        <div class="fields">
          <SearchField filter={filter} navigate={navigate} onLeave={apply} />
          {field("at", "Go to", shownMoment(at), "10:32, 2h, 10:00..10:40, index")}
          <fieldset class="spans" aria-label="Time of the chart and the facets">
            {SPANS.map((one) => (
              <button
                key={one}
                type="button"
                aria-pressed={one === span && filter.from === ""}
                onClick={() =>
                  navigate({ span: one, filter: filter.from === "" ? filter : { ...filter, from: "", until: "" } })
                }
              >
                {one === "all" ? "All" : one}
              </button>
            ))}
          </fieldset>
          <button type="button" class="expand" aria-expanded={isOpen} onClick={() => onOpen(!isOpen)}>
            Filters
          </button>
        </div>
        <div class={filter.expression === "" ? "fields exact" : "fields exact used"}>
          {field("topics", "Topic", joinTopics(filter.topics), "all")}
          {field("key", "Key", filter.key, "any")}
          {field("namespace", "Namespace", filter.namespace, "all")}
          {field("node", "Node", filter.node, "any")}
          {field("expression", "Expression", filter.expression, 'Payload.version > 5 && Type != "Sample"')}
          <button type="submit" class="submit">
            Apply
          </button>
        </div>
        <Chips filter={filter} at={at} navigate={navigate} />
        {problem !== "" && (
          <p class="notice" role="alert">
            {problem}
          </p>
        )}
      </form>
    </search>
  );
}

/** The search field, which applies while the user types. */
function SearchField({
  filter,
  navigate,
  onLeave,
}: Pick<Props, "filter" | "navigate"> & { onLeave: () => void }): JSX.Element {
  const [text, setText] = useState(filter.search);
  const timer = useRef(0);
  /** Whether the user is typing, so that the browser's Back button leads to what was shown before. */
  const isTyping = useRef(false);
  // An ordinary effect runs later, and on a busy machine would undo the keys that were typed meanwhile.
  useLayoutEffect(() => {
    // The trimmed text must not replace what the user is typing.
    setText((text) => (text.trim() === filter.search ? text : filter.search));
  }, [filter.search]);
  useEffect(() => () => clearTimeout(timer.current), []);

  const search = (text: string) => {
    setText(text);
    clearTimeout(timer.current);
    timer.current = window.setTimeout(() => {
      navigate({ filter: { ...filter, search: text.trim() } }, isTyping.current);
      isTyping.current = true;
    }, TYPING_PAUSE_MS);
  };
  return (
    <label class="field search">
      <span>Search</span>
      <input
        name="search"
        value={text}
        placeholder={'deploy, part of a key, "connection refused", -without'}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        onInput={(event) => search(event.currentTarget.value)}
        onKeyDown={(event) => {
          if (event.key !== "Enter" && event.key !== "Escape") return;
          event.preventDefault();
          // The next keys select events.
          event.currentTarget.blur();
        }}
        onBlur={() => {
          clearTimeout(timer.current);
          isTyping.current = false;
          onLeave();
        }}
      />
    </label>
  );
}

interface FieldProps {
  name: string;
  label: string;
  value: string;
  placeholder: string;
  /** A change of this resets the field to `value`. */
  resetOn: string;
  onLeave: () => void;
}

function Field({ name, label, value, placeholder, resetOn, onLeave }: FieldProps): JSX.Element {
  // Local state, so that a rerender of the page does not overwrite what the user is typing.
  const [text, setText] = useState(value);
  useEffect(() => setText(value), [value, resetOn]);
  return (
    <label class={`field ${name}`}>
      <span>{label}</span>
      <input
        name={name}
        value={text}
        placeholder={placeholder}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        onInput={(event) => setText(event.currentTarget.value)}
        onBlur={onLeave}
      />
    </label>
  );
}

/** The value of the field "Go to" for the top of the list. */
function shownMoment(at: Moment): string {
  return at === "" || isIndex(at) ? at : formatDateTime(at);
}
