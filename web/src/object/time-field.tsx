import type { JSX } from "preact";
import { useState } from "preact/hooks";

interface Props {
  label: string;
  /** The current choice. */
  value: string;
  placeholder: string;
  /** Returns whether the text is valid. */
  onEnter: (text: string) => boolean;
  /** Valid texts, for the message about an invalid one. */
  examples: string;
}

/** A field in which the user types a time or a range. */
export function TimeField({ label, value, placeholder, onEnter, examples }: Props): JSX.Element {
  const [typed, setTyped] = useState<string>();
  const [isInvalid, setInvalid] = useState(false);
  const submit = (event: Event) => {
    event.preventDefault();
    const isValid = typed === undefined || onEnter(typed.trim());
    setInvalid(!isValid);
    if (isValid) setTyped(undefined);
  };
  return (
    <form class="time-field" onSubmit={submit}>
      <input
        aria-label={label}
        aria-invalid={isInvalid}
        placeholder={placeholder}
        size={Math.max(placeholder.length, value.length)}
        autocomplete="off"
        value={typed ?? value}
        onInput={({ currentTarget }) => setTyped(currentTarget.value)}
      />
      {isInvalid && (
        <span class="bad" role="alert">
          Enter {examples}.
        </span>
      )}
    </form>
  );
}
