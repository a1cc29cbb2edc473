/**
 * Tests `rollcall why SERVICE`, which lists the instances that are missing from a service and why
 * they left.
 */
import { expect, test } from 'vitest';
import { describeDeparted } from '../../../../src/cli/commands/why.js';
import { departure, NOW } from './departures.js';

const withRegistered = (...ids: string[]) => ({ service: 'web', registeredIds: new Set(ids) });

test('`rollcall why SERVICE` lists each instance that left and has not returned only once, most recent first', () => {
  const departures = [
    departure({ id: 'a', time: NOW - 90_000 }),
    departure({ id: 'b', time: NOW - 80_000 }),
    departure({ id: 'c', time: NOW - 70_000 }),
    departure({ id: 'a', time: NOW - 60_000, reason: 'closed' }),
  ];
  const lines = describeDeparted({ ...withRegistered('c'), departures }, NOW);
  expect(lines).toMatchInlineSnapshot(`
    [
      "1 instance of web is registered; 2 others left:",
      "web/a left 1m ago (14:04:31): it deregistered itself or closed its session: its process was stopped, its agent or mirror removed it, or the command run by \`rollcall register\` exited (session 0x14c, last attached through r2).",
      "web/b left 1m20s ago (14:04:11): its session 0x14c expired: no heartbeat for 10s, last attached through r2.",
      "For details and hints, run \`rollcall why web/a\`.",
    ]
  `);
});

test('reports that no instance is missing when all have returned or none has left', () => {
  const departures = [departure({ id: 'a' })];
  expect(describeDeparted({ ...withRegistered('a', 'b'), departures }, NOW)).toMatchInlineSnapshot(`
    [
      "2 instances of web are registered; all departed instances have registered again.",
    ]
  `);
  expect(describeDeparted({ ...withRegistered('a'), departures: [] }, NOW)).toMatchInlineSnapshot(`
    [
      "1 instance of web is registered; no instance has left recently.",
    ]
  `);
});

test('lists only the ten most recent of many departures and points to `rollcall events` for the rest', () => {
  const ids = Array.from({ length: 50 }, (_, i) => `i${i}`);
  const departures = ids.map((id, i) => departure({ id, time: NOW - 90_000 + i * 1_000 }));
  const lines = describeDeparted({ ...withRegistered('a'), departures }, NOW);
  expect(lines[0]).toMatchInlineSnapshot(
    `"1 instance of web is registered; at least 50 others left:"`,
  );
  expect(lines[1]).toMatch(/^web\/i49 /);
  expect(lines.slice(11)).toMatchInlineSnapshot(`
    [
      "At least 40 more left, the first on record 1m30s ago (14:04:01): \`rollcall events\` shows what they have in common.",
      "For details and hints, run \`rollcall why web/i49\`.",
    ]
  `);
});

test('does not claim that all instances have returned if older departures are no longer recorded', () => {
  const departures = Array.from({ length: 50 }, () => departure({ id: 'a' }));
  expect(describeDeparted({ ...withRegistered('a'), departures }, NOW)).toEqual([
    '1 instance of web is registered; the instances of the last 50 departures have registered again.',
  ]);
});
