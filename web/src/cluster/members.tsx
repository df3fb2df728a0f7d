import type { JSX } from "preact";
import { useState } from "preact/hooks";

import type { Api } from "../api/api";
import { usePolling } from "../api/polling";
import { Badge, type Column, PolledContent, Table } from "../controls/table";
import { truncate } from "../text/escape";
import { formatDateTime, formatDuration } from "../text/moment";

interface Entry {
  Key: string;
  Time: string;
  Payload: { Name?: string; Addr?: string; Status?: string; Tags?: Record<string, string> };
}

/** Limit of the listed members. The search finds the others. */
const SHOWN_MAX = 500;

const COLUMNS: Column<Entry>[] = [
  { name: "Name", cell: ({ Key }) => <b>{truncate(Key, 128)}</b> },
  {
    name: "State",
    cell: ({ Payload }) => {
      const status = String(Payload.Status ?? "unknown");
      return (
        <Badge kind={status === "alive" ? "good" : status === "failed" ? "bad" : "neutral"}>
          {truncate(status, 40)}
        </Badge>
      );
    },
  },
  {
    name: "Since",
    cell: ({ Time }) => <span title={formatDateTime(Time)}>{formatDuration(Date.now() - Date.parse(Time))}</span>,
  },
  { name: "Address", cell: ({ Payload }) => truncate(String(Payload.Addr ?? ""), 64) },
  {
    name: "Tags",
    cell: ({ Payload }) => (
      <ul class="tags">
        {Object.entries(Payload.Tags ?? {})
          .slice(0, 50)
          .map(([tag, value]) => (
            <li key={tag}>
              <span>{truncate(tag, 64)}</span> {truncate(String(value), 128)}
            </li>
          ))}
      </ul>
    ),
  },
];

const isFailed = ({ Payload }: Entry) => Payload.Status === "failed";

/** The members of the Serf pool, also those that have left or failed. */
export function Members({ api }: { api: Api }): JSX.Element {
  const [search, setSearch] = useState("");
  const polled = usePolling<Entry[]>(api, "/v1/state/Member", "namespace=*", undefined, true);
  return (
    <main class="page">
      <PolledContent polled={polled}>
        {(entries) => {
          // Failed members come first, so that the limit never hides them.
          const ordered = [...entries].sort((one, other) => Number(isFailed(other)) - Number(isFailed(one)));
          const text = (entry: Entry) => JSON.stringify(entry.Payload).toLowerCase();
          const found = search === "" ? ordered : ordered.filter((entry) => text(entry).includes(search.toLowerCase()));
          const alive = entries.filter(({ Payload }) => Payload.Status === "alive").length;
          const emptyMessage =
            entries.length === 0
              ? "This cluster has no Serf pool."
              : "No member has this text in its name, address or tags.";
          return (
            <>
              <header>
                <h1>
                  {alive} of {entries.length} members alive
                </h1>
                <input
                  type="search"
                  name="search"
                  placeholder="Name, address or tag"
                  aria-label="Find members"
                  value={search}
                  onInput={(event) => setSearch(event.currentTarget.value)}
                />
              </header>
              <Table
                label="Members"
                columns={COLUMNS}
                items={found.slice(0, SHOWN_MAX)}
                keyOf={({ Key }) => Key}
                emptyMessage={emptyMessage}
              />
              {found.length > SHOWN_MAX && (
                <p class="hint padded">{found.length - SHOWN_MAX} more members: search to find them.</p>
              )}
            </>
          );
        }}
      </PolledContent>
    </main>
  );
}
