import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";

import type { Severity } from "../api/event";
import { colourOf } from "../controls/colour";
import { Sign } from "../controls/sign";
import { choiceOf, describeChoice, toggleChoice } from "../query/choices";
import type { Filter } from "../query/filter";
import { formatCount, formatCounted } from "../text/count";
import { truncate } from "../text/escape";
import { shortenIds } from "../text/ids";

/** Values that a facet shows until the user asks for more. */
const FIRST_VALUES = 5;
const SEVERITIES = ["error", "warning", "info"].map((severity) => choiceOf("severity", severity));

/** One field in the response of `GET /v1/history/facets`. */
export interface FacetCounts {
  Field: string;
  Total: number;
  /** Events with other values than those listed. */
  Other: number;
  Distinct: number;
  Exact: boolean;
  Values: { Value: unknown; Count: number }[];
}

interface Props {
  field: string;
  /** Undefined while they load. */
  counts: FacetCounts | undefined;
  filter: Filter;
  onFilter: (filter: Filter) => void;
  /** Beside the heading. */
  children?: ComponentChildren;
}

/** The values of one field with their numbers of events. The user includes or excludes each with a click. */
export function Facet({ field, counts, filter, onFilter, children }: Props): JSX.Element {
  const [isLong, setLong] = useState(false);
  const [part, setPart] = useState("");
  const numbers = new Map(counts?.Values.map(({ Value, Count }) => [choiceOf(field, Value), Count]));
  const all = field === "severity" && counts ? SEVERITIES : [...numbers.keys()];
  const hasPart = (choice: string) => describeChoice(choice).text.toLowerCase().includes(part.toLowerCase());
  // Chosen values are always listed, so that the user can undo the choice.
  const chosen = [...filter.include, ...filter.exclude].filter((choice) => choice.startsWith(`${field}=`));
  const listed = [...new Set([...(isLong ? all.filter(hasPart) : all.slice(0, FIRST_VALUES)), ...chosen])];
  const name = field.startsWith("Payload.") ? truncate(field.slice(8), 200) : field[0]!.toUpperCase() + field.slice(1);

  const item = (choice: string) => {
    const { text } = describeChoice(choice);
    const shown = truncate(shortenIds(text), 80);
    // A value that the server has not listed may be among the others.
    const count = numbers.get(choice) ?? (counts?.Other === 0 ? 0 : undefined);
    const isExcluded = filter.exclude.includes(choice);
    return (
      <li key={choice} class={isExcluded ? "excluded" : undefined}>
        <button
          type="button"
          class="include"
          title={truncate(text, 500)}
          aria-pressed={filter.include.includes(choice)}
          data-colour={field === "topic" ? colourOf(text) : undefined}
          style={{ "--share": `${(100 * (count ?? 0)) / (counts?.Total || 1)}%` }}
          onClick={() => onFilter(toggleChoice(filter, isExcluded ? "exclude" : "include", choice))}
        >
          {field === "severity" && <Sign severity={text as Severity} isDecorative />}
          <span class="value">{shown}</span>{" "}
          <span class="count">{count !== undefined && `${counts?.Exact ? "" : "≥ "}${formatCount(count)}`}</span>
        </button>
        <button
          type="button"
          class="exclude"
          title={isExcluded ? "Do not exclude" : "Exclude"}
          aria-label={`Exclude ${shown}`}
          aria-pressed={isExcluded}
          onClick={() => onFilter(toggleChoice(filter, "exclude", choice))}
        >
          −
        </button>
      </li>
    );
  };
  return (
    <section class="facet" aria-label={name}>
      <header>
        <h2 title={name}>{name}</h2>
        {children}
      </header>
      {isLong && (
        <input
          aria-label={`Find a value of ${name}`}
          placeholder="Find a value"
          value={part}
          onInput={(event) => setPart(event.currentTarget.value)}
        />
      )}
      <ul class={isLong ? "long" : undefined}>{listed.map(item)}</ul>
      {listed.length === 0 && <p class="hint">{counts ? "No values" : "…"}</p>}
      {isLong && counts && counts.Other > 0 && (
        <p class="hint">{formatCounted(counts.Other, "event")} with rarer values</p>
      )}
      {counts && (isLong || all.length > FIRST_VALUES) && (
        <button type="button" class="link" aria-expanded={isLong} onClick={() => setLong(!isLong)}>
          {isLong ? "Fewer" : `${formatCount(counts.Distinct - FIRST_VALUES)} more`}
        </button>
      )}
    </section>
  );
}
