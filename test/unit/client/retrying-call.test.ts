/**
 * Tests calls to picked instances (in-flight accounting, retries and deadlines), and the buffers
 * behind watches and observable states.
 */
import { getEventListeners } from 'node:events';
import { beforeEach, describe, expect, test } from 'vitest';
import type { WeightedEndpoint } from '../../../src/client/balancers/balancer.js';
import { ObservableValue } from '../../../src/client/core/observable.js';
import { EventBuffer } from '../../../src/client/core/watch.js';
import { type CallOutcome, CountedPick } from '../../../src/client/discovery/balancing.js';
import { runWithRetries } from '../../../src/client/discovery/retrying-call.js';
import type { AcquireOptions } from '../../../src/client/index.js';
import { RollcallError } from '../../../src/model/errors.js';
import { TestTime } from '../../support/client/test-time.js';
import {
  advanceUntilSettled,
  useVirtualTimers,
  virtualTime,
} from '../../support/virtual-timers.js';

beforeEach(useVirtualTimers);

/**
 * Total number of attempts that one fake pool allows before it throws, like an exhausted retry
 * budget.
 */
const ATTEMPTS_IN_ALL = 11;

function pool(...ids: readonly string[]) {
  const picks = ids.map(
    (id) =>
      ({
        instance: { id, port: 80, ports: { admin: 81 } },
        load: { active: 0 },
      }) as never as WeightedEndpoint,
  );
  const results: string[] = [];
  const host = {
    nowMs: () => virtualTime.nowMs(),
    onCallEnded: ({ pick, result }: CallOutcome) =>
      void results.push(`${pick.instance.id} ${result}`),
  };
  const repeated: boolean[] = [];
  const acquire = ({ exclude = [], ...options }: AcquireOptions) => {
    if (repeated.push(options.repeated ?? false) > ATTEMPTS_IN_ALL) throw new Error('spent');
    const pick = picks.find(({ instance }) => !exclude.includes(instance.id));
    if (pick === undefined) throw new RollcallError('NO_INSTANCE', 'none left');
    return new CountedPick(pick, host);
  };
  const active = () => picks.map(({ load }) => load.active);
  return { acquire, maxAttempts: 3, time: virtualTime, results, active, repeated };
}

function refusal(): Error {
  return Object.assign(new Error('fetch failed'), { cause: { code: 'ECONNREFUSED' } });
}

