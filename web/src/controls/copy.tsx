import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";

import { copyText } from "./clipboard";

/** How long the confirmation stays. */
const CONFIRMATION_MS = 2500;

/** A button that copies a text, and confirms it. */
export function CopyButton({ label, text }: { label: string; text: () => string }): JSX.Element {
  const [result, setResult] = useState("");
  useEffect(() => {
    const timer = setTimeout(() => setResult(""), CONFIRMATION_MS);
    return () => clearTimeout(timer);
  }, [result]);
  const copy = async () => setResult((await copyText(text())) ? "✓ Copied" : "The browser does not permit copying");
  return (
    <button type="button" class="copy" onClick={copy}>
      {label}
      <span role="status" class={result === "" ? undefined : "confirmation"}>
        {result}
      </span>
    </button>
  );
}
