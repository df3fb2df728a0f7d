import { agentUrl } from "./base";
import { parseExact } from "./exact";

/** An error response of the server. */
export class ApiError extends Error {
  readonly status: number;
  readonly code: string;

  constructor(status: number, code: string, message: string) {
    super(message);
    this.status = status;
    this.code = code;
  }
}

/** The cause of a failed request, for the user. */
export function messageOf(error: unknown): string {
  // Each browser has its own, unclear message for a failed connection.
  if (error instanceof TypeError) return "the server does not respond";
  return error instanceof Error ? error.message : String(error);
}

/** A successful response. */
export interface Answer<T> {
  body: T;
  headers: Headers;
}

/** Name of the stored token. Agents below different prefixes of one proxy do not get each other's tokens. */
function tokenKey(): string {
  return `tidings-token ${agentUrl("/")}`;
}

/** Client for the API of the agent that serves this page. */
export class Api {
  /** Asks the user for a token. The page replaces it by its dialog. */
  askForToken: () => Promise<string> = () => Promise.reject(new Error("this page has no dialog for a token"));
  /** Whether an answer has shown that older events are only in the server's archive. */
  hasArchive = false;
  /** The open dialog, which all rejected requests wait for. */
  private dialog: Promise<void> | undefined;

  async get<T>(path: string, parameters?: URLSearchParams, signal?: AbortSignal): Promise<Answer<T>> {
    const response = await this.send("GET", path, parameters, undefined, signal);
    return { body: (await response.json()) as T, headers: response.headers };
  }

  /** Like `get`, but does not round large numbers, which takes several times as long. */
  async getExact<T>(path: string, parameters?: URLSearchParams, signal?: AbortSignal): Promise<Answer<T>> {
    const response = await this.send("GET", path, parameters, undefined, signal);
    return { body: parseExact(await response.text()) as T, headers: response.headers };
  }

  /** Whether the user has entered a token. */
  get hasToken(): boolean {
    return sessionStorage.getItem(tokenKey()) !== null;
  }

  async change<T>(method: "POST" | "PUT" | "DELETE", path: string, body?: unknown): Promise<T> {
    const response = await this.send(method, path, undefined, body);
    return (await response.json()) as T;
  }

  /** Sends a request, and returns the response before its body is read. Asks for a token if the server needs one. */
  async send(
    method: string,
    path: string,
    parameters?: URLSearchParams,
    body?: unknown,
    signal?: AbortSignal,
  ): Promise<Response> {
    const query = parameters?.toString();
    const url = agentUrl(query ? `${path}?${query}` : path);
    for (;;) {
      const token = sessionStorage.getItem(tokenKey());
      const headers = new Headers();
      if (token !== null) headers.set("Authorization", `Bearer ${token}`);
      if (body !== undefined) headers.set("Content-Type", "application/json");
      // Pages of other sites cannot send this, so the agent accepts the change even if a proxy has replaced `Host`.
      if (method !== "GET") headers.set("X-Requested-With", "tidings");
      const response = await fetch(url, {
        method,
        headers,
        body: body === undefined ? null : JSON.stringify(body),
        signal: signal ?? null,
        cache: "no-store",
        redirect: "error",
      });
      this.hasArchive ||= response.headers.has("X-Tidings-Oldest-Local");
      if (response.ok) return response;
      const error = await errorOf(response);
      if (response.status !== 403 || error.code !== "permission_denied") throw error;
      // Another token would be of no use: this one is valid, but does not permit the request.
      if (token !== null && (await isValid(token))) throw error;
      // If another request has stored a new token meanwhile, retry with that one.
      if (sessionStorage.getItem(tokenKey()) === token) {
        this.dialog ??= this.requestToken();
        await this.dialog;
      }
      signal?.throwIfAborted();
    }
  }

  private async requestToken(): Promise<void> {
    try {
      sessionStorage.setItem(tokenKey(), await this.askForToken());
    } finally {
      this.dialog = undefined;
    }
  }
}

async function isValid(token: string): Promise<boolean> {
  const response = await fetch(agentUrl("/v1/tokens/self"), {
    headers: { Authorization: `Bearer ${token}` },
    cache: "no-store",
    redirect: "error",
  });
  // If the agent cannot check the token now, the user need not enter another one.
  return response.status !== 403;
}

async function errorOf(response: Response): Promise<ApiError> {
  const text = (await response.text()).trim();
  try {
    const { Code, Message } = (JSON.parse(text) as { Error: { Code: string; Message: string } }).Error;
    return new ApiError(response.status, Code, Message);
  } catch {
    // The event stream responds with plain text, as Nomad does.
    const code = text.startsWith("Permission denied") ? "permission_denied" : "";
    return new ApiError(response.status, code, text || response.statusText || `status ${response.status}`);
  }
}