describe('a call to an instance', () => {
  test('counts while it is under way, and not when it has ended, well or badly', async () => {
    const host = pool('a');
    const result = await runWithRetries(host, async () => host.active()[0]);
    expect([result, ...host.active()]).toEqual([1, 0]);
    const failed = runWithRetries(host, () => Promise.reject(new Error('no')));
    await expect(failed).rejects.toThrow('no');
    expect(host.active()).toEqual([0]);
  });

  test('goes once more, to another instance, when the connection was refused', async () => {
    const host = pool('a', 'b');
    const tried: string[] = [];
    const call = runWithRetries(host, async ({ id }, { attempt }) => {
      tried.push(`${attempt}${id}`);
      throw refusal();
    });
    await expect(call).rejects.toThrow('fetch failed');
    expect(tried).toEqual(['1a', '2b']);
    expect(host.results).toEqual(['a error', 'b error']);
    expect(host.active()).toEqual([0, 0]);
  });

  test('asks nobody behind a port that has refused it', async () => {
    const getIdsAtSameAddress = ({ id }: { readonly id: string }) =>
      id === 'c' ? ['c'] : ['a', 'b'];
    const tried: string[] = [];
    const call = runWithRetries({ ...pool('a', 'b', 'c'), getIdsAtSameAddress }, async ({ id }) => {
      tried.push(id);
      throw refusal();
    });
    await expect(call).rejects.toThrow('fetch failed');
    expect(tried).toEqual(['a', 'c']);
  });

  test('says why it was refused when there is no other instance', async () => {
    const call = runWithRetries(pool('a'), () => Promise.reject(refusal()));
    await expect(call).rejects.toThrow('fetch failed');
  });

  test('has an answer that came while its own process stood still, and blames nobody', async () => {
    const clock = new TestTime();
    const host = { ...pool('a', 'b'), time: clock };
    let answer = (_: string): void => undefined;
    const coming = new Promise<string>((resolve) => {
      answer = resolve;
    });
    const options = { timeoutMs: 3_000, attemptTimeoutMs: 500, idempotent: true };
    const call = runWithRetries(host, () => coming, options);
    // Timers fire first after a stall; the pending response is read only afterwards.
    await clock.stall(5_000);
    answer('here');
    expect(await call).toBe('here');
    expect(host.results).toEqual(['a ok']);
  });

  test('that still has no answer soon after its process stood still has failed', async () => {
    const clock = new TestTime();
    const host = { ...pool('a'), time: clock };
    const call = runWithRetries(host, () => new Promise(() => undefined), { timeoutMs: 500 });
    const failed = expect(call).rejects.toMatchObject({ code: 'TIMEOUT' });
    await clock.stall(5_000);
    await clock.advance(100);
    await failed;
    expect(host.results).toEqual(['a error']);
  });

  test('is tried on as many as refuse it, ten at most: half of a service may have died at once', async () => {
    const refuse = (ids: string[], dead: number) => async (instance: { readonly id: string }) => {
      ids.push(instance.id);
      if (ids.length <= dead) throw refusal();
      return instance.id;
    };
    const all = [...'abcdefghijklmnop'];
    const few: string[] = [];
    const answered = await runWithRetries(pool(...all), refuse(few, 7));
    expect([few.length, few.at(-1)]).toEqual([8, answered]);
    const many: string[] = [];
    await expect(runWithRetries(pool(...all), refuse(many, 16))).rejects.toThrow('fetch failed');
    expect(many).toHaveLength(10);
    const once: string[] = [];
    const host = { ...pool(...all), maxAttempts: 1 };
    await expect(runWithRetries(host, refuse(once, 16))).rejects.toThrow('fetch failed');
    expect(once).toHaveLength(1);
  });

  test('is not repeated after any other failure', async () => {
    let calls = 0;
    const call = runWithRetries(pool('a', 'b'), async () => {
      calls++;
      throw Object.assign(new Error('reset'), { code: 'ECONNRESET' });
    });
    await expect(call).rejects.toThrow('reset');
    expect(calls).toBe(1);
  });

  test('is not repeated when it was somebody else who refused', async () => {
    const tried: number[] = [];
    const refusedAt = (port: number) => async () => {
      tried.push(port);
      throw Object.assign(new Error(`refused at ${port}`), { code: 'ECONNREFUSED', port });
    };
    await expect(runWithRetries(pool('a', 'b'), refusedAt(5432))).rejects.toThrow('5432');
    await expect(runWithRetries(pool('a', 'b'), refusedAt(81))).rejects.toThrow('81');
    expect(tried).toEqual([5432, 81, 81]);
  });

  test('is not begun when its caller has aborted before', async () => {
    const host = pool('a');
    let calls = 0;
    const begun = runWithRetries(host, async () => calls++, {
      signal: AbortSignal.abort(),
    });
    await expect(begun).rejects.toMatchObject({ code: 'ABORTED' });
    expect([calls, ...host.active()]).toEqual([0, 0]);
  });

  test('ends at its deadline even when it does not listen', async () => {
    const host = pool('a');
    const call = runWithRetries(host, () => new Promise(() => undefined), { timeoutMs: 5 });
    await expect(advanceUntilSettled(call)).rejects.toMatchObject({
      code: 'TIMEOUT',
      outcome: 'unknown',
    });
    expect(host.active()).toEqual([0]);
  });

  test('ends when the caller aborts, and lets go of the signal', async () => {
    const controller = new AbortController();
    const { signal } = controller;
    let seen: AbortSignal | undefined;
    const call = runWithRetries(
      pool('a'),
      (_, context) => {
        seen = context.signal;
        return new Promise(() => undefined);
      },
      { signal },
    );
    controller.abort();
    await expect(call).rejects.toMatchObject({ code: 'ABORTED' });
    expect(seen!.aborted).toBe(true);
    expect(getEventListeners(signal, 'abort')).toEqual([]);
  });
});

describe('a call that may be done twice', () => {
  const failing = (ids: string[]) => async (instance: { readonly id: string }) => {
    ids.push(instance.id);
    throw new Error('reset');
  };

  test('is tried on one instance after the other, as often as it may', async () => {
    const host = pool('a', 'b', 'c', 'd');
    const ids: string[] = [];
    const call = runWithRetries(host, failing(ids), { idempotent: true });
    await expect(call).rejects.toThrow('reset');
    expect(ids).toEqual(['a', 'b', 'c']);
  });

  test('has failed as it did when another instance is not given out', async () => {
    const host = pool('a', 'b', 'c');
    const ids: string[] = [];
    const call = () => runWithRetries(host, failing(ids), { idempotent: true });
    for (let i = 0; i < 4; i++) await expect(call()).rejects.toThrow('reset');
    expect(ids.length).toBe(ATTEMPTS_IN_ALL);
  });

  test('is a load on top, but for what was refused', async () => {
    const host = pool('a', 'b', 'c');
    const ask = async (_: unknown, { attempt }: { readonly attempt: number }) => {
      if (attempt === 1) throw refusal();
      if (attempt === 2) throw new Error('reset');
    };
    await runWithRetries(host, ask, { idempotent: true });
    expect(host.repeated).toEqual([false, false, true]);
  });

  test('leaves an instance that takes too long, whose signal aborts', async () => {
    const host = pool('a', 'b');
    const aborted: string[] = [];
    const call = runWithRetries(
      host,
      ({ id }, { signal }) => {
        if (id === 'b') return Promise.resolve('b');
        signal.addEventListener('abort', () => aborted.push(id));
        return new Promise<string>(() => undefined);
      },
      { idempotent: true, attemptTimeoutMs: 5 },
    );
    const result = await advanceUntilSettled(call);
    expect([result, aborted, host.results]).toEqual(['b', ['a'], ['a error', 'b ok']]);
  });
});

