// Files with tokens and certificates, which other programs replace while a client runs.
import { builtin, variable } from "./environment.js";
import { TidingsError } from "./errors.js";

/**
 * Returns a function that calls `read`. A replacement of files may take several steps, between which they are unusable.
 * Then the function returns the previous value, or throws if there is none.
 */
export function lastGood<Value>(read: (previous: Value | undefined) => Value): () => Value {
  let value: Value | undefined;
  let warning = "";
  return () => {
    try {
      value = read(value);
      warning = "";
    } catch (error) {
      if (value === undefined) throw error;
      const { message } = error as Error;
      if (warning !== message) console.warn(`tidings: ${message}; continuing with the previous content`);
      warning = message;
    }
    return value;
  };
}

/** Returns a function that provides the token in `TIDINGS_TOKEN`, or in the file `TIDINGS_TOKEN_FILE`. */
export function tokenFromEnvironment(): () => string | undefined {
  return lastGood<string | undefined>((previous) => {
    const token = variable("TIDINGS_TOKEN");
    const path = variable("TIDINGS_TOKEN_FILE");
    if (token || !path) return token;
    const text = naming(`${path} of TIDINGS_TOKEN_FILE`, () => readText(path)).trim();
    if (!text && previous) throw new TidingsError(`${path} is empty`);
    return checkedToken(text, path);
  });
}

/** Rejects what a header cannot contain. The error of the platform would show the token. */
export function checkedToken(token: string, source: string): string {
  if (/^[!-~]*$/.test(token)) return token;
  throw new TidingsError(`${source} does not contain a token, which is one word of visible ASCII characters`);
}

/** Reads a file in UTF-8, without the byte order mark that some editors add. */
export function readText(path: string): string {
  const text = builtin("node:fs").readFileSync(path, "utf8");
  // The byte order mark of UTF-16 is two invalid bytes.
  if (text.startsWith("\ufffd\ufffd") && text.includes("\0")) throw new Error("it is in UTF-16: save it as UTF-8");
  return text.replace(/^\ufeff/, "");
}

/** Names the file in errors. */
export function naming<Value>(path: string, action: () => Value): Value {
  try {
    return action();
  } catch (error) {
    throw new TidingsError(`cannot use ${path}: ${(error as Error).message}`);
  }
}
