/** The parts of Node.js's modules that this package uses. */
interface Modules {
    "node:fs": {
        readFileSync(path: string, encoding: "utf8"): string;
        readdirSync(path: string): string[];
        statSync(path: string): {
            ino: number;
            size: number;
            ctimeMs: number;
            isDirectory(): boolean;
        };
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
/** An environment variable, unless it is empty. */
export declare function variable(name: string): string | undefined;
/** A module of Node.js. With `import`, bundlers could not build the package for browsers. */
export declare function builtin<Name extends keyof Modules>(name: Name): Modules[Name];
/** The origin of the page, in a browser. */
export declare function pageOrigin(): string | undefined;
export {};