describe('what a call says of its instance', () => {
  test('nothing, when its caller gave it up', async () => {
    const host = pool('a');
    const controller = new AbortController();
    const { signal } = controller;
    const call = runWithRetries(host, () => new Promise(() => undefined), { signal });
    controller.abort();
    await expect(call).rejects.toMatchObject({ code: 'ABORTED' });
    expect(host.results).toEqual(['a cancelled']);
  });

  test('a fault, when the time is up that its caller gave by a signal', async () => {
    const host = pool('a');
    const signal = AbortSignal.timeout(5);
    const call = runWithRetries(host, () => new Promise(() => undefined), { signal });
    await expect(call).rejects.toMatchObject({ code: 'ABORTED' });
    expect(host.results).toEqual(['a error']);
  });

  test('nothing, when the function that is to judge throws, and it is under way no longer', async () => {
    const host = pool('a');
    const isFailure = () => {
      throw new Error('bad judge');
    };
    const call = runWithRetries(host, () => Promise.reject(new Error('reset')), { isFailure });
    await expect(call).rejects.toThrow('bad judge');
    expect([host.results, host.active()]).toEqual([['a cancelled'], [0]]);
  });

  test('no fault, when the error is an answer', async () => {
    const host = pool('a', 'b');
    const isFailure = (error: unknown) => (error as Error).message !== 'not found';
    const ask = () => Promise.reject(new Error('not found'));
    const call = runWithRetries(host, ask, { isFailure, idempotent: true });
    await expect(call).rejects.toThrow('not found');
    expect(host.results).toEqual(['a ok']);
  });
});

describe('a value that the function returns', () => {
  test('counts as a failure with status 500, and is returned unread and not retried', async () => {
    const host = pool('a', 'b');
    const response = await runWithRetries(
      host,
      async () => new Response('sorry', { status: 500 }),
      {
        idempotent: true,
      },
    );
    expect([host.results, await response.text()]).toEqual([['a error'], 'sorry']);
  });

  test('is classified by isFailureResponse, not by isFailure', async () => {
    const host = pool('a');
    await runWithRetries(host, async () => ({ status: 500 }), { isFailureResponse: () => false });
    await runWithRetries(host, async () => 'busy', {
      isFailureResponse: (text) => text === 'busy',
    });
    await runWithRetries(host, async () => ({ status: 200 }), { isFailure: () => true });
    expect(host.results).toEqual(['a ok', 'a error', 'a ok']);
  });

  test('ends the call without a retry when isFailureResponse throws', async () => {
    const host = pool('a', 'b');
    const isFailureResponse = () => {
      throw new Error('bad predicate');
    };
    const call = runWithRetries(host, async () => 1, { isFailureResponse, idempotent: true });
    await expect(call).rejects.toThrow('bad predicate');
    expect([host.results, host.active()]).toEqual([['a cancelled'], [0, 0]]);
  });
});

describe('the buffer of a watch', () => {
  const live = { type: 'live', revision: 1 } as const;

  test('gives what was kept and then the end', async () => {
    const buffer = new EventBuffer(4);
    buffer.push(live);
    buffer.end();
    expect(await buffer.take(() => undefined)).toBe(live);
    expect(await buffer.take(() => undefined)).toBeUndefined();
  });

  test('throws the error that ended it, after what was kept', async () => {
    const buffer = new EventBuffer(4);
    buffer.push(live);
    buffer.end(new RollcallError('INTERNAL', 'broken'));
    buffer.end();
    await buffer.take(() => undefined);
    await expect(buffer.take(() => undefined)).rejects.toThrow('broken');
  });

  test('ends for everyone who waits', async () => {
    const buffer = new EventBuffer(4);
    const waiting = [buffer.take(() => undefined), buffer.take(() => undefined)];
    await new Promise((resolve) => setImmediate(resolve));
    buffer.end();
    expect(await Promise.all(waiting)).toEqual([undefined, undefined]);
  });

  test('drops everything, and says so, when it is full by count or by bytes', () => {
    const buffer = new EventBuffer(2);
    expect([buffer.push(live), buffer.push(live), buffer.push(live)]).toEqual([true, true, false]);
    const big = new EventBuffer(100);
    const node = { path: '/x', data: Buffer.alloc(10 * 1024 * 1024), stat: undefined! };
    const snapshot = { type: 'snapshot', revision: 1, nodes: [node], resync: false } as const;
    expect([big.push(snapshot), big.push(snapshot)]).toEqual([true, false]);
  });
});

describe('a state', () => {
  test('is shown now, at every change, and ends with the last', async () => {
    const cell = new ObservableValue('one');
    const seen: string[] = [];
    const done = (async () => {
      for await (const value of cell.values()) seen.push(value);
    })();
    for (const value of ['two', 'two', 'three']) {
      await new Promise((resolve) => setImmediate(resolve));
      cell.set(value);
    }
    await new Promise((resolve) => setImmediate(resolve));
    cell.close('end');
    cell.set('never');
    await done;
    expect(seen).toEqual(['one', 'two', 'three', 'end']);
  });

  test('stops being shown when its reader aborts, and keeps nothing of the reader', async () => {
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
