"""Compatibility checks with the kazoo client and its recipes. Usage: kazoo_client.py MEMBERS"""

import queue
import sys
import threading
from datetime import timedelta

from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import (
    BadVersionError,
    NoAuthError,
    NodeExistsError,
    NoNodeError,
    NotEmptyError,
    RolledBackError,
)
from kazoo.recipe.cache import TreeCache, TreeEvent
from kazoo.recipe.partitioner import SetPartitioner
from kazoo.recipe.queue import LockingQueue
from kazoo.retry import KazooRetry
from kazoo.security import make_digest_acl

from steps import PATIENCE_S, ask, fails, feature, same, say, step, until

MEMBERS = sys.argv[1]


def connect(timeout=10.0, **options):
    retry = KazooRetry(max_tries=-1, max_delay=0.5)
    opened = KazooClient(MEMBERS, timeout=timeout, connection_retry=retry, command_retry=retry, **options)
    opened.start()
    return opened


def next_of(events):
    return events.get(timeout=PATIENCE_S)


def in_thread(call, *args):
    """Runs the call in a thread and returns a function that waits for its result."""
    results = queue.Queue()
    threading.Thread(target=lambda: results.put(call(*args)), daemon=True).start()
    return lambda: next_of(results)


def operations():
    feature("basic operations")

    @step("a node is created, read, changed and deleted")
    def _():
        same("/basic/deep/node", one.create("/basic/deep/node", b"a", makepath=True))
        data, stat = one.get("/basic/deep/node")
        same((b"a", 0, 1), (data, stat.version, stat.data_length))
        same(1, one.set("/basic/deep/node", b"b", version=0).version)
        fails(BadVersionError, one.set, "/basic/deep/node", b"c", version=0)
        fails(NodeExistsError, one.create, "/basic")
        fails(NotEmptyError, one.delete, "/basic")
        one.delete("/basic", recursive=True)
        same(None, one.exists("/basic"))
        fails(NoNodeError, one.get, "/basic")

    @step("100 concurrent creates all succeed")
    def _():
        one.ensure_path("/many")
        created = [one.create_async(f"/many/{i}", b"") for i in range(100)]
        same([f"/many/{i}" for i in range(100)], [result.get(timeout=PATIENCE_S) for result in created])
        names, stat = one.get_children("/many", include_data=True)
        same((100, 100), (len(names), stat.numChildren))

    feature("ephemerals and sequences")

    @step("sequence numbers increase, and ephemeral nodes are deleted when their client closes")
    def _():
        other = connect()
        same("/seq/n-0000000000", other.create("/seq/n-", ephemeral=True, sequence=True, makepath=True))
        same("/seq/n-0000000001", other.create("/seq/n-", ephemeral=True, sequence=True))
        one.sync("/")
        same(other.client_id[0], one.exists("/seq/n-0000000001").owner_session_id)
        other.stop()
        one.sync("/")
        same([], one.get_children("/seq"))


def watches():
    feature("watches")

    @step("each watch fires exactly once")
    def _():
        events = queue.Queue()
        one.exists("/watched", watch=events.put)
        one.create("/watched")
        same(("CREATED", "/watched"), (next_of(events).type, "/watched"))
        one.get("/watched", watch=events.put)
        one.get_children("/watched", watch=events.put)
        one.set("/watched", b"x")
        one.create("/watched/child")
        one.set("/watched", b"y")
        same(["CHANGED", "CHILD"], [next_of(events).type, next_of(events).type])
        same(True, events.empty())


def transactions():
    feature("transactions")

    @step("a transaction applies all operations or none")
    def _():
        tx = one.transaction()
        tx.create("/tx", b"1")
        tx.check("/tx", 0)
        tx.set_data("/tx", b"2", version=0)
        created, checked, changed = tx.commit()
        same(("/tx", True, 1), (created, checked, changed.version))
        tx = one.transaction()
        tx.delete("/tx")
        tx.create("/no/parent")
        same([RolledBackError, NoNodeError], [type(result) for result in tx.commit()])
        same(b"2", one.get("/tx")[0])


