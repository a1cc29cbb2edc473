/**
 * Tests that an actor cannot evict other actors' audit entries, or security-relevant entries, by
 * repeating a harmless action many times.
 */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { AuditRow } from '../../../../src/common/codec/checkpoint-row.js';
import type { AuditAction, ValueAction } from '../../../../src/common/model/audit-records.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import { qualifyName, toNamespaceRoot } from '../../../../src/common/model/namespace.js';
import { ROOT } from '../../../../src/common/model/path.js';
import { AuditLog } from '../../../../src/server/state/audit.js';
import { DirtyTracker } from '../../../../src/server/state/dirty-tracking.js';
import { AUDIT_ENTRIES_MAX } from '../../../../src/server/state/limits.js';

class AuditFixture {
  readonly log = new AuditLog(new DirtyTracker());
  #revision = 0;

  constructor(rows: readonly AuditRow[] = []) {
    for (const row of rows) this.log.load(row);
    this.#revision = rows.at(-1)?.revision ?? 0;
  }

  record(actor: string, action: AuditAction | ValueAction = 'drain', times = 1, root = ROOT): void {
    for (let i = 0; i < times; i++) {
      const revision = asRevision(++this.#revision);
      const subject = qualifyName(root, `${revision}`);
      this.log.add({ revision, time: revision, action, subject, actor, reason: '' });
    }
  }

  get rows(): readonly AuditRow[] {
    return this.log.records().map(({ row }) => row);
  }

  countOf(who: string, ...actions: readonly AuditAction[]): number {
    const { entries } = this.log.page({ before: asRevision(0), limit: AUDIT_ENTRIES_MAX });
    return entries.filter((entry) => entry.actor === who && actions.includes(entry.action)).length;
  }
}

it("the audit log retains other actors' entries and access changes while one token floods it with drains", () => {
  const log = new AuditFixture();
  log.record('bob as token:web', 'access', 5);
  log.record('ann as cert:ann', 'memberRemove', 3);
  log.record('ann as cert:ann', 'drain', 40);
  // A client can choose any display name, so the audit log must attribute entries to its token when
  // it evicts.
  for (let i = 0; i < 12_000; i++)
    log.record(`name ${i} as token:web`, i % 2 ? 'drain' : 'undrain');
  expect(log.log.size).toBe(AUDIT_ENTRIES_MAX);
  expect(log.countOf('bob as token:web', 'access')).toBe(5);
  expect(log.countOf('ann as cert:ann', 'memberRemove', 'drain')).toBe(43);
  expect(log.countOf('name 11999 as token:web', 'drain')).toBe(1);
});

it("a flood of changes to nodes does not evict the same actor's drains", () => {
  const log = new AuditFixture();
  log.record('ann', 'drain', 8_000);
  log.record('ann', 'change', 4_000);
  expect(log.log.size).toBe(AUDIT_ENTRIES_MAX);
  expect(log.countOf('ann', 'drain')).toBe(8_000);
});

it("the audit log retains other namespaces' entries while one namespace floods it under many names", () => {
  const log = new AuditFixture();
  const [staging, shop] = [toNamespaceRoot('staging'), toNamespaceRoot('shop')];
  log.record('ann as cert:ann', 'access', 20);
  log.record('as token:shop/bob', 'access', 20, shop);
  for (let i = 0; i < 12_000; i++) log.record(`as token:staging/${i}`, 'access', 1, staging);
  expect(log.countOf('ann as cert:ann', 'access')).toBe(20);
  expect(log.countOf('as token:shop/bob', 'access')).toBe(20);
});

it('the audit log reserves 3000 entries for access and membership changes, shared fairly among actors', () => {
  const log = new AuditFixture();
  log.record('ann', 'access', 2_000);
  log.record('bob', 'drain', 8_000);
  expect([log.countOf('ann', 'access'), log.countOf('bob', 'drain')]).toEqual([2_000, 8_000]);
  log.record('carl', 'memberVoters', 2_000);
  expect(log.countOf('bob', 'drain')).toBe(7_000);
  expect([log.countOf('ann', 'access'), log.countOf('carl', 'memberVoters')]).toEqual([
    1_500, 1_500,
  ]);
});

it('an audit log loaded from its rows evicts the same entries as the original', async () => {
  const actions: readonly AuditAction[] = ['drain', 'access', 'settings'];
  const actionRuns = fc.array(
    fc.record({
      who: fc.constantFrom('ann', 'bob', 'carl as cert:ann'),
      action: fc.constantFrom(...actions),
      root: fc.constantFrom(ROOT, toNamespaceRoot('shop')),
      times: fc.integer({ min: 1, max: 1_500 }),
    }),
    { minLength: 12, maxLength: 24 },
  );
  await fc.assert(
    fc.property(actionRuns, actionRuns, (before, after) => {
      const original = new AuditFixture();
      for (const { who, action, times, root } of before) original.record(who, action, times, root);
      const loaded = new AuditFixture(original.rows);
      for (const log of [original, loaded])
        for (const { who, action, times, root } of after) log.record(who, action, times, root);
      const retainedRevisions = ({ rows }: AuditFixture) => rows.map(({ revision }) => revision);
      expect(retainedRevisions(loaded)).toEqual(retainedRevisions(original));
      expect(original.log.size).toBe(original.rows.length);
    }),
    { numRuns: 3 },
  );
});
