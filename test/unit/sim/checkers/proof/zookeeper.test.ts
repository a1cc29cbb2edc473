/**
 * Tests the checker for ZooKeeper clients: a client that received every response and notification
 * in order passes, and each kind of violation is detected by the rule responsible for it.
 */
import { expect, it } from 'vitest';
import { Sample } from '../../../../sim/checkers/proof/sample.js';
import { judgeZooKeeper } from '../../../../sim/checkers/zookeeper/index.js';
import type { Line, ZooKeeperLog } from '../../../../sim/checkers/zookeeper/log.js';
import { knownOf } from '../../../../sim/checkers/zookeeper/rules.js';
import { create, remove, set } from '../../../../support/state/driver.js';
import type { ZkRequest } from '../../../../support/zookeeper/asks.js';

const CREATED = 1;
const DELETED = 2;
const CHANGED = 3;
const CHILDREN = 4;
const NO_NODE = -101;
const NO_WATCHER = -121;
/** A `checkWatches` request for a watch of any type (kind 3). */
const FIND: ZkRequest = { op: 'checkWatches', path: '/a', kind: 3 };

const read = (op: 'getData' | 'exists' | 'getChildren', path: string): ZkRequest => {
  return { op, path, watch: true };
};
const asked = (xid: number, ask: ZkRequest): Line => ({ type: 'asked', xid, ask });
const answered = (xid: number, zxid: number, code = 0): Line => {
  return { type: 'answered', xid, zxid, code };
};
const told = (kind: number, path: string, zxid: number): Line => {
  return { type: 'told', kind, path, zxid };
};
const LISTS = { data: [], exist: [], child: [], persistent: [], recursive: [] };

/** Records the writes of revisions 1 to 8. */
function truth(): Sample {
  const made = new Sample();
  for (const path of ['/a', '/a/x', '/a/y']) made.change('w', create(path));
  made.change('w', set('/a/x', '1'));
  made.change('w', create('/a/z'));
  made.change('w', remove('/a/y'));
  made.change('w', set('/a/x', '2'));
  made.change('w', set('/a/x', '3'));
  return made;
}

/**
 * A valid client log. The client sets a data watch, an exists watch, a child watch and a recursive
 * watch, and is disconnected during revisions 6 and 7.
 */
const GOOD: readonly Line[] = [
  { type: 'connected' },
  asked(1, read('getData', '/a/x')),
  asked(2, read('exists', '/a/z')),
  asked(3, { op: 'addWatch', path: '/a', mode: 1 }),
  answered(1, 3),
  answered(2, 3, NO_NODE),
  answered(3, 3),
  told(CHANGED, '/a/x', 4),
  asked(4, read('getChildren', '/a')),
  asked(5, read('getData', '/a/x')),
  answered(4, 4),
  told(CREATED, '/a/z', 5),
  told(CHILDREN, '/a', 5),
  answered(5, 5),
  asked(6, FIND),
  answered(6, 5),
  { type: 'connected' },
  asked(-8, { op: 'setWatches2', seen: 'everything', ...LISTS, data: ['/a/x'], recursive: ['/a'] }),
  told(DELETED, '/a/y', 6),
  told(CHANGED, '/a/x', 7),
  answered(-8, 7),
  told(CHANGED, '/a/x', 8),
];

function rulesOf(lines: readonly Line[], more: Partial<ZooKeeperLog> = {}): readonly string[] {
  const made = truth();
  const log = { client: 'c', session: 1, isListening: true, lines, ...more };
  const found = judgeZooKeeper([log], knownOf(made.history().truth, made.revision));
  return [...new Set(found.map(({ rule }) => rule))].sort();
}

function without(line: Line): readonly Line[] {
  const at = GOOD.findIndex((one) => JSON.stringify(one) === JSON.stringify(line));
  expect(at).toBeGreaterThan(0);
  return GOOD.toSpliced(at, 1);
}

/** Returns the valid log with `line` moved to just after `other`. */
function behind(line: Line, other: Line): readonly Line[] {
  const rest = without(line);
  const at = rest.findIndex((one) => JSON.stringify(one) === JSON.stringify(other));
  return rest.toSpliced(at + 1, 0, line);
}

it('the ZooKeeper checker accepts a client that received every response and notification in order', () => {
  expect(rulesOf(GOOD)).toEqual([]);
});

it.each<readonly [what: string, lines: readonly Line[], rule: string]>([
  [
    'responses in a different order than their requests',
    behind(answered(1, 3), answered(2, 3, NO_NODE)),
    'Z1 answers in order',
  ],
  [
    'a response with a lower zxid than an earlier one',
    behind(answered(4, 4), answered(5, 5)),
    'Z2 zxids rise',
  ],
  ['a one-time watch that fires twice', [...GOOD, told(CHILDREN, '/a', 6)], 'Z3 told once'],
  [
    'a notification that is delivered twice',
    [...GOOD.slice(0, 8), told(CHANGED, '/a/x', 4), ...GOOD.slice(8)],
    'Z3 told once',
  ],
  [
    'a notification that arrives after a response that already reflects the change',
    behind(told(CHANGED, '/a/x', 4), answered(4, 4)),
    'Z4 told first',
  ],
  [
    'an existing watch that checkWatches does not find',
    [...GOOD, asked(6, FIND), answered(6, 8, NO_WATCHER)],
    'Z5 watches known',
  ],
  ['a change without a notification', without(told(CHILDREN, '/a', 5)), 'Z4 told first'],
  ['a missing notification for a change made while the client was disconnected', without(told(CHANGED, '/a/x', 7)), 'Z4 told first'],
  ['a missing notification for the last change, which no response reflects', without(told(CHANGED, '/a/x', 8)), 'Z4 told first'],
])('the ZooKeeper checker detects %s', (_, lines, rule) => {
  expect(rulesOf(lines)).toContain(rule);
});

it('the ZooKeeper checker expects no notification after the client has stopped listening', () => {
  const lines = without(told(CHANGED, '/a/x', 8));
  expect(rulesOf(lines, { isListening: false })).toEqual([]);
});