def access_lists():
    feature("access lists")

    @step("a digest ACL allows its user and denies other clients")
    def _():
        acl = [make_digest_acl("carl", "secret", all=True)]
        one.create("/carls", b"private", acl=acl)
        fails(NoAuthError, one.get, "/carls")
        owner = connect(auth_data=[("digest", "carl:secret")])
        owner.sync("/")
        same(b"private", owner.get("/carls")[0])
        same(acl, owner.get_acls("/carls")[0])
        same(1, owner.set_acls("/carls", [make_digest_acl("carl", "other", read=True)]).aversion)
        owner.stop()


def locks():
    feature("locks")

    @step("a second client waits for a held lock, and both are listed as contenders")
    def _():
        first, second = one.Lock("/lock", "first"), two.Lock("/lock", "second")
        same(True, first.acquire())
        same(False, second.acquire(blocking=False))
        taken = in_thread(second.acquire)
        until("both contend", lambda: first.contenders() == ["first", "second"])
        first.release()
        same(True, taken())
        second.release()

    @step("read locks are shared and a write lock is exclusive")
    def _():
        first, second = one.ReadLock("/shared"), two.ReadLock("/shared")
        same((True, True), (first.acquire(timeout=PATIENCE_S), second.acquire(timeout=PATIENCE_S)))
        same(False, one.WriteLock("/shared").acquire(blocking=False))
        first.release()
        second.release()
        with one.WriteLock("/shared"):
            same(False, two.ReadLock("/shared").acquire(blocking=False))

    @step("a semaphore grants at most max_leases leases")
    def _():
        held = one.Semaphore("/places", max_leases=1)
        same(True, held.acquire())
        same(False, two.Semaphore("/places", max_leases=1).acquire(blocking=False))
        held.release()


def elections():
    feature("elections")

    @step("the second candidate becomes leader when the first finishes")
    def _():
        leaders, enough = queue.Queue(), threading.Event()

        def lead(name):
            leaders.put(name)
            enough.wait(PATIENCE_S)

        first = one.Election("/election", "first")
        second = two.Election("/election", "second")
        done = in_thread(first.run, lead, "first")
        same("first", next_of(leaders))
        later = in_thread(second.run, lead, "second")
        until("both participants have joined", lambda: first.contenders() == ["first", "second"])
        enough.set()
        same("second", next_of(leaders))
        done()
        later()


def barriers():
    feature("barriers")

    @step("a barrier blocks waiters until it is removed")
    def _():
        barrier = one.Barrier("/barrier")
        barrier.create()
        two.sync("/")
        passed = in_thread(two.Barrier("/barrier").wait, PATIENCE_S)
        barrier.remove()
        same(True, passed())

    @step("two clients enter and leave a double barrier together")
    def _():
        first, second = one.DoubleBarrier("/double", 2, "first"), two.DoubleBarrier("/double", 2, "second")

        def both(barrier):
            barrier.enter()
            barrier.leave()
            return barrier.participating

        passed = in_thread(both, second)
        same((False, False), (both(first), passed()))


def queues():
    feature("queues")

    @step("queue items are delivered by priority, each to one consumer")
    def _():
        items = one.Queue("/queue")
        items.put(b"late", 200)
        items.put(b"soon", 1)
        two.sync("/")
        others = two.Queue("/queue")
        same([b"soon", b"late", None], [others.get(), others.get(), others.get()])
        held = LockingQueue(one, "/held")
        held.put_all([b"a", b"b"])
        others = LockingQueue(two, "/held")
        same((b"a", b"b"), (held.get(PATIENCE_S), others.get(PATIENCE_S)))
        same((True, True), (held.consume(), others.consume()))


def counters():
    feature("counters")

    @step("a counter loses no concurrent increments")
    def _():
        def add(client):
            counter = client.Counter("/count")
            for _ in range(20):
                counter += 1
            return counter

        added = in_thread(add, two)
        add(one)
        added()
        one.sync("/")
        same(40, one.Counter("/count").value)


