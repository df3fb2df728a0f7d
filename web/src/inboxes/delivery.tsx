import type { JSX } from "preact";

import { Badge } from "../controls/table";
import { truncate } from "../text/escape";

/** A request that a sender made to an inbox, and what became of it. */
export interface InboxDelivery {
  Id: string;
  Time: string;
  /** The agent that received it. */
  Node: string;
  /** The sender's address. */
  Address: string;
  Bytes: number;
  Result: string;
  Events: number;
  /** The frame of its first event. */
  Index: number | null;
  /** Topic and type of its first event. */
  Event: string;
  Reason: string;
}

/** An address at which another system delivers its webhooks. */
export interface Inbox {
  Name: string;
  Namespace: string;
  /** Name of its preset. */
  From: string;
  /** Text of its own mapping. The list of inboxes leaves it out. */
  Mapping: string;
  Authentication: { Scheme: string }[];
  Url: string;
  /** Number of stored bodies that could not be mapped. */
  Failed: number;
  LastDelivery: InboxDelivery | null;
  Warning?: string;
}

/** The result of a delivery. */
export function ResultBadge({ result }: { result: string }): JSX.Element {
  const kind = result === "published" ? "good" : result === "failed" || result === "refused" ? "bad" : "neutral";
  return <Badge kind={kind}>{truncate(result, 40)}</Badge>;
}
