/**
 * Tests unary calls: which member is tried next, which calls may be retried, and which outcome a
 * failure reports.
 */
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { AdminRpc } from '../../../src/client/admin/admin-rpc.js';
import type { UnaryCallOptions } from '../../../src/client/core/channel.js';
import { type UnaryCall, UnaryCalls } from '../../../src/client/core/unary-calls.js';
import { RollcallError } from '../../../src/common/model/errors.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import {
  A,
  B,
  captureError,
  countListeners,
  setUp,
} from '../../support/client/connection-setup.js';
import { hangUntilTimeout } from '../../support/client/hung-call.js';
import { firstChoice, settle } from '../../support/client/test-time.js';
import {
  advanceUntilSettled,
  useVirtualTimers,
  virtualTime,
} from '../../support/time/virtual-timers.js';

beforeEach(useVirtualTimers);

const METHOD = services.Tree.SetQuota;
type Kind = UnaryCall<unknown, unknown>['kind'];

async function setUpCalls() {
  const { cluster, links, time: linksTime } = setUp();
  onTestFinished(() => links.close());
  links.getActiveChannel();
  await settle();
  for (const member of cluster.members.values()) member.unaryCalls.length = 0;
  const deps = { clientState: links, time: virtualTime, random: firstChoice, open: cluster.open };
  const calls = new UnaryCalls({ ...deps, timeoutMs: 2_000, failFast: true });
  const startCall = (kind: Kind, options = {}) =>
    calls.send({ method: METHOD, request: {}, kind, memberMsMax: 30 }, options);
  const callAndSettle = (kind: Kind, options = {}) => advanceUntilSettled(startCall(kind, options));
  const setHandler = (
    endpoint: string,
    handler: (request: unknown, options: UnaryCallOptions) => unknown,
  ): void => {
    cluster.member(endpoint).unaryHandlers.set(METHOD.path, handler);
  };
  const getRequestCounts = () =>
    [A, B].map((memberEndpoint) => cluster.member(memberEndpoint).unaryCalls.length);
  const adminRpc = new AdminRpc({ ...deps, timeoutMs: 60_000, failFast: true });
  return { cluster, linksTime, adminRpc, startCall, callAndSettle, setHandler, getRequestCounts };
}

function failWith(
  code: 'UNAVAILABLE' | 'DENIED' | 'NO_QUORUM' | 'UNAUTHENTICATED',
  outcome: 'not-applied' | 'unknown',
) {
  return (): never => {
    throw new RollcallError(code, 'injected error', { outcome });
  };
}

test('a repeatable write succeeds when every member takes longer than one attempt may', async () => {
  const { callAndSettle, setHandler } = await setUpCalls();
  const respondSlowly = async (_: unknown, { timeoutMs }: UnaryCallOptions) => {
    await new Promise<void>((resolve) => virtualTime.after(Math.min(timeoutMs, 50), resolve));
    if (timeoutMs < 50) throw new RollcallError('TIMEOUT', 'timed out', { outcome: 'unknown' });
    return { revision: 7 };
  };
  for (const endpoint of [A, B]) setHandler(endpoint, respondSlowly);
  expect(await callAndSettle('repeatable')).toMatchObject({ response: { revision: 7 } });
});

