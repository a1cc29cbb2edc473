import { expect, test } from 'vitest';
import { formatVersion, isAtLeast, parseVersion } from '../../../../src/protocols/xds/versions.js';

test('a version is parsed back, and the version of another server is ignored', () => {
  const version = { clusterEpoch: 'c-1.2.x_y', revision: 42 };
  expect(parseVersion(formatVersion(version))).toEqual(version);
  for (const text of ['', '42', '2026-12-27T04:00:00Z/7'])
    expect(parseVersion(text)).toBeUndefined();
});

test.for([
  ['the same revision', 'c.2.n:10', 'at once'],
  ['a later revision', 'c.2.n:11', 'at once'],
  ['an earlier revision', 'c.2.n:9', 'once caught up'],
  ['a lower revision after a restore', 'c.3.m:1', 'at once'],
  ['a higher revision from before a restore', 'c.1:99', 'never'],
  ['another cluster', 'd.1:99', 'once caught up'],
  ['an unknown epoch', ':99', 'once caught up'],
])('a state of %s (%s) may be sent %s', ([, state, when]) => {
  const maySend = (isCaughtUp: boolean) =>
    isAtLeast(parseVersion(state!)!, parseVersion('c.2.n:10')!, isCaughtUp);
  expect([maySend(false), maySend(true)]).toEqual([when === 'at once', when !== 'never']);
});
