import type { JSX } from "preact";

import type { Severity } from "../api/event";

/** What a screen reader reads for the sign of a severity. */
export const SIGN_LABELS: Record<Severity, string> = { error: "Error:", warning: "Warning:", info: "" };

interface Props {
  severity?: Severity | undefined;
  /** The text beside the sign names the severity, so screen readers skip the sign. */
  isDecorative?: boolean;
}

/** Shows a severity by a shape, for users who cannot distinguish the colours. `info` is an empty space of the same size. */
export function Sign({ severity = "info", isDecorative }: Props): JSX.Element {
  if (severity === "info" || isDecorative) return <span class={`sign ${severity}`} />;
  return <span class={`sign ${severity}`} role="img" aria-label={SIGN_LABELS[severity]} />;
}
