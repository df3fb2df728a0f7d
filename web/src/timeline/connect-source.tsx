import type { JSX } from "preact";

import { agentUrl } from "../api/base";
import { CopyButton } from "../controls/copy";

/** The address that the command line uses without `TIDINGS_ADDR`. */
const DEFAULT_ADDRESS = "http://127.0.0.1:7480";

/** Explains how events get onto an empty timeline. */
export function ConnectSource(): JSX.Element {
  const address = agentUrl("");
  const client = address === DEFAULT_ADDRESS ? "tidings" : `TIDINGS_ADDR=${address} tidings`;
  const sources = [
    [
      "Kubernetes",
      "Restart the agent with this flag. It follows the cluster of kubectl's current context.",
      "tidings agent --dev --kubernetes",
    ],
    [
      "Nomad",
      "Restart the agent with this flag. It follows the cluster that the nomad command uses.",
      "tidings agent --dev --nomad",
    ],
    [
      "Alertmanager",
      "Add an inbox. The command prints the lines for alertmanager.yml.",
      `${client} inbox add alerts --from alertmanager`,
    ],
    [
      "Your own events",
      "Publish one from a script or a pipeline.",
      `${client} publish Deploy Started --key web --payload '{"version":7}'`,
    ],
    [
      "The demo",
      "Restart the agent with a day of an invented cluster and its incidents.",
      "tidings agent --dev --demo",
    ],
  ] as const;
  return (
    <section class="connect-source" aria-label="Connect a source">
      <h2>Connect a source</h2>
      <p class="hint">No source has sent an event that you may read. New events appear here by themselves.</p>
      <ul>
        {sources.map(([name, explanation, command]) => (
          <li key={name}>
            <h3>{name}</h3>
            <p class="hint">{explanation}</p>
            <div class="command">
              <code>{command}</code>
              <CopyButton label="Copy" text={() => command} />
            </div>
          </li>
        ))}
      </ul>
      <p class="hint">
        A server with a configuration file takes the section <code>[kubernetes]</code> or <code>[nomad]</code> instead.
        If it has a token, the commands need it in <code>TIDINGS_TOKEN</code>.
      </p>
    </section>
  );
}
