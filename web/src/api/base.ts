/** The URL of one of the agent's paths, such as `/v1/status`. A reverse proxy may serve the agent below a prefix. */
export function agentUrl(path: string): string {
  return location.origin + location.pathname.replace(/\/[^/]*$/, "") + path;
}
