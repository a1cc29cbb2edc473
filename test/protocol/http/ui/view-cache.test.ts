/** Goal: a view that takes a member long costs it no more, however many ask meanwhile. */
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { systemTime } from '../../../../src/lib/time/system-clock.js';
import { PAGE_MAKINGS_MAX } from '../../../../src/model/limits.js';
import { portsOf } from '../../../../src/protocols/environment.js';
import { createApi } from '../../../../src/protocols/http/api.js';
import { Makings, type Wanted } from '../../../../src/protocols/http/ui/view-cache.js';
import { PATIENCE_MS } from '../../../support/patience.js';
import { HttpHarness } from '../../../support/protocols/http/asking.js';
import { memberWith } from '../../../support/protocols/member.js';

let member: HttpHarness;
beforeAll(async () => {
  member = await HttpHarness.start();
});
afterAll(() => member.stop());

test('who asks while a view is made, for however long, gets that one', async () => {
  const { service } = member.harness.member;
  const { parts, close } = createApi({ ...memberWith({}), service });
  let laterMs = 0;
  const ports = { ...portsOf(systemTime), nowMs: () => systemTime.nowMs() + laterMs };
  const makings = new Makings({ ...parts, context: { ...parts.context, ports } });
  const looker = { party: { identities: [], namespace: '' }, isHere: true };
  const wanted: Wanted = { name: 'services', query: {}, looker, holder: 'ip:10.0.0.1' };
  const first = makings.look(wanted);
  laterMs = 60_000;
  const second = makings.look(wanted);
  expect(await second).toBe(await first);
  laterMs = 120_000;
  expect(await makings.look(wanted)).not.toBe(await first);
  makings.close();
  close();
});

// The test holds the clock: a view rests for as long as its making took processor time, so no fixed wait is long enough.
test('a page is told what somebody else has asked for before it', async () => {
  const { service } = member.harness.member;
  const { parts, close } = createApi({ ...memberWith({}), service });
  let nowMs = 0;
  const timers = new Set<() => void>();
  const after = (_ms: number, run: () => void) => {
    timers.add(run);
    return () => void timers.delete(run);
  };
  const ports = { ...portsOf(systemTime), nowMs: () => nowMs, after };
  const makings = new Makings({ ...parts, context: { ...parts.context, ports } });
  const looker = { party: { identities: [], namespace: '' }, isHere: true };
  const wanted: Wanted = { name: 'services', query: {}, looker, holder: 'ip:10.0.0.1' };
  const told: unknown[] = [];
  makings.follow(wanted, { show: ({ tag }) => told.push(tag), fail: (error) => told.push(error) });
  const first = await makings.look(wanted);
  await member.put('/services/web/instances/asked-for?ttl=600s', { port: 80, address: '10.0.0.1' });
  nowMs = 3_600_000;
  const second = await makings.look(wanted);
  expect(second.tag).not.toBe(first.tag);
  expect(told).toEqual([first.tag]);
  for (const ring of [...timers]) ring();
  await vi.waitFor(() => expect(told).toEqual([first.tag, second.tag]), PATIENCE_MS);
  makings.close();
  close();
  await member.delete('/services/web/instances/asked-for');
});

test('who looks at hundreds of different views leaves room for others', async () => {
  const { service } = member.harness.member;
  const { parts, close } = createApi({ ...memberWith({}), service });
  const makings = new Makings(parts);
  const looker = { party: { identities: [], namespace: '' }, isHere: true };
  const look = (find: string, holder: string) =>
    makings.look({ name: 'services', query: { find }, looker, holder });
  const greedy = Array.from({ length: PAGE_MAKINGS_MAX }, async (_, i) =>
    look(`${i}`, 'ip:10.0.0.1'),
  );
  const ends = await Promise.allSettled(greedy);
  expect(ends.at(-1)).toMatchObject({ reason: { code: 'OVERLOADED' } });
  expect((await look('mine', 'ip:10.0.0.2')).text).toContain('"rows":[]');
  makings.close();
  close();
});
