/**
 * The replicated audit log of recent operator actions, with at most one entry per revision. When it
 * is full, the oldest entry of the actor with the most entries is evicted, so that an actor cannot
 * flush out anyone's entries, including its own, by repeating a harmless action. Access and
 * membership changes have reserved capacity.
 *
 * Invariant: eviction depends only on the stored rows, because a member that loaded them from a
 * checkpoint must evict the same entries as all other members.
 */

import type { AuditRow } from '../codec/row.js';
import { countBefore } from '../lib/collections/binary-search.js';
import { signerOf } from '../model/access.js';
import { type AuditEntry, GRAVE_ACTIONS } from '../model/audit-records.js';
import type { Revision } from '../model/ids.js';
import { AUDIT_ENTRIES_KEPT, AUDIT_ENTRIES_MAX } from '../model/limits.js';
import { fullName, rootAbove } from '../model/namespace.js';
import { ROOT } from '../model/path.js';
import { KeptRow, type TrackedRow, type Tracker } from './dirty-tracking.js';

type AuditRecord = KeptRow<AuditRow>;

export interface AuditRequest {
  readonly before: Revision;
  readonly limit: number;
  /** Filter for the entries to return. Entries for which it returns false are skipped. */
  readonly isShown?: (entry: AuditEntry) => boolean;
}

/** The number of audit entries charged to one quota key. */
interface Holder {
  count: number;
}

interface Signer {
  readonly holder: Holder;
  /** The actor's audit entries, oldest first. */
  readonly acts: AuditRecord[];
}

/**
 * A partition of the audit log, grouped by actor. All actors of a non-default namespace share one
 * count, because its admin can create any number of identities.
 */
class Share {
  readonly #signers = new Map<string, Signer>();
  readonly #holders = new Map<string, Holder>();
  size = 0;

  add(record: AuditRecord): void {
    const name = signerIn(record);
    const signer = this.#signers.get(name) ?? { holder: this.#holderOf(record), acts: [] };
    this.#signers.set(name, signer);
    signer.acts.push(record);
    signer.holder.count++;
    this.size++;
  }

  /**
   * Removes and returns the oldest entry of the actor with the most entries. On a tie, the oldest
   * of their entries is evicted.
   */
  takeSurplus(): AuditRecord {
    let most: Signer = { holder: { count: 0 }, acts: [] };
    for (const signer of this.#signers.values()) if (hasMore(signer, most)) most = signer;
    const oldest = most.acts.shift()!;
    if (most.acts.length === 0) this.#signers.delete(signerIn(oldest));
    if (--most.holder.count === 0) this.#holders.delete(holderOf(oldest));
    this.size--;
    return oldest;
  }

  #holderOf(record: AuditRecord): Holder {
    const name = holderOf(record);
    const holder = this.#holders.get(name) ?? { count: 0 };
    this.#holders.set(name, holder);
    return holder;
  }
}

function hasMore({ holder, acts }: Signer, other: Signer): boolean {
  const more = holder.count - other.holder.count || acts.length - other.acts.length;
  return more > 0 || (more === 0 && acts[0]!.row.revision < other.acts[0]!.row.revision);
}

/**
 * Returns the key that identifies an entry's actor. The same identity counts as a different actor
 * in each namespace.
 */
function signerIn({ row: { subject, actor } }: AuditRecord): string {
  return fullName(rootAbove(subject), signerOf(actor));
}

function holderOf(record: AuditRecord): string {
  const root = rootAbove(record.row.subject);
  return root === ROOT ? signerIn(record) : root;
}

export class AuditLog {
  /** All records, oldest first. Evicted records stay in the array until they make up half of it. */
  #records: AuditRecord[] = [];
  readonly #grave = new Share();
  readonly #others = new Share();
  readonly #tracker: Tracker;

  constructor(tracker: Tracker) {
    this.#tracker = tracker;
  }

  get size(): number {
    return this.#grave.size + this.#others.size;
  }

  records(): readonly AuditRecord[] {
    return this.#records.filter(isThere);
  }

  add(entry: AuditEntry): void {
    this.#tracker.created(this.load({ table: 'audit', ...entry }));
    if (this.size <= AUDIT_ENTRIES_MAX) return;
    const surplus = this.#grave.size > AUDIT_ENTRIES_KEPT ? this.#grave : this.#others;
    this.#tracker.removed(surplus.takeSurplus());
    if (this.#records.length >= 2 * this.size) this.#records = this.#records.filter(isThere);
  }

  /** Adds a stored row. Rows must be loaded in revision order. */
  load(row: AuditRow): TrackedRow {
    const record = new KeptRow(`a${row.revision}`, row);
    this.#records.push(record);
    (GRAVE_ACTIONS.has(row.action) ? this.#grave : this.#others).add(record);
    return record;
  }

  /**
   * Returns the entries before a revision, newest first. A `before` of 0 starts at the newest
   * entry.
   */
  page({ before, limit, isShown }: AuditRequest) {
    const entries: AuditEntry[] = [];
    const isBefore = ({ row }: AuditRecord) => before === 0 || row.revision < before;
    for (let at = countBefore(this.#records, isBefore); at > 0; ) {
      const record = this.#records[--at]!;
      if (record.isRemoved || isShown?.(record.row) === false) continue;
      if (entries.length >= limit) return { entries, more: true };
      entries.push(entryOf(record.row));
    }
    return { entries, more: false };
  }
}

function isThere({ isRemoved }: AuditRecord): boolean {
  return !isRemoved;
}

function entryOf({ revision, time, action, subject, actor, reason }: AuditRow): AuditEntry {
  return { revision, time, action, subject, actor, reason };
}
