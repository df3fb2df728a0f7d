import { agentUrl } from "./base";
import type { TimelineEvent } from "./event";

/** A shell command that requests exactly this event. */
export function curlOfEvent({ Index, Id }: Pick<TimelineEvent, "Index" | "Id">, needsToken: boolean): string {
  const parameters = {
    after: `${Index - 1}`,
    limit: "1",
    namespace: "*",
    filter: `Index == ${Index} && Id == ${JSON.stringify(Id)}`,
  };
  return curlCommand("/v1/history", parameters, needsToken);
}

/** A shell command that requests the latest value of an entry of the state. */
export function curlOfEntry(
  { Topic, Key, Namespace }: Pick<TimelineEvent, "Topic" | "Key" | "Namespace">,
  needsToken: boolean,
): string {
  const path = `/v1/state/${encodeURIComponent(Topic)}/${encodeURIComponent(Key)}`;
  return curlCommand(path, { namespace: Namespace }, needsToken);
}

function curlCommand(path: string, parameters: Record<string, string>, needsToken: boolean): string {
  const url = shellQuote(agentUrl(`${path}?${new URLSearchParams(parameters)}`));
  // The shell inserts the token between double quotes as it is.
  return needsToken ? `curl -sS -H "Authorization: Bearer $TIDINGS_TOKEN" ${url}` : `curl -sS ${url}`;
}

/** Quotes a text so that a POSIX shell does not interpret it. */
function shellQuote(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}
