// What the server finds out about a failure: the response of `GET /v1/history/changes`.
import type { TimelineEvent } from "./event";
import type { ChangedFields, ObjectRef } from "./object";

/** A change before an event, and what both have in common. */
export interface Change extends ChangedFields {
  Event: TimelineEvent;
  Relation: string;
  /** Name of the shared object, node or namespace. */
  Via: string;
}

/** An object on the path from a cause to the symptom. */
export interface PathStep {
  Object: ObjectRef;
  /** What it is: `ConfigMap`, `job`. */
  Kind: string;
  /** How it affects the object of the next step. */
  Relation?: string;
}

/** A change, or a failure of a dependency, that can explain the trouble. */
export interface Cause extends ChangedFields {
  Event: TimelineEvent;
  /** `high`, `medium` or `low`. */
  Confidence: string;
  /** From the cause to the symptom. */
  Path: PathStep[];
  ChangedBy: string[];
  /** Sentences. The first one summarises the cause. */
  Reasons: string[];
}

/** Whether a cause is only related to the trouble, and so does not explain it. */
export function isWeak({ Confidence }: Cause): boolean {
  return Confidence === "low";
}

/** A failure that belongs to the trouble. */
export interface Symptom {
  Object: ObjectRef;
  Since: string;
  /** Of an event that shows it. */
  Index: number;
  Message: string;
}

/** The causes of an event or of an object's trouble, and the changes before it. */
export interface Diagnosis {
  /** The time of the event, or that at which the object was examined. */
  Until: string;
  /** The closest relation first, and within it the newest change. */
  Changes: Change[];
  Omitted: number;
  /** Whether `Omitted` is only a lower bound. */
  MoreOmitted?: boolean;
  /** Whether the server reached a limit before the beginning of the window. */
  More: boolean;
  /** The best first. Servers of earlier versions send neither this nor the following fields. */
  Causes?: Cause[];
  /** The earliest first. */
  Symptoms?: Symptom[];
  /** What the server could not see. */
  BlindSpots?: { Kind: string; Message: string }[];
}
