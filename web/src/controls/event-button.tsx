import type { ComponentChildren, JSX } from "preact";

import type { Severity } from "../api/event";
import { truncate } from "../text/escape";
import { shortenIds } from "../text/ids";
import { Sign } from "./sign";

interface Props {
  severity: Severity | undefined;
  sentence: string;
  onClick: () => void;
  /** Follows the sentence, and is never cut off: usually a time. */
  children: ComponentChildren;
}

/** An event on one line of a short list, which opens it. */
export function EventButton({ severity, sentence, onClick, children }: Props): JSX.Element {
  const text = truncate(shortenIds(sentence), 400);
  return (
    <li>
      <button type="button" class="event-button" title={text} onClick={onClick}>
        <Sign severity={severity} />
        <span class="text">{text}</span>
        <span class="faint">{children}</span>
      </button>
    </li>
  );
}
