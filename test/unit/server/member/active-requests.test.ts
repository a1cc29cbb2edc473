/** Tests the store of the active requests that clients report to a member. */
import { expect, test } from 'vitest';
import { ACTIVE_REPORT_TTL_MS } from '../../../../src/common/model/limits.js';
import { ActiveRequestStore } from '../../../../src/server/member/call-stats/active-requests.js';
import { SessionBinding } from '../../../../src/server/member/clients/connection.js';
import { ReadAuthorizer } from '../../../../src/server/member/read-authorizer.js';
import { TestTime } from '../../../support/client/test-time.js';
import { register } from '../../../support/state/driver.js';
import { createEnforcingDriver, roleBinding } from '../../../support/state/rbac-driver.js';

const row = (id: string, requests = 1, responding = 0) => ({
  service: 'web',
  id,
  requests,
  responding,
});

function setUp(rowsMax?: number) {
  const state = createEnforcingDriver({ 'cert:app-*': roleBinding('caller') });
  for (const id of ['a', 'b']) state.execute(register('web', id, { isStatic: true }));
  const authorizer = new ReadAuthorizer(state, { onDenial() {}, whenRulesCurrent: (run) => run() });
  const time = new TestTime();
  const store = new ActiveRequestStore({ state, authorizer, clock: time }, rowsMax);
  const connect = (name = 'app-1') => ({
    binding: new SessionBinding({ identities: [`cert:${name}`] }),
  });
  const count = (ids: string[], name = 'app-1') =>
    store.count(
      ids.map((id) => row(id)),
      { identities: [`cert:${name}`] },
    );
  return { time, store, connect, count };
}

test('reports of several connections add up, and each replaces its predecessor', () => {
  const { store, connect, count } = setUp();
  const [first, second] = [connect(), connect()];
  store.record(first, [row('a', 3, 1), row('b', 5)]);
  store.record(second, [row('a', 4, 1)]);
  expect(count(['a', 'a'])).toMatchObject({ requests: 7, responding: 2 });
  store.record(first, []);
  expect(count(['a', 'b'])).toMatchObject({ requests: 4, responding: 1 });
});

test('the report of a dead caller expires, and a new member admits that it may lack reports', async () => {
  const { time, store, connect, count } = setUp();
  store.record(connect(), [row('a')]);
  await time.advance(ACTIVE_REPORT_TTL_MS - 1);
  expect(count(['a'])).toEqual({ requests: 1, responding: 0, isPartial: true });
  await time.advance(1);
  expect(count(['a'])).toEqual({ requests: 0, responding: 0, isPartial: false });
});

test('invalid rows, unknown instances and clients that may not read the service do not count', () => {
  const { store, connect, count } = setUp();
  store.record(connect(), [row('a', 1, 2), row('x'), row('../a'), row(''), row('b')]);
  store.record(connect('other'), [row('a')]);
  expect(count(['a', 'x', '../a', '']).requests).toBe(0);
  expect([count(['b']).requests, count(['b'], 'other').requests]).toEqual([1, 0]);
});

test('one client cannot fill the store, and gets its share back when its reports expire', async () => {
  const { time, store, connect, count } = setUp(100);
  for (let i = 0; i < 1_000; i++) store.record(connect(), [row('a')]);
  store.record(connect('app-2'), [row('b')]);
  expect(count(['a']).requests).toBeLessThan(100);
  expect(count(['b']).requests).toBe(1);
  await time.advance(ACTIVE_REPORT_TTL_MS);
  store.record(connect(), [row('a')]);
  expect(count(['a']).requests).toBe(1);
});
