/**
 * The replicated audit log of recent operator actions, with at most one entry per revision. When it
 * is full, the oldest entry of the actor with the most entries is evicted, so that an actor cannot
 * flush out anyone's entries, including its own, by repeating a harmless action. Access and
 * membership changes have reserved capacity, and changes to nodes a limited share.
 *
 * Invariant: eviction depends only on the stored rows, because a member that loaded them from a
 * checkpoint must evict the same entries as all other members.
 */

import type { AuditRow } from '../../common/codec/checkpoint-row.js';
import { countBefore } from '../../common/lib/collections/binary-search.js';
import { parseActorIdentity } from '../../common/model/access.js';
import {
  type AuditEntry,
  isValueAction,
  SECURITY_CRITICAL_ACTIONS,
} from '../../common/model/audit-records.js';
import type { Revision } from '../../common/model/id-types.js';
import { AUDIT_ENTRIES_RESERVED } from '../../common/model/limits.js';
import { extractNamespaceRoot, qualifyName } from '../../common/model/namespace.js';
import { ROOT } from '../../common/model/path.js';
import { type DirtyTracker, RetainedRow, type TrackedRow } from './dirty-tracking.js';
import { AUDIT_ENTRIES_MAX, NODE_AUDIT_ENTRIES_MAX } from './limits.js';

type AuditRecord = RetainedRow<AuditRow>;

export interface AuditRequest {
  readonly before: Revision;
  readonly limit: number;
  /** Filter for the entries to return. Entries for which it returns false are skipped. */
  readonly isVisible?: (entry: AuditEntry) => boolean;
}

/**
 * The number of audit entries that count against one actor, or against one whole non-default
 * namespace, when choosing an entry to evict.
 */
interface QuotaKeyUsage {
  count: number;
}

interface ActorEntries {
  readonly usage: QuotaKeyUsage;
  /** The actor's audit entries, oldest first. */
  readonly entries: AuditRecord[];
}

/**
 * A partition of the audit log, with its entries grouped by actor for fair eviction. All actors of
 * a non-default namespace are counted together, because that namespace's admin can create any
 * number of identities.
 */
class AuditPartition {
  readonly #byActor = new Map<string, ActorEntries>();
  readonly #usageByQuotaKey = new Map<string, QuotaKeyUsage>();
  size = 0;

  add(record: AuditRecord): void {
    const actorKey = getActorKey(record);
    const actorEntries = this.#byActor.getOrInsertComputed(actorKey, () => ({
      usage: this.#getOrCreateUsage(record),
      entries: [],
    }));
    actorEntries.entries.push(record);
    actorEntries.usage.count++;
    this.size++;
  }

  /**
   * Removes and returns the oldest entry of the actor with the most entries. On a tie, the oldest
   * of their entries is evicted.
   */
  evictOne(): AuditRecord {
    let busiestActor: ActorEntries = { usage: { count: 0 }, entries: [] };
    for (const actorEntries of this.#byActor.values())
      if (shouldEvictFirst(actorEntries, busiestActor)) busiestActor = actorEntries;
    const oldestRecord = busiestActor.entries.shift()!;
    if (busiestActor.entries.length === 0) this.#byActor.delete(getActorKey(oldestRecord));
    if (--busiestActor.usage.count === 0) this.#usageByQuotaKey.delete(getQuotaKey(oldestRecord));
    this.size--;
    return oldestRecord;
  }

  #getOrCreateUsage(record: AuditRecord): QuotaKeyUsage {
    const quotaKey = getQuotaKey(record);
    return this.#usageByQuotaKey.getOrInsertComputed(quotaKey, () => ({ count: 0 }));
  }
}

function shouldEvictFirst({ usage, entries }: ActorEntries, otherActor: ActorEntries): boolean {
  const difference =
    usage.count - otherActor.usage.count || entries.length - otherActor.entries.length;
  return (
    difference > 0 ||
    (difference === 0 && entries[0]!.row.revision < otherActor.entries[0]!.row.revision)
  );
}

/**
 * Returns the key that identifies an entry's actor. The same identity counts as a different actor
 * in each namespace.
 */
function getActorKey({ row: { subject, actor } }: AuditRecord): string {
  return qualifyName(extractNamespaceRoot(subject), parseActorIdentity(actor));
}

function getQuotaKey(record: AuditRecord): string {
  const root = extractNamespaceRoot(record.row.subject);
  return root === ROOT ? getActorKey(record) : root;
}

export class AuditLog {
  /**
   * All audit records, oldest first. Evicted records are only flagged, and are removed from the
   * array once they make up half of it.
   */
  #records: AuditRecord[] = [];
  readonly #securityCritical = new AuditPartition();
  readonly #nodeChanges = new AuditPartition();
  readonly #others = new AuditPartition();
  readonly #tracker: DirtyTracker;

  constructor(tracker: DirtyTracker) {
    this.#tracker = tracker;
  }

  get size(): number {
    return this.#securityCritical.size + this.#nodeChanges.size + this.#others.size;
  }

  records(): readonly AuditRecord[] {
    return this.#records.filter(isRetained);
  }

  hasEntryAt(revision: Revision): boolean {
    return this.#records.at(-1)?.row.revision === revision;
  }

  add(entry: AuditEntry): void {
    this.#tracker.markCreated(this.load({ table: 'audit', ...entry }));
    if (this.size <= AUDIT_ENTRIES_MAX) return;
    this.#tracker.markRemoved(this.#pickPartitionToEvict().evictOne());
    if (this.#records.length >= 2 * this.size) this.#records = this.#records.filter(isRetained);
  }

  /** Adds a stored row. Rows must be loaded in revision order. */
  load(row: AuditRow): TrackedRow {
    const record = new RetainedRow(`a${row.revision}`, row);
    this.#records.push(record);
    this.#getPartition(row).add(record);
    return record;
  }

  #getPartition({ action }: AuditRow): AuditPartition {
    if (isValueAction(action)) return this.#nodeChanges;
    return SECURITY_CRITICAL_ACTIONS.has(action) ? this.#securityCritical : this.#others;
  }

  #pickPartitionToEvict(): AuditPartition {
    if (this.#nodeChanges.size > NODE_AUDIT_ENTRIES_MAX) return this.#nodeChanges;
    return this.#securityCritical.size > AUDIT_ENTRIES_RESERVED
      ? this.#securityCritical
      : this.#others;
  }

  /**
   * Returns the entries before a revision, newest first. A `before` of 0 starts at the newest
   * entry.
   */
  page({ before, limit, isVisible }: AuditRequest) {
    const entries: AuditEntry[] = [];
    const isBefore = ({ row }: AuditRecord) => before === 0 || row.revision < before;
    for (let index = countBefore(this.#records, isBefore); index > 0;) {
      const record = this.#records[--index]!;
      if (record.isRemoved || isVisible?.(record.row) === false) continue;
      if (entries.length >= limit) return { entries, more: true };
      entries.push(toAuditEntry(record.row));
    }
    return { entries, more: false };
  }
}

function isRetained({ isRemoved }: AuditRecord): boolean {
  return !isRemoved;
}

function toAuditEntry({ table: _, changes, ...entry }: AuditRow): AuditEntry {
  return changes ? { ...entry, changes } : entry;
}
