import type { JSX } from "preact";
import { useState } from "preact/hooks";

import type { Api } from "../api/api";
import { usePolling } from "../api/polling";
import { PolledContent } from "../controls/table";
import { Link } from "../navigation/link";
import { HOME, type Navigate, type Route } from "../navigation/route";
import { formatCount } from "../text/count";
import { truncate } from "../text/escape";
import { Attempts } from "./attempts";
import { WebhookActions } from "./webhook-actions";
import { StateBadge, type WebhookInfo } from "./webhook-state";

interface Props {
  api: Api;
  route: Route;
  navigate: Navigate;
}

/** One webhook: what it sends, its progress, and its last attempts. */
export function Webhook({ api, route, navigate }: Props): JSX.Element {
  const name = route.webhook;
  const polled = usePolling<WebhookInfo>(api, `/v1/webhooks/${encodeURIComponent(name)}`, "", 1000);
  /** Result of the last action. */
  const [result, setResult] = useState("");
  return (
    <main class="page">
      <header>
        <Link to={{ ...HOME, view: "deliveries" }} navigate={navigate} class="link">
          ‹ All webhooks
        </Link>
        <h1>{truncate(name, 128)}</h1>
        {polled.body && (
          <>
            <StateBadge state={polled.body.State} />
            <WebhookActions api={api} webhook={polled.body} onResult={setResult} />
          </>
        )}
        <p role="status" class="result">
          {result}
        </p>
      </header>
      <PolledContent polled={polled}>
        {(webhook) => (
          <>
            <Facts webhook={webhook} />
            <Attempts api={api} webhook={webhook} route={route} navigate={navigate} onResult={setResult} />
          </>
        )}
      </PolledContent>
    </main>
  );
}

function Facts({ webhook }: { webhook: WebhookInfo }): JSX.Element {
  const { Url, Topics, Namespace, Filter, Format, Index, Lag, Failing, Disabled, Owner, Warning } = webhook;
  const problem = Disabled?.Reason ?? Failing?.Error ?? Warning;
  const events = [
    Topics.length > 0 ? Topics.join(", ") : "all topics",
    Namespace !== "*" && `namespace ${Namespace}`,
    Filter,
  ].filter(Boolean);
  return (
    <dl class="event-fields">
      <dt>Sends to</dt>
      <dd>{truncate(Url, 500)}</dd>
      <dt>Events</dt>
      <dd>
        {truncate(events.join(" · "), 2500)}, in the format {Format}
      </dd>
      {Owner && (
        <>
          <dt>Owner</dt>
          <dd>{truncate(`${Owner.Accessor || Owner.Kind}${Owner.Name && ` (${Owner.Name})`}`, 300)}</dd>
        </>
      )}
      <dt>Progress</dt>
      <dd>
        {`index ${formatCount(Index)}, `}
        {Lag === 0 ? "nothing waits" : `${formatCount(Lag)} indexes behind`}
      </dd>
      {problem && (
        <>
          <dt>Problem</dt>
          <dd class="bad">{truncate(problem, 500)}</dd>
        </>
      )}
    </dl>
  );
}
