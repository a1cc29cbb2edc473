/**
 * Tests the value history: a value that a person set remains available after it is overwritten or
 * deleted, while values that a program rewrites constantly are not retained.
 */

import { describe, expect, it } from 'vitest';
import { AUTHOR_CHARACTERS_MAX } from '../../../../src/common/codec/limits.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import { toNamespaceRoot } from '../../../../src/common/model/namespace.js';
import { VALUE_HISTORY_PATH_BYTES_MAX } from '../../../../src/common/model/value-history-limits.js';
import {
  VALUE_HISTORY_BYTES_MAX,
  VALUE_HISTORY_PER_PATH_MAX,
  VALUE_HISTORY_SHORT_LIVED_MAX,
  VALUE_HISTORY_STABLE_MS,
} from '../../../../src/server/state/limits.js';
import { Tree } from '../../../../src/server/state/state-machine.js';
import {
  bytes,
  create,
  Driver,
  type EnvelopeOptions,
  register,
  remove,
  set,
} from '../../../support/state/driver.js';
import { checkTree } from '../../../support/state/invariants.js';

const ANN = { identities: ['ip:10.0.0.1', 'token:ann'] };
const BOB = { identities: ['ip:10.0.0.2', 'token:bob'] };

class HistoryDriver extends Driver {
  /** Time by which the clock advances between two writes. */
  stepMs = 0;

  override apply(...[body, sender]: Parameters<Driver['apply']>) {
    this.time += this.stepMs - 1000;
    return super.apply(body, sender);
  }

  createNode(path: string, data: string, sender: EnvelopeOptions = ANN): void {
    expect(this.executeForCode(create(path, { data: bytes(data) }), sender)).toBe('created');
  }

  set(path: string, data: string, sender: EnvelopeOptions = ANN): void {
    expect(this.executeForCode(set(path, data), sender)).toBe('set');
  }

  wait(ms = VALUE_HISTORY_STABLE_MS): void {
    this.time += ms;
  }

  /** Returns the past values of a path as text, newest first. */
  historyTexts(path: string): string[] {
    return this.pastValues(path).map(({ data }) => Buffer.from(data).toString());
  }

  pastValues(path: string, identities = ANN.identities) {
    return this.tree.listVisibleValues(path, { identities }).filter(({ end }) => end !== undefined);
  }
}

function reloadFromCheckpoint(tree: Tree): Tree {
  const rows = [];
  const dirty = tree.takeDirty();
  for (let slice = dirty.next(1e6); slice !== undefined; slice = dirty.next(1e6))
    rows.push(...slice.puts);
  rows.sort((a, b) => Buffer.compare(a.key, b.key));
  const loader = Tree.load(asRevision(tree.revision));
  loader.add(rows);
  return loader.finish()!;
}

describe('history of an overwritten value', () => {
  it('a value that was current for ten seconds is retained, with who wrote it and who replaced it', () => {
    const driver = new HistoryDriver();
    driver.createNode('/limit', 'one');
    const { time: writtenAt } = driver;
    driver.wait();
    driver.set('/limit', 'two', BOB);
    const end = {
      revision: 2,
      time: driver.time,
      actor: 'token:bob',
      reason: '',
      isDeleted: false,
    };
    const firstVersion = {
      revision: 1,
      time: writtenAt,
      version: 0,
      actor: 'token:ann',
      reason: '',
      acl: [],
      end,
    };
    const secondVersion = {
      revision: 2,
      time: driver.time,
      version: 1,
      actor: 'token:bob',
      reason: '',
      acl: [],
    };
    expect(driver.tree.listVisibleValues('/limit', ANN)).toEqual([
      { ...secondVersion, data: bytes('two'), end: undefined },
      { ...firstVersion, data: bytes('one') },
    ]);
  });

  it('a value is retained regardless of its age when a different actor overwrites it', () => {
    const driver = new HistoryDriver();
    driver.createNode('/limit', 'one');
    driver.set('/limit', 'two', BOB);
    driver.set('/limit', 'three', ANN);
    expect(driver.historyTexts('/limit')).toEqual(['two', 'one']);
  });

  it('the value history retains nothing when a single client overwrites a node rapidly', () => {
    const driver = new HistoryDriver();
    driver.stepMs = 1;
    driver.createNode('/count', '0');
    for (let i = 1; i <= 100; i++) driver.set('/count', `${i}`);
    expect(driver.historyTexts('/count')).toEqual([]);
  });

  it('the value history does not retain an empty value, or one that is overwritten with the same data', () => {
    const driver = new HistoryDriver();
    driver.createNode('/limit', '');
    driver.wait();
    driver.set('/limit', 'one');
    driver.wait();
    driver.set('/limit', 'one', BOB);
    expect(driver.historyTexts('/limit')).toEqual([]);
  });

  it('short-lived values from alternating writers do not evict all long-lived values from the history', () => {
    const driver = new HistoryDriver();
    driver.checksInvariants = false;
    driver.createNode('/limit', 'long 0');
    for (let i = 1; i <= VALUE_HISTORY_PER_PATH_MAX; i++) {
      driver.wait();
      driver.set('/limit', `long ${i}`);
    }
    driver.stepMs = 10;
    for (let i = 0; i < 3_000; i++) driver.set('/limit', `${i}`, i % 2 === 0 ? ANN : BOB);
    checkTree(driver.tree);
    const history = driver.historyTexts('/limit');
    expect(history).toHaveLength(VALUE_HISTORY_PER_PATH_MAX);
    const longLived = history.filter((text) => text.startsWith('long'));
    expect(longLived).toHaveLength(VALUE_HISTORY_PER_PATH_MAX - VALUE_HISTORY_SHORT_LIVED_MAX);
  });

  it('the per-path byte limit evicts the oldest past values, and an oversized value is not retained', () => {
    const driver = new HistoryDriver();
    driver.createNode('/big', 'first');
    const thirdOfLimit = 'x'.repeat(VALUE_HISTORY_PATH_BYTES_MAX / 3);
    for (const data of ['a', 'b', 'c', 'd'].map((letter) => letter + thirdOfLimit)) {
      driver.wait();
      driver.set('/big', data);
    }
    driver.wait();
    driver.set('/big', 'x'.repeat(VALUE_HISTORY_PATH_BYTES_MAX));
    driver.wait();
    driver.set('/big', 'small');
    expect(driver.historyTexts('/big').map((data) => data[0])).toEqual(['d', 'c']);
  });
});

