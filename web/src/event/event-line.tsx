import type { JSX } from "preact";

import { eventRef, headline, type TimelineEvent } from "../api/event";
import { EventButton } from "../controls/event-button";
import { formatMoment } from "../text/moment";

interface Props {
  event: TimelineEvent;
  isCurrent?: boolean;
  onOpen: (reference: string) => void;
}

/** An item of a short list of events, which opens its event. */
export function EventLine({ event, isCurrent, onOpen }: Props): JSX.Element {
  return (
    <EventButton
      severity={event.Summary?.Severity}
      sentence={headline(event, 400)}
      onClick={() => onOpen(eventRef(event))}
    >
      {isCurrent && "this event · "}
      {formatMoment(event.Time, new Date())}
    </EventButton>
  );
}
