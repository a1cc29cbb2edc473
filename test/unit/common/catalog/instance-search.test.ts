/** Tests which instances a search and a filter match. */
import { expect, test } from 'vitest';
import { createMatcher, matchesInstance } from '../../../../src/common/catalog/instance-search.js';

const INSTANCES = [
  ['a', '10.0.0.1', 'node1', 'eu-a', { version: '1', team: 'big shop' }],
  ['ab', '10.0.0.10', 'node10', 'eu-a', { version: '10' }],
  ['c', '10.0.0.11', 'node11', 'eu-b', { version: '1', apiversion: '2' }],
].map(([id, address, host, zone, tags]) => {
  const url = `http://${address}:80/v1`;
  return { service: 'web', id, address, port: 80, url, host, zone, tags } as never;
});

const listIds = (isMatch: (instance: never) => boolean) =>
  INSTANCES.filter(isMatch).map(({ id }) => id);

test.each([
  ['', ['a', 'ab', 'c'], true],
  ['version=1', ['a', 'c'], true],
  ['version=2', [], true],
  ['version=1*', ['a', 'ab', 'c'], true],
  ['version=1 eu-a', ['a'], true],
  ['zone=eu-a  host=node10', ['ab'], true],
  ['team=big shop', ['a'], true],
  ['a', ['a'], true],
  ['node1', ['a'], true],
  ['10.0.0.1', ['a'], true],
  ['node', ['a', 'ab', 'c'], false],
  ['version=1 eu', ['a', 'c'], false],
])('the filter "%s" matches %j, and is exact: %s', (text, ids, isExact) => {
  const matcher = createMatcher(INSTANCES, text);
  expect([listIds(matcher.isMatch), matcher.isExact]).toEqual([ids, isExact]);
});

test.each([
  ['http://10.0.0.1:80/v1', ['a']],
  ['http://10.0.0.1:80/v1/orders?id=7', ['a']],
  ['eu-a node10', ['ab']],
  ['http', []],
  ['zone', []],
])('the search "%s" finds %j', (text, ids) => {
  expect(listIds((instance) => matchesInstance(instance, text))).toEqual(ids);
});
