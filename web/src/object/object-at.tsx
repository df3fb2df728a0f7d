import type { JSX } from "preact";
import { useCallback } from "preact/hooks";

import { queryOf, useAnswer } from "../api/answer";
import { type Api, ApiError } from "../api/api";
import { describe, eventRef, storedJson, type TimelineEvent } from "../api/event";
import { type ComparedVersion, type Diff, type ObjectRef, objectParameters } from "../api/object";
import { useRefreshed } from "../api/use-refreshed";
import { CopyButton } from "../controls/copy";
import { useFrame } from "../event/frame";
import { Json } from "../event/json";
import { Link } from "../navigation/link";
import type { Navigate, Route } from "../navigation/route";
import { formatDateTime, formatMoment, parseMoment } from "../text/moment";
import { TimeField } from "./time-field";

interface Props {
  api: Api;
  object: ObjectRef;
  route: Route;
  navigate: Navigate;
  onTime: (at: string) => void;
}

/** The object as it was at a time or an index, or as it is now. */
export function ObjectAt({ api, object, route, navigate, onTime }: Props): JSX.Element {
  const { at } = route.object;
  const { Topic, Key, Namespace } = object;
  const load = useCallback(
    (signal: AbortSignal) => findVersion(api, { Topic, Key, Namespace }, at, signal),
    [api, Topic, Key, Namespace, at],
  );
  const { body: version, problem } = useRefreshed(load, at === "" ? undefined : () => at);
  const frame = useFrame(api, version?.Deleted ? undefined : version?.Index);
  const event = (typeof frame === "object" ? frame.Events : []).findLast(
    (event) => event.Topic === Topic && event.Namespace === Namespace && event.Key === Key,
  );
  // The state keeps the last version when the history has lost it.
  const { body: entry } = useAnswer<{ ModifyIndex: number; Payload: TimelineEvent["Payload"] }>(
    api,
    `/v1/state/${encodeURIComponent(Topic)}/${encodeURIComponent(Key)}`,
    typeof frame === "string" ? { namespace: Namespace } : undefined,
  );
  const kept = !event && entry?.ModifyIndex === version?.Index ? entry : undefined;
  const enter = (text: string) => {
    const moment = text === "" ? "" : parseMoment(text, new Date());
    if (moment !== undefined) onTime(moment);
    return moment !== undefined;
  };
  return (
    <section class="card object-at" aria-label="The object at a time">
      <header>
        <h2>{at === "" ? "As it is" : "As it was at"}</h2>
        <TimeField
          label="Time of the object"
          value={formatMoment(at, new Date())}
          placeholder="now, or 14:30"
          examples="a time such as 14:30 or 2h, or an index"
          onEnter={enter}
        />
        {at !== "" && (
          <button type="button" onClick={() => onTime("")}>
            Now
          </button>
        )}
        {event && <CopyButton label="Copy JSON" text={() => storedJson(event)} />}
      </header>
      {version === null && <p class="hint">The object did not exist yet.</p>}
      {problem !== "" && <p class="notice">{problem}</p>}
      {kept ? <Json value={kept.Payload} /> : typeof frame === "string" && <p class="notice">{frame}</p>}
      {version?.Deleted && <p class="hint">The object was deleted at {formatDateTime(version.Time)}.</p>}
      {event && (
        <>
          <div class="origin">
            {event.Summary?.Sentence && <span>{describe(event, 500)} </span>}
            <Link to={{ ...route, event: eventRef(event) }} navigate={navigate} class="link unbroken">
              Event of {formatDateTime(event.Time)}
            </Link>
          </div>
          <Json value={event.Payload} />
        </>
      )}
    </section>
  );
}

/** The version that was current at a moment, or `null` if there was none yet. */
async function findVersion(
  api: Api,
  object: Omit<ObjectRef, "Name">,
  at: string,
  signal: AbortSignal,
): Promise<ComparedVersion | null> {
  try {
    // Only this route reports whether an event deleted the object.
    const parameters = queryOf({ ...objectParameters(object), from: at, to: at });
    return (await api.get<Diff>("/v1/history/diff", parameters, signal)).body.To;
  } catch (error) {
    if (error instanceof ApiError && error.code === "no_object") return null;
    throw error;
  }
}