def caches():
    feature("caches")

    @step("DataWatch and ChildrenWatch fire on every change")
    def _():
        one.ensure_path("/recipe-watches")
        seen = queue.Queue()
        one.DataWatch("/recipe-watches", lambda data, stat: seen.put(data))
        same(b"", next_of(seen))
        for data in [b"1", b"2"]:
            two.set("/recipe-watches", data)
            same(data, next_of(seen))
        one.ChildrenWatch("/recipe-watches", lambda names: seen.put(sorted(names)))
        same([], next_of(seen))
        two.create("/recipe-watches/a")
        same(["a"], next_of(seen))
        two.create("/recipe-watches/b")
        same(["a", "b"], next_of(seen))
        two.delete("/recipe-watches/a")
        same(["b"], next_of(seen))

    @step("a TreeCache converges to the contents of the tree")
    def _():
        one.ensure_path("/cached/old/deep")
        cache, ready = TreeCache(one, "/cached"), threading.Event()
        cache.listen(lambda event: ready.set() if event.event_type == TreeEvent.INITIALIZED else None)
        cache.start()
        same(True, ready.wait(PATIENCE_S))
        for i in range(20):
            two.create(f"/cached/{i}", b"%d" % i)
        two.set("/cached/old/deep", b"changed")
        two.delete("/cached/7")
        until("all children", lambda: len(cache.get_children("/cached")) == 20)
        until("the data", lambda: cache.get_data("/cached/old/deep").data == b"changed")
        cache.close()


def groups():
    feature("groups")

    @step("a Party lists its members, a SetPartitioner divides a set, and a lease has one holder")
    def _():
        first, second = one.Party("/party", "first"), two.Party("/party", "second")
        first.join()
        second.join()
        until("both members have joined", lambda: sorted(first) == ["first", "second"])
        second.leave()
        until("one is left", lambda: list(first) == ["first"])
        parts = [
            SetPartitioner(client, "/parts", set="abcd", identifier=name, time_boundary=0.5)
            for client, name in ((one, "first"), (two, "second"))
        ]
        while not all(part.acquired for part in parts):
            for part in parts:
                if part.release:
                    part.release_set()
                else:
                    part.wait_for_acquire(0.1)
                same(False, part.failed)
        same(["a", "b", "c", "d"], sorted([*parts[0], *parts[1]]))
        for part in parts:
            part.finish()
        span = timedelta(minutes=1)
        same(True, bool(one.NonBlockingLease("/lease", span, identifier="first")))
        two.sync("/")
        same(False, bool(two.NonBlockingLease("/lease", span, identifier="second")))


def survives(path, fault):
    """Checks that session, watches and lock survive a fault. A second client writes while this one may be reconnecting."""
    session, seen, children = one.client_id[0], queue.Queue(), queue.Queue()
    one.create(path + "/own", ephemeral=True, makepath=True)
    one.DataWatch(path, lambda data, stat: seen.put(data))
    one.ChildrenWatch(path, lambda names: children.put(sorted(names)))
    lock = one.Lock(path + "/lock", "held")
    lock.acquire()
    same((b"", ["own"]), (next_of(seen), next_of(children)))
    ask(fault)
    two.retry(two.set, path, b"changed")
    two.retry(two.ensure_path, path + "/other")
    same(b"changed", next_of(seen))
    while next_of(children) != ["lock", "other", "own"]:
        pass
    same(session, one.client_id[0])
    same(session, one.retry(one.exists, path + "/own").owner_session_id)
    same(False, two.Lock(path + "/lock").acquire(blocking=False))
    lock.release()


def faults():
    feature("a member stopped")

    @step("the session, watches and lock continue on another member")
    def _():
        port = one._connection._socket.getpeername()[1]
        survives("/moves", f"kill {port}")

    ask("start all")
    feature("the leader killed")

    @step("the session, watches and lock survive a leader change")
    def _():
        survives("/leaderless", "kill leader")

    feature("expiry")

    @step("a client that pauses past its timeout is notified and opens a new session")
    def _():
        frozen, states = connect(timeout=3.0), queue.Queue()
        frozen.add_listener(states.put)
        frozen.create("/frozen", ephemeral=True)
        before = frozen.client_id[0]
        ask("freeze /frozen")
        while next_of(states) != KazooState.LOST:
            pass
        until("connected", lambda: frozen.state == KazooState.CONNECTED)
        same(False, before == frozen.client_id[0])
        same(None, frozen.exists("/frozen"))
        frozen.stop()


one = connect()
two = connect()
for part in (
    operations,
    watches,
    transactions,
    access_lists,
    locks,
    elections,
    barriers,
    queues,
    counters,
    caches,
    groups,
    faults,
):
    part()
one.stop()
two.stop()
say("end")
