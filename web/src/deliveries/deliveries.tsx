import type { JSX } from "preact";
import { useState } from "preact/hooks";

import type { Api } from "../api/api";
import { usePolling } from "../api/polling";
import { type Column, PolledContent, Table } from "../controls/table";
import { Link } from "../navigation/link";
import { HOME, type Navigate, type Route } from "../navigation/route";
import { formatCount, formatShortCount } from "../text/count";
import { truncate } from "../text/escape";
import { formatDuration } from "../text/moment";
import { Webhook } from "./webhook";
import { WebhookActions } from "./webhook-actions";
import { isFailing, StateBadge } from "./webhook-state";

interface Delivery {
  Name: string;
  Url: string;
  State: string;
  Server: string | null;
  Index: number;
  Lag: number;
  LagS: number;
  Rate: number;
  /** Number of events in dead letters. */
  DeadEvents: number;
  LastError: { Time: string; Error: string } | null;
  /** What to mend, although the webhook works. */
  Warning?: string;
}

interface Props {
  api: Api;
  route: Route;
  navigate: Navigate;
}

const webhookRoute = (webhook: string): Route => ({ ...HOME, view: "deliveries", webhook });

/** All webhooks, or the one that the user has opened. */
export function Deliveries({ api, route, navigate }: Props): JSX.Element {
  if (route.webhook === "") return <Webhooks api={api} navigate={navigate} />;
  return <Webhook key={route.webhook} api={api} route={route} navigate={navigate} />;
}

/** Delivery status of each webhook. */
function Webhooks({ api, navigate }: Omit<Props, "route">): JSX.Element {
  const polled = usePolling<{ Deliveries: Delivery[] }>(api, "/v1/deliveries", "", 1000);
  /** Result of the last action. */
  const [result, setResult] = useState("");

  const columns: Column<Delivery>[] = [
    {
      name: "Name",
      cell: ({ Name, Url, Warning }) => (
        <>
          <Link to={webhookRoute(Name)} navigate={navigate} class="opener">
            {truncate(Name, 128)}
          </Link>{" "}
          <span class="faint">{Url !== Name && truncate(Url, 256)}</span>
          {Warning && <p class="bad">{truncate(Warning, 500)}</p>}
        </>
      ),
    },
    { name: "State", cell: ({ State }) => <StateBadge state={State} /> },
    { name: "Index", isNumber: true, cell: ({ Index }) => formatCount(Index) },
    {
      name: "Behind",
      isNumber: true,
      cell: ({ Lag, LagS }) =>
        Lag === 0 ? "0" : `${formatShortCount(Lag)}${LagS > 0 ? ` (${formatDuration(LagS * 1000)})` : ""}`,
    },
    { name: "Rate", isNumber: true, cell: ({ Rate }) => `${formatShortCount(Rate)}/s` },
    {
      name: "Last error",
      cell: ({ LastError, State }) =>
        LastError ? (
          <span class={isFailing(State) ? "bad" : "faint"}>
            {truncate(LastError.Error, 300)} ({formatDuration(Date.now() - Date.parse(LastError.Time))} ago)
          </span>
        ) : (
          "–"
        ),
    },
    {
      name: "Actions",
      cell: (delivery) => <WebhookActions api={api} webhook={delivery} onResult={setResult} />,
    },
  ];
  return (
    <main class="page">
      <PolledContent polled={polled}>
        {({ Deliveries }) => {
          const failing = Deliveries.filter(({ State }) => isFailing(State)).length;
          return (
            <>
              <header>
                <h1>
                  {Deliveries.length} {Deliveries.length === 1 ? "webhook" : "webhooks"}
                  {failing > 0 && `, ${failing} failing`}
                </h1>
                <p role="status" class="result">
                  {result}
                </p>
              </header>
              <Table
                label="Deliveries"
                columns={columns}
                items={Deliveries}
                keyOf={({ Name }) => Name}
                opening={{ onOpen: ({ Name }) => navigate(webhookRoute(Name)) }}
                emptyMessage={
                  <>
                    There are no webhooks. Add one with <code>tidings webhook add https://host.example/events</code>.
                  </>
                }
              />
            </>
          );
        }}
      </PolledContent>
    </main>
  );
}
