import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";

import type { Api } from "../api/api";
import type { Frame, TimelineEvent } from "../api/event";
import { CopyButton } from "../controls/copy";
import { Json } from "../event/json";
import { Link } from "../navigation/link";
import { HOME, type Navigate } from "../navigation/route";
import { NO_FILTER } from "../query/filter";
import { formatCount } from "../text/count";
import { escapeInvisible, truncate } from "../text/escape";
import { formatDateTime } from "../text/moment";
import type { WebhookInfo } from "./webhook-state";

/** An attempt to send events, as `GET /v1/webhooks/{name}/attempts` lists it. */
export interface Attempt {
  Id: number;
  Time: string;
  Server: string;
  Ok: boolean;
  /** Number of the attempt to send the first event, from 1. */
  Attempt: number;
  /** The first event. */
  Index: number;
  EventId: string;
  Topic: string;
  Key: string;
  /** Number of events. */
  Events: number;
  Status: number | null;
  Ms: number;
  Error: string | null;
  /** Start of the answer's body. The receiver can write anything. */
  Response: string;
  Location: string | null;
  RetryAt: string | null;
  Resent: boolean;
  /** Whether the timeline still has the events. */
  Kept: boolean;
}

interface Props {
  api: Api;
  webhook: WebhookInfo;
  attempt: Attempt;
  navigate: Navigate;
}

/** What was sent, what was answered, and everything else that is known about an attempt. */
export function AttemptDetail({ api, webhook, attempt, navigate }: Props): JSX.Element {
  const { Error: error, Status, Response, Location, Server, Attempt: number, RetryAt, Resent } = attempt;
  const facts = [
    `Sent by ${truncate(Server, 128)}`,
    `attempt ${formatCount(number)}`,
    Resent && "sent again by an operator",
    RetryAt && `next attempt at ${formatDateTime(RetryAt)}`,
  ];
  return (
    <div class="attempt">
      <section aria-label="Sent">
        <h3>Sent</h3>
        <Sent api={api} webhook={webhook} attempt={attempt} navigate={navigate} />
      </section>
      <section aria-label="Answer">
        <h3>Answer{Status !== null && `: ${Status}`}</h3>
        {error && <p class="bad">{truncate(error, 300)}</p>}
        {Location !== null && <p>{truncate(`Redirect to ${Location}`, 520)}</p>}
        {Response !== "" && <pre>{escapeLines(Response)}</pre>}
        {Response === "" && Status !== null && <p class="hint">The answer has no text.</p>}
        <p class="faint">{facts.filter(Boolean).join(", ")}.</p>
      </section>
    </div>
  );
}

/** The events of the attempt. The first one is shown as the timeline has it. */
function Sent({ api, webhook, attempt, navigate }: Props): JSX.Element {
  const { Index, EventId, Events } = attempt;
  const [event, setEvent] = useState<TimelineEvent | string>();
  useEffect(() => {
    const abort = new AbortController();
    const parameters = new URLSearchParams({ after: `${Index - 1}`, limit: "1", namespace: "*" });
    api
      .getExact<{ Frames: Frame[] }>("/v1/history", parameters, abort.signal)
      .then(({ body }) => {
        const found = body.Frames[0]?.Events.find((event) => event.Index === Index && event.Id === EventId);
        setEvent(found ?? "The server no longer retains the event.");
      })
      .catch((error: Error) => abort.signal.aborted || setEvent(error.message));
    return () => abort.abort();
  }, [api, Index, EventId]);

  if (event === undefined) return <p class="hint">Loading…</p>;
  if (typeof event === "string") return <p class="hint">{event}</p>;
  const { Topics: topics, Namespace, Filter: filter } = webhook;
  const selected = {
    ...NO_FILTER,
    topics,
    namespace: Namespace === "*" ? "" : Namespace,
    expression: filter ?? "",
    from: `${Index}`,
  };
  return (
    <>
      <Json value={event} />
      <p class="tools">
        <CopyButton label="Copy JSON" text={() => JSON.stringify(event, null, 2)} />
        <Link to={{ ...HOME, event: `${Index}.${EventId}`, at: `${Index}` }} navigate={navigate} class="link">
          Show on the timeline
        </Link>
        {Events > 1 && (
          <Link to={{ ...HOME, filter: selected }} navigate={navigate} class="link">
            {`and ${formatCount(Events - 1)} more events`}
          </Link>
        )}
      </p>
      {webhook.Format !== "event" && <p class="hint">The webhook received this in the format {webhook.Format}.</p>}
    </>
  );
}

/** Escapes invisible characters, except the ends of lines. */
function escapeLines(text: string): string {
  return text.split("\n").map(escapeInvisible).join("\n");
}
