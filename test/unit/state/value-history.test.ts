/**
 * Tests the value history: a value that a person set remains available after it is overwritten or
 * deleted, while values that a program rewrites constantly are not retained.
 */
import { describe, expect, it } from 'vitest';
import { asRevision } from '../../../src/model/ids.js';
import {
  AUTHOR_CHARACTERS_MAX,
  VALUE_HISTORY_BYTES_MAX,
  VALUE_HISTORY_PATH_BYTES_MAX,
  VALUE_HISTORY_PER_PATH_MAX,
  VALUE_HISTORY_SHORT_LIVED_MAX,
  VALUE_HISTORY_STABLE_MS,
} from '../../../src/model/limits.js';
import { toNamespaceRoot } from '../../../src/model/namespace.js';
import { Tree } from '../../../src/state/state-machine.js';
import {
  bytes,
  create,
  Driver,
  type EnvelopeOptions,
  register,
  remove,
  set,
} from '../../support/state/driver.js';

const ANN = { identities: ['ip:10.0.0.1', 'token:ann'] };
const BOB = { identities: ['ip:10.0.0.2', 'token:bob'] };

class People extends Driver {
  /** Time by which the clock advances between two writes. */
  stepMs = 0;

  override apply(...[body, asking]: Parameters<Driver['apply']>) {
    this.time += this.stepMs - 1000;
    return super.apply(body, asking);
  }

  make(path: string, data: string, asking: EnvelopeOptions = ANN): void {
    expect(this.executeForCode(create(path, { data: bytes(data) }), asking)).toBe('created');
  }

  set(path: string, data: string, asking: EnvelopeOptions = ANN): void {
    expect(this.executeForCode(set(path, data), asking)).toBe('set');
  }

  wait(ms = VALUE_HISTORY_STABLE_MS): void {
    this.time += ms;
  }

  /** Returns the past values of a path as text, newest first. */
  had(path: string): string[] {
    return this.past(path).map(({ data }) => Buffer.from(data).toString());
  }

  past(path: string, identities = ANN.identities) {
    return this.tree.listVisibleValues(path, { identities }).filter(({ end }) => end !== undefined);
  }
}

function reloaded(tree: Tree): Tree {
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
    const people = new People();
    people.make('/limit', 'one');
    const { time: wroteAt } = people;
    people.wait();
    people.set('/limit', 'two', BOB);
    const end = {
      revision: 2,
      time: people.time,
      actor: 'token:bob',
      reason: '',
      isDeleted: false,
    };
    const one = {
      revision: 1,
      time: wroteAt,
      version: 0,
      actor: 'token:ann',
      reason: '',
      acl: [],
      end,
    };
    const two = {
      revision: 2,
      time: people.time,
      version: 1,
      actor: 'token:bob',
      reason: '',
      acl: [],
    };
    expect(people.tree.listVisibleValues('/limit', ANN)).toEqual([
      { ...two, data: bytes('two'), end: undefined },
      { ...one, data: bytes('one') },
    ]);
  });

  it('a value is retained regardless of its age when a different actor overwrites it', () => {
    const people = new People();
    people.make('/limit', 'one');
    people.set('/limit', 'two', BOB);
    people.set('/limit', 'three', ANN);
    expect(people.had('/limit')).toEqual(['two', 'one']);
  });

  it('the value history retains nothing when a single client overwrites a node rapidly', () => {
    const people = new People();
    people.stepMs = 1;
    people.make('/count', '0');
    for (let i = 1; i <= 100; i++) people.set('/count', `${i}`);
    expect(people.had('/count')).toEqual([]);
  });

  it('the value history does not retain an empty value, or one that is overwritten with the same data', () => {
    const people = new People();
    people.make('/limit', '');
    people.wait();
    people.set('/limit', 'one');
    people.wait();
    people.set('/limit', 'one', BOB);
    expect(people.had('/limit')).toEqual([]);
  });

  it('short-lived values from alternating writers do not evict all long-lived values from the history', () => {
    const people = new People();
    people.checksInvariants = false;
    people.make('/limit', 'long 0');
    for (let i = 1; i <= VALUE_HISTORY_PER_PATH_MAX; i++) {
      people.wait();
      people.set('/limit', `long ${i}`);
    }
    people.stepMs = 10;
    for (let i = 0; i < 3_000; i++) people.set('/limit', `${i}`, i % 2 === 0 ? ANN : BOB);
    people.tree.checkTree();
    const had = people.had('/limit');
    expect(had).toHaveLength(VALUE_HISTORY_PER_PATH_MAX);
    const long = had.filter((text) => text.startsWith('long'));
    expect(long).toHaveLength(VALUE_HISTORY_PER_PATH_MAX - VALUE_HISTORY_SHORT_LIVED_MAX);
  });

  it('the per-path byte limit evicts the oldest past values, and an oversized value is not retained', () => {
    const people = new People();
    people.make('/big', 'first');
    const third = 'x'.repeat(VALUE_HISTORY_PATH_BYTES_MAX / 3);
    for (const data of ['a', 'b', 'c', 'd'].map((letter) => letter + third)) {
      people.wait();
      people.set('/big', data);
    }
    people.wait();
    people.set('/big', 'x'.repeat(VALUE_HISTORY_PATH_BYTES_MAX));
    people.wait();
    people.set('/big', 'small');
    expect(people.had('/big').map((data) => data[0])).toEqual(['d', 'c']);
  });
});

