import type { ComponentChildren, JSX } from "preact";

interface Props {
  title: string;
  /** Controls beside the title. */
  tools?: ComponentChildren;
  children: ComponentChildren;
}

/** A part of the open event, with a heading. */
export function Group({ title, tools, children }: Props): JSX.Element {
  return (
    <section class="group" aria-label={title}>
      <div class="group-head">
        <h3>{title}</h3>
        {tools}
      </div>
      {children}
    </section>
  );
}
