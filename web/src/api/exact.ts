/** A number that JavaScript would round, as it was written. */
export class ExactNumber {
  readonly source: string;
  constructor(source: string) {
    this.source = source;
  }

  /** Writes the number unchanged. A browser without `rawJSON` creates no instances of this class. */
  toJSON(): unknown {
    const { rawJSON } = JSON as { rawJSON?: (source: string) => unknown };
    return rawJSON ? rawJSON(this.source) : Number(this.source);
  }
}

/** Parses JSON without rounding numbers. Payloads contain 64-bit IDs of other systems. In a browser without the
 * `context` argument, numbers are rounded. */
export function parseExact(text: string): unknown {
  return JSON.parse(text, function (this: unknown, _name: string, value: unknown, context?: { source?: string }) {
    const source = context?.source;
    return typeof value === "number" && source !== undefined && String(value) !== source
      ? new ExactNumber(source)
      : value;
  } as (this: unknown, name: string, value: unknown) => unknown);
}