describe('history of a deleted node', () => {
  it("a node's value history survives its deletion and the creation of a new node at its path", () => {
    const people = new People();
    people.make('/limit', 'one');
    people.wait();
    people.execute(remove('/limit'), BOB);
    expect(people.past('/limit')).toMatchObject([
      { actor: 'token:ann', end: { actor: 'token:bob', isDeleted: true } },
    ]);
    people.make('/limit', 'two');
    people.execute(remove('/limit'), BOB);
    expect(people.had('/limit')).toEqual(['two', 'one']);
  });

  it('the value history retains the values of all nodes in a deleted subtree', () => {
    const people = new People();
    people.make('/config', '');
    people.make('/config/a', 'one');
    people.make('/config/b', 'two');
    people.wait();
    people.execute({ kind: 'deleteTree', path: '/config' });
    expect([people.had('/config'), people.had('/config/a'), people.had('/config/b')]).toEqual([
      [],
      ['one'],
      ['two'],
    ]);
  });

  it('the value history ignores ephemeral, sequential and TTL nodes, and instances', () => {
    const people = new People();
    const session = people.open();
    const asking = { session, epoch: 1, seq: 0, ...ANN };
    const data = bytes('x');
    people.execute(create('/own', { data, nodeKind: 'ephemeral' }), asking);
    people.execute(create('/job-', { data, sequential: true }), ANN);
    people.execute(create('/cache', { data, nodeKind: 'ttl', ttlMs: 60_000 }), ANN);
    people.execute(register('web', 'a', { isStatic: true }), ANN);
    const paths = ['/own', '/job-0000000001', '/cache', '/services/web/a'];
    people.wait();
    for (const path of paths) {
      expect(people.executeForCode(set(path, 'y'), { ...asking, ...BOB }), path).toBe('set');
      expect(people.executeForCode(remove(path), BOB), path).toBe('deleted');
      expect(people.had(path), path).toEqual([]);
    }
  });

  it('removing a namespace removes its value history, so a new namespace of that name starts empty', () => {
    const people = new People();
    const by = { name: 'staging', actor: '', reason: '' };
    const there = { ...ANN, namespace: 'staging' };
    people.execute({ kind: 'createNamespace', ...by });
    people.make('/limit', 'one', there);
    people.wait();
    people.set('/limit', 'two', there);
    expect(people.had(`${toNamespaceRoot('staging')}/limit`)).toEqual(['one']);
    expect(people.had('/limit')).toEqual([]);
    people.wait();
    people.execute({ kind: 'removeNamespace', ...by, recursive: true });
    people.execute({ kind: 'createNamespace', ...by });
    expect(people.had(`${toNamespaceRoot('staging')}/limit`)).toEqual([]);
  });
});

it('a rejected transaction adds nothing to the value history', () => {
  const people = new People();
  people.make('/limit', 'one');
  people.wait();
  const operations = [set('/limit', 'two'), remove('/limit'), remove('/nothing')];
  expect(people.executeForCode({ kind: 'transact', guards: [], operations })).toBe('NO_NODE');
  expect(people.had('/limit')).toEqual([]);
  people.execute({ kind: 'transact', guards: [], operations: operations.slice(0, 2) });
  expect(people.had('/limit')).toEqual(['one']);
});

it("the value history omits the password digest from an actor's name and truncates long names", () => {
  const people = new People();
  people.make('/limit', 'one', { identities: ['ip:10.0.0.1', 'digest:ann:c2VjcmV0'] });
  people.set('/limit', 'two', { identities: [`cert:${'x'.repeat(1_000)}`] });
  const [value] = people.past('/limit');
  expect(value?.actor).toBe('digest:ann');
  expect(value?.end?.actor).toHaveLength(AUTHOR_CHARACTERS_MAX);
});

