import type { JSX } from "preact";

import { useAnswer } from "../api/answer";
import type { Api } from "../api/api";
import { usePolling } from "../api/polling";
import { Badge, type Column, PolledContent, Table } from "../controls/table";
import { formatCount } from "../text/count";
import { truncate } from "../text/escape";
import { formatDuration } from "../text/moment";

interface Server {
  Name: string;
  Id: string;
  Role: string;
  Leader: boolean;
  Http: string | null;
  Peer: string | null;
  Matched: number | null;
  LastContactMs: number | null;
  ClockAheadMs: number | null;
}

/** A server without contact for longer than this is shown as a problem. */
const LAST_CONTACT_MS_MAX = 5000;

/** The servers of the cluster with their role, replication lag and clock offset. */
export function Servers({ api }: { api: Api }): JSX.Element {
  const polled = usePolling<{ Leader: string | null; Servers: Server[] }>(api, "/v1/servers", "", 1000);
  return (
    <main class="page">
      <PolledContent polled={polled}>
        {({ Leader, Servers }) => {
          const newest = Math.max(0, ...Servers.map(({ Matched }) => Matched ?? 0));
          const columns: Column<Server>[] = [
            { name: "Name", cell: ({ Name }) => <b>{truncate(Name, 128)}</b> },
            {
              name: "Role",
              cell: ({ Role, Leader }) => (
                <Badge kind={Leader ? "good" : "neutral"}>{Leader ? "leader" : truncate(Role, 40)}</Badge>
              ),
            },
            {
              name: "Log index",
              isNumber: true,
              cell: ({ Matched }) => (Matched === null ? "–" : formatCount(Matched)),
            },
            {
              name: "Behind",
              isNumber: true,
              cell: ({ Matched }) => (Matched === null ? "–" : formatCount(newest - Matched)),
            },
            {
              name: "Last contact",
              isNumber: true,
              cell: ({ LastContactMs }) =>
                LastContactMs === null ? (
                  "–"
                ) : LastContactMs > LAST_CONTACT_MS_MAX ? (
                  <Badge kind="bad">{formatDuration(LastContactMs)} ago</Badge>
                ) : (
                  `${LastContactMs} ms ago`
                ),
            },
            {
              name: "Clock offset",
              isNumber: true,
              cell: ({ ClockAheadMs }) =>
                ClockAheadMs === null ? "–" : `${ClockAheadMs > 0 ? "+" : ""}${ClockAheadMs} ms`,
            },
            { name: "HTTP", cell: ({ Http }) => truncate(Http || "–", 64) },
            { name: "Peer address", cell: ({ Peer }) => truncate(Peer || "–", 64) },
          ];
          return (
            <>
              <header>
                <h1>
                  {Leader
                    ? `${truncate(Leader, 128)} leads ${Servers.length} ${Servers.length === 1 ? "server" : "servers"}`
                    : "The cluster has no leader"}
                </h1>
              </header>
              <Table
                label="Servers"
                columns={columns}
                items={Servers}
                keyOf={({ Id }) => Id}
                emptyMessage="There are no servers."
              />
            </>
          );
        }}
      </PolledContent>
      <AgentVersion api={api} />
    </main>
  );
}

/** The version of the agent that serves this page. Every token may read it. */
function AgentVersion({ api }: { api: Api }): JSX.Element | null {
  const { body: status } = useAnswer<{ Node: string; Version: string; Commit?: string }>(api, "/v1/status", {});
  if (status === undefined) return null;
  const commit = status.Commit === undefined ? "" : ` (${truncate(status.Commit, 40)})`;
  return (
    <p class="faint padded">
      This page comes from {truncate(status.Node, 128)}, which runs tidings {truncate(status.Version, 40)}
      {commit}.
    </p>
  );
}
