import type { JSX } from "preact";

import { Badge } from "../controls/table";
import { truncate } from "../text/escape";

/** A webhook as `GET /v1/webhooks/{name}` returns it. */
export interface WebhookInfo {
  Name: string;
  Url: string;
  State: string;
  Format: string;
  Topics: string[];
  Namespace: string;
  Filter: string | null;
  Index: number;
  Lag: number;
  DeadEvents?: number;
  Failing?: { Error: string } | null;
  Disabled?: { Reason: string } | null;
  /** Missing in responses of earlier versions. */
  Owner?: { Kind: string; Accessor: string; Name: string };
  /** What to mend, such as an owner without access. */
  Warning?: string;
}

/** Whether a webhook in this state needs attention. */
export function isFailing(state: string): boolean {
  return state === "failing" || state === "disabled";
}

/** The delivery state of a webhook. */
export function StateBadge({ state }: { state: string }): JSX.Element {
  const kind = isFailing(state) ? "bad" : state === "delivering" ? "good" : "neutral";
  return <Badge kind={kind}>{truncate(state, 40)}</Badge>;
}
