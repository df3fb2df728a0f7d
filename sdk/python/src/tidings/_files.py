"""Files with tokens and certificates, which other programs replace while a client runs."""

from __future__ import annotations

import codecs
import logging
import os
import pathlib
from collections.abc import Callable
from typing import Generic, TypeVar

from ._errors import Error

_log = logging.getLogger("tidings")

_Value = TypeVar("_Value")


class LastGood(Generic[_Value]):
    """The latest usable content of files. A replacement may take several steps, between which they are unusable."""

    def __init__(self) -> None:
        self.value: _Value | None = None
        self._warning = ""

    def update(self, read: Callable[[], _Value]) -> _Value:
        """Read the files. If that fails, return the previous value, or raise the error if there is none."""
        try:
            value = self.value = read()
        except Error as error:
            if self.value is None:
                raise
            if self._warning != str(error):
                self._warning = str(error)
                _log.warning("%s; continuing with the previous content", error)
            return self.value
        self._warning = ""
        return value


class TokenFile:
    """The file in ``TIDINGS_TOKEN_FILE``."""

    def __init__(self) -> None:
        self._last: LastGood[str] = LastGood()

    def token(self) -> str | None:
        """Read the token."""
        path = os.environ.get("TIDINGS_TOKEN_FILE")
        return self._last.update(lambda: self._read(path)) if path else None

    def _read(self, path: str) -> str:
        try:
            token = read_text(path).strip()
        except OSError as error:
            raise Error(f"cannot read the token in TIDINGS_TOKEN_FILE: {error}") from error
        if not token and self._last.value:
            raise Error(f"{path} is empty")
        return checked_token(token, path)


def checked_token(token: str, source: str) -> str:
    """Reject what a header cannot contain. The error of the HTTP library would show the token."""
    if not all("!" <= letter <= "~" for letter in token):
        raise Error(f"{source} does not contain a token, which is one word of visible ASCII characters")
    return token


def read_text(path: str | pathlib.Path) -> str:
    """Read a file in UTF-8, without the byte order mark that some editors add."""
    content = pathlib.Path(path).read_bytes()
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        raise Error(f"{path} is in UTF-16: save it as UTF-8")
    return content.decode("utf-8-sig", "replace")
