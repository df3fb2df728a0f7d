import type { ComponentChildren, JSX } from "preact";

import type { Polled } from "../api/polling";

export interface Column<T> {
  name: string;
  cell: (item: T) => ComponentChildren;
  /** Aligned to the right. */
  isNumber?: boolean;
}

/** Opens an item when the user clicks on its row. For the keyboard, one of its cells has a link. */
interface Opening<T> {
  onOpen: (item: T) => void;
  /** The content below the row of an open item. */
  content?: (item: T) => ComponentChildren;
}

interface Props<T> {
  label: string;
  columns: Column<T>[];
  items: T[];
  keyOf: (item: T) => string;
  /** Shown instead of a table without items. */
  emptyMessage: ComponentChildren;
  opening?: Opening<T>;
}

/** A table, which the style sheet turns into a list of cards on narrow screens. */
export function Table<T>({ label, columns, items, keyOf, emptyMessage, opening }: Props<T>): JSX.Element {
  if (items.length === 0) return <p class="hint padded">{emptyMessage}</p>;
  return (
    <table aria-label={label}>
      <thead>
        <tr>
          {columns.map(({ name, isNumber }) => (
            <th key={name} scope="col" class={isNumber ? "number" : undefined}>
              {name}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {items.map((item) => (
          <Row key={keyOf(item)} item={item} columns={columns} opening={opening} />
        ))}
      </tbody>
    </table>
  );
}

interface RowProps<T> {
  item: T;
  columns: Column<T>[];
  opening: Opening<T> | undefined;
}

function Row<T>({ item, columns, opening }: RowProps<T>): JSX.Element {
  const cells = columns.map(({ name, cell, isNumber }) => (
    <td key={name} data-name={name} class={isNumber ? "number" : undefined}>
      {cell(item)}
    </td>
  ));
  if (!opening) return <tr>{cells}</tr>;
  const content = opening.content?.(item);
  const open = (event: MouseEvent) => {
    const isControl = (event.target as Element).closest("a, button, input, summary") !== null;
    // The user may want to copy text of the row.
    if (!isControl && getSelection()?.isCollapsed) opening.onOpen(item);
  };
  return (
    <>
      <tr class={content ? "openable open" : "openable"} onClick={open}>
        {cells}
      </tr>
      {content && (
        <tr class="content">
          <td colSpan={columns.length}>{content}</td>
        </tr>
      )}
    </>
  );
}

/** Shows the latest response, and the error if the last request failed. */
export function PolledContent<T>({
  polled,
  children,
}: {
  polled: Polled<T>;
  children: (body: T) => ComponentChildren;
}): JSX.Element {
  return (
    <>
      {polled.problem !== "" && (
        <p class="notice" role="status">
          {polled.body === undefined ? polled.problem : `Outdated: ${polled.problem}`}
        </p>
      )}
      {polled.body === undefined ? polled.problem === "" && <p class="hint padded">Loading…</p> : children(polled.body)}
    </>
  );
}

/** A status word on a coloured background. */
export function Badge({
  kind,
  children,
}: {
  kind: "good" | "bad" | "neutral";
  children: ComponentChildren;
}): JSX.Element {
  return <span class={`badge ${kind}`}>{children}</span>;
}