describe('1,000 admin reads at once, at a member that needs 10 ms for each', () => {
  async function startReads(options = {}) {
    const { adminRpc, setHandler, getRequestCounts } = await setUpCalls();
    let busyUntilMs = 0;
    const respondInTurn = async (_: unknown, { timeoutMs }: UnaryCallOptions) => {
      busyUntilMs = Math.max(busyUntilMs, virtualTime.nowMs()) + 10;
      const waitMs = busyUntilMs - virtualTime.nowMs();
      await new Promise<void>((resolve) => virtualTime.after(Math.min(timeoutMs, waitMs), resolve));
      if (timeoutMs < waitMs) throw new RollcallError('TIMEOUT', 'timed out');
      return METHOD.responseDeserialize(Buffer.alloc(0));
    };
    for (const endpoint of [A, B]) setHandler(endpoint, respondInTurn);
    const read = () => adminRpc.read(METHOD, {}, options);
    const codes = await advanceUntilSettled(
      Promise.all(
        Array.from({ length: 1_000 }, () =>
          read().then(
            () => 'OK',
            ({ code }) => code,
          ),
        ),
      ),
    );
    return { codes: new Set(codes), read, getRequestCounts };
  }

  test('all succeed, and none is sent twice', async () => {
    const { codes, getRequestCounts } = await startReads();
    expect([codes, getRequestCounts()]).toEqual([new Set(['OK']), [1_000, 0]]);
  });

  test('those that wait past their deadline time out, and later reads succeed', async () => {
    const { codes, read } = await startReads({ timeoutMs: 1_000 });
    expect(codes).toEqual(new Set(['OK', 'TIMEOUT']));
    await expect(advanceUntilSettled(read())).resolves.toMatchObject({ revision: 0 });
  });
});

describe('a unary read', () => {
  test.each(['down', 'hung'])(
    'a unary read fails over to another member when the first is %s',
    async (state) => {
      const { cluster, callAndSettle, setHandler } = await setUpCalls();
      if (state === 'down') cluster.member(A).isDown = true;
      else cluster.member(A).isHung = true;
      setHandler(B, () => ({ revision: 7 }));
      expect(await callAndSettle('read')).toEqual({ response: { revision: 7 }, endpoint: B });
    },
  );

  test('a unary read that fails on every member has the outcome "not-applied"', async () => {
    const { callAndSettle, setHandler } = await setUpCalls();
    for (const endpoint of [A, B]) setHandler(endpoint, failWith('UNAVAILABLE', 'unknown'));
    expect(await captureError(callAndSettle('read'))).toMatchObject({
      code: 'UNAVAILABLE',
      outcome: 'not-applied',
    });
  });

  test('a unary read moves from a member without a quorum to one that has a quorum', async () => {
    const { linksTime, startCall, setHandler } = await setUpCalls();
    setHandler(A, failWith('NO_QUORUM', 'not-applied'));
    setHandler(B, () => ({ revision: 7 }));
    const call = startCall('read');
    await settle();
    await linksTime.advance(10);
    expect(await advanceUntilSettled(call)).toEqual({ response: { revision: 7 }, endpoint: B });
  });

  test('a unary read is retried on the same member until there is a quorum', async () => {
    const { cluster, linksTime, startCall, setHandler } = await setUpCalls();
    cluster.member(B).hasNoLeader = true;
    let attemptCount = 0;
    setHandler(A, () =>
      attemptCount++ < 2 ? failWith('NO_QUORUM', 'not-applied')() : { revision: 7 },
    );
    const call = startCall('read');
    await settle();
    await linksTime.advance(10);
    expect(await advanceUntilSettled(call)).toMatchObject({ endpoint: A });
    expect(attemptCount).toBe(3);
  });
});

