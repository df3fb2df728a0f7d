// Certificates at `https://` addresses. The `fetch` of Node.js has no options for them.
import { builtin, variable } from "./environment.js";
import { TidingsError } from "./errors.js";
import { lastGood, naming, readText } from "./files.js";
/** How long an idle connection is reused. The agent closes it after 10 s, and a dead one must not be used for long. */
const IDLE_CONNECTION_MS_MAX = 5_000;
/** A `fetch` that uses these certificates, or `undefined` if there are none. */
export function fetchWithCertificates(options) {
    const caCert = options.caCert ?? variable("TIDINGS_CACERT");
    const caPath = variable("TIDINGS_CAPATH");
    // A certificate and its key belong together, so an option replaces both variables.
    const clientCert = options.clientCert ?? variable("TIDINGS_CLIENT_CERT");
    const clientKey = options.clientKey ?? (options.clientCert ? undefined : variable("TIDINGS_CLIENT_KEY"));
    const servername = options.serverName ?? variable("TIDINGS_TLS_SERVER_NAME");
    if (!caCert && !caPath && !clientCert && !clientKey && !servername)
        return undefined;
    if (clientKey && !clientCert)
        throw new TidingsError("the key of a client certificate is set, but not the certificate");
    const https = builtin("node:https");
    const current = lastGood((previous) => {
        const caFiles = [...(caCert ? [caCert] : []), ...(caPath ? filesOf(caPath) : [])];
        const versions = [...caFiles, clientCert, clientKey].map((file) => file && versionOf(file)).join();
        if (versions === previous?.versions)
            return previous;
        const ca = caCert || caPath ? authorities(caFiles, caCert ?? caPath) : undefined;
        const cert = clientCert && read(clientCert);
        const key = clientKey ? read(clientKey) : cert;
        const secureContext = naming("the certificates", () => builtin("node:tls").createSecureContext({ ca, cert, key }));
        const settings = { keepAlive: true, timeout: IDLE_CONNECTION_MS_MAX, secureContext };
        return { versions, agent: new https.Agent(servername ? { ...settings, servername } : settings) };
    });
    // Report unusable files now.
    current();
    return (url, { method = "GET", headers, body, signal } = {}) => new Promise((resolve, reject) => {
        const { agent } = current();
        const init = { agent, method, signal, headers: Object.fromEntries(new Headers(headers)) };
        const request = https.request(String(url), init, (response) => {
            const { statusCode: status, statusMessage: statusText } = response;
            resolve(new Response(streamOf(response), { status, statusText, headers: headersOf(response.rawHeaders) }));
        });
        request.on("error", (cause) => reject(new TypeError("fetch failed", { cause })));
        request.end(body);
    });
}
/** The contents of those files that have certificates. */
function authorities(files, name) {
    const found = files.map(read).filter((text) => text.includes("-----BEGIN CERTIFICATE-----"));
    if (found.length === 0)
        throw new TidingsError(`${name} contains no certificate in PEM`);
    return found;
}
function filesOf(directory) {
    const fs = builtin("node:fs");
    const paths = () => fs.readdirSync(directory).map((name) => `${directory}/${name}`);
    return naming(directory, () => paths().filter((path) => !fs.statSync(path).isDirectory()));
}
/** Changes when the file is written or replaced. */
function versionOf(path) {
    const { ino, size, ctimeMs } = naming(path, () => builtin("node:fs").statSync(path));
    return `${ino} ${size} ${ctimeMs}`;
}
function read(path) {
    const text = naming(path, () => readText(path));
    // Node.js would treat an empty certificate or key as none.
    return text || "\n";
}
function headersOf(raw) {
    const headers = new Headers();
    for (let at = 0; at < raw.length; at += 2)
        headers.append(raw[at], raw[at + 1]);
    return headers;
}
function streamOf(response) {
    const chunks = response[Symbol.asyncIterator]();
    return new ReadableStream({
        async pull(controller) {
            const { done, value } = await chunks.next();
            if (done)
                controller.close();
            else
                controller.enqueue(value);
        },
        async cancel() {
            await chunks.return?.();
        },
    });
}
