/**
 * Tests the SDK's calls to load-balanced instances (in-flight accounting, retries and deadlines).
 * Also tests the event buffer of a watch and the observable value type.
 */
import { getEventListeners } from 'node:events';
import { beforeEach, describe, expect, test } from 'vitest';
import type { WeightedEndpoint } from '../../../src/client/balancers/policy-interfaces.js';
import { EventBuffer } from '../../../src/client/core/event-buffer.js';
import { ObservableValue } from '../../../src/client/core/observable.js';
import { type CallOutcome, CountedPick } from '../../../src/client/discovery/load-balancer.js';
import { runWithRetries } from '../../../src/client/discovery/retrying-call.js';
import type { AcquireOptions } from '../../../src/client/index.js';
import { RollcallError } from '../../../src/common/model/errors.js';
import { TestTime } from '../../support/client/test-time.js';
import {
  advanceUntilSettled,
  useVirtualTimers,
  virtualTime,
} from '../../support/time/virtual-timers.js';

beforeEach(useVirtualTimers);

/**
 * Total number of attempts that one fake pool allows before it throws, like an exhausted retry
 * budget.
 */
const MAX_TOTAL_ATTEMPTS = 11;

function createFakePool(...ids: readonly string[]) {
  const picks = ids.map(
    (id) =>
      ({
        instance: { id, address: '127.0.0.1', port: 80, ports: { admin: 81 } },
        load: { active: 0 },
      }) as never as WeightedEndpoint,
  );
  const results: string[] = [];
  const deps = {
    nowMs: () => virtualTime.nowMs(),
    classifyAbort: () => 'cancelled' as const,
    onCallStarted: () => {},
    onCallEnded: ({ pick, result }: CallOutcome) =>
      void results.push(`${pick.instance.id} ${result}`),
  };
  const repeated: boolean[] = [];
  const acquire = (options: AcquireOptions, tried) => {
    if (repeated.push(options.repeated ?? false) > MAX_TOTAL_ATTEMPTS) throw new Error('spent');
    const pick = picks.find(({ instance }) => !tried.some(({ id }) => id === instance.id));
    if (pick === undefined) throw new RollcallError('NO_INSTANCE', 'none left');
    return new CountedPick(pick, deps);
  };
  const active = () => picks.map(({ load }) => load.active);
  return { acquire, maxAttempts: 3, time: virtualTime, results, active, repeated };
}

function connectionRefusedError(): Error {
  return Object.assign(new Error('fetch failed'), {
    cause: { code: 'ECONNREFUSED', address: '127.0.0.1', port: 80 },
  });
}

