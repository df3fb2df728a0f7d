import type { JSX } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

import { findTopic } from "../controls/colour";
import type { Navigate } from "../navigation/route";
import { type Filter, joinTopics, NO_FILTER, splitTopics } from "../query/filter";
import { describeTerm, parseSearch, type Term } from "../query/search";
import { truncate } from "../text/escape";
import { formatDateTime, isIndex, type Moment, parseMoment, parseRange } from "../text/moment";

/** The search applies when the user has typed nothing for this long. */
const TYPING_PAUSE_MS = 300;

interface Props {
  filter: Filter;
  at: Moment;
  navigate: Navigate;
}

/** The search, and the filter as input fields. The fields apply when the user presses Enter or leaves them. */
export function FilterBar({ filter, at, navigate }: Props): JSX.Element {
  const [problem, setProblem] = useState("");
  const [isOpen, setOpen] = useState(false);
  const form = useRef<HTMLFormElement>(null);
  const exact = [filter.topics.length > 0, filter.key, filter.namespace, filter.node, filter.expression];
  const count = exact.filter(Boolean).length;
  const hasAny = count > 0 || [filter.search, filter.from, filter.until, at].some(Boolean);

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
          {hasAny && (
            <button type="button" class="link" onClick={() => navigate({ filter: NO_FILTER, at: "" })}>
              Clear
            </button>
          )}
        </div>
        <button type="button" class="expand" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
          Exact filter{count > 0 && ` (${count})`}
        </button>
        <div class="fields exact">
          {field("topics", "Topic", joinTopics(filter.topics), "all")}
          {field("key", "Key", filter.key, "any")}
          {field("namespace", "Namespace", filter.namespace, "all")}
          {field("node", "Node", filter.node, "any")}
          {field("expression", "Expression", filter.expression, 'Payload.version > 5 && Type != "Sample"')}
          <button type="submit" class="submit">
            Apply
          </button>
        </div>
        <Understood filter={filter} navigate={navigate} />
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
function SearchField({ filter, navigate, onLeave }: Omit<Props, "at"> & { onLeave: () => void }): JSX.Element {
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

/** What the page has understood of the search. Each part can be removed. */
function Understood({ filter, navigate }: Omit<Props, "at">): JSX.Element | null {
  const terms = parseSearch(filter.search);
  if (terms.length === 0) return null;
  const without = ({ start, end }: Term) => `${filter.search.slice(0, start)}${filter.search.slice(end)}`.trim();
  const topics = terms.flatMap((term) => {
    const topic = term.isExcluded || term.field !== undefined ? undefined : findTopic(term.text);
    return topic === undefined ? [] : [{ topic, search: without(term) }];
  });
  return (
    <p class="understood">
      Events
      {terms.map((term) => (
        <button
          key={term.start}
          type="button"
          class="chip"
          title="Remove this from the search"
          onClick={() => navigate({ filter: { ...filter, search: without(term) } })}
        >
          ✕ {term.isExcluded ? "without" : "with"} <b>{truncate(term.text, 40)}</b> {describeTerm(term)}
        </button>
      ))}
      {topics.map(({ topic, search }) => (
        <button
          key={topic}
          type="button"
          class="link"
          onClick={() => navigate({ filter: { ...filter, search, topics: [topic] } })}
        >
          Only topic {truncate(topic, 40)}
        </button>
      ))}
    </p>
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
