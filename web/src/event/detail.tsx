import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";

import type { Api } from "../api/api";
import { curlOfEvent } from "../api/curl";
import { describe, eventRef, type Frame, storedJson, type TimelineEvent } from "../api/event";
import { colourOf } from "../controls/colour";
import { CopyButton } from "../controls/copy";
import { addCondition, fieldCondition, payloadCondition } from "../query/condition";
import { type Filter, filterParameters, NO_FILTER } from "../query/filter";
import { escapeInvisible, truncate } from "../text/escape";
import { formatDateTime, formatTime } from "../text/moment";
import { Json } from "./json";

/** Frames of a key's history in one request. */
const KEY_FRAMES = 20;
/** Limit of the events listed from the same frame. */
const EVENTS_MAX = 500;

interface Props {
  api: Api;
  /** The event to show: `4711.01KAN…`, or `4711` for the first event at that index. */
  reference: string;
  /** The expression of the current filter, to which conditions are added. */
  expression: string;
  onOpen: (reference: string) => void;
  onFilter: (filter: Partial<Filter>) => void;
  /** The user wants to see the surrounding events. */
  onSurrounding: (index: number) => void;
  onClose: () => void;
}

interface Page {
  Oldest: number;
  From: number;
  Frames: Frame[];
}

/** All fields of one event, the other events of its frame, and the history of its key. */
export function Detail({ api, reference, expression, onOpen, onFilter, onSurrounding, onClose }: Props): JSX.Element {
  /** The frame, or why there is none to show. */
  const [frame, setFrame] = useState<Frame | string>();
  const index = Number.parseInt(reference, 10);

  useEffect(() => {
    const abort = new AbortController();
    const parameters = new URLSearchParams({ after: `${index - 1}`, limit: "1", namespace: "*", summary: "true" });
    (async () => {
      const { body: page } = await api.getExact<Page>("/v1/history", parameters, abort.signal);
      const found = page.Frames[0];
      const isExpired = index < page.Oldest;
      const missing = isExpired ? "The server no longer retains this event." : "There is no event with this index.";
      setFrame(found?.Index === index ? found : missing);
    })().catch((error: Error) => abort.signal.aborted || setFrame(error.message));
    return () => abort.abort();
  }, [api, index]);

  const isLoaded = typeof frame === "object" && frame.Index === index;
  const event = isLoaded ? (frame.Events.find((event) => eventRef(event) === reference) ?? frame.Events[0]) : undefined;
  const addFilter = (condition: string) => onFilter({ expression: addCondition(expression, condition) });
  return (
    <section class="detail" aria-label={`Event ${index}`}>
      <header data-colour={event ? colourOf(event.Topic) : undefined}>
        <h2>{event ? truncate(event.Type, 200) : `Event ${index}`}</h2>
        <button type="button" class="quiet" aria-label="Close the event" onClick={onClose}>
          ✕
        </button>
      </header>
      {typeof frame === "string" && <p class="notice">{frame}</p>}
      {event && isLoaded && (
        <>
          {event.Summary?.Sentence && <p class="sentence">{describe(event, 2000)}</p>}
          <p class="tools">
            <CopyButton label="Copy JSON" text={() => storedJson(event)} />
            <CopyButton label="Copy curl" text={() => curlOfEvent(event, api.hasToken)} />
            <button type="button" onClick={() => onSurrounding(event.Index)}>
              Surrounding events
            </button>
          </p>
          <Fields event={event} onFilter={onFilter} onCondition={addFilter} />
          <Payload event={event} onCondition={addFilter} />
          {frame.Events.length > 1 && (
            <Group title={`Other events at this index (${frame.Events.length - 1})`}>
              <ol class="events">
                {frame.Events.slice(0, EVENTS_MAX).map(
                  (other) =>
                    other !== event && (
                      <Line
                        event={other}
                        time={formatTime(other.Time)}
                        text={escapeInvisible(other.Key.slice(0, 100))}
                        onOpen={onOpen}
                      />
                    ),
                )}
              </ol>
            </Group>
          )}
          <KeyHistory key={`${event.Topic}\0${event.Key}`} api={api} event={event} onOpen={onOpen} />
        </>
      )}
    </section>
  );
}

