/**
 * The usage of the storage quota (`model/storage-quota.ts`). Every row of the state passes through
 * `DirtyTracker`, so no table can grow without being counted. Invariant: between log entries, the
 * usage is a function of the stored rows, and is therefore the same after loading a checkpoint.
 */
import { UsageCounter } from '../../common/admission/fair-share.js';
import { ByteWriter } from '../../common/codec/byte-buffer.js';
import { SERVICES_ROOT } from '../../common/codec/instance.js';
import { ANONYMOUS_IDENTITY } from '../../common/model/access.js';
import { KV_ROOT } from '../../common/model/key-locks.js';
import { extractNamespaceRoot, toNamespaceName } from '../../common/model/namespace.js';
import { ROOT } from '../../common/model/path.js';
import type { StorageConsumer } from '../../common/model/storage-quota.js';

/** Measured memory of each kind of item besides its encoded bytes, including indexes and timers. */
export const OVERHEAD_BYTES = {
  node: 512,
  /** Added to `node` for an instance. It covers its index entry and its registration's watch. */
  instance: 512,
  /** Added to `node` for a service. */
  service: 2_048,
  check: 512,
  aclEntry: 256,
  /** It includes a share of the client's connection. */
  session: 12 * 1_024,
  /** It has no connection. Its row in the table of lock sessions is charged in addition. */
  lockSession: 1_024,
  row: 768,
} as const;

const CONSUMERS_LISTED_MAX = 5;

/**
 * A client's use of one resource that is shared fairly. Locks are apart from sessions, so that a
 * program that leaks locks does not keep servers with the same token from opening their sessions.
 */
export interface ClientAccount {
  readonly writeClass: 'lock' | 'session';
  readonly quotaKey: string;
}

export interface ChargedRow {
  readonly isRemoved: boolean;
  /** The row's part of the current total. */
  chargedBytes: number;
  /** The account whose usage includes `chargedBytes`, if any. */
  chargedAccount: ClientAccount | undefined;
  /** The name under which the row's usage is reported. It must not change. */
  readonly consumer: string;
  /** Estimates the row's memory. `writer` is scratch space. */
  measure(writer: ByteWriter): number;
}

export class StorageUsage {
  bytes = 0;
  readonly #byConsumer = new UsageCounter();
  readonly #byClient = { lock: new UsageCounter(), session: new UsageCounter() };
  readonly #findAccount: (row: ChargedRow) => ClientAccount | undefined;
  readonly #writer = new ByteWriter();
  /** The rows that the current log entry may change. */
  #pending: ChargedRow[] = [];

  /** Call `markChanged` for a row whenever the result of `findAccount` may change. */
  constructor(findAccount: (row: ChargedRow) => ClientAccount | undefined = () => undefined) {
    this.#findAccount = findAccount;
  }

  getClientBytes({ writeClass, quotaKey }: ClientAccount): number {
    return this.#byClient[writeClass].get(quotaKey);
  }

  markChanged(row: ChargedRow): void {
    this.#pending.push(row);
  }

  /** Charges the changes so far. The rows stay pending, because they are marked before they change. */
  update(): void {
    for (const row of this.#pending) this.charge(row);
  }

  /** Charges the changes of a log entry that is complete. */
  flush(): void {
    this.update();
    this.#pending = [];
  }

  charge(row: ChargedRow): void {
    const delta = (row.isRemoved ? 0 : row.measure(this.#writer)) - row.chargedBytes;
    this.#chargeAccount(row.chargedAccount, -row.chargedBytes);
    row.chargedAccount = row.isRemoved ? undefined : this.#findAccount(row);
    this.#chargeAccount(row.chargedAccount, row.chargedBytes + delta);
    if (delta === 0) return;
    row.chargedBytes += delta;
    this.bytes += delta;
    this.#byConsumer.add(row.consumer, delta);
  }

  #chargeAccount(account: ClientAccount | undefined, bytes: number): void {
    if (account !== undefined) this.#byClient[account.writeClass].add(account.quotaKey, bytes);
  }

  /** Returns the client whose accounts use the most. */
  findLargestClient(): StorageConsumer | undefined {
    const { lock, session } = this.#byClient;
    let largest: StorageConsumer | undefined;
    for (const counter of [lock, session])
      for (const [key] of counter) {
        const bytes = lock.get(key) + session.get(key);
        if (bytes > (largest?.bytes ?? 0)) largest = { name: key || ANONYMOUS_IDENTITY, bytes };
      }
    return largest;
  }

  /** Returns the largest consumers, largest first. */
  listLargest(): StorageConsumer[] {
    const largest: StorageConsumer[] = [];
    for (const [name, bytes] of this.#byConsumer) {
      if (bytes <= (largest[CONSUMERS_LISTED_MAX - 1]?.bytes ?? 0)) continue;
      largest.push({ name, bytes });
      largest.sort((a, b) => b.bytes - a.bytes).splice(CONSUMERS_LISTED_MAX);
    }
    return largest;
  }
}

/** Returns the namespace, top-level subtree, service or key prefix that contains the path. */
export function toConsumer(path: string): string {
  const root = extractNamespaceRoot(path);
  if (root !== ROOT) return `namespace ${toNamespaceName(root)}`;
  const end = path.indexOf('/', 1);
  if (end < 0) return 'top-level nodes';
  const top = path.slice(0, end);
  const nextEnd = top === SERVICES_ROOT || top === KV_ROOT ? path.indexOf('/', end + 1) : -1;
  return nextEnd < 0 ? top : path.slice(0, nextEnd);
}
