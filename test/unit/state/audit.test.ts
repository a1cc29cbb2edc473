/**
 * Tests that an actor cannot evict other actors' audit entries, or security-relevant entries, by
 * repeating a harmless action many times.
 */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import type { AuditRow } from '../../../src/codec/row.js';
import type { AuditAction } from '../../../src/model/audit-records.js';
import { asRevision } from '../../../src/model/ids.js';
import { AUDIT_ENTRIES_MAX } from '../../../src/model/limits.js';
import { qualifyName, toNamespaceRoot } from '../../../src/model/namespace.js';
import { ROOT } from '../../../src/model/path.js';
import { AuditLog } from '../../../src/state/audit.js';
import { DirtyTracker } from '../../../src/state/dirty-tracking.js';

class Log {
  readonly log = new AuditLog(new DirtyTracker());
  #revision = 0;

  constructor(rows: readonly AuditRow[] = []) {
    for (const row of rows) this.log.load(row);
    this.#revision = rows.at(-1)?.revision ?? 0;
  }

  act(actor: string, action: AuditAction = 'drain', times = 1, root = ROOT): void {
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
  const log = new Log();
  log.act('bob as token:web', 'access', 5);
  log.act('ann as cert:ann', 'memberRemove', 3);
  log.act('ann as cert:ann', 'drain', 40);
  // The actor can choose any display name, so eviction must go by its token.
  for (let i = 0; i < 12_000; i++) log.act(`name ${i} as token:web`, i % 2 ? 'drain' : 'undrain');
  expect(log.log.size).toBe(AUDIT_ENTRIES_MAX);
  expect(log.countOf('bob as token:web', 'access')).toBe(5);
  expect(log.countOf('ann as cert:ann', 'memberRemove', 'drain')).toBe(43);
  expect(log.countOf('name 11999 as token:web', 'drain')).toBe(1);
});

it("the audit log retains other namespaces' entries while one namespace floods it under many names", () => {
  const log = new Log();
  const [staging, shop] = [toNamespaceRoot('staging'), toNamespaceRoot('shop')];
  log.act('ann as cert:ann', 'access', 20);
  log.act('as token:shop/bob', 'access', 20, shop);
  for (let i = 0; i < 12_000; i++) log.act(`as token:staging/${i}`, 'access', 1, staging);
  expect(log.countOf('ann as cert:ann', 'access')).toBe(20);
  expect(log.countOf('as token:shop/bob', 'access')).toBe(20);
});

it('the audit log reserves 3000 entries for access and membership changes, shared fairly among actors', () => {
  const log = new Log();
  log.act('ann', 'access', 2_000);
  log.act('bob', 'drain', 8_000);
  expect([log.countOf('ann', 'access'), log.countOf('bob', 'drain')]).toEqual([2_000, 8_000]);
  log.act('carl', 'memberVoters', 2_000);
  expect(log.countOf('bob', 'drain')).toBe(7_000);
  expect([log.countOf('ann', 'access'), log.countOf('carl', 'memberVoters')]).toEqual([
    1_500, 1_500,
  ]);
});

it('an audit log loaded from its rows evicts the same entries as the original', () => {
  const actions: readonly AuditAction[] = ['drain', 'access', 'settings'];
  const some = fc.array(
    fc.record({
      who: fc.constantFrom('ann', 'bob', 'carl as cert:ann'),
      action: fc.constantFrom(...actions),
      root: fc.constantFrom(ROOT, toNamespaceRoot('shop')),
      times: fc.integer({ min: 1, max: 1_500 }),
    }),
    { minLength: 12, maxLength: 24 },
  );
  fc.assert(
    fc.property(some, some, (before, after) => {
      const lasting = new Log();
      for (const { who, action, times, root } of before) lasting.act(who, action, times, root);
      const loaded = new Log(lasting.rows);
      for (const log of [lasting, loaded])
        for (const { who, action, times, root } of after) log.act(who, action, times, root);
      const kept = ({ rows }: Log) => rows.map(({ revision }) => revision);
      expect(kept(loaded)).toEqual(kept(lasting));
      expect(lasting.log.size).toBe(lasting.rows.length);
    }),
    { numRuns: 3 },
  );
});
