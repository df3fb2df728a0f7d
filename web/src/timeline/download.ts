import { eventRef, type Frame, type TimelineEvent } from "../api/event";
import { parseExact } from "../api/exact";
import type { FilteredEvents } from "../query/filtered-events";

/** Frames in one request: the server's maximum. */
const PAGE_FRAMES = 1000;

/** Requests events again, since the list has rounded their large numbers, and returns each as a line of JSON. `events`
 * are in the order of their indexes. */
export async function exactLines(source: FilteredEvents, events: TimelineEvent[]): Promise<string[]> {
  const lines: string[] = [];
  const wanted = new Set(events.map(eventRef));
  for (let next = 0; next < events.length; ) {
    const parameters = { after: `${events[next]!.Index - 1}`, limit: `${PAGE_FRAMES}` };
    const response = await source.get("/v1/history", parameters);
    const body = parseExact(await response.text()) as { To: number; Frames: Frame[] };
    for (const event of body.Frames.flatMap((frame) => frame.Events)) {
      if (wanted.has(eventRef(event))) lines.push(`${JSON.stringify(event)}\n`);
    }
    // Events that the server no longer retains are left out.
    const to = Math.max(body.To, events[next]!.Index);
    while (next < events.length && events[next]!.Index <= to) next++;
  }
  return lines;
}

/** Saves a text as a file of the user. */
export function saveFile(name: string, lines: string[]): void {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob(lines, { type: "application/x-ndjson" }));
  link.download = name;
  link.click();
  // The browser has not read the data yet.
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}
