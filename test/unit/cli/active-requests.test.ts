/** Tests how long a drain waits for active requests. */
import { expect, test } from 'vitest';
import { waitForActiveRequests } from '../../../src/cli/active-requests.js';
import { commandDepsStorage, getCommandDeps } from '../../../src/cli/command-deps.js';
import type { Client } from '../../../src/client/index.js';
import type { ActiveRequests } from '../../../src/common/model/active-requests.js';
import { RollcallError } from '../../../src/common/model/errors.js';
import { TestTime } from '../../support/client/test-time.js';

const NONE = { requests: 0, responding: 0, isPartial: false };
const PARTIAL = { ...NONE, isPartial: true };
const WAITING = { ...NONE, requests: 1 };
const STREAM = { ...WAITING, responding: 1 };
const OUTAGE = new RollcallError('UNAVAILABLE', 'no member responds');

/** The responses of the cluster, by the second until which each applies. */
type Timeline = Record<number, ActiveRequests | RollcallError>;

test.each<[string, Timeline, number, boolean, number?]>([
  ['no request', {}, 0, false],
  ['a request of 8 s', { 8: WAITING }, 8, false],
  ['a minimum, and a shorter request', { 2: WAITING }, 5, false, 5_000],
  ['a minimum, and a late report', { 2: NONE, 8: WAITING }, 8, false, 5_000],
  ['a minimum above the timeout', {}, 70, false, 70_000],
  ['a request that hangs', { 999: WAITING }, 60, true],
  ['a stream that never ends', { 999: STREAM }, 30, true],
  ['a response that begins late', { 40: WAITING, 45: STREAM }, 45, false],
  ['a cluster that is down', { 999: OUTAGE }, 0, false],
  ['a member that has long been down', { 999: PARTIAL }, 0, false],
  ['a member that loses the report', { 2: WAITING, 4: OUTAGE, 7: PARTIAL, 20: WAITING }, 20, false],
  ['an outage of half a minute', { 2: WAITING, 32: OUTAGE, 35: PARTIAL, 50: WAITING }, 50, false],
  ['a caller that is lost with its member', { 2: WAITING, 999: PARTIAL }, 12, false],
])('the wait with %s', async (_, timeline, seconds, warns, minMs = 0) => {
  const time = new TestTime();
  const startMs = time.nowMs();
  const getSeconds = () => (time.nowMs() - startMs) / 1_000;
  const countActiveRequests = async () => {
    const [, result = NONE] = Object.entries(timeline).find(([end]) => getSeconds() < +end) ?? [];
    if (result instanceof Error) throw result;
    return result;
  };
  const lines: string[] = [];
  const options = { timeoutMs: 60_000, minMs, log: (text: string) => lines.push(text) };
  const done = commandDepsStorage
    .run({ ...getCommandDeps(), time }, () =>
      waitForActiveRequests({ countActiveRequests } as unknown as Client, [], options),
    )
    .then(getSeconds);
  await time.advance(100_000);
  expect(Math.round(await done)).toBe(seconds);
  expect(lines.some((line) => line.startsWith('warning'))).toBe(warns);
});