describe('value history at its total size limit', () => {
  const MEGABYTE = 1024 * 1024;
  const data = new Uint8Array(250 * 1024).fill(120);

  /** Creates and deletes `count` large nodes, as a busy program would. */
  function churn(people: People, folder: string, count: number): void {
    for (let i = 0; i < count; i++) {
      people.execute(create(`${folder}/${i}`, { data }), ANN);
      people.execute(remove(`${folder}/${i}`), BOB);
    }
  }

  function full(): People {
    const people = new People();
    people.checksInvariants = false;
    for (const folder of ['/config', '/jobs', '/cache']) people.make(folder, '');
    people.make('/config/limit', 'one');
    people.set('/config/limit', 'two', BOB);
    churn(people, '/cache', 40);
    churn(people, '/jobs', 300);
    return people;
  }

  it('a full value history evicts the oldest values of the largest consumer and keeps small ones', () => {
    const people = full();
    people.tree.checkTree();
    expect(people.had('/config/limit')).toEqual(['one']);
    expect(people.had('/cache/0')).toHaveLength(1);
    expect([people.had('/jobs/0').length, people.had('/jobs/299').length]).toEqual([0, 1]);
    const { bytes: taken } = people.tree.valueHistoryStats;
    expect(taken).toBeGreaterThan(VALUE_HISTORY_BYTES_MAX - MEGABYTE);
    expect(taken).toBeLessThanOrEqual(VALUE_HISTORY_BYTES_MAX);
  });

  it('a member loaded from a checkpoint evicts the same past values as the original', () => {
    const people = full();
    const other = new People(reloaded(people.tree));
    other.checksInvariants = false;
    other.time = people.time;
    expect(other.tree.digest()).toBe(people.tree.digest());
    for (const each of [people, other]) {
      churn(each, '/cache', 200);
      each.set('/config/limit', 'three');
    }
    expect(other.tree.digest()).toBe(people.tree.digest());
    other.tree.checkTree();
  });
});

describe('reasons given for a write', () => {
  const by = { actor: 'ann@ops1', reason: 'more room' };

  it('the value history records the actor and reason for both writing and replacing a value', () => {
    const people = new People();
    people.make('/limit', 'one');
    people.wait();
    people.execute({ kind: 'transact', guards: [], operations: [set('/limit', 'two')], by }, ANN);
    people.execute(
      { kind: 'deleteTree', path: '/limit', by: { actor: '', reason: 'not used' } },
      BOB,
    );
    const signed = { actor: 'ann@ops1 as token:ann', reason: 'more room' };
    expect(people.past('/limit')).toMatchObject([
      { ...signed, end: { actor: 'token:bob', reason: 'not used', isDeleted: true } },
      { actor: 'token:ann', reason: '', end: signed },
    ]);
  });
});

describe('access to the value history', () => {
  const only = (id: string) => [{ scheme: 'token', id, permissions: 31 }];

  it('a past value can be read only by clients that its ACL allowed at the time', () => {
    const people = new People();
    people.execute(create('/key', { data: bytes('secret'), acl: only('ann') }), ANN);
    people.wait();
    people.set('/key', 'public');
    people.execute({ kind: 'setAcl', path: '/key', acl: [], version: -1 }, ANN);
    expect(people.past('/key', ANN.identities)).toHaveLength(1);
    expect(people.past('/key', BOB.identities)).toEqual([]);
  });

  it('a client that may not read a past value sees no older ones either, even after the node is deleted', () => {
    const people = new People();
    people.make('/key', 'secret');
    people.set('/key', 'other', BOB);
    people.execute({ kind: 'setAcl', path: '/key', acl: only('ann'), version: -1 }, ANN);
    people.execute(remove('/key'), ANN);
    expect(people.past('/key', ANN.identities)).toHaveLength(2);
    expect(people.past('/key', BOB.identities)).toEqual([]);
  });
});

describe('purging the value history', () => {
  const forget = (value = 0) =>
    ({
      kind: 'forget',
      path: '/key',
      value: asRevision(value),
      actor: 'ann',
      reason: 'leaked',
    }) as const;

  function withSecrets(): People {
    const people = new People();
    people.make('/key', 'one');
    people.set('/key', 'two', BOB);
    people.set('/key', 'three', ANN);
    return people;
  }

  it('purging removes one or all past values permanently, and adds an audit entry', () => {
    const people = withSecrets();
    expect(people.execute(forget(1), ANN)).toEqual({ type: 'removed', nodes: 1 });
    expect(people.had('/key')).toEqual(['two']);
    expect(people.execute(forget(), ANN)).toEqual({ type: 'removed', nodes: 1 });
    expect(people.had('/key')).toEqual([]);
    expect(people.tree.get('/key')?.data).toEqual(bytes('three'));
    expect(people.executeForCode(forget(), ANN)).toBe('NO_NODE');
    const { entries } = people.tree.audit({ before: asRevision(0), limit: 9 });
    const act = { action: 'forget', subject: '/key', actor: 'ann', reason: 'leaked' };
    expect(entries).toMatchObject([act, act]);
    expect(reloaded(people.tree).listVisibleValues('/key', ANN)).toHaveLength(1);
  });

  it("purging is denied unless both the current ACL and the past value's ACL allow the client to write", () => {
    const people = withSecrets();
    const acl = [{ scheme: 'token', id: 'ann', permissions: 31 }];
    people.execute({ kind: 'setAcl', path: '/key', acl, version: -1 }, ANN);
    expect(people.executeForCode(forget(), BOB)).toBe('DENIED');
    people.set('/key', 'four', ANN);
    people.wait();
    people.set('/key', 'five', ANN);
    people.execute({ kind: 'setAcl', path: '/key', acl: [], version: -1 }, ANN);
    expect(people.executeForCode(forget(), BOB)).toBe('DENIED');
    expect(people.executeForCode(forget(1), BOB)).toBe('removed');
  });
});