describe('SDK calls to a load-balanced instance', () => {
  test('a call counts as in flight until it ends, whether it succeeds or fails', async () => {
    const deps = createFakePool('a');
    const result = await runWithRetries(deps, async () => deps.active()[0]);
    expect([result, ...deps.active()]).toEqual([1, 0]);
    const failed = runWithRetries(deps, () => Promise.reject(new Error('no')));
    await expect(failed).rejects.toThrow('no');
    expect(deps.active()).toEqual([0]);
  });

  test('a call is retried on another instance when the connection is refused', async () => {
    const deps = createFakePool('a', 'b');
    const attempts: string[] = [];
    const call = runWithRetries(deps, async ({ id }, { attempt }) => {
      attempts.push(`${attempt}${id}`);
      throw connectionRefusedError();
    });
    await expect(call).rejects.toThrow('fetch failed');
    expect(attempts).toEqual(['1a', '2b']);
    expect(deps.results).toEqual(['a error', 'b error']);
    expect(deps.active()).toEqual([0, 0]);
  });

  test('a refused call is not retried on instances that share the refusing address and port', async () => {
    const listAtSameAddress = ({ id }: { readonly id: string }) =>
      id === 'c' ? [{ id }] : [{ id: 'a' }, { id: 'b' }];
    const attempts: string[] = [];
    const call = runWithRetries(
      { ...createFakePool('a', 'b', 'c'), listAtSameAddress },
      async ({ id }) => {
        attempts.push(id);
        throw connectionRefusedError();
      },
    );
    await expect(call).rejects.toThrow('fetch failed');
    expect(attempts).toEqual(['a', 'c']);
  });

  test('a refused call fails with the connection error when there is no other instance', async () => {
    const call = runWithRetries(createFakePool('a'), () =>
      Promise.reject(connectionRefusedError()),
    );
    await expect(call).rejects.toThrow('fetch failed');
  });

  test('a response that arrives while the calling process is paused past its timeout is used, and the instance is not marked as failed', async () => {
    const clock = new TestTime();
    const deps = { ...createFakePool('a', 'b'), time: clock };
    let resolveResponse = (_: string): void => undefined;
    const pendingResponse = new Promise<string>((resolve) => {
      resolveResponse = resolve;
    });
    const options = { timeoutMs: 3_000, attemptTimeoutMs: 500, idempotent: true };
    const call = runWithRetries(deps, () => pendingResponse, options);
    // Timers fire first after a stall; the pending response is read only afterwards.
    await clock.stall(5_000);
    resolveResponse('here');
    expect(await call).toBe('here');
    expect(deps.results).toEqual(['a ok']);
  });

  test('a call fails with TIMEOUT if it still has no response shortly after the calling process resumes from a pause', async () => {
    const clock = new TestTime();
    const deps = { ...createFakePool('a'), time: clock };
    const call = runWithRetries(deps, () => new Promise(() => undefined), { timeoutMs: 500 });
    const failed = expect(call).rejects.toMatchObject({ code: 'TIMEOUT' });
    await clock.stall(5_000);
    await clock.advance(100);
    await failed;
    expect(deps.results).toEqual(['a error']);
  });

  test('a refused call is tried on up to ten instances, since many may have crashed at once', async () => {
    const refuseFirst =
      (ids: string[], refusalCount: number) => async (instance: { readonly id: string }) => {
        ids.push(instance.id);
        if (ids.length <= refusalCount) throw connectionRefusedError();
        return instance.id;
      };
    const allIds = [...'abcdefghijklmnop'];
    const triedUntilSuccess: string[] = [];
    const respondingId = await runWithRetries(
      createFakePool(...allIds),
      refuseFirst(triedUntilSuccess, 7),
    );
    expect([triedUntilSuccess.length, triedUntilSuccess.at(-1)]).toEqual([8, respondingId]);
    const triedUntilLimit: string[] = [];
    await expect(
      runWithRetries(createFakePool(...allIds), refuseFirst(triedUntilLimit, 16)),
    ).rejects.toThrow('fetch failed');
    expect(triedUntilLimit).toHaveLength(10);
    const triedOnce: string[] = [];
    const deps = { ...createFakePool(...allIds), maxAttempts: 1 };
    await expect(runWithRetries(deps, refuseFirst(triedOnce, 16))).rejects.toThrow('fetch failed');
    expect(triedOnce).toHaveLength(1);
  });

  test('a non-idempotent call is not retried after a connection reset', async () => {
    let calls = 0;
    const call = runWithRetries(createFakePool('a', 'b'), async () => {
      calls++;
      throw Object.assign(new Error('reset'), { code: 'ECONNRESET' });
    });
    await expect(call).rejects.toThrow('reset');
    expect(calls).toBe(1);
  });

  test('a call is not retried when its callback fails to connect to a port that does not belong to the picked instance', async () => {
    const attempts: number[] = [];
    const refusedAt = (port: number) => async () => {
      attempts.push(port);
      throw Object.assign(new Error(`refused at ${port}`), {
        code: 'ECONNREFUSED',
        address: '127.0.0.1',
        port,
      });
    };
    await expect(runWithRetries(createFakePool('a', 'b'), refusedAt(5432))).rejects.toThrow('5432');
    await expect(runWithRetries(createFakePool('a', 'b'), refusedAt(81))).rejects.toThrow('81');
    expect(attempts).toEqual([5432, 81, 81]);
  });

  test('a call is not started when its signal is already aborted', async () => {
    const deps = createFakePool('a');
    let calls = 0;
    const abortedCall = runWithRetries(deps, async () => calls++, {
      signal: AbortSignal.abort(),
    });
    await expect(abortedCall).rejects.toMatchObject({ code: 'ABORTED' });
    expect([calls, ...deps.active()]).toEqual([0, 0]);
  });

  test('a call fails at its deadline even if the callback ignores its abort signal', async () => {
    const deps = createFakePool('a');
    const call = runWithRetries(deps, () => new Promise(() => undefined), { timeoutMs: 5 });
    await expect(advanceUntilSettled(call)).rejects.toMatchObject({
      code: 'TIMEOUT',
      outcome: 'unknown',
    });
    expect(deps.active()).toEqual([0]);
  });

  test('aborting a call also aborts its current attempt and leaves no listener on the AbortSignal that was passed in', async () => {
    const controller = new AbortController();
    const { signal } = controller;
    let attemptSignal: AbortSignal | undefined;
    const call = runWithRetries(
      createFakePool('a'),
      (_, context) => {
        attemptSignal = context.signal;
        return new Promise(() => undefined);
      },
      { signal },
    );
    controller.abort();
    await expect(call).rejects.toMatchObject({ code: 'ABORTED' });
    expect(attemptSignal!.aborted).toBe(true);
    expect(getEventListeners(signal, 'abort')).toEqual([]);
  });
});

