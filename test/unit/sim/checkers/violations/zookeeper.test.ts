/**
 * Tests the checker for ZooKeeper clients: a client that received every response and notification
 * in order passes, and each kind of violation is detected by the rule responsible for it.
 */
import { expect, it } from 'vitest';
import { SampleHistoryBuilder } from '../../../../sim/checkers/fixtures/sample.js';
import { checkZooKeeperRules } from '../../../../sim/checkers/zookeeper/index.js';
import type { LogLine, ZooKeeperLog } from '../../../../sim/checkers/zookeeper/log.js';
import { createRuleContext } from '../../../../sim/checkers/zookeeper/rules.js';
import { create, remove, set } from '../../../../support/state/driver.js';
import type { ZkRequest } from '../../../../support/zookeeper/requests.js';

const CREATED = 1;
const DELETED = 2;
const CHANGED = 3;
const CHILDREN = 4;
const NO_NODE = -101;
const NO_WATCHER = -121;
/** A `checkWatches` request for a watch of any type (kind 3). */
const CHECK_WATCHES: ZkRequest = { op: 'checkWatches', path: '/a', kind: 3 };

const read = (op: 'getData' | 'exists' | 'getChildren', path: string): ZkRequest => {
  return { op, path, watch: true };
};
const request = (xid: number, zkRequest: ZkRequest): LogLine => ({
  type: 'request',
  xid,
  request: zkRequest,
});
const response = (xid: number, zxid: number, code = 0): LogLine => {
  return { type: 'response', xid, zxid, code };
};
const notification = (kind: number, path: string, zxid: number): LogLine => {
  return { type: 'notification', kind, path, zxid };
};
const EMPTY_WATCH_LISTS = { data: [], exist: [], child: [], persistent: [], recursive: [] };

/** Records the writes of revisions 1 to 8. */
function createSample(): SampleHistoryBuilder {
  const sample = new SampleHistoryBuilder();
  for (const path of ['/a', '/a/x', '/a/y']) sample.change('w', create(path));
  sample.change('w', set('/a/x', '1'));
  sample.change('w', create('/a/z'));
  sample.change('w', remove('/a/y'));
  sample.change('w', set('/a/x', '2'));
  sample.change('w', set('/a/x', '3'));
  return sample;
}

/**
 * A valid client log. The client sets a data watch, an exists watch, a child watch and a recursive
 * watch, and is disconnected during revisions 6 and 7.
 */
const VALID_LOG: readonly LogLine[] = [
  { type: 'connected' },
  request(1, read('getData', '/a/x')),
  request(2, read('exists', '/a/z')),
  request(3, { op: 'addWatch', path: '/a', mode: 1 }),
  response(1, 3),
  response(2, 3, NO_NODE),
  response(3, 3),
  notification(CHANGED, '/a/x', 4),
  request(4, read('getChildren', '/a')),
  request(5, read('getData', '/a/x')),
  response(4, 4),
  notification(CREATED, '/a/z', 5),
  notification(CHILDREN, '/a', 5),
  response(5, 5),
  request(6, CHECK_WATCHES),
  response(6, 5),
  { type: 'connected' },
  request(-8, {
    op: 'setWatches2',
    seen: 'everything',
    ...EMPTY_WATCH_LISTS,
    data: ['/a/x'],
    recursive: ['/a'],
  }),
  notification(DELETED, '/a/y', 6),
  notification(CHANGED, '/a/x', 7),
  response(-8, 7),
  notification(CHANGED, '/a/x', 8),
];

function violatedRules(
  lines: readonly LogLine[],
  overrides: Partial<ZooKeeperLog> = {},
): readonly string[] {
  const sample = createSample();
  const log = { client: 'c', session: 1, isListening: true, lines, ...overrides };
  const violations = checkZooKeeperRules(
    [log],
    createRuleContext(sample.history().truth, sample.revision),
  );
  return [...new Set(violations.map(({ rule }) => rule))].sort();
}

function without(line: LogLine): readonly LogLine[] {
  const index = VALID_LOG.findIndex(
    (candidate) => JSON.stringify(candidate) === JSON.stringify(line),
  );
  expect(index).toBeGreaterThan(0);
  return VALID_LOG.toSpliced(index, 1);
}

/** Returns the valid log with `line` moved to just after `other`. */
function moveAfter(line: LogLine, other: LogLine): readonly LogLine[] {
  const rest = without(line);
  const index = rest.findIndex((candidate) => JSON.stringify(candidate) === JSON.stringify(other));
  return rest.toSpliced(index + 1, 0, line);
}

it('the ZooKeeper checker accepts a client that received every response and notification in order', () => {
  expect(violatedRules(VALID_LOG)).toEqual([]);
});

it.each<readonly [what: string, lines: readonly LogLine[], rule: string]>([
  [
    'responses in a different order than their requests',
    moveAfter(response(1, 3), response(2, 3, NO_NODE)),
    'Z1 responses in order',
  ],
  [
    'a response with a lower zxid than an earlier one',
    moveAfter(response(4, 4), response(5, 5)),
    'Z2 monotonic zxids',
  ],
  [
    'a one-time watch that fires twice',
    [...VALID_LOG, notification(CHILDREN, '/a', 6)],
    'Z3 notified once',
  ],
  [
    'a notification that is delivered twice',
    [...VALID_LOG.slice(0, 8), notification(CHANGED, '/a/x', 4), ...VALID_LOG.slice(8)],
    'Z3 notified once',
  ],
  [
    'a notification that arrives after a response that already reflects the change',
    moveAfter(notification(CHANGED, '/a/x', 4), response(4, 4)),
    'Z4 notified first',
  ],
  [
    'an existing watch that checkWatches does not find',
    [...VALID_LOG, request(6, CHECK_WATCHES), response(6, 8, NO_WATCHER)],
    'Z5 watches known',
  ],
  [
    'a change without a notification',
    without(notification(CHILDREN, '/a', 5)),
    'Z4 notified first',
  ],
  [
    'a missing notification for a change made while the client was disconnected',
    without(notification(CHANGED, '/a/x', 7)),
    'Z4 notified first',
  ],
  [
    'a missing notification for the last change, which no response reflects',
    without(notification(CHANGED, '/a/x', 8)),
    'Z4 notified first',
  ],
])('the ZooKeeper checker detects %s', (_, lines, rule) => {
  expect(violatedRules(lines)).toContain(rule);
});

it('the ZooKeeper checker expects no notification after the client has stopped listening', () => {
  const lines = without(notification(CHANGED, '/a/x', 8));
  expect(violatedRules(lines, { isListening: false })).toEqual([]);
});
