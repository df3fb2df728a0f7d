import type { JSX } from "preact";

import { type Api, ApiError } from "../api/api";
import { EventButton } from "../controls/event-button";
import type { Navigate } from "../navigation/route";
import { contextOf } from "../query/choices";
import { type Filter, NO_FILTER } from "../query/filter";
import { FilteredEvents } from "../query/filtered-events";
import { formatCount, formatCounted } from "../text/count";
import { formatDuration } from "../text/moment";
import { type Period, percentAt, startOf } from "./period";
import { formatRange } from "./scale";
import type { Scope } from "./scope";
import { cellsOf, Strip } from "./strip";

/** Alerts that the chart requests. Beyond that, the server keeps errors and the newest ones. */
const ALERTS_MAX = 500;
/** Alerts that a cell lists. */
const LISTED_MAX = 12;

/** Response of `GET /v1/history/spans`. */
interface Spans {
  Lanes: {
    Name: string;
    Spans: { Tone: string; Since: string; Until: string | null; Index: number; Id: string; Sentence: string }[];
  }[];
  OmittedLanes: number;
  More?: boolean;
}

/** The time for which an alert fired. */
interface Firing {
  sentence: string;
  severity: "error" | "warning" | "info";
  fromMs: number;
  /** Infinite if it still fired at the end of the scope. */
  untilMs: number;
  reference: string;
}

/** The alerts that fired within a scope. */
export interface Alerts {
  /** Errors first, and then the newest. */
  firings: Firing[];
  omitted: number;
  /** Whether the server reached a limit before the oldest alerts. */
  isCut?: boolean;
}

/** Requests the alerts that the chart shows beside the events of a filter. */
export async function loadAlerts(api: Api, filter: Filter, scope: Scope, signal: AbortSignal): Promise<Alerts> {
  const { after: _after, before: _before, ...times } = await scope.bounds(Date.now(), signal);
  const alerts = new FilteredEvents(api, { ...NO_FILTER, ...contextOf(filter), topics: ["Alert"] });
  const body = await alerts
    .read<Spans>("/v1/history/spans", { ...times, limit: `${ALERTS_MAX}` }, signal)
    .catch((error): Spans => {
      // A token need not permit the topic.
      if (error instanceof ApiError && error.status === 403) return { Lanes: [], OmittedLanes: 0 };
      throw error;
    });
  const firings = body.Lanes.flatMap(({ Name, Spans }) =>
    // The resolution is a span without a length.
    Spans.filter(({ Since, Until }) => Since !== Until).map(
      ({ Tone, Since, Until, Index, Id, Sentence }): Firing => ({
        sentence: Sentence || Name,
        severity: Tone === "error" || Tone === "warning" ? Tone : "info",
        fromMs: Date.parse(Since),
        untilMs: Until === null ? Infinity : Date.parse(Until),
        reference: `${Index}.${Id}`,
      }),
    ),
  );
  const rank = ({ severity }: Firing) => Number(severity === "error");
  firings.sort((one, other) => rank(other) - rank(one) || other.fromMs - one.fromMs);
  return { firings, omitted: body.OmittedLanes, isCut: body.More === true };
}

interface Props {
  alerts: Alerts;
  period: Period;
  width: number;
  navigate: Navigate;
}

/** A span for each alert, from when it fired until it was resolved. */
export function AlertSpans({ alerts, period, width, navigate }: Props): JSX.Element | null {
  const between = (from: number, until: number) =>
    alerts.firings.filter(({ fromMs, untilMs }) => fromMs < until && untilMs > from);
  const cells = cellsOf(period, width).flatMap((cell) => {
    const firings = between(cell.fromMs, cell.untilMs);
    const label = `${formatCounted(firings.length, "alert")}, ${formatRange(cell.fromMs, cell.untilMs)}`;
    return firings.length > 0 ? [{ ...cell, firings, label }] : [];
  });
  if (cells.length === 0) return null;
  const details = ({ firings }: { firings: Firing[] }, close: () => void) => (
    <>
      <ul>
        {firings.slice(0, LISTED_MAX).map(({ sentence, severity, fromMs, untilMs, reference }) => (
          <EventButton
            key={reference}
            severity={severity}
            sentence={sentence}
            onClick={() => {
              close();
              navigate({ event: reference });
            }}
          >
            {untilMs === Infinity ? "firing" : `for ${formatDuration(untilMs - fromMs)}`}
          </EventButton>
        ))}
      </ul>
      {firings.length > LISTED_MAX && <p class="hint">and {formatCount(firings.length - LISTED_MAX)} more</p>}
      {alerts.isCut && <p class="hint">Older alerts can be missing.</p>}
      {alerts.omitted > 0 && (
        <p class="hint">The chart omits {formatCounted(alerts.omitted, "alert")}. Select a shorter range.</p>
      )}
    </>
  );
  return (
    <Strip<{ firings: Firing[] }> name="Alerts" period={period} cells={cells} details={details}>
      {between(period.startMs, startOf(period, period.steps))
        .reverse()
        .map(({ severity, fromMs, untilMs, reference }) => {
          const left = percentAt(period, fromMs);
          const style = { left: `${left}%`, width: `${percentAt(period, untilMs) - left}%` };
          return <span key={reference} class={`firing ${severity}`} style={style} />;
        })}
    </Strip>
  );
}
