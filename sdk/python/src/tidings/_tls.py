"""Connections to agents at ``https://`` addresses."""

from __future__ import annotations

import contextlib
import http.client
import os
import pathlib
import ssl
from collections.abc import Iterator

from ._errors import Error
from ._files import LastGood, read_text


class Certificates:
    """Files in PEM. The default of each is an environment variable."""

    def __init__(self, ca_cert: str | None, client_cert: str | None, client_key: str | None) -> None:
        self._ca_cert = ca_cert or os.environ.get("TIDINGS_CACERT")
        self._ca_path = os.environ.get("TIDINGS_CAPATH")
        # A certificate and its key belong together, so a parameter replaces both variables.
        if not client_cert:
            client_cert = os.environ.get("TIDINGS_CLIENT_CERT")
            client_key = client_key or os.environ.get("TIDINGS_CLIENT_KEY")
        self._client_cert = client_cert
        self._client_key = client_key or None
        self._last: LastGood[tuple[object, ssl.SSLContext]] = LastGood()

    def context(self) -> ssl.SSLContext:
        """A context with the current content of the files."""
        return self._last.update(self._load_if_changed)[1]

    def _load_if_changed(self) -> tuple[object, ssl.SSLContext]:
        listed = []
        if self._ca_path:
            with _naming(self._ca_path):
                listed = sorted(str(file) for file in pathlib.Path(self._ca_path).iterdir() if file.is_file())
        versions = [_version(file) for file in (self._ca_cert, self._client_cert, self._client_key, *listed) if file]
        last = self._last.value
        return last if last and last[0] == versions else (versions, self._load(listed))

    def _load(self, listed: list[str]) -> ssl.SSLContext:
        if self._ca_cert or self._ca_path:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            if self._ca_cert:
                with _naming(self._ca_cert):
                    read_text(self._ca_cert)  # names UTF-16, unlike OpenSSL
                    context.load_verify_locations(self._ca_cert)
            # OpenSSL itself would ignore files whose names are not hashes.
            for file in listed:
                with _naming(file):
                    if b"-----BEGIN CERTIFICATE-----" in pathlib.Path(file).read_bytes():
                        context.load_verify_locations(file)
        else:
            context = ssl.create_default_context()
        if self._client_cert:
            with _naming(self._client_cert):
                read_text(self._client_cert)
                read_text(self._client_key or self._client_cert)
                context.load_cert_chain(self._client_cert, self._client_key)
        return context


def _version(file: str) -> tuple[int, int, int]:
    """Changes when the file is written or replaced."""
    with _naming(file):
        status = os.stat(file)
    return status.st_ino, status.st_size, status.st_ctime_ns


@contextlib.contextmanager
def _naming(path: str | pathlib.Path) -> Iterator[None]:
    """Name the file in the errors of OpenSSL, which do not."""
    try:
        yield
    except OSError as error:
        raise Error(f"cannot use {path}: {error}") from error


class TlsConnection(http.client.HTTPSConnection):
    """A connection that can expect another name in the agent's certificate than the host of its address."""

    def __init__(self, address: str, timeout: float, context: ssl.SSLContext, server_name: str | None) -> None:
        super().__init__(address, timeout=timeout, context=context)
        self._tls = context
        self._server_name = server_name

    def connect(self) -> None:
        http.client.HTTPConnection.connect(self)
        self.sock = self._tls.wrap_socket(self.sock, server_hostname=self._server_name or self.host)


def explain(error: Exception) -> str:
    """Describe a failed connection, and what to do about it if the reason is TLS."""
    problem = str(error) or repr(error)
    if isinstance(error, ssl.SSLCertVerificationError):
        # OpenSSL's X509_V_ERR_HOSTNAME_MISMATCH and X509_V_ERR_IP_ADDRESS_MISMATCH.
        if error.verify_code in (62, 64):
            return f"{problem}; use a name of the certificate in the address, or set TIDINGS_TLS_SERVER_NAME to it"
        return f"{problem}; set TIDINGS_CACERT to the file with the CA certificate of the cluster"
    if isinstance(error, ssl.SSLError) and error.reason in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE"):
        return f"{problem}; the agent does not use TLS: use http:// in its address"
    if isinstance(error, http.client.BadStatusLine) and not isinstance(error, http.client.RemoteDisconnected):
        return f"the response is not HTTP: {problem}; if the agent uses TLS, use https:// in its address"
    return problem
