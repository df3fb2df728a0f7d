/** Publishes events to the timeline of a tidings cluster, follows it, asks about its past, and reads and writes its state. */
export { ADDRESS, type ConnectionOptions } from "./agents.js";
export { type ChangeOptions, Client, type ClientOptions } from "./client.js";
export type { Count, CountOptions, Group, GroupValue } from "./count.js";
export type { Change, Diff, DiffOptions, Version } from "./diff.js";
export { Gone, Refused, TidingsError, Unavailable } from "./errors.js";
export type { AnyEvents, Entry, Frame, NewEvent, Payload, Recorded, Severity, Summary } from "./events.js";
export type { History, HistoryOptions } from "./history.js";
export type { Selection } from "./question.js";
export type { ListOptions, ReadOptions } from "./state.js";
export type { Subscription, SubscriptionOptions } from "./subscription.js";
export type { Moment, Time } from "./times.js";
