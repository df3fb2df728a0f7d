import type { JSX } from "preact";
import { useState } from "preact/hooks";

import type { Api } from "../api/api";
import { usePolling } from "../api/polling";
import { type Column, PolledContent, Table } from "../controls/table";
import { Link } from "../navigation/link";
import { HOME, type Navigate } from "../navigation/route";
import { formatCount } from "../text/count";
import { truncate } from "../text/escape";
import { formatDateTime } from "../text/moment";
import { type Inbox, type InboxDelivery, ResultBadge } from "./delivery";

/** The list of bodies that could not be mapped is long, and changes rarely. */
const FAILED_REFRESH_MS = 10_000;

interface Props {
  api: Api;
  name: string;
  navigate: Navigate;
}

/** One inbox: its address, its last deliveries, and the bodies that could not be mapped. */
export function InboxView({ api, name, navigate }: Props): JSX.Element {
  const path = `/v1/inboxes/${encodeURIComponent(name)}`;
  const polled = usePolling<Inbox>(api, path);
  /** Result of the last action. */
  const [result, setResult] = useState("");
  return (
    <main class="page">
      <header>
        <Link to={{ ...HOME, view: "inboxes" }} navigate={navigate} class="link">
          ‹ All inboxes
        </Link>
        <h1>{truncate(name, 128)}</h1>
        <p role="status" class="result">
          {result}
        </p>
      </header>
      <PolledContent polled={polled}>
        {(inbox) => (
          <>
            <Facts inbox={inbox} />
            <Deliveries api={api} path={`${path}/deliveries`} title="Last deliveries" navigate={navigate} />
            {inbox.Failed > 0 && (
              <Deliveries
                key={inbox.Failed}
                api={api}
                path={`${path}/failed`}
                title={`Not mapped (${formatCount(inbox.Failed)})`}
                everyMs={FAILED_REFRESH_MS}
                onRetry={() => mapAgain(api, path).then(setResult, (error: Error) => setResult(error.message))}
                navigate={navigate}
              />
            )}
          </>
        )}
      </PolledContent>
    </main>
  );
}

/** Maps all stored bodies of an inbox again, and describes the result. */
async function mapAgain(api: Api, path: string): Promise<string> {
  let [mapped, failed, query] = [0, 0, ""];
  for (;;) {
    const part = await api.change<{ Mapped: number; Failed: number; Next: string | null }>(
      "POST",
      `${path}/failed/retry${query}`,
    );
    [mapped, failed] = [mapped + part.Mapped, failed + part.Failed];
    if (!part.Next) return `Mapped: ${formatCount(mapped)}. Still not mapped: ${formatCount(failed)}.`;
    query = `?after=${encodeURIComponent(part.Next)}`;
  }
}

function Facts({ inbox }: { inbox: Inbox }): JSX.Element {
  return (
    <dl class="event-fields">
      <dt>Address</dt>
      <dd>{truncate(inbox.Url, 500)}</dd>
      <dt>Mapping</dt>
      <dd>
        {inbox.From
          ? `preset ${truncate(inbox.From, 64)}`
          : inbox.Mapping
            ? "its own"
            : "none: the body is the payload"}
      </dd>
      <dt>Namespace</dt>
      <dd>{truncate(inbox.Namespace, 128)}</dd>
      <dt>Authentication</dt>
      <dd>{truncate(inbox.Authentication.map(({ Scheme }) => Scheme).join(" or "), 200)}</dd>
      {inbox.Warning && (
        <>
          <dt>Problem</dt>
          <dd class="bad">{truncate(inbox.Warning, 500)}</dd>
        </>
      )}
    </dl>
  );
}

interface DeliveriesProps {
  api: Api;
  path: string;
  title: string;
  everyMs?: number;
  onRetry?: () => void;
  navigate: Navigate;
}

function Deliveries({ api, path, title, everyMs, onRetry, navigate }: DeliveriesProps): JSX.Element {
  const polled = usePolling<{ Deliveries: InboxDelivery[] }>(api, path, "", everyMs);
  const columns: Column<InboxDelivery>[] = [
    { name: "Time", cell: ({ Time }) => <span class="unbroken">{formatDateTime(Time)}</span> },
    { name: "Result", cell: ({ Result }) => <ResultBadge result={Result} /> },
    {
      name: "Details",
      cell: ({ Index, Event, Events, Reason }) =>
        Index ? (
          <Link to={{ ...HOME, at: `${Index + Events - 1}`, event: `${Index}` }} navigate={navigate} class="link">
            {truncate(Event, 200) || "Event"}
            {Events > 1 && ` and ${formatCount(Events - 1)} more`}
          </Link>
        ) : (
          truncate(Reason || Event, 500) || "–"
        ),
    },
    { name: "Bytes", isNumber: true, cell: ({ Bytes }) => formatCount(Bytes) },
    { name: "Sender", cell: ({ Address }) => <span class="unbroken">{truncate(Address, 64)}</span> },
    { name: "Agent", cell: ({ Node }) => truncate(Node, 64) },
  ];
  return (
    <section aria-label={title}>
      <header class="actions padded">
        <h2>{title}</h2>
        {onRetry && (
          <button type="button" onClick={onRetry}>
            Map again
          </button>
        )}
      </header>
      <PolledContent polled={polled}>
        {({ Deliveries }) => (
          <Table
            label={title}
            columns={columns}
            items={Deliveries}
            keyOf={({ Id, Time }) => `${Id} ${Time}`}
            emptyMessage="No delivery has arrived yet."
          />
        )}
      </PolledContent>
    </section>
  );
}
