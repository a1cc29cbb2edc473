/**
 * Tests unary calls: which member is tried next, which calls may be retried, and which outcome a
 * failure reports.
 */
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { type UnaryCall, UnaryCalls } from '../../../src/client/core/unary.js';
import { RollcallError } from '../../../src/model/errors.js';
import { services } from '../../../src/rpc/definitions.js';
import {
  A,
  B,
  captureError,
  countListeners,
  setUp,
} from '../../support/client/connection-setup.js';
import { firstChoice, settle } from '../../support/client/test-time.js';
import {
  advanceUntilSettled,
  useVirtualTimers,
  virtualTime,
} from '../../support/virtual-timers.js';

beforeEach(useVirtualTimers);

const METHOD = services.Tree.SetQuota;
type Kind = UnaryCall<unknown, unknown>['kind'];

async function setUpCalls() {
  const { cluster, links } = setUp();
  onTestFinished(() => links.close());
  links.getActiveChannel();
  await settle();
  for (const member of cluster.members.values()) member.unaryCalls.length = 0;
  const terms = { clientState: links, time: virtualTime, random: firstChoice, open: cluster.open };
  const calls = new UnaryCalls({ ...terms, timeoutMs: 2_000, failFast: true });
  const start = (kind: Kind, options = {}) =>
    calls.send({ method: METHOD, request: {}, kind, memberMsMax: 30 }, options);
  const ask = (kind: Kind, options = {}) => advanceUntilSettled(start(kind, options));
  const answers = (endpoint: string, answer: () => unknown): void => {
    cluster.member(endpoint).unaryHandlers.set(METHOD.path, answer);
  };
  const asked = () => [A, B].map((each) => cluster.member(each).unaryCalls.length);
  return { cluster, start, ask, answers, asked };
}

function fails(
  code: 'UNAVAILABLE' | 'DENIED' | 'NO_QUORUM' | 'UNAUTHENTICATED',
  outcome: 'not-applied' | 'unknown',
) {
  return (): never => {
    throw new RollcallError(code, 'as told', { outcome });
  };
}

describe('a read', () => {
  test.each(['down', 'hung'])('goes to another member when the first is %s', async (state) => {
    const { cluster, ask, answers } = await setUpCalls();
    if (state === 'down') cluster.member(A).isDown = true;
    else cluster.member(A).isHung = true;
    answers(B, () => ({ revision: 7 }));
    expect(await ask('read')).toEqual({ response: { revision: 7 }, endpoint: B });
  });

  test('that fails everywhere was certainly without effect', async () => {
    const { ask, answers } = await setUpCalls();
    for (const endpoint of [A, B]) answers(endpoint, fails('UNAVAILABLE', 'unknown'));
    expect(await captureError(ask('read'))).toMatchObject({
      code: 'UNAVAILABLE',
      outcome: 'not-applied',
    });
  });

  test('waits for a quorum, and asks again', async () => {
    const { ask, answers, asked } = await setUpCalls();
    let times = 0;
    answers(A, () => (times++ < 2 ? fails('NO_QUORUM', 'not-applied')() : { revision: 7 }));
    expect(await ask('read')).toMatchObject({ endpoint: A });
    expect(asked()).toEqual([3, 0]);
  });
});

describe('an act', () => {
  test('that is not to be done twice is not sent again once it may have been applied', async () => {
    const { ask, answers, asked } = await setUpCalls();
    for (const endpoint of [A, B]) answers(endpoint, fails('UNAVAILABLE', 'unknown'));
    expect(await captureError(ask('once'))).toMatchObject({
      code: 'UNAVAILABLE',
      outcome: 'unknown',
    });
    expect(asked()).toEqual([1, 0]);
  });

  test('that certainly was not applied is sent again, whatever it is', async () => {
    const { ask, answers } = await setUpCalls();
    answers(A, fails('UNAVAILABLE', 'not-applied'));
    answers(B, () => ({ revision: 7 }));
    expect(await ask('once')).toMatchObject({ endpoint: B });
  });

  test('that may be done twice is, and what the first did is not undone by a later refusal', async () => {
    const { ask, answers, asked } = await setUpCalls();
    answers(A, fails('UNAVAILABLE', 'unknown'));
    answers(B, fails('DENIED', 'not-applied'));
    expect(await captureError(ask('repeatable'))).toMatchObject({
      code: 'DENIED',
      outcome: 'unknown',
    });
    expect(asked()).toEqual([1, 1]);
  });

  test('that its caller aborts under way says that it is not known', async () => {
    const { cluster, start } = await setUpCalls();
    cluster.member(A).isHung = true;
    const controller = new AbortController();
    const listeners = countListeners(controller.signal);
    const asking = captureError(start('once', { signal: controller.signal }));
    await vi.advanceTimersByTimeAsync(5);
    controller.abort();
    expect(await asking).toMatchObject({ code: 'ABORTED', outcome: 'unknown' });
    expect(listeners()).toBe(0);
  });
});

