"""httpx transports that balance requests over the instances of a service.

Each instance has a connection pool of its own, because the cost of a request in httpcore grows with
the connections of its pool.
"""

import re
import ssl
import threading
import time
from collections import OrderedDict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator

import httpx

from ..errors import InvalidArgumentError, NoInstanceError, RollcallError
from . import limits
from .balancer import Balancer, Call, Endpoint
from .reports import Outcome

_IDEMPOTENT_METHODS = frozenset(("GET", "HEAD", "OPTIONS", "PUT", "DELETE"))
_TLS_PROTOCOLS = ("https", "grpcs", "wss", "tls")
_UNSENT_ERRORS = (httpx.ConnectError, httpx.ConnectTimeout)
_BROKEN_ERRORS = (httpx.ReadError, httpx.WriteError, httpx.RemoteProtocolError)
_FAILURES = (httpx.NetworkError, httpx.TimeoutException, httpx.RemoteProtocolError)
# Some servers decode slashes, or strip parameters, before they resolve a path.
_DOT_SEGMENT = re.compile(rb"[^?]*(?:[/\\]|%2f|%5c)(?:\.|%2e){2}(?:[/\\?;]|%2f|%5c|$)", re.I)
_LIMITS = httpx.Limits(
    max_connections=None,
    max_keepalive_connections=100,
    keepalive_expiry=limits.IDLE_CONNECTION_TIMEOUT,
)


class _Pool[T]:
    """The connections to one instance, and the parts of its URL."""

    def __init__(self, endpoint: Endpoint, port_name: str, transport: T) -> None:
        instance = endpoint.instance
        self.transport = transport
        self.url = httpx.URL(
            scheme="https" if instance.protocol in _TLS_PROTOCOLS else "http",
            host=instance.address,
            port=instance.ports[port_name] if port_name else instance.port,
        )
        self.host = self.url.netloc.decode()
        base = instance.base_path.strip("/")
        self.base = httpx.URL(path=f"/{base}").raw_path if base else b""
        self.used_at = 0.0


class _Router[T]:
    """The part of a transport that does no I/O."""

    def __init__(
        self, service: str, port_name: str, verify: ssl.SSLContext | bool, create: Callable[..., T]
    ) -> None:
        self._service = service
        self._hosts = (service.lower(), f"{service.lower()}.rollcall")
        self._port_name = port_name
        context = httpx.create_ssl_context(verify)
        self._create: Callable[[], T] = lambda: create(verify=context, limits=_LIMITS)
        self.direct = self._create()
        """Follows the redirects that lead away from the service."""
        self._balancer: Balancer | None = None
        self._lock = threading.Lock()
        self._pools: OrderedDict[Endpoint, _Pool[T]] = OrderedDict()
        self._sweep_at = 0.0

    def is_foreign_redirect(self, request: httpx.Request) -> bool:
        return "rollcall_redirected" in request.extensions and request.url.host not in self._hosts

    def start(
        self, balancer: Balancer, request: httpx.Request, tried: list[Endpoint]
    ) -> tuple[Call, _Pool[T]]:
        # The request may carry credentials that are meant for another host.
        if request.url.raw_host.decode() not in self._hosts:
            raise InvalidArgumentError(
                f"cannot call {request.url.host} with the transport of {self._service}: use "
                f"http://{self._service}.rollcall, and a separate client for other hosts"
            )
        if balancer is not self._balancer:
            self._adopt(balancer)
        call = balancer.start_call(request.extensions.get("rollcall_key"), self._port_name, tried)
        try:
            with self._lock:
                pool = self._pools.get(call.endpoint)
                if pool is None:
                    pool = _Pool(call.endpoint, self._port_name, self._create())
                    self._pools[call.endpoint] = pool
                self._pools.move_to_end(call.endpoint)
                pool.used_at = time.monotonic()
        except BaseException:
            call.end("failure")
            raise
        return call, pool

    def _adopt(self, balancer: Balancer) -> None:
        # A second balancer means a fork. The pools and their sockets belong to the parent.
        if self._balancer not in (None, balancer):
            self._lock, self._pools = threading.Lock(), OrderedDict()
            self.direct = self._create()
        self._balancer = balancer

    def rewrite(self, request: httpx.Request, pool: _Pool[T]) -> httpx.Request:
        path = request.url.raw_path
        if pool.base and _DOT_SEGMENT.match(path):
            raise InvalidArgumentError(f"the path {path!r} could leave the instance's base path")
        # The extension `target` saves building a URL, which would cost more than all the rest.
        result = httpx.Request(
            request.method,
            pool.url,
            headers=request.headers,
            stream=request.stream,
            extensions=request.extensions,
        )
        if result.headers.get("host") == request.url.netloc.decode():
            result.headers["host"] = pool.host
        timeouts = request.extensions.get("timeout", {})
        connect = min(timeouts.get("connect") or limits.CONNECT_TIMEOUT, limits.CONNECT_TIMEOUT)
        result.extensions = {
            **request.extensions,
            "target": pool.base + path,
            "timeout": {**timeouts, "connect": connect},
        }
        return result

    def take_unused(self, *, is_closing: bool = False) -> list[T]:
        """Removes the pools of instances that have left or have been idle, for closing."""
        now = time.monotonic()
        if now < self._sweep_at and len(self._pools) <= limits.IDLE_POOLS_MAX and not is_closing:
            return []
        with self._lock:
            self._sweep_at = now + 0.25
            excess = len(self._pools) - limits.IDLE_POOLS_MAX * 3 // 4
            cutoff = now - limits.IDLE_CONNECTION_TIMEOUT
            unused = [
                endpoint
                for index, (endpoint, pool) in enumerate(self._pools.items())
                if is_closing
                or (
                    not endpoint.calls
                    and (index < excess or pool.used_at < cutoff or not endpoint.is_listed)
                )
            ]
            return [self._pools.pop(endpoint).transport for endpoint in unused]


