/**
 * The usage of the storage quota (`model/storage-quota.ts`). Every row of the state passes through
 * `DirtyTracker`, so no table can grow without being counted. Invariant: between log entries, the
 * usage is a function of the stored rows, and is therefore the same after loading a checkpoint.
 */
import { ByteWriter } from '../../common/codec/byte-buffer.js';
import { SERVICES_ROOT } from '../../common/codec/instance.js';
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
  row: 768,
} as const;

const CONSUMERS_LISTED_MAX = 5;

export interface ChargedRow {
  readonly isRemoved: boolean;
  /** The row's part of the current total. */
  chargedBytes: number;
  /** The name under which the row's usage is reported. It must not change. */
  readonly consumer: string;
  /** Estimates the row's memory. `writer` is scratch space. */
  measure(writer: ByteWriter): number;
}

export class StorageUsage {
  bytes = 0;
  readonly #byConsumer = new Map<string, number>();
  readonly #writer = new ByteWriter();
  /** The rows that the current log entry may change. */
  #pending: ChargedRow[] = [];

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
    if (delta === 0) return;
    row.chargedBytes += delta;
    this.bytes += delta;
    const { consumer } = row;
    const bytes = (this.#byConsumer.get(consumer) ?? 0) + delta;
    if (bytes === 0) this.#byConsumer.delete(consumer);
    else this.#byConsumer.set(consumer, bytes);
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