describe('changes that name their actor', () => {
  const by = { actor: 'ann@ops1', reason: '' };
  const setAsOperator = (driver: HistoryDriver, data: string) =>
    driver.execute({ kind: 'transact', guards: [], operations: [set('/limit', data)], by }, ANN);

  it('a value is retained when the same operator corrects or deletes it at once', () => {
    const driver = new HistoryDriver();
    driver.stepMs = 1;
    driver.createNode('/limit', '');
    for (const data of ['10', '1OO', '100']) setAsOperator(driver, data);
    driver.execute({ kind: 'deleteTree', path: '/limit', by }, ANN);
    expect(driver.historyTexts('/limit')).toEqual(['100', '1OO', '10']);
  });

  it('a burst of them is not rate limited, stays within the limit of the path, and keeps a long-lived value', () => {
    const driver = new HistoryDriver();
    driver.createNode('/limit', 'long');
    driver.wait();
    driver.stepMs = 1;
    for (let i = 0; i <= 50; i++) setAsOperator(driver, `${i}`);
    const latest = Array.from({ length: VALUE_HISTORY_PER_PATH_MAX - 1 }, (_, i) => `${49 - i}`);
    expect(driver.historyTexts('/limit')).toEqual([...latest, 'long']);
    expect(reloadFromCheckpoint(driver.tree).digest()).toBe(driver.tree.digest());
  });
});

