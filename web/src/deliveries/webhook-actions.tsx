import type { JSX, TargetedSubmitEvent } from "preact";
import { useState } from "preact/hooks";

import type { Api } from "../api/api";
import { formatCount } from "../text/count";
import { parseMoment } from "../text/moment";

interface Props {
  api: Api;
  webhook: {
    Name: string;
    State: string;
    /** Number of events in dead letters. */
    DeadEvents?: number;
  };
  /** Receives the result of each action. */
  onResult: (result: string) => void;
}

/** Buttons to test, replay, pause and resume a webhook, and to retry its dead letters. */
export function WebhookActions({ api, webhook, onResult }: Props): JSX.Element {
  const { Name, State, DeadEvents = 0 } = webhook;
  const [isReplaying, setReplaying] = useState(false);
  const path = `/v1/webhooks/${encodeURIComponent(Name)}`;

  /** Runs an action, and shows the sentence that it returns, or its error. */
  const run = async (action: () => Promise<string>) => {
    try {
      onResult(await action());
    } catch (error) {
      onResult((error as Error).message);
    }
  };
  const change = (body: unknown, done: string) =>
    run(async () => {
      await api.change("PUT", path, body);
      setReplaying(false);
      return done;
    });
  const retry = () =>
    run(async () => {
      const { Events } = await api.change<{ Events: number }>("POST", `${path}/dead/retry`);
      return `Retrying ${Events} dead-lettered ${Events === 1 ? "event" : "events"} of ${Name}.`;
    });
  const test = () =>
    run(async () => {
      onResult(`Sending a test event to ${Name}…`);
      const { Ok, Status, Error: error } = await api.change<Tested>("POST", `${path}/test`);
      const answer = Status === null ? "" : ` with ${Status}`;
      return Ok ? `${Name} accepted the test event${answer}.` : `${Name} did not accept the test event: ${error}`;
    });

  if (isReplaying) {
    return (
      <Replay
        api={api}
        name={Name}
        onIndex={(from) => change({ From: from }, `Replaying ${Name} from index ${from}.`)}
        onProblem={onResult}
        onCancel={() => setReplaying(false)}
      />
    );
  }
  return (
    <span class="actions">
      <button type="button" onClick={test}>
        Test
      </button>
      <button type="button" onClick={() => setReplaying(true)}>
        Replay…
      </button>
      {State === "paused" ? (
        <button type="button" onClick={() => change({ Paused: false }, `Resumed ${Name}.`)}>
          Resume
        </button>
      ) : (
        <button type="button" onClick={() => change({ Paused: true }, `Paused ${Name}.`)}>
          Pause
        </button>
      )}
      {DeadEvents > 0 && (
        <button type="button" onClick={retry}>
          Retry {formatCount(DeadEvents)} dead-lettered {DeadEvents === 1 ? "event" : "events"}
        </button>
      )}
    </span>
  );
}

interface Tested {
  Ok: boolean;
  Status: number | null;
  Error: string | null;
}

interface ReplayProps {
  api: Api;
  name: string;
  onIndex: (index: number) => void;
  onProblem: (problem: string) => void;
  onCancel: () => void;
}

/** Asks for the index or time from which to send all events again. */
function Replay({ api, name, onIndex, onProblem, onCancel }: ReplayProps): JSX.Element {
  const submit = async (event: TargetedSubmitEvent<HTMLFormElement>) => {
    event.preventDefault();
    const text = String(new FormData(event.currentTarget).get("from"));
    const moment = parseMoment(text, new Date());
    if (moment === undefined) return onProblem("Enter an index, such as 4711, or a time, such as 10:32 or 2h.");
    if (/^\d+$/.test(moment)) return onIndex(Number(moment));
    try {
      const parameters = new URLSearchParams({ after: moment, limit: "1", namespace: "*" });
      const { body } = await api.get<{ From: number }>("/v1/history", parameters);
      onIndex(body.From);
    } catch (error) {
      onProblem((error as Error).message);
    }
  };
  return (
    <form class="actions" onSubmit={submit} onKeyDown={(event) => event.key === "Escape" && onCancel()}>
      <input name="from" autofocus placeholder="Index, 10:32, 2h" aria-label={`Replay ${name} from`} size={16} />
      <button type="submit">Replay</button>
      <button type="button" onClick={onCancel}>
        Cancel
      </button>
    </form>
  );
}