test('a deadline that has come ends it, hung or not', async () => {
  const { cluster, ask } = await setUpCalls();
  for (const endpoint of [A, B]) cluster.member(endpoint).isHung = true;
  const error = await captureError(ask('once', { timeoutMs: 40 }));
  expect(error).toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' });
});

test('a member that had only the last moments of a call is not left for it, and what it said before is told', async () => {
  const { cluster, ask, answers, asked } = await setUpCalls();
  answers(A, () => {
    cluster.member(A).isHung = true;
    return fails('NO_QUORUM', 'not-applied')();
  });
  expect(await captureError(ask('read', { timeoutMs: 25 }))).toMatchObject({ code: 'NO_QUORUM' });
  cluster.member(A).isHung = false;
  answers(A, () => ({ revision: 7 }));
  expect(await ask('read')).toMatchObject({ endpoint: A });
  expect(asked()[1]).toBe(0);
});

test('a member that hangs is left, be the deadlines of the calls ever so short', async () => {
  const { cluster, ask, answers } = await setUpCalls();
  cluster.member(A).isHung = true;
  answers(B, () => ({ revision: 7 }));
  expect(await captureError(ask('read', { timeoutMs: 10 }))).toMatchObject({ code: 'TIMEOUT' });
  const deadlineMs = virtualTime.nowMs() + 5_000;
  let response: unknown;
  while (response === undefined && virtualTime.nowMs() < deadlineMs) {
    await vi.advanceTimersByTimeAsync(50);
    response = await ask('read', { timeoutMs: 10 }).catch(() => undefined);
  }
  expect(response).toMatchObject({ endpoint: B });
});

test('who was refused for his token is told so, though another member did not answer in time', async () => {
  const { cluster, ask, answers } = await setUpCalls();
  answers(A, fails('UNAUTHENTICATED', 'not-applied'));
  cluster.member(B).isHung = true;
  const error = await captureError(ask('read', { timeoutMs: 40 }));
  expect(error).toMatchObject({ code: 'UNAUTHENTICATED', outcome: 'not-applied' });
});

test('whom the members refuse, and whose connections they close then, reads why he was refused', async () => {
  const { cluster, links } = setUp();
  onTestFinished(() => links.close());
  for (const member of cluster.members.values())
    member.unaryHandlers.set(services.Cluster.Members.path, () => {
      setImmediate(() => member.crash());
      return fails('UNAUTHENTICATED', 'not-applied')();
    });
  const terms = { clientState: links, time: virtualTime, random: firstChoice, open: cluster.open };
  const calls = new UnaryCalls({ ...terms, timeoutMs: 2_000, failFast: true });
  const asking = calls.send({ method: METHOD, request: {}, kind: 'read' });
  expect(await captureError(advanceUntilSettled(asking))).toMatchObject({
    code: 'UNAUTHENTICATED',
  });
});

test('a call that waits long for a first member leaves no listeners behind', async () => {
  const { cluster, links, time } = setUp();
  const warned = vi.fn();
  process.on('warning', warned);
  onTestFinished(() => {
    process.off('warning', warned);
    links.close();
  });
  for (const member of cluster.members.values()) member.isDown = true;
  const terms = { clientState: links, time, random: firstChoice, open: cluster.open };
  const calls = new UnaryCalls({ ...terms, timeoutMs: 60_000, failFast: false });
  const asking = captureError(calls.send({ method: METHOD, request: {}, kind: 'read' }));
  await time.advance(60_000);
  expect(await asking).toMatchObject({ code: 'UNAVAILABLE' });
  expect(cluster.member(A).connections).toBeGreaterThan(10);
  expect(warned).not.toHaveBeenCalled();
});

test('an endpoint that is none is refused', async () => {
  const { ask } = await setUpCalls();
  expect(await captureError(ask('read', { endpoint: 'nowhere' }))).toMatchObject({
    code: 'INVALID_ARGUMENT',
  });
});