describe('history of a deleted node', () => {
  it("a node's value history survives its deletion and the creation of a new node at its path", () => {
    const driver = new HistoryDriver();
    driver.createNode('/limit', 'one');
    driver.wait();
    driver.execute(remove('/limit'), BOB);
    expect(driver.pastValues('/limit')).toMatchObject([
      { actor: 'token:ann', end: { actor: 'token:bob', isDeleted: true } },
    ]);
    driver.createNode('/limit', 'two');
    driver.execute(remove('/limit'), BOB);
    expect(driver.historyTexts('/limit')).toEqual(['two', 'one']);
  });

  it('the value history retains the values of all nodes in a deleted subtree', () => {
    const driver = new HistoryDriver();
    driver.createNode('/config', '');
    driver.createNode('/config/a', 'one');
    driver.createNode('/config/b', 'two');
    driver.wait();
    driver.execute({ kind: 'deleteTree', path: '/config' });
    expect([
      driver.historyTexts('/config'),
      driver.historyTexts('/config/a'),
      driver.historyTexts('/config/b'),
    ]).toEqual([[], ['one'], ['two']]);
  });

  it('the value history ignores ephemeral, sequential and TTL nodes, and instances', () => {
    const driver = new HistoryDriver();
    const session = driver.open();
    const sender = { session, epoch: 1, seq: 0, ...ANN };
    const data = bytes('x');
    driver.execute(create('/own', { data, nodeKind: 'ephemeral' }), sender);
    driver.execute(create('/job-', { data, sequential: true }), ANN);
    driver.execute(create('/cache', { data, nodeKind: 'ttl', ttlMs: 60_000 }), ANN);
    driver.execute(register('web', 'a', { isStatic: true }), ANN);
    const paths = ['/own', '/job-0000000001', '/cache', '/services/web/a'];
    driver.wait();
    for (const path of paths) {
      expect(driver.executeForCode(set(path, 'y'), { ...sender, ...BOB }), path).toBe('set');
      expect(driver.executeForCode(remove(path), BOB), path).toBe('deleted');
      expect(driver.historyTexts(path), path).toEqual([]);
    }
  });

  it('removing a namespace removes its value history, so a new namespace of that name starts empty', () => {
    const driver = new HistoryDriver();
    const fields = { name: 'staging', actor: '', reason: '' };
    const stagingSender = { ...ANN, namespace: 'staging' };
    driver.execute({ kind: 'createNamespace', ...fields });
    driver.createNode('/limit', 'one', stagingSender);
    driver.wait();
    driver.set('/limit', 'two', stagingSender);
    expect(driver.historyTexts(`${toNamespaceRoot('staging')}/limit`)).toEqual(['one']);
    expect(driver.historyTexts('/limit')).toEqual([]);
    driver.wait();
    driver.execute({ kind: 'removeNamespace', ...fields, recursive: true });
    driver.execute({ kind: 'createNamespace', ...fields });
    expect(driver.historyTexts(`${toNamespaceRoot('staging')}/limit`)).toEqual([]);
  });
});

it('a rejected transaction adds nothing to the value history', () => {
  const driver = new HistoryDriver();
  driver.createNode('/limit', 'one');
  driver.wait();
  const operations = [set('/limit', 'two'), remove('/limit'), remove('/nothing')];
  expect(driver.executeForCode({ kind: 'transact', guards: [], operations })).toBe('NO_NODE');
  expect(driver.historyTexts('/limit')).toEqual([]);
  driver.execute({ kind: 'transact', guards: [], operations: operations.slice(0, 2) });
  expect(driver.historyTexts('/limit')).toEqual(['one']);
});

it("the value history omits the password digest from an actor's name and truncates long names", () => {
  const driver = new HistoryDriver();
  driver.createNode('/limit', 'one', { identities: ['ip:10.0.0.1', 'digest:ann:c2VjcmV0'] });
  driver.set('/limit', 'two', { identities: [`cert:${'x'.repeat(1_000)}`] });
  const [value] = driver.pastValues('/limit');
  expect(value?.actor).toBe('digest:ann');
  expect(value?.end?.actor).toHaveLength(AUTHOR_CHARACTERS_MAX);
});

describe('value history at its total size limit', () => {
  const MEGABYTE = 1024 * 1024;
  const data = new Uint8Array(250 * 1024).fill(120);

  /** Creates and deletes `count` large nodes, as a busy program would. */
  function churn(driver: HistoryDriver, parent: string, count: number): void {
    for (let i = 0; i < count; i++) {
      driver.execute(create(`${parent}/${i}`, { data }), ANN);
      driver.execute(remove(`${parent}/${i}`), BOB);
    }
  }

  function createFullHistory(): HistoryDriver {
    const driver = new HistoryDriver();
    driver.checksInvariants = false;
    for (const parent of ['/config', '/jobs', '/cache']) driver.createNode(parent, '');
    driver.createNode('/config/limit', 'one');
    driver.set('/config/limit', 'two', BOB);
    churn(driver, '/cache', 40);
    churn(driver, '/jobs', 300);
    return driver;
  }

  it('a full value history evicts the oldest values of the subtree that uses the most space, and keeps those of small subtrees', () => {
    const driver = createFullHistory();
    checkTree(driver.tree);
    expect(driver.historyTexts('/config/limit')).toEqual(['one']);
    expect(driver.historyTexts('/cache/0')).toHaveLength(1);
    expect([
      driver.historyTexts('/jobs/0').length,
      driver.historyTexts('/jobs/299').length,
    ]).toEqual([0, 1]);
    const { bytes: usedBytes } = driver.tree.valueHistoryStats;
    expect(usedBytes).toBeGreaterThan(VALUE_HISTORY_BYTES_MAX - MEGABYTE);
    expect(usedBytes).toBeLessThanOrEqual(VALUE_HISTORY_BYTES_MAX);
  });

  it('a member loaded from a checkpoint evicts the same past values as the original', () => {
    const driver = createFullHistory();
    const other = new HistoryDriver(reloadFromCheckpoint(driver.tree));
    other.checksInvariants = false;
    other.time = driver.time;
    expect(other.tree.digest()).toBe(driver.tree.digest());
    for (const replica of [driver, other]) {
      churn(replica, '/cache', 200);
      replica.set('/config/limit', 'three');
    }
    expect(other.tree.digest()).toBe(driver.tree.digest());
    checkTree(other.tree);
  });
});

