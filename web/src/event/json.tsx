import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";

import { summarize } from "../api/event";
import { ExactNumber } from "../api/exact";
import { type Path, payloadCondition } from "../query/condition";
import { formatCount } from "../text/count";
import { escapeInvisible } from "../text/escape";
import { readableNanoseconds } from "../text/nanoseconds";

/** Items of a list or object, and characters of a string, that are shown until the user asks for more. */
const ITEMS = 100;
const CHARACTERS = 2000;
/** Lists and objects below this depth are collapsed at first. */
const DEPTH_OPEN = 3;
/** Length of the beginning that a collapsed node shows. */
const PREVIEW_CHARACTERS = 80;

/** A position in a list or a name in an object, and the value there. */
type Item = [string | number, unknown];

/** Filters the timeline by a value, which the path leads to. */
type OnFilter = (path: Path, value: unknown, isExcluded: boolean) => void;

interface Props {
  value: unknown;
  /** Without it, the values have no buttons to filter by them. */
  onFilter?: OnFilter | undefined;
}

/** What all nodes of one tree share. */
interface Tree {
  onFilter: OnFilter | undefined;
  isUnfolded: boolean;
}

/** Shows a JSON value as a tree with collapsible nodes. */
export function Json({ value, onFilter }: Props): JSX.Element {
  const [isUnfolded, setUnfolded] = useState(false);
  return (
    <div class="json">
      {hasDepth(value, DEPTH_OPEN) && (
        <button type="button" class="link unfold" onClick={() => setUnfolded(!isUnfolded)}>
          {isUnfolded ? "Fold" : "Unfold all"}
        </button>
      )}
      <Value value={value} path={[]} tree={{ onFilter, isUnfolded }} />
    </div>
  );
}

function isScalar(value: unknown): boolean {
  return value === null || typeof value !== "object" || value instanceof ExactNumber;
}

/** Whether there is a list or object this many levels below a value. */
function hasDepth(value: unknown, depth: number): boolean {
  if (isScalar(value)) return false;
  return depth === 0 || Object.values(value as object).some((item) => hasDepth(item, depth - 1));
}

function itemsOf(value: unknown): Item[] {
  if (isScalar(value)) return [];
  return Array.isArray(value) ? value.map((item, at) => [at, item]) : Object.entries(value as object);
}

interface NodeProps {
  value: unknown;
  path: Path;
  tree: Tree;
}

/** A value after its name, which is the end of its path. */
function Value({ value, path, tree }: NodeProps): JSX.Element {
  const items = itemsOf(value);
  const name = path.length > 0 && <span class="name">{escapeInvisible(`${path.at(-1)}`.slice(0, CHARACTERS))} </span>;
  if (items.length === 0) {
    const { onFilter } = tree;
    return (
      <>
        {name}
        <Leaf name={`${path.at(-1)}`} value={value} />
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
  if (path.length === 0) return <Items items={items} path={path} tree={tree} />;
  return (
    <Branch key={`${tree.isUnfolded}`} value={value} items={items} path={path} tree={tree}>
      {name}
    </Branch>
  );
}

/** A list or object after its name. Its items are rendered only while it is unfolded, since a job has thousands. */
function Branch({
  value,
  items,
  path,
  tree,
  children,
}: NodeProps & { items: Item[]; children: ComponentChildren }): JSX.Element {
  const [isOpen, setOpen] = useState(tree.isUnfolded || (path.length < DEPTH_OPEN && items.length <= ITEMS));
  return (
    <details open={isOpen} onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>
        {children}
        {Array.isArray(value) ? `[${items.length}]` : `{${items.length}}`}
        {!isOpen && <span class="preview"> {summarize(value, PREVIEW_CHARACTERS)}</span>}
      </summary>
      {isOpen && <Items items={items} path={path} tree={tree} />}
    </details>
  );
}

function Leaf({ name, value }: { name: string; value: unknown }): JSX.Element {
  if (typeof value === "string") return <Text text={value} />;
  if (!isScalar(value)) return <span class="word">{Array.isArray(value) ? "[]" : "{}"}</span>;
  if (typeof value !== "number" && !(value instanceof ExactNumber)) return <span class="word">{String(value)}</span>;
  const source = value instanceof ExactNumber ? value.source : String(value);
  const readable = readableNanoseconds(name, Number(source));
  if (readable === undefined) return <span class="number">{source}</span>;
  return (
    <>
      <span class="number">{readable}</span> <span class="faint unbroken">{source}</span>
    </>
  );
}

function Items({ items, path, tree }: { items: Item[]; path: Path; tree: Tree }): JSX.Element {
  const [shown, setShown] = useState(ITEMS);
  return (
    <ul>
      {items.slice(0, shown).map(([name, item]) => (
        <li key={name}>
          <Value value={item} path={[...path, name]} tree={tree} />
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
