import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";

import type { Api } from "../api/api";
import type { Feed } from "../list/feed";
import type { Filter } from "../query/filter";
import { FilteredEvents } from "../query/filtered-events";
import { formatCount, formatShortCount } from "../text/count";
import { exactLines, saveFile } from "./download";

interface StatusProps {
  feed: Feed;
  /** Number of events that arrived since the list was paused. */
  newer: number;
  onToggle: () => void;
  children: ComponentChildren;
}

/** The status of the connection and the list, with a button to pause and follow. */
export function Status({ feed, newer, onToggle, children }: StatusProps): JSX.Element {
  const { status } = feed;
  const style = status === "live" && !feed.isFollowing ? "detached" : status;
  const text = {
    loading: "Loading…",
    live: feed.isFollowing ? "Live" : "Paused",
    disconnected: `Disconnected: ${feed.problem}. Retrying…`,
    detached: feed.isComplete ? "Complete" : "Paused",
    rejected: feed.problem,
  }[status];
  let more = "";
  // The feed counts frames that it has not loaded, since it does not know how many of their events match.
  const notLoaded = feed.newest - feed.to;
  if (!feed.isComplete) {
    if (status === "detached" && notLoaded > 0) more = `${formatShortCount(notLoaded)} newer indexes`;
    else if (newer > 0) more = `${formatShortCount(newer)} new`;
  }
  const isSearching = feed.isLoadingOlder && feed.hasOlder;
  return (
    <div class={`status ${style}`}>
      <button type="button" class="toggle" aria-pressed={!feed.isFollowing} onClick={onToggle} title="Space">
        {feed.isFollowing ? "❚❚ Pause" : "▶ Follow"}
      </button>
      <span role="status" class="status-text">
        {text}
      </span>
      {!feed.isFollowing && more !== "" && (
        <button type="button" class="newer" onClick={onToggle}>
          ↑ {more}
        </button>
      )}
      {isSearching && (
        <span class="searching">
          <progress value={feed.searchedPart} aria-label="Searched part of the timeline" />
          {`Searching older events, ${Math.floor(feed.searchedPart * 100)}% done, at index ${formatCount(feed.from)}…`}
        </span>
      )}
      {children}
    </div>
  );
}

/** Saves the events of the list as JSON lines, the oldest first. */
export function DownloadButton({ api, feed, filter }: { api: Api; feed: Feed; filter: Filter }): JSX.Element | null {
  const [result, setResult] = useState("");
  const count = feed.rows.length;
  if (count === 0) return null;
  const download = async () => {
    setResult("Downloading…");
    try {
      const events = feed.rows.events();
      const lines = await exactLines(new FilteredEvents(api, filter), events);
      saveFile(`tidings-${events[0]!.Index}-${events.at(-1)!.Index}.ndjson`, lines);
      const missing = events.length - lines.length;
      setResult(missing > 0 ? `The server no longer retains ${formatCount(missing)} of these events` : "");
    } catch (error) {
      setResult(`Cannot download: ${(error as Error).message}`);
    }
  };
  return (
    <span class="download">
      <span role="status">{result}</span>
      <button type="button" onClick={download} title="Save the events of this list as JSON lines">
        ↓ Download {formatShortCount(count)}
      </button>
    </span>
  );
}
