/**
 * Files with certificates, in PEM, which are read again when they change. Only Node.js can use them; browsers have
 * settings of their own.
 */
export interface TlsOptions {
    /**
     * File with the CA certificates to trust. Default: the environment variables `TIDINGS_CACERT` and `TIDINGS_CAPATH` (a
     * directory), or the certificates that Node.js trusts.
     */
    caCert?: string;
    /** File with the certificate that authenticates the client. Default: the environment variable `TIDINGS_CLIENT_CERT`. */
    clientCert?: string;
    /**
     * File with the private key of `clientCert`, unless the same file contains it. Default: the environment variable
     * `TIDINGS_CLIENT_KEY`.
     */
    clientKey?: string;
    /**
     * Name in the certificates of the agents, if it is not the host of their addresses. Default: the environment variable
     * `TIDINGS_TLS_SERVER_NAME`.
     */
    serverName?: string;
}
/** A `fetch` that uses these certificates, or `undefined` if there are none. */
export declare function fetchWithCertificates(options: TlsOptions): typeof fetch | undefined;
