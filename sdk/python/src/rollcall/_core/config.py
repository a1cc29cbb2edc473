"""Resolves a client's options and environment into endpoints and credentials."""

import ipaddress
import logging
import os
import re
import socket
import ssl
import sys
from os import PathLike
from pathlib import Path

import grpc

from ..errors import InvalidArgumentError
from ..model import ClientOptions, Endpoints
from . import limits

logger = logging.getLogger("rollcall")

type Metadata = tuple[tuple[str, str], ...]

_ENDPOINT = re.compile(r"(\[[0-9a-fA-F:.]+\]|[\w.-]+):([0-9]{1,5})", re.ASCII)


class Config:
    """The resolved options. Creating it checks them, and starts nothing."""

    def __init__(self, endpoints: Endpoints, options: ClientOptions) -> None:
        check_options("connect", options, ClientOptions.__optional_keys__)
        self.endpoints = _parse_endpoints(_find_endpoints() if endpoints is None else endpoints)
        self.timeout = options.get("timeout", limits.CALL_TIMEOUT)
        self._namespace = options.get("namespace", _read_variable("NAMESPACE"))
        if not re.fullmatch(r"[!-~]*", self._namespace):
            raise InvalidArgumentError(f"the namespace {self._namespace!r} is not a valid name")
        self._tls = _Tls(
            options.get("ca", _read_variable("CA")),
            options.get("cert", _read_variable("CERT")),
            options.get("key", _read_variable("KEY")),
        )
        default_token = "" if "token_file" in options else _read_variable("TOKEN")
        default_file = "" if "token" in options else _read_variable("TOKEN_FILE")
        self._token = _Token(
            options.get("token", default_token), options.get("token_file", default_file)
        )
        self._insecure = options.get("insecure", _read_variable("INSECURE") == "true")
        for endpoint in self.endpoints:
            if not self.can_use(endpoint):
                raise InvalidArgumentError(
                    f"refusing to send the token to {endpoint} in plaintext; set the members' CA "
                    "with ca or ROLLCALL_CA, or ROLLCALL_INSECURE=true only on a trusted network",
                    reason="PLAINTEXT_TOKEN",
                )

    def can_use(self, endpoint: str) -> bool:
        """Returns whether the endpoint is valid, and the token is safe on the way to it."""
        if not _ENDPOINT.fullmatch(endpoint):
            return False
        is_safe = self._tls.is_enabled or self._insecure or not self._token.is_configured
        return is_safe or _is_loopback(split_endpoint(endpoint)[0])

    def read_metadata(self, epoch: str = "") -> Metadata:
        """Returns the headers of a call, with the current token."""
        token = self._token.read()
        headers = {
            "authorization": token and f"Bearer {token}",
            "rollcall-namespace": self._namespace,
            "rollcall-cluster-epoch": epoch,
        }
        return tuple(header for header in headers.items() if header[1])

    def read_credentials(self) -> grpc.ChannelCredentials | None:
        """Returns the current certificates, or None without TLS."""
        return self._tls.read() if self._tls.is_enabled else None


class _Token:
    """A fixed token, or that of a file. No message contains it."""

    def __init__(self, token: str, file: str | PathLike[str]) -> None:
        self._file = Path(file).absolute() if file and not token.strip() else None
        self._is_failing = False
        try:
            self._token = self._parse(token if self._file is None else self._read_file(self._file))
        except (OSError, ValueError) as error:
            raise InvalidArgumentError(f"cannot use the token: {error}") from None
        self.is_configured = bool(self._token or self._file)

    def read(self) -> str:
        if self._file is None:
            return self._token
        try:
            token = self._parse(self._read_file(self._file))
            if self._token and not token:
                raise ValueError("the file is empty")
            self._token, self._is_failing = token, False
        except (OSError, ValueError) as error:
            if not self._is_failing:
                logger.warning("keeping the previous token; cannot read %s: %s", self._file, error)
            self._is_failing = True
        return self._token

    @staticmethod
    def _read_file(file: Path) -> str:
        return file.read_text("utf-8-sig", "replace")

    @staticmethod
    def _parse(text: str) -> str:
        if not re.fullmatch(r"[!-~]*", text.strip()):
            raise ValueError("it has a character that is not allowed in a token")
        return text.strip()