interface ConditionProps {
  event: TimelineEvent;
  onCondition: (condition: string) => void;
}

/** The fields of the event, most of which can be used as a filter. */
function Fields({ event, onFilter, onCondition }: ConditionProps & Pick<Props, "onFilter">): JSX.Element {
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

function Payload({ event, onCondition }: ConditionProps): JSX.Element {
  return (
    <Group title="Payload">
      {event.Payload === null || Object.keys(event.Payload).length === 0 ? (
        <p class="hint">The payload is empty.</p>
      ) : (
        <Json
          value={event.Payload}
          onFilter={(path, value, isExcluded) => onCondition(payloadCondition(path, value, isExcluded)!)}
        />
      )}
    </Group>
  );
}

function Group({ title, children }: { title: string; children: unknown }): JSX.Element {
  return (
    <section class="group">
      <h3>{title}</h3>
      {children as JSX.Element}
    </section>
  );
}

interface LineProps {
  event: TimelineEvent;
  time: string;
  text: string;
  isCurrent?: boolean;
  onOpen: (reference: string) => void;
}

function Line({ event, time, text, isCurrent, onOpen }: LineProps): JSX.Element {
  return (
    <li>
      <button
        type="button"
        data-colour={colourOf(event.Topic)}
        data-severity={event.Summary?.Severity}
        aria-current={isCurrent ? "true" : undefined}
        onClick={() => onOpen(eventRef(event))}
      >
        <span class="time" title={formatDateTime(event.Time)}>
          {time}
        </span>
        <span class="type">{truncate(event.Type, 64)}</span>
        <span class="summary">{text}</span>
      </button>
    </li>
  );
}

/** The events with the same topic and key up to this one, newest first. */
function KeyHistory({
  api,
  event,
  onOpen,
}: {
  api: Api;
  event: TimelineEvent;
  onOpen: (reference: string) => void;
}): JSX.Element | null {
  const [events, setEvents] = useState<TimelineEvent[]>([]);
  /** The next page ends before this index. */
  const [next, setNext] = useState<number | undefined>(Number(event.Index) + 1);
  /** Any other text is the error of the last request. */
  const [state, setState] = useState<"loading" | "idle" | string>("loading");
  const wanted = useRef(KEY_FRAMES);

  useEffect(() => {
    if (next === undefined || state !== "loading") return;
    const abort = new AbortController();
    const parameters = filterParameters({
      ...NO_FILTER,
      topics: [event.Topic],
      key: event.Key,
      namespace: event.Namespace,
    });
    parameters.set("summary", "true");
    parameters.set("before", `${next}`);
    parameters.set("limit", `${KEY_FRAMES}`);
    api
      .get<Page>("/v1/history", parameters, abort.signal)
      .then(({ body }) => {
        const found = body.Frames.flatMap((frame) => frame.Events).reverse();
        const all = [...events, ...found];
        setEvents(all);
        setNext(body.From > body.Oldest ? body.From : undefined);
        if (all.length >= wanted.current) setState("idle");
      })
      .catch((error: Error) => abort.signal.aborted || setState(error.message));
    return () => abort.abort();
  }, [next, state]);

  if (event.Key === "") return null;
  return (
    <Group title={`History of ${truncate(event.Key, 80)}`}>
      <ol class="events">
        {events.map((past) => (
          <Line
            key={eventRef(past)}
            event={past}
            time={formatDateTime(past.Time).slice(5)}
            text={describe(past, 80)}
            isCurrent={past.Id === event.Id}
            onOpen={onOpen}
          />
        ))}
      </ol>
      {next === undefined ? (
        <p class="hint">There are no older events.</p>
      ) : state === "loading" ? (
        <p class="hint">Loading older events…</p>
      ) : state === "idle" ? (
        <button
          type="button"
          class="link"
          onClick={() => {
            wanted.current = events.length + KEY_FRAMES;
            setState("loading");
          }}
        >
          Show older events
        </button>
      ) : (
        <p class="notice">{state}</p>
      )}
    </Group>
  );
}
