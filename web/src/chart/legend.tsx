import type { JSX } from "preact";

import { colourOf } from "../controls/colour";
import { formatShortCount } from "../text/count";
import { truncate } from "../text/escape";

/** Topics that the legend lists. The others are only counted. */
const TOPICS_MAX = 8;

interface Props {
  /** Number of events by topic, the most frequent topic first. The empty name sums up rare topics. */
  counts: Map<string, number>;
  selected: string[];
  onTopics: (topics: string[]) => void;
}

/** The colours and numbers of the topics, with which the user selects topics. */
export function Legend({ counts, selected, onTopics }: Props): JSX.Element {
  // The selected topics come first, so that they can always be removed.
  const topics = [...new Set([...selected, ...counts.keys()])];
  return (
    <ul>
      {topics
        .slice(0, TOPICS_MAX)
        .sort()
        .map((topic) => {
          const isSelected = selected.includes(topic);
          const others = selected.filter((other) => other !== topic);
          return (
            <li key={topic}>
              <button
                type="button"
                data-colour={colourOf(topic)}
                aria-pressed={isSelected}
                disabled={topic === ""}
                title={isSelected ? "Remove this topic from the filter" : "Filter by this topic"}
                onClick={() => onTopics(isSelected ? others : [...others, topic])}
              >
                {topic === "" ? "other topics" : truncate(topic, 40)}{" "}
                <span class="count">{formatShortCount(counts.get(topic) ?? 0)}</span>
              </button>
            </li>
          );
        })}
      {topics.length > TOPICS_MAX && <li>+{topics.length - TOPICS_MAX}</li>}
    </ul>
  );
}
