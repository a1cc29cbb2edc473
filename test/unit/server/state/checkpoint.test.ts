/**
 * Tests that a checkpoint contains exactly the state at its revision, even if entries are applied
 * while it is being encoded, and that a tree loaded from it is indistinguishable from one that
 * applied every entry.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Row } from '../../../../src/common/codec/checkpoint-row.js';
import { asRevision, type Revision } from '../../../../src/common/model/id-types.js';
import { TEXT_BYTES_MAX } from '../../../../src/common/model/limits.js';
import { toNamespaceRoot } from '../../../../src/common/model/namespace.js';
import { NULL_DATA } from '../../../../src/common/model/node.js';
import type { DirtyRows } from '../../../../src/server/state/dirty-tracking.js';
import { Tree } from '../../../../src/server/state/state-machine.js';
import { StoredDigest } from '../../../../src/server/state/stored-digest.js';
import { eventWith } from '../../../support/builders/event-with.js';
import { propertyRuns } from '../../../support/runner/property-runs.js';
import {
  create,
  Driver,
  openBody,
  register,
  remove,
  set,
  setAcl,
  setQuota,
} from '../../../support/state/driver.js';
import { checkTree } from '../../../support/state/invariants.js';
import { anyWideScript, type Step } from './script-generators.js';

/**
 * In-memory row store for tests. It applies checkpoint slices and returns all rows in key order.
 */
class RowStoreFake {
  readonly #rows = new Map<string, Row>();
  deleted = 0;

  write(rows: DirtyRows, rowsMax = 3): void {
    for (let slice = rows.next(rowsMax); slice !== undefined; slice = rows.next(rowsMax)) {
      this.writeSlice(slice);
    }
  }

  writeSlice(slice: NonNullable<ReturnType<DirtyRows['next']>>): void {
    for (const row of slice.puts) this.#rows.set(hex(row.key), row);
    for (const key of slice.deletes) this.#rows.delete(hex(key));
    this.deleted += slice.deletes.length;
  }

