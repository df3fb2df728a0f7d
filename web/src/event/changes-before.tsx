import type { JSX } from "preact";
import { useRef, useState } from "preact/hooks";

import { useAnswer } from "../api/answer";
import type { Api } from "../api/api";
import type { Change, Diagnosis } from "../api/causes";
import { eventRef, headline, type TimelineEvent } from "../api/event";
import { FieldChanges } from "../difference/field-changes";
import { useKeys } from "../navigation/keys";
import { Link } from "../navigation/link";
import { objectRoute } from "../navigation/object-link";
import type { Navigate } from "../navigation/route";
import { formatCount } from "../text/count";
import { truncate } from "../text/escape";
import { shortenIds } from "../text/ids";
import { formatDateTime } from "../text/moment";
import { formatElapsed } from "../text/nanoseconds";
import { Group } from "./group";

const TITLE = "What changed before this?";
/** How far the user can look back, as the server's parameter and in words. */
const WINDOWS: Record<string, string> = { "30m": "30 minutes", "2h": "2 hours", "24h": "24 hours", "168h": "7 days" };
/** Changes of each relation that are shown at first. */
const CHANGES = 3;

interface Props {
  api: Api;
  event: TimelineEvent;
  navigate: Navigate;
  onOpen: (reference: string) => void;
}

/** The changes of the same objects, node and namespace in the time before an event. Unless they are `isWanted`,
 * the user must ask for them. */
export function ChangesBefore({ isWanted, ...props }: Props & { isWanted: boolean }): JSX.Element {
  const { api, event } = props;
  const [isRequested, setRequested] = useState(false);
  const isOpen = isWanted || isRequested;
  const [window, setWindow] = useState("30m");
  const parameters = { index: `${event.Index}`, id: event.Id, window, only: "changes" };
  const { body, problem, isLoading } = useAnswer<Diagnosis>(
    api,
    "/v1/history/changes",
    isOpen ? parameters : undefined,
  );
  const content = useRef<HTMLDivElement>(null);
  const open = () => {
    setRequested(true);
    content.current?.focus();
  };
  useKeys((key) => {
    if (key === "c") open();
    return key === "c";
  });

  const tools = isOpen ? (
    <select aria-label="Time to look back" value={window} onChange={(input) => setWindow(input.currentTarget.value)}>
      {Object.entries(WINDOWS).map(([value, name]) => (
        <option key={value} value={value}>
          {name}
        </option>
      ))}
    </select>
  ) : (
    <button type="button" title="Key: c" onClick={open}>
      Show changes
    </button>
  );
  const changes = body?.Changes ?? [];
  const relations = [...new Set(changes.map(({ Relation }) => Relation))];
  return (
    <Group title={TITLE} tools={tools}>
      <div ref={content} tabIndex={-1} class="changes" aria-busy={isLoading}>
        {problem !== "" && <p class="bad">{problem}</p>}
        {isLoading && !body && <p class="hint">Looking for changes…</p>}
        {relations.map((relation) => (
          <Related key={relation} changes={changes.filter(({ Relation }) => Relation === relation)} {...props} />
        ))}
        {body && !isLoading && <Remark answer={body} window={WINDOWS[window]!} />}
      </div>
    </Group>
  );
}

function Remark({ answer, window }: { answer: Diagnosis; window: string }): JSX.Element {
  const { Changes, Omitted, MoreOmitted, More } = answer;
  return (
    <p class="hint">
      {Omitted > 0 && `${MoreOmitted ? "At least " : ""}${formatCount(Omitted)} further changes are not listed. `}
      {More && "The server reached its limit, so older changes can be missing."}
      {Changes.length === 0 && !More && `Nothing related changed in the ${window} before.`}
    </p>
  );
}

function headingOf(changes: Change[]): string {
  const names = truncate(shortenIds([...new Set(changes.map(({ Via }) => Via))].join(", ")), 100);
  const { Relation } = changes[0]!;
  if (Relation === "cluster") return "In the cluster";
  return Relation === "node" ? `On node ${names}` : Relation === "namespace" ? `In namespace ${names}` : `Of ${names}`;
}

/** The changes with one kind of relation to the event. */
function Related({ changes, event, navigate, onOpen }: Props & { changes: Change[] }): JSX.Element {
  const [hasAll, setAll] = useState(false);
  return (
    <>
      <h4>{headingOf(changes)}</h4>
      <ol>
        {(hasAll ? changes : changes.slice(0, CHANGES)).map(({ Event: change, Fields, MoreFields, Previous }) => (
          <li key={eventRef(change)}>
            <button type="button" class="change" onClick={() => onOpen(eventRef(change))}>
              <span>{shortenIds(headline(change, 300))}</span>
              <span class="faint unbroken" title={formatDateTime(change.Time)}>
                {formatElapsed(Date.parse(change.Time), Date.parse(event.Time))} before
              </span>
            </button>
            <FieldChanges changes={Fields ?? []} more={MoreFields} isBrief />
            {Previous !== undefined && Fields !== undefined && Fields.length > 0 && (
              <Link
                to={objectRoute(change, { compare: `${Previous}..${change.Index}` })}
                navigate={navigate}
                class="link"
              >
                Compare versions
              </Link>
            )}
          </li>
        ))}
      </ol>
      {changes.length > CHANGES && (
        <button type="button" class="link" onClick={() => setAll(!hasAll)}>
          {hasAll ? "Show fewer" : `Show ${changes.length - CHANGES} more`}
        </button>
      )}
    </>
  );
}
