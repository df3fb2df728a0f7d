// What only Node.js has, and browsers do not: environment variables, files and certificates.
import { TidingsError } from "./errors.js";

/** The parts of Node.js's modules that this package uses. */
interface Modules {
  "node:fs": {
    readFileSync(path: string, encoding: "utf8"): string;
    readdirSync(path: string): string[];
    statSync(path: string): { ino: number; size: number; ctimeMs: number; isDirectory(): boolean };
  };
  "node:tls": {
    createSecureContext(options: object): unknown;
  };
  "node:https": {
    Agent: new (options: object) => unknown;
    request(url: string, options: object, onResponse: (response: IncomingMessage) => void): ClientRequest;
  };
}

interface IncomingMessage extends AsyncIterable<Uint8Array> {
  statusCode: number;
  statusMessage: string;
  rawHeaders: string[];
}

interface ClientRequest {
  on(event: "error", listener: (error: Error) => void): void;
  end(body: unknown): void;
}

interface NodeProcess {
  env?: Record<string, string | undefined>;
  getBuiltinModule?<Name extends keyof Modules>(name: Name): Modules[Name];
}

const nodeProcess = (globalThis as { process?: NodeProcess }).process;

/** An environment variable, unless it is empty. */
export function variable(name: string): string | undefined {
  return nodeProcess?.env?.[name] || undefined;
}

/** A module of Node.js. With `import`, bundlers could not build the package for browsers. */
export function builtin<Name extends keyof Modules>(name: Name): Modules[Name] {
  const module = nodeProcess?.getBuiltinModule?.(name);
  if (!module) throw new TidingsError("files with tokens and certificates need Node.js 20.16 or newer");
  return module;
}

/** The origin of the page, in a browser. */
export function pageOrigin(): string | undefined {
  const { document, location } = globalThis as Partial<typeof globalThis>;
  return document && location?.protocol.startsWith("http") ? location.origin : undefined;
}
