import { useCallback } from "preact/hooks";

import type { Api } from "./api";
import { type Refreshed, useRefreshed } from "./use-refreshed";

/** The parameters that are not empty. */
export function queryOf(parameters: Record<string, string>): URLSearchParams {
  return new URLSearchParams(Object.entries(parameters).filter(([, value]) => value !== ""));
}

/** Requests an API path without rounding numbers, and again when the parameters change. Without parameters it requests
 * nothing. With `isLive`, it repeats the request after a pause. */
export function useAnswer<T>(
  api: Api,
  path: string,
  parameters: Record<string, string> | undefined,
  isLive = false,
): Refreshed<T | undefined> & { isLoading: boolean } {
  const query = parameters && queryOf(parameters).toString();
  const load = useCallback(
    async (signal: AbortSignal) =>
      query === undefined ? undefined : (await api.getExact<T>(path, new URLSearchParams(query), signal)).body,
    [api, path, query],
  );
  const answer = useRefreshed(load, isLive ? undefined : () => "unchanged");
  const isFirst = answer.body === undefined && answer.problem === "";
  return { ...answer, isLoading: query !== undefined && (answer.isStale || isFirst) };
}
