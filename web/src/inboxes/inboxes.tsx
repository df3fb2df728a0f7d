import type { JSX } from "preact";

import type { Api } from "../api/api";
import { usePolling } from "../api/polling";
import { type Column, PolledContent, Table } from "../controls/table";
import { Link } from "../navigation/link";
import { HOME, type Navigate, type Route } from "../navigation/route";
import { formatCount } from "../text/count";
import { truncate } from "../text/escape";
import { formatDateTime, formatDuration } from "../text/moment";
import { type Inbox, ResultBadge } from "./delivery";
import { InboxView } from "./inbox";

interface Props {
  api: Api;
  route: Route;
  navigate: Navigate;
}

const inboxRoute = (inbox: string): Route => ({ ...HOME, view: "inboxes", inbox });

/** All inboxes, or the one that the user has opened. */
export function Inboxes({ api, route, navigate }: Props): JSX.Element {
  if (route.inbox === "") return <InboxList api={api} navigate={navigate} />;
  return <InboxView key={route.inbox} api={api} name={route.inbox} navigate={navigate} />;
}

function InboxList({ api, navigate }: Omit<Props, "route">): JSX.Element {
  const polled = usePolling<{ Inboxes: Inbox[] }>(api, "/v1/inboxes");
  const columns: Column<Inbox>[] = [
    {
      name: "Name",
      cell: ({ Name, Warning }) => (
        <>
          <Link to={inboxRoute(Name)} navigate={navigate} class="opener">
            {truncate(Name, 128)}
          </Link>
          {Warning && <p class="bad">{truncate(Warning, 500)}</p>}
        </>
      ),
    },
    {
      name: "Last result",
      cell: ({ LastDelivery }) => (LastDelivery ? <ResultBadge result={LastDelivery.Result} /> : "–"),
    },
    {
      name: "Last delivery",
      cell: ({ LastDelivery: last }) =>
        last ? (
          <span title={formatDateTime(last.Time)}>{formatDuration(Date.now() - Date.parse(last.Time))} ago</span>
        ) : (
          "–"
        ),
    },
    { name: "Preset", cell: ({ From }) => truncate(From, 64) || "–" },
    { name: "Namespace", cell: ({ Namespace }) => truncate(Namespace, 128) },
    {
      name: "Not mapped",
      isNumber: true,
      cell: ({ Failed }) => <span class={Failed > 0 ? "bad" : undefined}>{formatCount(Failed)}</span>,
    },
  ];
  return (
    <main class="page">
      <header>
        <h1>
          {polled.body
            ? `${polled.body.Inboxes.length} ${polled.body.Inboxes.length === 1 ? "inbox" : "inboxes"}`
            : "Inboxes"}
        </h1>
      </header>
      <PolledContent polled={polled}>
        {({ Inboxes }) => (
          <Table
            label="Inboxes"
            columns={columns}
            items={Inboxes}
            keyOf={({ Name }) => Name}
            opening={{ onOpen: ({ Name }) => navigate(inboxRoute(Name)) }}
            emptyMessage={
              <>
                An inbox receives alerts, commits and deployments from other systems. Add one with{" "}
                <code>tidings inbox add alerts --from alertmanager</code>.
              </>
            }
          />
        )}
      </PolledContent>
    </main>
  );
}