describe('a unary write', () => {
  test('a non-idempotent write is not resent once it may have been applied', async () => {
    const { cluster, callAndSettle, setHandler } = await setUpCalls();
    for (const endpoint of [A, B]) setHandler(endpoint, failWith('UNAVAILABLE', 'unknown'));
    expect(await captureError(callAndSettle('once'))).toMatchObject({
      code: 'UNAVAILABLE',
      outcome: 'unknown',
    });
    expect(cluster.member(A).unaryCalls).toEqual([services.Cluster.Status.path, METHOD.path]);
    expect(cluster.member(B).unaryCalls).toEqual([]);
  });

  test('a non-idempotent write is not sent to a hung member', async () => {
    const { cluster, linksTime, startCall, callAndSettle, setHandler } = await setUpCalls();
    cluster.member(A).isHung = true;
    setHandler(B, () => ({ revision: 7 }));
    const error = await captureError(callAndSettle('once', { timeoutMs: 40 }));
    expect(error).toMatchObject({ code: 'TIMEOUT', outcome: 'not-applied' });
    const [result] = await Promise.all([startCall('once'), linksTime.advance(500)]);
    expect(result.endpoint).toBe(B);
    expect(cluster.member(A).unaryCalls).toEqual([services.Cluster.Status.path]);
  });

  test('a non-idempotent write is resent to another member if it certainly was not applied', async () => {
    const { callAndSettle, setHandler } = await setUpCalls();
    setHandler(A, failWith('UNAVAILABLE', 'not-applied'));
    setHandler(B, () => ({ revision: 7 }));
    expect(await callAndSettle('once')).toMatchObject({ endpoint: B });
  });

  test('an idempotent write is resent, and keeps the outcome "unknown" even if the retry is denied', async () => {
    const { callAndSettle, setHandler, getRequestCounts } = await setUpCalls();
    setHandler(A, failWith('UNAVAILABLE', 'unknown'));
    setHandler(B, failWith('DENIED', 'not-applied'));
    expect(await captureError(callAndSettle('repeatable'))).toMatchObject({
      code: 'DENIED',
      outcome: 'unknown',
    });
    expect(getRequestCounts()).toEqual([1, 1]);
  });

  test('a write that is aborted in flight has the outcome "unknown"', async () => {
    const { setHandler, startCall } = await setUpCalls();
    setHandler(A, (_, options) => hangUntilTimeout(options));
    const controller = new AbortController();
    const listeners = countListeners(controller.signal);
    const pendingCall = captureError(startCall('once', { signal: controller.signal }));
    await vi.advanceTimersByTimeAsync(5);
    controller.abort();
    expect(await pendingCall).toMatchObject({ code: 'ABORTED', outcome: 'unknown' });
    expect(listeners()).toBe(0);
  });
});

test('a unary call fails with TIMEOUT at its deadline when all members hang', async () => {
  const { setHandler, callAndSettle } = await setUpCalls();
  for (const endpoint of [A, B]) setHandler(endpoint, (_, options) => hangUntilTimeout(options));
  const error = await captureError(callAndSettle('once', { timeoutMs: 40 }));
  expect(error).toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' });
});

test('when the deadline interrupts a retry, the call reports the earlier NO_QUORUM error and the client does not switch members', async () => {
  const { cluster, callAndSettle, setHandler, getRequestCounts } = await setUpCalls();
  setHandler(A, () => {
    cluster.member(A).isHung = true;
    return failWith('NO_QUORUM', 'not-applied')();
  });
  expect(await captureError(callAndSettle('read', { timeoutMs: 25 }))).toMatchObject({
    code: 'NO_QUORUM',
  });
  cluster.member(A).isHung = false;
  setHandler(A, () => ({ revision: 7 }));
  expect(await callAndSettle('read')).toMatchObject({ endpoint: A });
  expect(getRequestCounts()[1]).toBe(0);
});

test('a client fails over from a hung member even when every call has a very short deadline', async () => {
  const { cluster, callAndSettle, setHandler } = await setUpCalls();
  cluster.member(A).isHung = true;
  setHandler(B, () => ({ revision: 7 }));
  expect(await captureError(callAndSettle('read', { timeoutMs: 10 }))).toMatchObject({
    code: 'TIMEOUT',
  });
  const deadlineMs = virtualTime.nowMs() + 5_000;
  let response: unknown;
  while (response === undefined && virtualTime.nowMs() < deadlineMs) {
    await vi.advanceTimersByTimeAsync(50);
    response = await callAndSettle('read', { timeoutMs: 10 }).catch(() => undefined);
  }
  expect(response).toMatchObject({ endpoint: B });
});