describe('reasons given for a write', () => {
  const fields = { actor: 'ann@ops1', reason: 'more room' };

  it('the value history records the actor and reason for both writing and replacing a value', () => {
    const driver = new HistoryDriver();
    driver.createNode('/limit', 'one');
    driver.wait();
    driver.execute(
      { kind: 'transact', guards: [], operations: [set('/limit', 'two')], by: fields },
      ANN,
    );
    driver.execute(
      { kind: 'deleteTree', path: '/limit', by: { actor: '', reason: 'not used' } },
      BOB,
    );
    const auditInfo = { actor: 'ann@ops1 as token:ann', reason: 'more room' };
    expect(driver.pastValues('/limit')).toMatchObject([
      { ...auditInfo, end: { actor: 'token:bob', reason: 'not used', isDeleted: true } },
      { actor: 'token:ann', reason: '', end: auditInfo },
    ]);
  });
});

describe('access to the value history', () => {
  const aclOnlyFor = (id: string) => [{ scheme: 'token', id, permissions: 31 }];

  it('a past value can be read only by clients that its ACL allowed at the time', () => {
    const driver = new HistoryDriver();
    driver.execute(create('/key', { data: bytes('secret'), acl: aclOnlyFor('ann') }), ANN);
    driver.wait();
    driver.set('/key', 'public');
    driver.execute({ kind: 'setAcl', path: '/key', acl: [], version: -1 }, ANN);
    expect(driver.pastValues('/key', ANN.identities)).toHaveLength(1);
    expect(driver.pastValues('/key', BOB.identities)).toEqual([]);
  });

  it('a client that may not read a past value sees no older ones either, even after the node is deleted', () => {
    const driver = new HistoryDriver();
    driver.createNode('/key', 'secret');
    driver.set('/key', 'other', BOB);
    driver.execute({ kind: 'setAcl', path: '/key', acl: aclOnlyFor('ann'), version: -1 }, ANN);
    driver.execute(remove('/key'), ANN);
    expect(driver.pastValues('/key', ANN.identities)).toHaveLength(2);
    expect(driver.pastValues('/key', BOB.identities)).toEqual([]);
  });
});

describe('purging the value history', () => {
  const purgeCommand = (value = 0) =>
    ({
      kind: 'forget',
      path: '/key',
      value: asRevision(value),
      actor: 'ann',
      reason: 'leaked',
    }) as const;

  function withSecrets(): HistoryDriver {
    const driver = new HistoryDriver();
    driver.createNode('/key', 'one');
    driver.set('/key', 'two', BOB);
    driver.set('/key', 'three', ANN);
    return driver;
  }

  it('purging removes one or all past values permanently, and adds an audit entry', () => {
    const driver = withSecrets();
    expect(driver.execute(purgeCommand(1), ANN)).toEqual({ type: 'removed', nodes: 1 });
    expect(driver.historyTexts('/key')).toEqual(['two']);
    expect(driver.execute(purgeCommand(), ANN)).toEqual({ type: 'removed', nodes: 1 });
    expect(driver.historyTexts('/key')).toEqual([]);
    expect(driver.tree.get('/key')?.data).toEqual(bytes('three'));
    expect(driver.executeForCode(purgeCommand(), ANN)).toBe('NO_NODE');
    const { entries } = driver.tree.audit({ before: asRevision(0), limit: 9 });
    const auditEntry = { action: 'forget', subject: '/key', actor: 'ann', reason: 'leaked' };
    expect(entries).toMatchObject([auditEntry, auditEntry]);
    expect(reloadFromCheckpoint(driver.tree).listVisibleValues('/key', ANN)).toHaveLength(1);
  });

  it("purging is denied unless both the current ACL and the past value's ACL allow the client to write", () => {
    const driver = withSecrets();
    const acl = [{ scheme: 'token', id: 'ann', permissions: 31 }];
    driver.execute({ kind: 'setAcl', path: '/key', acl, version: -1 }, ANN);
    expect(driver.executeForCode(purgeCommand(), BOB)).toBe('DENIED');
    driver.set('/key', 'four', ANN);
    driver.wait();
    driver.set('/key', 'five', ANN);
    driver.execute({ kind: 'setAcl', path: '/key', acl: [], version: -1 }, ANN);
    expect(driver.executeForCode(purgeCommand(), BOB)).toBe('DENIED');
    expect(driver.executeForCode(purgeCommand(1), BOB)).toBe('removed');
  });
});
