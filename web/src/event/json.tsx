import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";

import { ExactNumber } from "../api/exact";
import { type Path, payloadCondition } from "../query/condition";
import { formatCount } from "../text/count";
import { escapeInvisible } from "../text/escape";

/** Items of a list or object, and characters of a string, that are shown until the user asks for more. */
const ITEMS = 100;
const CHARACTERS = 2000;
/** Lists and objects below this depth are collapsed at first. */
const DEPTH_OPEN = 3;

/** Filters the timeline by a value, which the path leads to. */
type OnFilter = (path: Path, value: unknown, isExcluded: boolean) => void;

interface Props {
  value: unknown;
  /** Without it, the values have no buttons to filter by them. */
  onFilter?: OnFilter | undefined;
}

/** Shows a JSON value as a tree with collapsible nodes. */
export function Json({ value, onFilter }: Props): JSX.Element {
  return (
    <div class="json">
      <Value value={value} path={[]} onFilter={onFilter} />
    </div>
  );
}

function Value({ value, path, onFilter }: Props & { path: Path }): JSX.Element {
  if (value === null || typeof value !== "object" || value instanceof ExactNumber) {
    return (
      <>
        <Scalar value={value} />
        {onFilter && payloadCondition(path, value, false) !== undefined && (
          <span class="value-filters">
            <button type="button" title="Only events with this value" onClick={() => onFilter(path, value, false)}>
              =
            </button>
            <button type="button" title="Only events without this value" onClick={() => onFilter(path, value, true)}>
              ≠
            </button>
          </span>
        )}
      </>
    );
  }
  const isList = Array.isArray(value);
  const items: [string | number, unknown][] = isList ? value.map((item, at) => [at, item]) : Object.entries(value);
  if (items.length === 0) return <span class="word">{isList ? "[]" : "{}"}</span>;
  if (path.length === 0) return <Items items={items} path={path} onFilter={onFilter} />;
  return (
    <details open={path.length < DEPTH_OPEN && items.length <= ITEMS}>
      <summary>{isList ? `[${items.length}]` : `{${items.length}}`}</summary>
      <Items items={items} path={path} onFilter={onFilter} />
    </details>
  );
}

function Scalar({ value }: { value: unknown }): JSX.Element {
  if (typeof value === "string") return <Text text={value} />;
  if (value instanceof ExactNumber) return <span class="number">{value.source}</span>;
  return <span class={typeof value === "number" ? "number" : "word"}>{String(value)}</span>;
}

interface ItemsProps {
  items: [string | number, unknown][];
  path: Path;
  onFilter: OnFilter | undefined;
}

function Items({ items, path, onFilter }: ItemsProps): JSX.Element {
  const [shown, setShown] = useState(ITEMS);
  return (
    <ul>
      {items.slice(0, shown).map(([name, item]) => (
        <li key={name}>
          <span class="name">{escapeInvisible(`${name}`.slice(0, CHARACTERS))}</span>{" "}
          <Value value={item} path={[...path, name]} onFilter={onFilter} />
        </li>
      ))}
      {items.length > shown && (
        <li>
          <More onClick={() => setShown(shown + 10 * ITEMS)}>{items.length - shown} more</More>
        </li>
      )}
    </ul>
  );
}

function Text({ text }: { text: string }): JSX.Element {
  const [shown, setShown] = useState(CHARACTERS);
  return (
    <span class="text">
      {escapeInvisible(text.slice(0, shown))}
      {text.length > shown && (
        <More onClick={() => setShown(shown * 10)}>… {formatCount(text.length - shown)} more characters</More>
      )}
    </span>
  );
}

function More({ onClick, children }: { onClick: () => void; children: ComponentChildren }): JSX.Element {
  return (
    <button type="button" class="link" onClick={onClick}>
      {children}
    </button>
  );
}