describe('an idempotent call', () => {
  const alwaysFail = (ids: string[]) => async (instance: { readonly id: string }) => {
    ids.push(instance.id);
    throw new Error('reset');
  };

  test('an idempotent call is retried on different instances up to the maximum number of attempts', async () => {
    const deps = createFakePool('a', 'b', 'c', 'd');
    const ids: string[] = [];
    const call = runWithRetries(deps, alwaysFail(ids), { idempotent: true });
    await expect(call).rejects.toThrow('reset');
    expect(ids).toEqual(['a', 'b', 'c']);
  });

  test('an idempotent call fails with its original error when the retry cannot acquire an instance', async () => {
    const deps = createFakePool('a', 'b', 'c');
    const ids: string[] = [];
    const call = () => runWithRetries(deps, alwaysFail(ids), { idempotent: true });
    for (let i = 0; i < 4; i++) await expect(call()).rejects.toThrow('reset');
    expect(ids.length).toBe(MAX_TOTAL_ATTEMPTS);
  });

  test('a retry counts against the retry budget, except after a refused connection', async () => {
    const deps = createFakePool('a', 'b', 'c');
    const send = async (_: unknown, { attempt }: { readonly attempt: number }) => {
      if (attempt === 1) throw connectionRefusedError();
      if (attempt === 2) throw new Error('reset');
    };
    await runWithRetries(deps, send, { idempotent: true });
    expect(deps.repeated).toEqual([false, false, true]);
  });

  test('an idempotent call aborts an attempt that exceeds attemptTimeoutMs and moves to another instance', async () => {
    const deps = createFakePool('a', 'b');
    const aborted: string[] = [];
    const call = runWithRetries(
      deps,
      ({ id }, { signal }) => {
        if (id === 'b') return Promise.resolve('b');
        signal.addEventListener('abort', () => aborted.push(id));
        return new Promise<string>(() => undefined);
      },
      { idempotent: true, attemptTimeoutMs: 5 },
    );
    const result = await advanceUntilSettled(call);
    expect([result, aborted, deps.results]).toEqual(['b', ['a'], ['a error', 'b ok']]);
  });
});

describe('the result that a call reports for its instance', () => {
  test('a call aborted by its caller is reported as cancelled', async () => {
    const deps = createFakePool('a');
    const controller = new AbortController();
    const { signal } = controller;
    const call = runWithRetries(deps, () => new Promise(() => undefined), { signal });
    controller.abort();
    await expect(call).rejects.toMatchObject({ code: 'ABORTED' });
    expect(deps.results).toEqual(['a cancelled']);
  });

  test('a call aborted by AbortSignal.timeout is reported as an error of the instance', async () => {
    const deps = createFakePool('a');
    const signal = AbortSignal.timeout(5);
    const call = runWithRetries(deps, () => new Promise(() => undefined), { signal });
    await expect(call).rejects.toMatchObject({ code: 'ABORTED' });
    expect(deps.results).toEqual(['a error']);
  });

  test('a call whose isFailure predicate throws is reported as cancelled and is no longer in flight', async () => {
    const deps = createFakePool('a');
    const isFailure = () => {
      throw new Error('bad judge');
    };
    const call = runWithRetries(deps, () => Promise.reject(new Error('reset')), { isFailure });
    await expect(call).rejects.toThrow('bad judge');
    expect([deps.results, deps.active()]).toEqual([['a cancelled'], [0]]);
  });

  test('an error for which isFailure returns false is reported as ok and is not retried', async () => {
    const deps = createFakePool('a', 'b');
    const isFailure = (error: unknown) => (error as Error).message !== 'not found';
    const send = () => Promise.reject(new Error('not found'));
    const call = runWithRetries(deps, send, { isFailure, idempotent: true });
    await expect(call).rejects.toThrow('not found');
    expect(deps.results).toEqual(['a ok']);
  });
});

