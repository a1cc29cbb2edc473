/** Tests the resolver of `rollcall render` with DNS that fails, hangs and changes. */
import { expect, test } from 'vitest';
import { HostResolver, LOOKUP_TTL_MS } from '../../../../src/cli/commands/render/host-resolver.js';
import { settle, TestTime } from '../../../support/client/test-time.js';

/** A name has addresses or an error code. The lookup of any other name hangs. */
function setUp(records: Record<string, readonly string[] | string>) {
  const time = new TestTime();
  const lookups: string[] = [];
  const resolver = new HostResolver(time, async (name) => {
    lookups.push(name);
    const record = records[name];
    if (record === undefined) return new Promise(() => {});
    if (typeof record === 'string') throw Object.assign(new Error(record), { code: record });
    return record.map((address) => ({ address, family: address.includes(':') ? 6 : 4 }));
  });
  const resolve = async (...names: string[]) => Object.fromEntries(await resolver.resolve(names));
  const refresh = async (...names: string[]) => {
    await time.advance(LOOKUP_TTL_MS);
    await resolve(...names);
    await settle();
    return resolve(...names);
  };
  return { time, lookups, resolver, resolve, refresh };
}

test('a name resolves to one usable address, whatever the order of its records', async () => {
  const addresses = ['fd00::1', '10.0.0.2', '0.0.0.0', '10.0.0.1'];
  const { resolve } = setUp({ a: addresses, b: addresses.toReversed(), c: ['fe80::1%eth0'] });
  expect(await resolve('a', 'b', 'c')).toEqual({
    a: { ip: '10.0.0.1' },
    b: { ip: '10.0.0.1' },
    c: { error: expect.any(String) },
  });
});

test('a lookup that hangs delays only the first render, and is not repeated', async () => {
  const { resolve, refresh, time, lookups } = setUp({ a: ['10.0.0.1'] });
  const expected = { a: { ip: '10.0.0.1' }, hung: { error: expect.any(String) } };
  const first = resolve('a', 'hung');
  await time.advance(2_000);
  expect(await first).toEqual(expected);
  expect(await refresh('a', 'hung')).toEqual(expected);
  expect(lookups).toEqual(['a', 'hung', 'a']);
});

test('a name follows its records, and keeps its address while DNS fails', async () => {
  const records: Record<string, string[] | string> = { a: 'ENOTFOUND' };
  const { resolve, refresh } = setUp(records);
  expect(await resolve('a')).toEqual({ a: { error: 'ENOTFOUND' } });
  for (const [record, expected] of [
    [['10.0.0.1'], { ip: '10.0.0.1' }],
    ['EAI_AGAIN', { ip: '10.0.0.1' }],
    [['10.0.0.2'], { ip: '10.0.0.2' }],
    ['ENOTFOUND', { error: 'ENOTFOUND' }],
  ] as const) {
    records.a = record as string[] | string;
    expect(await refresh('a')).toEqual({ a: expected });
  }
});

test('a name that is no longer used is forgotten', async () => {
  const { resolve, resolver } = setUp({ a: ['10.0.0.1'] });
  await resolve('a');
  await resolve();
  expect(resolver.hasNames).toBe(false);
});
