import type { JSX } from "preact";

import type { TimelineEvent } from "../api/event";
import { fieldCondition } from "../query/condition";
import type { Filter } from "../query/filter";
import { truncate } from "../text/escape";
import { formatDateTime } from "../text/moment";

interface Props {
  event: TimelineEvent;
  onFilter: (filter: Partial<Filter>) => void;
  onCondition: (condition: string) => void;
}

/** The fields of the event, most of which can be used as a filter. */
export function Fields({ event, onFilter, onCondition }: Props): JSX.Element {
  /** A field without `filter` is used in the expression. */
  const field = (name: "Topic" | "Type" | "Key" | "Node" | "Namespace" | "Source", filter?: Partial<Filter>) =>
    event[name] !== "" && (
      <>
        <dt>{name}</dt>
        <dd>
          {truncate(event[name], 500)}
          <button
            type="button"
            class="link only"
            onClick={() => (filter ? onFilter(filter) : onCondition(fieldCondition(name, event[name], false)))}
            aria-label={`Filter by this ${name.toLowerCase()}`}
          >
            filter
          </button>
          <button
            type="button"
            class="link only"
            onClick={() => onCondition(fieldCondition(name, event[name], true))}
            aria-label={`Exclude this ${name.toLowerCase()}`}
          >
            exclude
          </button>
        </dd>
      </>
    );
  /** A field of the summary. Its filter is optional. */
  const derived = (name: string, value: string, filter?: () => void) => (
    <>
      <dt>{name}</dt>
      <dd>
        {truncate(value, 500)}
        {filter && (
          <button type="button" class="link only" onClick={filter} aria-label={`Filter by ${name.toLowerCase()}`}>
            filter
          </button>
        )}
      </dd>
    </>
  );
  const { Severity = "info", Subject = "", Node = "" } = event.Summary ?? {};
  return (
    <dl class="event-fields">
      {field("Topic", { topics: [event.Topic] })}
      {field("Type")}
      {field("Key", { key: event.Key })}
      {Subject !== "" && Subject !== event.Key && derived("Subject", Subject)}
      {Severity !== "info" && derived("Severity", Severity, () => onCondition(`search("severity:${Severity}")`))}
      <dt>Time</dt>
      <dd title={event.Time}>{`${formatDateTime(event.Time)}${/\.\d+/.exec(event.Time)?.[0] ?? ""}`}</dd>
      {Node !== "" && Node !== event.Node && derived("Affected node", Node, () => onFilter({ node: Node }))}
      {field("Node", { node: event.Node })}
      {field("Namespace", { namespace: event.Namespace })}
      {field("Source")}
      <dt>Index</dt>
      <dd>{event.Index}</dd>
      <dt>ID</dt>
      <dd>{truncate(event.Id, 500)}</dd>
      {event.FilterKeys && event.FilterKeys.length > 0 && (
        <>
          <dt>Filter keys</dt>
          <dd>{truncate(event.FilterKeys.slice(0, 100).join(", "), 500)}</dd>
        </>
      )}
    </dl>
  );
}
