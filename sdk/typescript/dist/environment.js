// What only Node.js has, and browsers do not: environment variables, files and certificates.
import { TidingsError } from "./errors.js";
const nodeProcess = globalThis.process;
/** An environment variable, unless it is empty. */
export function variable(name) {
    return nodeProcess?.env?.[name] || undefined;
}
/** A module of Node.js. With `import`, bundlers could not build the package for browsers. */
export function builtin(name) {
    const module = nodeProcess?.getBuiltinModule?.(name);
    if (!module)
        throw new TidingsError("files with tokens and certificates need Node.js 20.16 or newer");
    return module;
}
/** The origin of the page, in a browser. */
export function pageOrigin() {
    const { document, location } = globalThis;
    return document && location?.protocol.startsWith("http") ? location.origin : undefined;
}
