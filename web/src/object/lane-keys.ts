// The lanes are one stop of the Tab key, however many spans they have. The arrow keys move within them.

const STOPS = ".lane a";

/** Makes one link of the lanes reachable by the Tab key: the one that was, or else the first. */
export function keepTabStop(lanes: HTMLElement, chosen?: Element): void {
  const stops = [...lanes.querySelectorAll<HTMLElement>(STOPS)];
  const current = stops.find((stop) => (chosen ? stop === chosen : stop.getAttribute("tabindex") === "0")) ?? stops[0];
  for (const stop of stops) stop.tabIndex = stop === current ? 0 : -1;
}

/** Moves the focus along a lane, or to the link of the next lane that is nearest in time. */
export function moveFocus(lanes: HTMLElement, event: KeyboardEvent): void {
  const current = event.target as HTMLElement;
  const lane = current.closest(".lane");
  if (!lane || event.altKey || event.ctrlKey || event.metaKey) return;
  const stops = [...lane.querySelectorAll<HTMLElement>("a")];
  const all = [...lanes.querySelectorAll(".lane:has(a)")];
  const distance = (stop: Element) =>
    Math.abs(stop.getBoundingClientRect().left - current.getBoundingClientRect().left);
  const nearest = (step: number) =>
    [...(all[all.indexOf(lane) + step]?.querySelectorAll<HTMLElement>("a") ?? [])].sort(
      (one, other) => distance(one) - distance(other),
    )[0];
  const moves: Record<string, () => HTMLElement | undefined> = {
    ArrowLeft: () => stops[stops.indexOf(current) - 1],
    ArrowRight: () => stops[stops.indexOf(current) + 1],
    ArrowUp: () => nearest(-1),
    ArrowDown: () => nearest(1),
    Home: () => stops[0],
    End: () => stops.at(-1),
  };
  const move = moves[event.key];
  if (!move) return;
  event.preventDefault();
  move()?.focus();
}
