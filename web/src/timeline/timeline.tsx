import type { JSX } from "preact";
import { useEffect, useLayoutEffect, useMemo, useReducer, useRef, useState } from "preact/hooks";

import type { Api } from "../api/api";
import { eventRef } from "../api/event";
import { Chart } from "../chart/chart";
import { Detail } from "../event/detail";
import { Feed } from "../list/feed";
import { EventList } from "../list/list";
import { KeyHelp, useKeys } from "../navigation/keys";
import type { Navigate, Route } from "../navigation/route";
import { type Filter, NO_FILTER } from "../query/filter";
import { EmptyList } from "./empty";
import { FilterBar } from "./filter-bar";
import { DownloadButton, RangeChip, Status } from "./status";

/** Interval at which the status bar is updated while events arrive. */
const STATUS_INTERVAL_MS = 250;
/** Newer frames that the list shows above an event, for "Surrounding events". */
const NEWER_FRAMES = 8;

interface Props {
  api: Api;
  route: Route;
  navigate: Navigate;
}

/** The timeline view: chart, filter, status bar, list of events, and the event that is open. */
export function Timeline({ api, route, navigate }: Props): JSX.Element {
  const { filter, at, event } = route;
  const [, rerender] = useReducer((count: number, _: null) => count + 1, 0);
  const container = useRef<HTMLDivElement>(null);
  /** End of the list when it was paused. Later events are counted as new. */
  const pausedAt = useRef(0);
  const [hasHelp, setHelp] = useState(false);

  const { feed, list } = useMemo(() => {
    let isScheduled = false;
    const feed: Feed = new Feed(api, () => {
      list.update();
      if (isScheduled) return;
      isScheduled = true;
      setTimeout(() => {
        isScheduled = false;
        rerender(null);
      }, STATUS_INTERVAL_MS);
    });
    const list: EventList = new EventList(
      feed,
      (row) => navigate({ event: eventRef(row.event) }),
      () => {
        pausedAt.current = feed.rows.endNumber;
        rerender(null);
      },
    );
    return { feed, list };
  }, [api, navigate]);

  // Request the events while rendering, so that they arrive while the rest of the page is built.
  const wanted = JSON.stringify([filter, at]);
  const requested = useRef("");
  if (requested.current !== wanted) {
    requested.current = wanted;
    pausedAt.current = 0;
    void feed.open(filter, at);
  }
  useLayoutEffect(() => {
    container.current?.append(list.element);
    list.attach();
    return () => {
      list.detach();
      feed.close();
    };
  }, [feed, list]);
  useEffect(() => list.setOpen(event), [list, event]);

  const toggle = () => {
    if (feed.isFollowing) {
      feed.isFollowing = false;
      pausedAt.current = feed.rows.endNumber;
      rerender(null);
    } else if (feed.isComplete) navigate({ at: "", filter: { ...filter, until: "" } });
    else if (at !== "") navigate({ at: "" });
    else void feed.catchUp();
  };
  useKeys((key) => {
    if (list.handleKey(key)) return true;
    if (key === " ") toggle();
    else if (key === "Escape" && event !== "") navigate({ event: "" });
    else if (key === "?") setHelp(true);
    else return false;
    return true;
  });

  const change = (part: Partial<Filter>) => navigate({ filter: { ...filter, ...part }, event: "" });
  return (
    <main class={event === "" ? "timeline" : "timeline with-detail"}>
      <h1 class="visually-hidden">Timeline</h1>
      <Chart
        api={api}
        feed={feed}
        filter={filter}
        at={at}
        span={route.span}
        onSpan={(span) => navigate({ span, filter: filter.from === "" ? filter : { ...filter, from: "", until: "" } })}
        onTopics={(topics) => change({ topics })}
        onTime={(time) => navigate({ at: time })}
        onRange={(range) => navigate({ at: "", filter: { ...filter, ...range } })}
      />
      <FilterBar filter={filter} at={at} navigate={navigate} />
      <Status feed={feed} newer={feed.rows.endNumber - pausedAt.current} onToggle={toggle}>
        <RangeChip filter={filter} onRemove={() => change({ from: "", until: "" })} />
        <span class="tools">
          <DownloadButton api={api} feed={feed} filter={filter} />
          <button type="button" aria-label="Show the keys" title="Keys (?)" onClick={() => setHelp(true)}>
            ?
          </button>
        </span>
      </Status>
      <div class="events-and-detail">
        <div class="list-area">
          <EmptyList feed={feed} filter={filter} navigate={navigate} />
          <div class="list-container" ref={container} />
        </div>
        {event !== "" && (
          <Detail
            key={event}
            api={api}
            reference={event}
            expression={filter.expression}
            onOpen={(event) => navigate({ event })}
            onFilter={change}
            onSurrounding={(index) => navigate({ filter: NO_FILTER, at: `${index + NEWER_FRAMES}` })}
            onClose={() => navigate({ event: "" })}
          />
        )}
      </div>
      {hasHelp && <KeyHelp onClose={() => setHelp(false)} />}
    </main>
  );
}