test('a call reports UNAUTHENTICATED from one member rather than the timeout of another', async () => {
  const { cluster, callAndSettle, setHandler } = await setUpCalls();
  setHandler(A, failWith('UNAUTHENTICATED', 'not-applied'));
  cluster.member(B).isHung = true;
  const error = await captureError(callAndSettle('read', { timeoutMs: 40 }));
  expect(error).toMatchObject({ code: 'UNAUTHENTICATED', outcome: 'not-applied' });
});

test('a call reports UNAUTHENTICATED even when the members close the connection after rejecting it', async () => {
  const { cluster, links } = setUp();
  onTestFinished(() => links.close());
  for (const member of cluster.members.values())
    member.unaryHandlers.set(services.Cluster.Members.path, () => {
      setImmediate(() => member.crash());
      return failWith('UNAUTHENTICATED', 'not-applied')();
    });
  const deps = { clientState: links, time: virtualTime, random: firstChoice, open: cluster.open };
  const calls = new UnaryCalls({ ...deps, timeoutMs: 2_000, failFast: true });
  const pendingCall = calls.send({ method: METHOD, request: {}, kind: 'read' });
  expect(await captureError(advanceUntilSettled(pendingCall))).toMatchObject({
    code: 'UNAUTHENTICATED',
  });
});

test.each([
  [[A], 'before'],
  [[A], 'after'],
  [[A, B], 'before'],
  [[A, B], 'after'],
])('with failFast, calls wait for %j if they pause %s connecting', async (endpoints, when) => {
  const { cluster, links, time, tree } = setUp({ endpoints, failFast: true });
  onTestFinished(() => links.close());
  const members = [...cluster.members.values()];
  for (const member of members) member.unaryHandlers.set(METHOD.path, () => ({}));
  if (when === 'after') await tree.set('/x', '');
  const pause = async (seconds: number, isHung: boolean) => {
    for (const member of members) member.isHung = isHung;
    for (let i = 0; i < 10 * seconds; i++) {
      await time.advance(100);
      await vi.advanceTimersByTimeAsync(100);
    }
  };
  const deps = { clientState: links, time, random: firstChoice, open: cluster.open };
  const calls = new UnaryCalls({ ...deps, timeoutMs: 300_000, failFast: true });
  const results: Promise<unknown>[] = [];
  for (let i = 0; i < 10; i++) {
    await pause(6, true);
    const read = calls.send({ method: METHOD, request: {}, kind: 'read' });
    for (const call of [read, tree.set('/x', '', { timeoutMs: 300_000 })])
      results.push(call.then(() => 'ok', String));
  }
  await pause(60, false);
  expect(new Set(await Promise.all(results))).toEqual(new Set(['ok']));
});

test('a call that waits a long time for a first member leaks no listeners', async () => {
  const { cluster, links, time } = setUp();
  const onWarning = vi.fn();
  process.on('warning', onWarning);
  onTestFinished(() => {
    process.off('warning', onWarning);
    links.close();
  });
  for (const member of cluster.members.values()) member.isDown = true;
  const deps = { clientState: links, time, random: firstChoice, open: cluster.open };
  const calls = new UnaryCalls({ ...deps, timeoutMs: 60_000, failFast: false });
  const pendingCall = captureError(calls.send({ method: METHOD, request: {}, kind: 'read' }));
  await time.advance(60_000);
  expect(await pendingCall).toMatchObject({ code: 'UNAVAILABLE' });
  expect(cluster.member(A).connections).toBeGreaterThan(10);
  expect(onWarning).not.toHaveBeenCalled();
});

test('a call with an invalid endpoint option is rejected with INVALID_ARGUMENT', async () => {
  const { callAndSettle } = await setUpCalls();
  expect(await captureError(callAndSettle('read', { endpoint: 'nowhere' }))).toMatchObject({
    code: 'INVALID_ARGUMENT',
  });
});
