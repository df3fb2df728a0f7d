/** Publishes events to the timeline of a tidings cluster, follows it, asks about its past, and reads and writes its state. */
export { ADDRESS } from "./agents.js";
export { Client } from "./client.js";
export { Gone, Refused, TidingsError, Unavailable } from "./errors.js";
