import type { ComponentChildren, JSX } from "preact";

import { type Navigate, type Route, urlOf } from "./route";

interface Props {
  to: Route;
  navigate: Navigate;
  class?: string;
  style?: Record<string, string>;
  title?: string;
  "aria-label"?: string;
  "aria-current"?: "page" | "true" | undefined;
  "aria-expanded"?: boolean | undefined;
  children: ComponentChildren;
}

/** A link within the page. The user can also open it in another tab or window, or copy its address. */
export function Link({ to, navigate, ...rest }: Props): JSX.Element {
  const follow = (event: MouseEvent) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey || event.button !== 0) return;
    event.preventDefault();
    navigate(to);
  };
  return <a href={urlOf(to)} onClick={follow} {...rest} />;
}