  rows(): Row[] {
    return [...this.#rows.values()].sort((a, b) => Buffer.compare(a.key, b.key));
  }

  load(revision: Revision): Tree {
    const loader = Tree.load(revision);
    const rows = this.rows();
    for (let i = 0; i < rows.length; i += 4) loader.add(rows.slice(i, i + 4));
    const tree = loader.finish();
    if (tree === undefined) throw new Error('the stored rows do not form a valid state');
    checkTree(tree);
    const digest = new StoredDigest();
    for (const { key, value } of rows) digest.add(key, value);
    if (digest.toHex() !== tree.digest())
      throw new Error("the digest of the stored rows differs from the loaded tree's digest");
    return tree;
  }
}

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');
const NO_LIMITS = { limit: 1e6, bytesMax: 1e9 };
/**
 * Applies the steps and returns results that can be compared across trees. ACL IDs are local to
 * each tree, so they are replaced with the ACLs themselves.
 */
const applySteps = (driver: Driver, steps: readonly Step[]) =>
  steps.map(({ body, asking }) => {
    // Compare removed instances by path and cause only, because their node records contain storage
    // offsets that differ between trees.
    const { events, departures = [], ...result } = driver.apply(body, asking);
    const comparableEvents = events.map((event) => {
      const { aclId, ...rest } = eventWith(event);
      return { ...rest, acl: driver.tree.acl(aclId) };
    });
    return {
      ...result,
      events: comparableEvents,
      left: departures.map(({ node, departureCause }) => [node.path, departureCause]),
    };
  });

function uncheckedDriver(tree = new Tree()): Driver {
  const driver = new Driver(tree);
  driver.checksInvariants = false;
  return driver;
}

describe('a tree loaded from a checkpoint', () => {
  it("a tree loaded from a checkpoint has the original's digest and applies later entries identically", async () => {
    await fc.assert(
      fc.property(anyWideScript, fc.nat(), (script, splitSeed) => {
        const index = splitSeed % script.length;
        const original = uncheckedDriver();
        applySteps(original, script.slice(0, index));
        const store = new RowStoreFake();
        const dirty = original.tree.takeDirty();
        store.write(dirty);
        expect(dirty.digest).toBe(original.tree.digest());
        const loaded = uncheckedDriver(store.load(original.tree.revision));
        loaded.time = original.time;
        expect(loaded.tree.digest()).toBe(original.tree.digest());
        expect(loaded.tree.subtree('/', NO_LIMITS)).toEqual(original.tree.subtree('/', NO_LIMITS));
        expect(applySteps(loaded, script.slice(index))).toEqual(
          applySteps(original, script.slice(index)),
        );
        expect(loaded.tree.digest()).toBe(original.tree.digest());
        checkTree(loaded.tree);
      }),
      { numRuns: propertyRuns(150) },
    );
  });

  it('a checkpoint written in slices, with entries applied in between, loads to the state of its revision', async () => {
    await fc.assert(
      fc.property(anyWideScript, fc.array(fc.nat(5), { minLength: 5 }), (script, pauses) => {
        const driver = uncheckedDriver();
        const store = new RowStoreFake();
        let pendingRows: DirtyRows | undefined;
        let i = 0;
        script.forEach((step, index) => {
          applySteps(driver, [step]);
          const slice = pendingRows?.next(1 + pauses[index % pauses.length]!);
          if (slice !== undefined) {
            store.writeSlice(slice);
            return;
          }
          if (pendingRows !== undefined)
            expect(store.load(pendingRows.revision).digest()).toBe(pendingRows.digest);
          if (pauses[i++ % pauses.length]! < 2) pendingRows = driver.tree.takeDirty();
          else pendingRows = undefined;
        });
        if (pendingRows !== undefined) store.write(pendingRows);
        store.write(driver.tree.takeDirty());
        expect(store.load(driver.tree.revision).digest()).toBe(driver.tree.digest());
        checkTree(driver.tree);
      }),
      { numRuns: propertyRuns(150) },
    );
  });

  it('a tree loaded from a checkpoint still distinguishes null data from empty data', () => {
    const driver = new Driver();
    const isNull = (path: string, tree = driver.tree) => tree.get(path)!.data === NULL_DATA;
    const paths = ['/null', '/empty', '/emptied', '/nulled'];
    for (const path of paths) driver.execute(create(path, { data: NULL_DATA }));
    driver.execute({
      kind: 'transact',
      guards: [],
      operations: [set('/emptied', ''), set('/empty', '')],
    });
    driver.execute(set('/nulled', 'x'));
    const { events } = driver.apply({ ...set('/nulled', ''), data: NULL_DATA });
    expect(events[0]!.data).toBe(NULL_DATA);
    driver.execute(create('/null/child'));
    driver.execute(setAcl('/null', [{ scheme: 'world', id: 'anyone', permissions: 1 }]));
    const store = new RowStoreFake();
    store.write(driver.tree.takeDirty());
    const loaded = store.load(driver.tree.revision);
    expect(paths.map((path) => isNull(path))).toEqual([true, false, false, true]);
    expect(paths.map((path) => isNull(path, loaded))).toEqual([true, false, false, true]);
  });

  it('loading a checkpoint fails when a node is duplicated, out of order, or precedes its parent', () => {
    const driver = uncheckedDriver();
    for (const path of ['/a', '/a/b', '/c']) driver.execute(create(path));
    const store = new RowStoreFake();
    store.write(driver.tree.takeDirty());
    const [root, a, b, c] = store.rows() as [Row, Row, Row, Row];
    const loadsSuccessfully = (rows: readonly Row[]) => {
      const loader = Tree.load(driver.tree.revision);
      loader.add(rows);
      return loader.finish() !== undefined;
    };
    expect(loadsSuccessfully([root, a, b, c])).toBe(true);
    const invalidOrders = [
      [root, a, a, b, c],
      [root, root, a, b, c],
      [root, a, c, b],
      [root, b, a, c],
      [a, root],
    ];
    for (const rows of invalidOrders) expect(loadsSuccessfully(rows)).toBe(false);
  });

  it('a tree loaded from a checkpoint reports earlier revisions as compacted', () => {
    const driver = uncheckedDriver();
    applySteps(driver, [{ body: create('/a'), asking: {} }]);
    const store = new RowStoreFake();
    store.write(driver.tree.takeDirty());
    const loaded = store.load(driver.tree.revision);
    expect(loaded.since(asRevision(0), () => true)).toBe('compacted');
    expect(loaded.since(loaded.revision, () => true)).toEqual({
      batches: [],
      through: loaded.revision,
    });
  });
});

describe('a checkpoint', () => {
  it('a checkpoint contains only the rows that changed since the previous checkpoint', () => {
    const driver = new Driver();
    for (const path of ['/a', '/b', '/c']) driver.execute(create(path));
    const store = new RowStoreFake();
    store.write(driver.tree.takeDirty());
    expect(store.rows()).toHaveLength(4);
    driver.execute(set('/b', 'x'));
    driver.execute(set('/b', 'y'));
    const slice = driver.tree.takeDirty().next(1000)!;
    expect(slice.puts).toHaveLength(1);
    store.writeSlice(slice);
    expect(store.load(driver.tree.revision).digest()).toBe(driver.tree.digest());
  });

  it('a checkpoint omits nodes that were created and deleted since the previous checkpoint', () => {
    const driver = new Driver();
    driver.tree.takeDirty().next(1000);
    for (let i = 0; i < 10; i++) {
      driver.execute(create('/a'));
      driver.execute(remove('/a'));
    }
    const slice = driver.tree.takeDirty().next(1000)!;
    expect(slice.deletes).toEqual([]);
    expect(slice.puts).toHaveLength(1);
  });

  it('a checkpoint omits thousands of short-lived nodes and includes the nodes that remain', () => {
    const driver = new Driver();
    driver.checksInvariants = false;
    const store = new RowStoreFake();
    for (let i = 0; i < 3_000; i++) {
      driver.execute(create(`/gone-${i}`));
      if (i % 10 === 0) driver.execute(create(`/stays-${i}`));
      driver.execute(remove(`/gone-${i}`));
    }
    expect(driver.tree.dirtyCount).toBe(301);
    store.write(driver.tree.takeDirty(), 1000);
    expect(store.rows()).toHaveLength(301);
    expect(store.load(driver.tree.revision).digest()).toBe(driver.tree.digest());
  });

  it('a checkpoint includes a node whose delete was rolled back, whether or not it was saved before', () => {
    const failingTransaction = {
      kind: 'transact',
      guards: [],
      operations: [remove('/a'), create('/a'), remove('/no')],
    } as const;
    for (const isCheckpointed of [true, false]) {
      const driver = new Driver();
      const store = new RowStoreFake();
      if (!isCheckpointed) store.write(driver.tree.takeDirty());
      driver.execute(create('/a'));
      if (isCheckpointed) store.write(driver.tree.takeDirty());
      expect(driver.executeForCode(failingTransaction)).toBe('NO_NODE');
      store.write(driver.tree.takeDirty());
      expect(store.load(driver.tree.revision).get('/a')).toEqual(driver.tree.get('/a'));
    }
  });

  it('a checkpoint deletes the row of a node that an earlier checkpoint saved', () => {
    const driver = new Driver();
    const store = new RowStoreFake();
    driver.execute(create('/a'));
    store.write(driver.tree.takeDirty());
    driver.execute(remove('/a'));
    driver.execute(create('/a'));
    driver.execute(remove('/a'));
    store.write(driver.tree.takeDirty());
    expect(store.deleted).toBe(1);
    expect(store.load(driver.tree.revision).digest()).toBe(driver.tree.digest());
  });

  it('starting a checkpoint throws while the previous one has not been fully read', () => {
    const driver = new Driver();
    driver.tree.takeDirty();
    expect(() => driver.tree.takeDirty()).toThrowErrorMatchingInlineSnapshot(
      `[AssertionError: the previous frozen set is not drained]`,
    );
  });
});

describe('damaged checkpoint rows', () => {
  const createSavedRows = () => {
    const driver = new Driver();
    const session = driver.open();
    driver.execute(create('/a'));
    driver.execute(create('/a/e', { nodeKind: 'ephemeral' }), { session, epoch: 1 });
    const store = new RowStoreFake();
    store.write(driver.tree.takeDirty());
    return { rows: store.rows(), driver };
  };
  const load = (rows: Row[]) => {
    const loader = Tree.load(asRevision(9));
    loader.add(rows);
    return loader.finish();
  };

  it.each([
    ['a node without its parent', 2],
    ['an ephemeral without its session', 0],
  ])('loading a checkpoint fails when it contains %s', (_, missing) => {
    const { rows } = createSavedRows();
    expect(load(rows)).toBeDefined();
    expect(load(rows.filter((_row, i) => i !== missing))).toBeUndefined();
  });

  it('a missing checkpoint row changes the digest of the loaded tree', () => {
    const { rows, driver } = createSavedRows();
    expect(load(rows)!.digest()).toBe(driver.tree.digest());
    expect(load(rows.slice(0, -1))!.digest()).not.toBe(driver.tree.digest());
  });

  it('loading a checkpoint with any byte flipped never throws, and never yields the original digest', () => {
    const { rows, driver } = createSavedRows();
    rows.forEach((row, index) => {
      for (let i = 0; i < row.value.length; i++) {
        const value = row.value.slice();
        value[i]! ^= 0x11;
        const tree = load(rows.map((r, j) => (j === index ? { key: r.key, value } : r)));
        if (tree !== undefined) expect(tree.digest()).not.toBe(driver.tree.digest());
      }
    });
  });
});

describe('the state digest', () => {
  it("the digest is equal for equal states, and changes with a session's sequence number", () => {
    const open = openBody({ secret: 9 });
    const [first, second] = [new Driver(), new Driver()];
    for (const driver of [first, second]) {
      driver.execute(open);
      driver.execute(create('/a'));
    }
    expect(first.tree.digest()).toBe(second.tree.digest());
    first.execute({ kind: 'skip' }, { session: 1, epoch: 1, seq: 1 });
    expect(first.tree.digest()).not.toBe(second.tree.digest());
    second.execute({ kind: 'skip' }, { session: 1, epoch: 1, seq: 1 });
    expect(first.tree.digest()).toBe(second.tree.digest());
  });
});

it('access rules are restored unchanged from a checkpoint', () => {
  const driver = new Driver();
  const auditInfo = { actor: 'ann', reason: '' };
  const role = { kind: 'role', grants: ['read web-*'] } as const;
  driver.execute({ kind: 'setRule', name: 'dev', rule: role, ...auditInfo });
  driver.execute({
    kind: 'setRule',
    name: 'cert:ann',
    rule: { kind: 'holder', roles: ['dev'] },
    ...auditInfo,
  });
  const store = new RowStoreFake();
  store.write(driver.tree.takeDirty());
  const { rbac } = store.load(driver.tree.revision);
  expect(rbac.rules()).toEqual(driver.tree.rbac.rules());
  expect(rbac.authorize(['cert:ann'], 'read', '/services/web-1')).toEqual({
    isAllowed: true,
    reason: 'cert:ann has role dev, which grants "read web-*"',
    grantee: 'cert:ann',
  });
});

it('an audit entry survives a checkpoint when both its self-reported and authenticated actor names have the maximum length', () => {
  const driver = new Driver();
  const actor = 'a'.repeat(TEXT_BYTES_MAX);
  const authenticatedName = `cert:${'b'.repeat(TEXT_BYTES_MAX - 'cert:'.length)}`;
  const rule = { kind: 'holder', roles: ['caller'] } as const;
  driver.execute(
    { kind: 'setRule', name: 'cert:ann', rule, actor, reason: '' },
    { identities: [authenticatedName] },
  );
  const store = new RowStoreFake();
  store.write(driver.tree.takeDirty());
  const loaded = store.load(driver.tree.revision);
  const { entries } = loaded.audit({ before: asRevision(0), limit: 1 });
  expect(entries).toMatchObject([{ action: 'access', actor: `${actor} as ${authenticatedName}` }]);
});

it('namespaces are restored from a checkpoint with their nodes, sessions, quotas and rules', () => {
  const driver = new Driver();
  const auditInfo = { actor: 'ann', reason: '' };
  const staging = { namespace: 'staging' };
  driver.execute({ kind: 'createNamespace', name: 'staging', ...auditInfo });
  driver.execute(openBody({ secret: 5 }), staging);
  const session = { session: 2, epoch: 1, ...staging };
  driver.execute(register('web', 'a'), session);
  driver.execute(setQuota('/', { nodes: 9 }), staging);
  const override = {
    kind: 'setOverride',
    force: true,
    service: 'web',
    id: 'a',
    reason: '',
    until: 0,
  } as const;
  driver.execute({ ...override, actor: 'ann', action: 'drain' }, staging);
  const rule = { kind: 'holder', roles: ['caller'] } as const;
  driver.execute({ kind: 'setRule', name: 'cert:ann', rule, ...auditInfo }, staging);
  const store = new RowStoreFake();
  store.write(driver.tree.takeDirty());
  const loaded = store.load(driver.tree.revision);
  checkTree(loaded);
  expect(loaded.digest()).toBe(driver.tree.digest());
  expect(loaded.namespaces()).toEqual(driver.tree.namespaces());
  expect(loaded.namespaces()[1]).toMatchObject({ name: 'staging', nodes: 3, sessions: 1 });
  const root = toNamespaceRoot('staging');
  expect(loaded.rbac.rules(root)).toEqual([{ name: 'cert:ann', rule }]);
  expect(loaded.quotas()).toEqual(driver.tree.quotas());
  expect(loaded.get(`${root}/services/web/a`)).toMatchObject({ override: { action: 'drain' } });
});
