import type { Api } from "../api/api";
import { type Filter, filterParameters } from "./filter";

/** Requests the events that match a filter. */
export class FilteredEvents {
  private readonly api: Api;
  private readonly filter: Filter;

  constructor(api: Api, filter: Filter) {
    this.api = api;
    this.filter = filter;
  }

  /** Sends a request, and returns the response before its body is read. */
  get(path: string, parameters: Record<string, string>, signal?: AbortSignal): Promise<Response> {
    const query = filterParameters(this.filter);
    for (const [name, value] of Object.entries(parameters)) query.set(name, value);
    return this.api.send("GET", path, query, undefined, signal);
  }

  /** Sends a request, and parses the response. */
  async read<T>(path: string, parameters: Record<string, string>, signal: AbortSignal): Promise<T> {
    return (await this.get(path, parameters, signal)).json();
  }
}
