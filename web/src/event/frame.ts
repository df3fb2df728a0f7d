import { useAnswer } from "../api/answer";
import type { Api } from "../api/api";
import type { Frame } from "../api/event";

/** The response of `GET /v1/history`. */
export interface HistoryPage {
  Oldest: number;
  From: number;
  Frames: Frame[];
}

/** The frame at an index, or why there is none to show. `undefined` while it is loading, and without an index. */
export function useFrame(api: Api, index: number | undefined): Frame | string | undefined {
  const parameters = { after: `${(index ?? 0) - 1}`, limit: "1", namespace: "*", summary: "true" };
  const { body, problem, isLoading } = useAnswer<HistoryPage>(api, "/v1/history", index ? parameters : undefined);
  if (index === undefined || isLoading) return undefined;
  if (problem !== "") return problem;
  if (body?.Frames[0]?.Index === index) return body.Frames[0];
  if (index < (body?.Oldest ?? 0)) return "The server no longer retains this event.";
  return `There is no event with this index${api.hasToken ? " that your token may read" : ""}.`;
}
