"""The httpx transport and the balancer. The conformance suite has splits, TLS and reports."""

import collections
import contextlib
import dataclasses
import threading

import httpx
import pytest
from support import eventually, reserve_closed_port, serve

import rollcall
from rollcall._core.balancer import Balancer
from rollcall._core.discovery import parse_instance
from rollcall._core.overdue import OverdueDetector
from rollcall._core.reports import Reporter
from rollcall.v1 import catalog_pb2


@pytest.fixture
def start(client, name):
    """Registers a server for each function, or a closed port for None. Returns an httpx client."""
    with contextlib.ExitStack() as stack:

        def start(*functions, **options):
            for respond in functions:
                port = stack.enter_context(serve(respond) if respond else reserve_closed_port())
                client.register(name, port=port, **options)
            transport = client.discover(name).ready(len(functions)).transport()
            http = httpx.Client(transport=transport, base_url=f"http://{name}.rollcall")
            return stack.enter_context(http)

        yield start


def echo(request):
    return 200, {}, request.path


def test_a_post_is_repeated_only_if_it_was_not_sent_or_is_marked_idempotent(start):
    received = []
    http = start(None, received.append, received.append)
    with pytest.raises(httpx.RemoteProtocolError):
        http.post("/", content="x")
    assert len(received) == 1
    with pytest.raises(httpx.TransportError):
        http.post("/", content="x", extensions={"rollcall_idempotent": True})
    assert len(received) == 3


def test_a_service_without_instances_raises_an_error_of_httpx(start):
    with pytest.raises(httpx.ConnectError) as error:
        start().get("/")
    assert isinstance(error.value.__cause__, rollcall.NoInstanceError)


def test_a_request_leaves_neither_the_service_nor_its_base_path(start):
    http = start(echo, base_path="/shop")
    assert http.get("/a/../../b").text == "/shop/b"
    for url in ("http://other.invalid/", "/%2e%2e/admin", "/a/..%2fadmin"):
        with pytest.raises(rollcall.InvalidArgumentError):
            http.get(url)


def test_a_redirect_to_the_instance_is_balanced_again(start):
    def respond(request):
        if request.path == "/shop/old":
            return 307, {"location": f"http://{request.headers['host']}/shop/new?a=1"}, ""
        return echo(request)

    response = start(respond, base_path="/shop").get("/old", follow_redirects=True)
    assert (response.url.raw_path, response.text) == (b"/new?a=1", "/shop/new?a=1")


def test_a_relative_location_stays_relative(start):
    http = start(lambda _: (302, {"location": "/shop/login?a=1"}, ""), base_path="/shop")
    assert http.get("/").headers["location"] == "/login?a=1"


def test_a_redirect_to_another_host_is_followed_without_the_credentials(start):
    with serve(lambda request: (200, {}, str(request.headers["authorization"]))) as port:
        http = start(lambda _: (302, {"location": f"http://127.0.0.1:{port}/"}, ""))
        assert http.get("/", auth=("a", "b"), follow_redirects=True).text == "None"


def test_the_connection_to_an_instance_that_has_left_is_closed(client, name, start):
    connections = []

    def respond(request):
        connections.append(request.connection)
        return echo(request)

    with serve(respond) as port, client.register(name, port=port):
        http = start()
        eventually(lambda: http.get("/"))
    start(echo)

    def is_closed():
        # The view of `http` can still be empty.
        with contextlib.suppress(httpx.ConnectError):
            return http.get("/") and connections[0].fileno() == -1

    eventually(is_closed)


def test_threads_share_a_transport(start):
    http, results = start(echo, echo), []

    def call(number):
        results.extend(http.get(f"/{number}").text == f"/{number}" for _ in range(20))

    threads = [threading.Thread(target=call, args=[number]) for number in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert results == [True] * 160


def create_balancer(**weights):
    balancer = Balancer("web", Reporter(), OverdueDetector(lambda _: None))
    for name, weight in weights.items():
        instance = parse_instance(catalog_pb2.Instance(id=name, weight=weight))
        balancer.set(name, dataclasses.replace(instance, state="UP"))
    return balancer


def count_picks(balancer, count):
    picks = collections.Counter()
    for _ in range(count):
        call = balancer.start_call(None, "")
        call.end("success")
        picks[call.instance.id] += 1
    return picks


def test_picks_follow_the_weights_after_changes():
    balancer = create_balancer(a=100, gone=128, b=65, c=835, idle=0)
    count_picks(balancer, 1)
    balancer.set("gone", None)
    expected = {"a": 2000, "b": 1300, "c": 16700}
    assert count_picks(balancer, 20_000) == pytest.approx(expected, abs=400)


def test_an_instance_with_a_hanging_call_gets_no_other():
    balancer = create_balancer(a=100, b=100)
    hanging = balancer.start_call(None, "")
    assert hanging.instance.id not in count_picks(balancer, 100)


def test_a_shared_penalty_needs_three_instances():
    balancer = create_balancer(a=100, b=100, c=100)
    balancer.penalized = {"a"}
    assert "a" not in count_picks(balancer, 1000)
    balancer.set("c", None)
    assert count_picks(balancer, 1000)["a"] > 400


@pytest.mark.parametrize(
    ("responses", "latency", "limit"), [(4, 0.001, 60), (5, 0.001, 0.25), (5, 0.4375, 0.875)]
)
def test_a_wait_is_reported_once_when_it_is_overdue(responses, latency, limit):
    now, timers, reports = 0, [], []
    detector = OverdueDetector(lambda delay: timers.append(now + delay), lambda: now)
    for _ in range(responses):
        detector.add_response(latency)
    detector.start_wait("hung")
    detector.start_wait("healthy")
    now = 0.125
    detector.start_wait("hung")
    detector.end_wait("healthy")
    while timers:
        (now,), timers[:] = timers, []
        reports += [(instance_id, now) for instance_id in detector.check()]
    assert reports == [("hung", limit)]
