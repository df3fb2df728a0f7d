/**
 * Returns a function that calls `read`. A replacement of files may take several steps, between which they are unusable.
 * Then the function returns the previous value, or throws if there is none.
 */
export declare function lastGood<Value>(read: (previous: Value | undefined) => Value): () => Value;
/** Returns a function that provides the token in `TIDINGS_TOKEN`, or in the file `TIDINGS_TOKEN_FILE`. */
export declare function tokenFromEnvironment(): () => string | undefined;
/** Rejects what a header cannot contain. The error of the platform would show the token. */
export declare function checkedToken(token: string, source: string): string;
/** Reads a file in UTF-8, without the byte order mark that some editors add. */
export declare function readText(path: string): string;
/** Names the file in errors. */
export declare function naming<Value>(path: string, action: () => Value): Value;
