/** Tests which log entries of a client without a logger become process warnings. */
import { beforeEach, expect, test, vi } from 'vitest';
import { WarningLogger } from '../../../src/client/core/warning-logger.js';
import { RollcallError } from '../../../src/common/model/errors.js';
import { mentioning } from '../../support/assertions/errors.js';
import { setUp } from '../../support/client/connection-setup.js';

let warnings: unknown[];

beforeEach(() => {
  warnings = [];
  const spy = vi
    .spyOn(process, 'emitWarning')
    .mockImplementation((text) => void warnings.push(text));
  return () => spy.mockRestore();
});

test('a condition warns once while it lasts, and again if it returns after an hour', () => {
  let nowMs = 0;
  const log = new WarningLogger(() => nowMs);
  const deny = (service: string) =>
    log.warn({ service, error: new RollcallError('DENIED', 'x') }, 'y');
  for (; nowMs < 7_200_000; nowMs += 60_000) deny('web');
  deny('db');
  nowMs += 3_600_000;
  deny('web');
  expect(warnings).toEqual(['web', 'db', 'web'].map((service) => mentioning(service, 'DENIED')));
});

test('any number of distinct conditions gives a bounded number of warnings', () => {
  const log = new WarningLogger(() => 0);
  for (let i = 0; i < 1_000; i++) log.error({ path: `/locks/${i}` }, 'failed');
  expect(warnings.length).toBe(100);
});

test('an outage warns once, and only when it outlasts a failover', async () => {
  const { cluster, time, tree } = setUp({ log: new WarningLogger(() => 0) });
  for (const member of cluster.members.values()) member.isDown = true;
  tree.watch('/a');
  await time.advance(25_000);
  expect(warnings).toEqual([]);
  await time.advance(120_000);
  expect(warnings).toEqual([mentioning('no member')]);
});