describe('classification of the value that a call callback returns as success or failure', () => {
  test('a returned response with status 500 counts as a failure, and is passed on unread without a retry', async () => {
    const deps = createFakePool('a', 'b');
    const response = await runWithRetries(
      deps,
      async () => new Response('sorry', { status: 500 }),
      {
        idempotent: true,
      },
    );
    expect([deps.results, await response.text()]).toEqual([['a error'], 'sorry']);
  });

  test('a returned value is classified by isFailureResponse, not by isFailure', async () => {
    const deps = createFakePool('a');
    await runWithRetries(deps, async () => ({ status: 500 }), { isFailureResponse: () => false });
    await runWithRetries(deps, async () => 'busy', {
      isFailureResponse: (text) => text === 'busy',
    });
    await runWithRetries(deps, async () => ({ status: 200 }), { isFailure: () => true });
    expect(deps.results).toEqual(['a ok', 'a error', 'a ok']);
  });

  test('a call ends without a retry when isFailureResponse throws', async () => {
    const deps = createFakePool('a', 'b');
    const isFailureResponse = () => {
      throw new Error('bad predicate');
    };
    const call = runWithRetries(deps, async () => 1, { isFailureResponse, idempotent: true });
    await expect(call).rejects.toThrow('bad predicate');
    expect([deps.results, deps.active()]).toEqual([['a cancelled'], [0, 0]]);
  });
});

describe('the buffer of a watch', () => {
  const live = { type: 'live', revision: 1 } as const;

  test('an ended event buffer yields its remaining events before it reports the end', async () => {
    const buffer = new EventBuffer(4);
    buffer.push(live);
    buffer.end();
    expect(await buffer.take(() => undefined)).toEqual({ done: false, value: live });
    expect(await buffer.take(() => undefined)).toEqual({ done: true });
  });

  test('a failed event buffer yields its remaining events before it throws the error', async () => {
    const buffer = new EventBuffer(4);
    buffer.push(live);
    buffer.end(new RollcallError('INTERNAL', 'broken'));
    buffer.end();
    await buffer.take(() => undefined);
    await expect(buffer.take(() => undefined)).rejects.toThrow('broken');
  });

  test('ending an event buffer resolves all waiting readers', async () => {
    const buffer = new EventBuffer(4);
    const waiting = [buffer.take(() => undefined), buffer.take(() => undefined)];
    await new Promise((resolve) => setImmediate(resolve));
    buffer.end();
    expect(await Promise.all(waiting)).toEqual([{ done: true }, { done: true }]);
  });

  test('push returns false when the event buffer overflows by count or by bytes', () => {
    const buffer = new EventBuffer(2);
    expect([buffer.push(live), buffer.push(live), buffer.push(live)]).toEqual([true, true, false]);
    const largeBuffer = new EventBuffer(100);
    const node = { path: '/x', data: Buffer.alloc(10 * 1024 * 1024), stat: undefined! };
    const snapshot = { type: 'snapshot', revision: 1, nodes: [node], resync: false } as const;
    expect([largeBuffer.push(snapshot), largeBuffer.push(snapshot)]).toEqual([true, false]);
  });
});

describe('an observable state', () => {
  test('iterating over an observable value yields the current value, each distinct change, and the final value', async () => {
    const cell = new ObservableValue('one');
    const observedValues: string[] = [];
    const done = (async () => {
      for await (const value of cell.values()) observedValues.push(value);
    })();
    for (const value of ['two', 'two', 'three']) {
      await new Promise((resolve) => setImmediate(resolve));
      cell.set(value);
    }
    await new Promise((resolve) => setImmediate(resolve));
    cell.close('end');
    cell.set('never');
    await done;
    expect(observedValues).toEqual(['one', 'two', 'three', 'end']);
  });

  test('aborting the iteration over an observable value ends it and removes its abort listener', async () => {
    const cell = new ObservableValue(1);
    const controller = new AbortController();
    const values = cell.values(controller.signal);
    await values.next();
    const next = values.next();
    controller.abort();
    expect((await next).done).toBe(true);
    expect(getEventListeners(controller.signal, 'abort')).toEqual([]);
  });
});
