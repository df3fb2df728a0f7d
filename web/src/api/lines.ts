/** After this long without a pause, the browser gets time to draw and to handle input. */
const TURN_MS = 8;

/** Calls `onLine` for each line of a body, and `onData` for each received chunk. Reads no faster than `onLine` can
 * process, so that the rest stays on the server instead of in memory. */
export async function readLines(
  body: ReadableStream<Uint8Array>,
  onLine: (line: string) => void,
  onData: () => void,
  signal: AbortSignal,
): Promise<void> {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  let rest = "";
  let turnStart = performance.now();
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      onData();
      rest += decoder.decode(value, { stream: true });
      let start = 0;
      for (let end = rest.indexOf("\n"); end >= 0; end = rest.indexOf("\n", start)) {
        if (signal.aborted) return;
        onLine(rest.slice(start, end));
        start = end + 1;
        if (performance.now() - turnStart >= TURN_MS) {
          await new Promise((resolve) => setTimeout(resolve, 0));
          turnStart = performance.now();
        }
      }
      rest = rest.slice(start);
    }
  } finally {
    reader.cancel().catch(() => {});
  }
}
