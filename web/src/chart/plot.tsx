import type { JSX, TargetedPointerEvent } from "preact";
import { useRef } from "preact/hooks";

import { Bars } from "./bars";
import { percentAt } from "./period";
import type { Series } from "./series";

/** Steps that the user points at or drags over. `anchor` is where that began. */
export interface Selection {
  anchor: number;
  head: number;
}

interface Props {
  series: Series;
  topMs: number | undefined;
  selection: Selection | undefined;
  /** The selection and its numbers, for screen readers. */
  description: string;
  onSelection: (selection: Selection | undefined) => void;
  /** The user has clicked, dragged, or pressed Enter. `isErrors`: on the bars of errors. */
  onChoose: (selection: Selection, isErrors: boolean) => void;
}

/** The bars, in which the user selects steps with a mouse, a finger or the keyboard. */
export function Plot({ series, topMs, selection, description, onSelection, onChoose }: Props): JSX.Element {
  const { period, events } = series;
  const pressed = useRef<{ step: number; isErrors: boolean } | undefined>(undefined);
  const clamp = (step: number) => Math.min(period.steps - 1, Math.max(0, step));
  const selectionAt = ({ currentTarget, clientX }: TargetedPointerEvent<HTMLElement>): Selection => {
    const { left, width } = currentTarget.getBoundingClientRect();
    const head = clamp(Math.floor(((clientX - left) / width) * period.steps));
    return { anchor: pressed.current?.step ?? head, head };
  };
  const cancel = () => {
    pressed.current = undefined;
    onSelection(undefined);
  };
  const handleKey = (event: KeyboardEvent) => {
    const from = selection?.head ?? period.steps;
    const heads: Record<string, number> = {
      ArrowLeft: from - 1,
      ArrowRight: from + 1,
      PageUp: from - 10,
      PageDown: from + 10,
      Home: 0,
      End: period.steps,
    };
    if (event.key in heads) {
      const head = clamp(heads[event.key]!);
      onSelection({ anchor: event.shiftKey ? (selection?.anchor ?? head) : head, head });
    } else if (event.key === "Enter" && selection) onChoose(selection, false);
    else if (event.key === "Escape" && selection) cancel();
    else return;
    event.preventDefault();
  };
  const percent = (steps: number) => `${(100 * steps) / period.steps}%`;
  return (
    <div
      class="plot"
      role="slider"
      tabIndex={0}
      aria-label="Time"
      aria-valuemin={1}
      aria-valuemax={period.steps}
      aria-valuenow={(selection?.head ?? period.steps - 1) + 1}
      aria-valuetext={description}
      onKeyDown={handleKey}
      onBlur={cancel}
      onPointerDown={(event) => {
        if (event.button !== 0) return;
        const isErrors = (event.target as Element).closest(".errors") !== null;
        pressed.current = { step: selectionAt(event).head, isErrors };
        // The drag continues outside of the chart.
        event.currentTarget.setPointerCapture(event.pointerId);
      }}
      onPointerMove={(event) => onSelection(selectionAt(event))}
      onPointerUp={(event) => {
        if (pressed.current) onChoose(selectionAt(event), pressed.current.isErrors);
        cancel();
      }}
      onPointerLeave={cancel}
      onPointerCancel={cancel}
    >
      {selection && (
        <span
          class="selection"
          style={{
            left: percent(Math.min(selection.anchor, selection.head)),
            width: percent(Math.abs(selection.anchor - selection.head) + 1),
          }}
        />
      )}
      <Bars kind="all" steps={events} />
      <Bars kind="errors" steps={events} />
      {topMs !== undefined && <span class="cursor" style={{ left: `${percentAt(period, topMs)}%` }} />}
    </div>
  );
}
