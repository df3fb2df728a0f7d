import type { JSX } from "preact";
import { useCallback } from "preact/hooks";

import type { Api } from "../api/api";
import { eventRef, headline } from "../api/event";
import { useRefreshed } from "../api/use-refreshed";
import { EventButton } from "../controls/event-button";
import type { Navigate } from "../navigation/route";
import type { Filter } from "../query/filter";
import { FilteredEvents } from "../query/filtered-events";
import { formatCounted } from "../text/count";
import { formatMoment } from "../text/moment";
import { formatRange } from "./scale";
import { changesOf, type Series } from "./series";
import { type Cell, cellsOf, Strip } from "./strip";

/** Changes that a marker lists. */
const LISTED_MAX = 8;

interface Props {
  api: Api;
  filter: Filter;
  navigate: Navigate;
}

/** Markers of changes, such as a new version of a job. A marker with more changes is larger. */
export function ChangeMarkers({ series, width, ...rest }: Props & { series: Series; width: number }): JSX.Element {
  const cells = cellsOf(series.period, width).flatMap((cell) => {
    const count = series.changes.slice(cell.first, cell.end).reduce((sum, count) => sum + count, 0);
    const label = `${formatCounted(count, "change")}, ${formatRange(cell.fromMs, cell.untilMs)}`;
    return count > 0 ? [{ ...cell, count, label }] : [];
  });
  return (
    <Strip<{ count: number }>
      name="Changes"
      period={series.period}
      cells={cells}
      mark={({ count }) => <span class="marker" style={{ scale: `${Math.min(1.2, 0.8 + 0.2 * Math.log10(count))}` }} />}
      details={(cell, close) => <ChangeList {...rest} cell={cell} close={close} />}
    />
  );
}

/** The newest changes of a marker. */
function ChangeList(props: Props & { cell: Cell & { count: number }; close: () => void }): JSX.Element {
  const { api, filter, navigate, cell, close } = props;
  const [from, until] = [cell.fromMs, cell.untilMs].map((ms) => new Date(ms).toISOString()) as [string, string];
  const load = useCallback(
    (signal: AbortSignal) =>
      new FilteredEvents(api, changesOf(filter)).newest({ since: from, until }, LISTED_MAX, 1, signal),
    [api, filter, from, until],
  );
  const { body, problem } = useRefreshed(load, () => cell.count);
  const changes = body?.slice(0, LISTED_MAX);
  const go: Navigate = (to) => {
    close();
    navigate(to);
  };
  if (!changes) return <p class="hint">{problem || "Loading…"}</p>;
  return (
    <>
      <ul>
        {changes.map((event) => (
          <EventButton
            key={eventRef(event)}
            severity={event.Summary?.Severity}
            sentence={headline(event)}
            onClick={() => go({ event: eventRef(event) })}
          >
            {formatMoment(event.Time, new Date())}
          </EventButton>
        ))}
      </ul>
      {cell.count > changes.length && (
        <button
          type="button"
          class="link"
          onClick={() => go({ at: "", filter: { ...changesOf(filter), from, until } })}
        >
          Show all {formatCounted(cell.count, "change")}
        </button>
      )}
    </>
  );
}