class _Tls:
    """The CA, certificate and key, which are read again for each connection."""

    def __init__(self, *sources: str | PathLike[str]) -> None:
        texts = [os.fspath(source) for source in sources]
        self.is_enabled = any(texts)
        if texts[0] == "default":
            texts[0] = ssl.get_default_verify_paths().cafile or ""
        # A daemon changes its working directory, so relative paths are resolved now.
        self._sources = [
            text if not text or "-----BEGIN" in text else Path(text).absolute() for text in texts
        ]
        try:
            self._pems = self._load()
        except (OSError, ValueError) as error:
            raise InvalidArgumentError(
                f"invalid TLS configuration (ca, cert, key or their variables): {error}",
                reason="INVALID_TLS_OPTIONS",
            ) from None

    def read(self) -> grpc.ChannelCredentials:
        try:
            self._pems = self._load()
        except (OSError, ValueError) as error:
            logger.warning("keeping the previous certificates; cannot load the new: %s", error)
        ca, cert, key = self._pems
        return grpc.ssl_channel_credentials(ca or None, key or None, cert or None)

    def _load(self) -> list[bytes]:
        if bool(self._sources[1]) != bool(self._sources[2]):
            raise ValueError("a certificate and its key must be set together")
        pems = [it.read_bytes() if isinstance(it, Path) else it.encode() for it in self._sources]
        for name, source, pem in zip(("ca", "cert", "key"), self._sources, pems, strict=True):
            if source and b"-----END" not in pem:
                raise ValueError(f"{name} is not complete PEM text")
        _, cert, key = self._sources
        if isinstance(cert, Path) and isinstance(key, Path):
            # This fails in the middle of a rotation, when only one of the two is new.
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(cert, key, password="")
        return pems


def format_label() -> str:
    """Describes this process as the other SDKs do. The members read the host from its end."""
    program = Path(sys.argv[0]).name if sys.argv else ""
    label = f"{program or 'python'} pid {os.getpid()} on {socket.gethostname()}"
    return label.encode(errors="replace")[-limits.LABEL_BYTES_MAX :].decode(errors="ignore")


def check_options(function: str, options: object, known: frozenset[str]) -> None:
    """Rejects misspelled keyword arguments, which `**options` would accept."""
    assert isinstance(options, dict)
    if unknown := options.keys() - known:
        raise TypeError(f"{function}() got an unexpected keyword argument {min(unknown)!r}")


def split_endpoint(endpoint: str) -> tuple[str, int]:
    host, _, port = endpoint.rpartition(":")
    return host.strip("[]"), int(port)


def _read_variable(name: str) -> str:
    return os.environ.get(f"ROLLCALL_{name}", "")


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host.lower() == "localhost"


def _parse_endpoints(given: Endpoints) -> list[str]:
    text = given if isinstance(given, str) else ",".join(given or ())
    endpoints = [part.strip() for part in text.split(",") if part.strip()]
    for endpoint in endpoints or [""]:
        match = _ENDPOINT.fullmatch(endpoint)
        if not match or not 0 < int(match[2]) < 65536:
            raise InvalidArgumentError(f"an endpoint must be HOST:PORT, got {endpoint!r}")
    return list(dict.fromkeys(endpoints))


def _find_endpoints() -> str:
    if endpoints := _read_variable("ENDPOINTS").strip():
        return endpoints
    start = Path.cwd()
    for directory in (start, *start.parents):
        file = directory / ".rollcall" / "endpoint"
        try:
            endpoints = file.read_text("utf-8", "replace").strip()
            if endpoints and _is_trusted(file) and _is_trusted(file.parent):
                return endpoints
        except OSError:
            continue
        if endpoints:
            logger.warning("ignored %s, which another user can write; set ROLLCALL_ENDPOINTS", file)
    return "127.0.0.1:8655"


def _is_trusted(path: Path) -> bool:
    """Returns whether only this user or root can write the path. A parent can be anyone's."""
    if sys.platform == "win32":
        return path.is_relative_to(Path.home()) or path.is_relative_to(Path.cwd())
    owners = {0, os.getuid() or int(os.environ.get("SUDO_UID", "0"))}
    return {path.stat().st_uid, path.lstat().st_uid} <= owners and not path.stat().st_mode & 0o022