class _Attempts:
    """The failed attempts of one request."""

    def __init__(self, request: httpx.Request) -> None:
        self._request = request
        self.tried: list[Endpoint] = []
        self.last_error: BaseException | None = None
        self._sent = 0

    def should_retry(self, call: Call, error: BaseException) -> bool:
        call.end("failure" if isinstance(error, _FAILURES) else "cancelled")
        self.tried.append(call.endpoint)
        self.last_error = error
        if len(self.tried) >= limits.UNSENT_ATTEMPTS_MAX:
            return False
        if isinstance(error, _UNSENT_ERRORS):
            return True
        self._sent += 1
        request = self._request
        return (
            isinstance(error, _BROKEN_ERRORS)
            and self._sent < limits.SENT_ATTEMPTS_MAX
            and request.extensions.get("rollcall_idempotent", request.method in _IDEMPOTENT_METHODS)
            and isinstance(request.stream, httpx.ByteStream)
        )


class _Body(httpx.SyncByteStream, httpx.AsyncByteStream):
    """A response body, whose call stays active until it is closed."""

    def __init__(self, response: httpx.Response, call: Call) -> None:
        self._stream = response.stream
        self._call = call
        status = response.status_code
        self._outcome: Outcome = (
            "failure" if status >= 500 else "client_error" if status >= 400 else "success"
        )

    def __iter__(self) -> Iterator[bytes]:
        assert isinstance(self._stream, httpx.SyncByteStream)
        try:
            yield from self._stream
        except _FAILURES:
            self._call.end("failure")
            raise

    async def __aiter__(self) -> AsyncIterator[bytes]:
        assert isinstance(self._stream, httpx.AsyncByteStream)
        try:
            async for chunk in self._stream:
                yield chunk
        except _FAILURES:
            self._call.end("failure")
            raise

    def close(self) -> None:
        assert isinstance(self._stream, httpx.SyncByteStream)
        try:
            self._stream.close()
        finally:
            self._call.end(self._outcome)

    async def aclose(self) -> None:
        assert isinstance(self._stream, httpx.AsyncByteStream)
        try:
            await self._stream.aclose()
        finally:
            self._call.end(self._outcome)


