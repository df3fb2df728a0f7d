import type { ComponentChildren, JSX } from "preact";

import { findTopic } from "../controls/colour";
import type { Navigate } from "../navigation/route";
import { describeChoice, toggleChoice } from "../query/choices";
import { type Filter, NO_FILTER } from "../query/filter";
import { describeTerm, parseSearch, type Term } from "../query/search";
import { truncate } from "../text/escape";
import { shortenIds } from "../text/ids";
import { formatMoment, type Moment } from "../text/moment";

interface Props {
  filter: Filter;
  at: Moment;
  navigate: Navigate;
}

/** Each part of the filter as a button that removes it, so that no folded control selects events unnoticed. */
export function Chips({ filter, at, navigate }: Props): JSX.Element | null {
  const chips: JSX.Element[] = [];
  const add = (without: Partial<Filter>, content: ComponentChildren, label?: string) =>
    chips.push(
      <button
        type="button"
        class="chip"
        title="Remove this from the filter"
        aria-label={label}
        onClick={() => navigate({ filter: { ...filter, ...without } })}
      >
        ✕ {content}
      </button>,
    );
  const value = (text: string) => <b>{truncate(shortenIds(text), 60)}</b>;

  const { from, until } = filter;
  if (from !== "" || until !== "") {
    const now = new Date();
    const words = [from && `from ${formatMoment(from, now)}`, until && `until ${formatMoment(until, now)}`];
    const range = words.filter(Boolean).join(" ");
    add({ from: "", until: "" }, range, `Only ${range}: remove the time range`);
  }
  const terms = parseSearch(filter.search);
  const without = ({ start, end }: Term) => `${filter.search.slice(0, start)}${filter.search.slice(end)}`.trim();
  for (const term of terms) {
    add({ search: without(term) }, [
      term.isExcluded ? "without " : "with ",
      value(term.text),
      ` ${describeTerm(term)}`,
    ]);
  }
  for (const topic of filter.topics)
    add({ topics: filter.topics.filter((other) => other !== topic) }, ["topic ", value(topic)]);
  for (const name of ["key", "namespace", "node", "expression"] as const) {
    if (filter[name] !== "") add({ [name]: "" }, [`${name} `, value(filter[name])]);
  }
  for (const list of ["include", "exclude"] as const) {
    for (const choice of filter[list]) {
      const { field, text } = describeChoice(choice);
      add(toggleChoice(filter, list, choice), [
        `${truncate(field, 60)} ${list === "include" ? "is" : "is not"} `,
        value(text),
      ]);
    }
  }
  if (chips.length === 0 && at === "") return null;

  // A word that names a topic probably means it.
  const topics = terms.flatMap((term) => {
    const topic = term.isExcluded || term.field !== undefined ? undefined : findTopic(term.text);
    return topic === undefined ? [] : [{ topic, search: without(term) }];
  });
  return (
    <p class="chips">
      {chips}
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
      <button type="button" class="link" onClick={() => navigate({ filter: NO_FILTER, at: "" })}>
        Clear
      </button>
    </p>
  );
}
