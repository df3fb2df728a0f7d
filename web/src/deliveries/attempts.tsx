import type { JSX } from "preact";
import { useState } from "preact/hooks";

import type { Api } from "../api/api";
import { usePolling } from "../api/polling";
import { Badge, type Column, PolledContent, Table } from "../controls/table";
import { Link } from "../navigation/link";
import type { Navigate, Route } from "../navigation/route";
import { formatCount } from "../text/count";
import { truncate } from "../text/escape";
import { formatDateTime } from "../text/moment";
import { type Attempt, AttemptDetail } from "./attempt";
import type { WebhookInfo } from "./webhook-state";

interface Props {
  api: Api;
  webhook: WebhookInfo;
  route: Route;
  navigate: Navigate;
  onResult: (result: string) => void;
}

/** The last attempts to send events to a webhook. Each opens to what was sent and what was answered. */
export function Attempts({ api, webhook, route, navigate, onResult }: Props): JSX.Element {
  const [onlyFailed, setOnlyFailed] = useState(false);
  const name = webhook.Name;
  const path = `/v1/webhooks/${encodeURIComponent(name)}/attempts`;
  const polled = usePolling<{ Attempts: Attempt[] }>(api, path, onlyFailed ? "failed=true" : "", 1000);

  const resend = async ({ Id }: Attempt) => {
    try {
      const { Events } = await api.change<{ Events: number }>("POST", `${path}/${Id}/resend`);
      onResult(`Sending ${Events} ${Events === 1 ? "event" : "events"} to ${name} again.`);
    } catch (error) {
      onResult((error as Error).message);
    }
  };
  const isOpen = ({ Id }: Attempt) => `${Id}` === route.attempt;
  const toggled = (attempt: Attempt): Route => ({ ...route, attempt: isOpen(attempt) ? "" : `${attempt.Id}` });

  const columns: Column<Attempt>[] = [
    {
      name: "Time",
      cell: (attempt) => (
        <Link to={toggled(attempt)} navigate={navigate} class="opener unbroken" aria-expanded={isOpen(attempt)}>
          {formatDateTime(attempt.Time)}
        </Link>
      ),
    },
    {
      name: "Status",
      cell: ({ Ok, Status }) => <Badge kind={Ok ? "good" : "bad"}>{Status ?? (Ok ? "ok" : "failed")}</Badge>,
    },
    { name: "Took", isNumber: true, cell: ({ Ms }) => `${formatCount(Ms)} ms` },
    {
      name: "Sent",
      cell: ({ Index, Topic, Key, Events }) =>
        `${truncate(`${Topic} ${Key}`, 100)}${Events > 1 ? ` and ${formatCount(Events - 1)} more` : ""}, index ${formatCount(Index)}`,
    },
    {
      name: "Answer",
      cell: ({ Location, Response, Error: error }) =>
        truncate(Location === null ? Response?.trim() || (error ?? "accepted") : `Redirect to ${Location}`, 120),
    },
    {
      name: "Actions",
      cell: (attempt) =>
        attempt.Kept ? (
          <button type="button" class="unbroken" onClick={() => resend(attempt)}>
            Send again
          </button>
        ) : (
          <span class="faint">no longer kept</span>
        ),
    },
  ];
  return (
    <section aria-label={`Attempts of ${name}`}>
      <header class="actions padded">
        <h2>Last attempts</h2>
        <label>
          <input
            type="checkbox"
            checked={onlyFailed}
            onChange={({ currentTarget }) => setOnlyFailed(currentTarget.checked)}
          />{" "}
          Only failed
        </label>
      </header>
      <PolledContent polled={polled}>
        {({ Attempts }) => (
          <>
            {route.attempt !== "" && !onlyFailed && !Attempts.some(isOpen) && (
              <p class="notice">The server no longer keeps attempt {truncate(route.attempt, 20)}.</p>
            )}
            <Table
              label="Attempts"
              columns={columns}
              items={Attempts}
              keyOf={({ Id }) => `${Id}`}
              opening={{
                onOpen: (attempt) => navigate(toggled(attempt)),
                content: (attempt) =>
                  isOpen(attempt) && (
                    <AttemptDetail api={api} webhook={webhook} attempt={attempt} navigate={navigate} />
                  ),
              }}
              emptyMessage={
                onlyFailed
                  ? "No attempt has failed."
                  : "There were no attempts yet. “Test” sends an event to this webhook."
              }
            />
          </>
        )}
      </PolledContent>
    </section>
  );
}
