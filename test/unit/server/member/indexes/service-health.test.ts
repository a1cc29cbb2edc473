/** Tests the health that a member derives from the course of a service's instances. */
import { expect, test } from 'vitest';
import { evaluateHealth } from '../../../../../src/common/catalog/service-health.js';
import { encodeInstance } from '../../../../../src/common/codec/instance.js';
import type { CommandBody } from '../../../../../src/common/model/command.js';
import { FIELD_DEFAULTS } from '../../../../../src/common/model/instance.js';
import { InstanceCounts } from '../../../../../src/server/member/indexes/instance-counts.js';
import { AppliedEntry } from '../../../../../src/server/member/indexes/service-index.js';
import { Driver, register } from '../../../../support/state/driver.js';

const MINUTE_MS = 60_000;
const NO_CALLS = { requests: 0, failures: 0, windowMs: MINUTE_MS };
const withCheck = (status: string) => ({
  extension: { checks: [{ id: 'http', kind: 'http', status, output: '' }] },
});
const withState = (state: string) => ({
  data: encodeInstance({ ...FIELD_DEFAULTS, address: '10.0.0.1', port: 8080, state }),
});

/** The service `web`, whose instances each have a session with a timeout of 10 s. */
class Service {
  readonly #driver = new Driver();
  readonly #counts = new InstanceCounts(this.#driver);
  readonly #sessions = new Map<string, { session: number; epoch: number; seq: number }>();

  constructor(...ids: string[]) {
    this.#driver.checksInvariants = false;
    for (const id of ids) this.start(id);
    this.wait(MINUTE_MS);
  }

  get health() {
    return evaluateHealth(this.#counts.getHealthInput('web', this.#driver.time, NO_CALLS));
  }

  wait(ms: number): void {
    this.#driver.time += ms;
  }

  /** Registers the instance, or registers it again in its session. */
  start(id: string, options = {}): void {
    if (!this.#sessions.has(id))
      this.#sessions.set(id, { session: this.#driver.open(), epoch: 1, seq: 0 });
    this.#send(id, register('web', id, options));
    this.#counts.getCounts('web');
  }

  stop(id: string): void {
    this.#send(id, { kind: 'closeSession' });
    this.#sessions.delete(id);
  }

  expire(id: string): void {
    const { session, epoch } = this.#sessions.get(id)!;
    const { revision: lastRevision } = this.#driver.tree;
    const expiry = { session, epoch, lastRevision, term: 1, cause: 'expiry', suspects: 'none' };
    this.#apply({ kind: 'expireSession', ...expiry });
    this.#sessions.delete(id);
  }

  #send(id: string, body: CommandBody): void {
    const envelope = this.#sessions.get(id)!;
    envelope.seq++;
    this.#apply(body, envelope);
  }

  #apply(body: CommandBody, envelope = {}): void {
    const { events, applied } = this.#driver.apply(body, envelope);
    expect(applied!.outcome.type).not.toBe('refused');
    this.#counts.onApplied(new AppliedEntry({ events }, this.#driver.time));
  }
}

test('a scale-out whose checks have not passed yet counts as failed only after ten minutes', () => {
  const web = new Service('a', 'b');
  for (const id of ['c', 'd', 'e']) web.start(id, withCheck('critical'));
  expect(web.health.reason).toBe('instances_down');
  web.wait(10 * MINUTE_MS);
  expect(web.health.reason).toBe('most_missing');
});

test('instances whose checks fail after they have passed count at once', () => {
  const web = new Service('a', 'b');
  for (const status of ['passing', 'critical'])
    for (const id of ['c', 'd', 'e']) web.start(id, withCheck(status));
  expect(web.health.reason).toBe('most_missing');
});

test('the replacements of crashed instances count while their checks have not passed', () => {
  const web = new Service('a', 'b', 'c', 'd', 'e');
  for (const id of ['c', 'd', 'e']) web.expire(id);
  for (const id of ['f', 'g', 'h']) web.start(id, withCheck('critical'));
  expect(web.health.reason).toBe('most_missing');
});

test('maintenance mode counts like a drain', () => {
  const web = new Service('a', 'b', 'c', 'd');
  const maintenance = { extension: { checks: [], maintenance: 'patching' } };
  for (const id of ['a', 'b', 'c']) web.start(id, maintenance);
  expect(web.health.reason).toBe('instances_down');
  web.start('d', maintenance);
  expect(web.health.reason).toBe('not_ready');
});

test('an instance is not lost if its replacement registered before it timed out, even twice', () => {
  const web = new Service('a', 'other');
  for (const [crashed, replacement] of ['ab', 'bc']) {
    web.start(replacement!);
    web.expire(crashed!);
    expect(web.health).toMatchObject({ reason: 'ok', lost: 0 });
    web.wait(MINUTE_MS);
  }
});

test('an instance that registered before another failed does not replace it', () => {
  const web = new Service('a', 'b');
  web.expire('a');
  expect(web.health).toMatchObject({ reason: 'instances_lost', lost: 1 });
});

test('three outages are a crash loop, until the service has been up for five minutes', () => {
  const web = new Service('a');
  const reasons = [1, 2, 3].map(() => {
    web.expire('a');
    web.wait(4 * MINUTE_MS);
    web.start('a');
    return web.health.reason;
  });
  expect(reasons).toEqual(['ok', 'ok', 'crash_loop']);
  web.wait(4 * MINUTE_MS);
  expect(web.health.reason).toBe('crash_loop');
  web.wait(MINUTE_MS);
  expect(web.health.reason).toBe('ok');
});

test('checks that keep failing on most instances are a crash loop', () => {
  const web = new Service('a', 'b', 'c', 'd');
  for (let round = 0; round < 3; round++)
    for (const status of ['critical', 'passing'])
      for (const id of ['a', 'b', 'c']) web.start(id, withCheck(status));
  expect(web.health.reason).toBe('crash_loop');
});

test.each([
  ['restarts of the only instance', ['a'], 'stop'],
  ['crashes of one instance among two', ['a', 'b'], 'expire'],
] as const)('repeated %s are no crash loop', (_, ids, end) => {
  const web = new Service(...ids);
  for (let round = 0; round < 10; round++) {
    web[end]('a');
    web.start('a');
  }
  expect(web.health.reason).toBe('ok');
});

test('a start is stuck after ten minutes without an instance that is UP, but a drain is not', () => {
  const [web, drained] = [new Service('a'), new Service('a')];
  web.stop('a');
  web.wait(20 * MINUTE_MS);
  web.start('b', withState('STARTING'));
  drained.start('a', withState('DRAINING'));
  web.wait(9 * MINUTE_MS);
  expect(web.health.reason).toBe('not_ready');
  for (const service of [web, drained]) service.wait(20 * MINUTE_MS);
  expect([web.health.reason, drained.health.reason]).toEqual(['start_stuck', 'not_ready']);
});

test('most instances count as missing even if their losses exceed the departure records', () => {
  const ids = Array.from({ length: 200 }, (_, i) => `i${i}`);
  const web = new Service(...ids);
  for (const id of ids.slice(0, 90)) web.expire(id);
  expect(web.health.reason).toBe('instances_lost');
  for (const id of ids.slice(90, 140)) web.expire(id);
  expect(web.health).toMatchObject({ reason: 'most_missing', lost: 50 });
});