def _adapt_response[T](
    response: httpx.Response, request: httpx.Request, call: Call, pool: _Pool[T]
) -> httpx.Response:
    call.mark_response()
    response.stream = _Body(response, call)
    if response.status_code in (201, 301, 302, 303, 307, 308) and "location" in response.headers:
        response.headers["location"] = _rewrite_location(
            response.headers["location"], request, pool
        )
    return response


def _rewrite_location[T](location: str, request: httpx.Request, pool: _Pool[T]) -> str:
    """Turns a location at the instance into one at the service, as a reverse proxy does."""
    try:
        target = pool.url.copy_with(raw_path=pool.base + request.url.raw_path).join(location)
        rest = target.raw_path.removeprefix(pool.base)
        is_own = (target.scheme, target.netloc) == (pool.url.scheme, pool.url.netloc)
        if not is_own or not target.raw_path.startswith(pool.base) or rest[:1] not in b"/?":
            # httpx passes the extensions on to the request that follows the redirect.
            request.extensions["rollcall_redirected"] = True
            return str(target)
        path = rest if rest.startswith(b"/") else b"/" + rest
        if not httpx.URL(location).host and not path.startswith(b"//"):
            return path.decode() + (f"#{target.fragment}" if target.fragment else "")
        return str(request.url.copy_with(raw_path=path, fragment=target.fragment or None))
    except httpx.InvalidURL:
        return location


def _to_httpx_error(error: RollcallError, attempts: _Attempts) -> BaseException:
    """Returns an error that the handlers for httpx catch. Its cause is the SDK's error."""
    if isinstance(error, NoInstanceError) and attempts.last_error:
        return attempts.last_error
    result = httpx.ConnectError(str(error))
    result.__cause__ = error
    return result


class Transport(httpx.BaseTransport):
    def __init__(
        self,
        service: str,
        get_balancer: Callable[[], Balancer],
        port_name: str,
        verify: ssl.SSLContext | bool,
    ) -> None:
        self._get_balancer = get_balancer
        self._router = _Router(service, port_name, verify, httpx.HTTPTransport)

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        if self._router.is_foreign_redirect(request):
            return self._router.direct.handle_request(request)
        attempts = _Attempts(request)
        while True:
            try:
                call, pool = self._router.start(self._get_balancer(), request, attempts.tried)
            except InvalidArgumentError:
                raise
            except RollcallError as error:
                failure = _to_httpx_error(error, attempts)
                raise failure from failure.__cause__
            try:
                for transport in self._router.take_unused():
                    transport.close()
                response = pool.transport.handle_request(self._router.rewrite(request, pool))
                return _adapt_response(response, request, call, pool)
            except BaseException as error:
                if not attempts.should_retry(call, error):
                    raise

    def close(self) -> None:
        for transport in (self._router.direct, *self._router.take_unused(is_closing=True)):
            transport.close()


class AsyncTransport(httpx.AsyncBaseTransport):
    def __init__(
        self,
        service: str,
        get_balancer: Callable[[], Awaitable[Balancer]],
        port_name: str,
        verify: ssl.SSLContext | bool,
    ) -> None:
        self._get_balancer = get_balancer
        self._router = _Router(service, port_name, verify, httpx.AsyncHTTPTransport)

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        if self._router.is_foreign_redirect(request):
            return await self._router.direct.handle_async_request(request)
        attempts = _Attempts(request)
        while True:
            try:
                call, pool = self._router.start(await self._get_balancer(), request, attempts.tried)
            except InvalidArgumentError:
                raise
            except RollcallError as error:
                failure = _to_httpx_error(error, attempts)
                raise failure from failure.__cause__
            try:
                for transport in self._router.take_unused():
                    await transport.aclose()
                rewritten = self._router.rewrite(request, pool)
                response = await pool.transport.handle_async_request(rewritten)
                return _adapt_response(response, request, call, pool)
            except BaseException as error:
                if not attempts.should_retry(call, error):
                    raise

    async def aclose(self) -> None:
        for transport in (self._router.direct, *self._router.take_unused(is_closing=True)):
            await transport.aclose()
