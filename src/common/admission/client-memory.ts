/**
 * The memory that a process holds for the connections, calls, watches and unfinished requests of its
 * clients, in all protocols. They share one budget, because separate limits would either be too low
 * for each or add up to too much. Clients share it as in `fair-share.ts`.
 */
import { LOCAL_MEMBER_IDENTITY } from '../model/access.js';
import { FAIR_SHARE_FACTOR, OPERATOR_RESERVED_SHARE } from '../model/limits.js';
import { UsageLedger } from './fair-share.js';

const KIB = 1024;

/** Measured memory of each kind of item. */
export const CLIENT_BYTES = {
  connection: 8 * KIB,
  /** Added to `connection` for a connection with HTTP/2. */
  http2: 28 * KIB,
  /** Added to `connection` for a connection with TLS. */
  tls: 24 * KIB,
  /** An open gRPC call. */
  call: 8 * KIB,
  /** A long poll, a blocking query or an event stream. */
  longPoll: 15 * KIB,
  /** A watch on a node, or a read that waits, besides its path. */
  watch: 384,
  /** A subscription to one xDS resource. */
  xdsWatch: KIB,
} as const;

/**
 * A connection may always have this much, so that its client can still send heartbeats and
 * deregister when it has used up its share.
 */
export const GUARANTEED = { calls: 8, requestBytes: 16 * KIB } as const;

/** The share of the budget that a client's long polls leave to its other requests. */
const LONG_POLL_HEADROOM = 0.02;

export class ClientMemory extends UsageLedger {
  /**
   * Returns whether a client may take more. Its share is computed without the operators' reserve, so
   * that several heavy clients still leave memory for light ones. The member's own watches are
   * always admitted, because they serve all clients and count toward the budget of its views.
   */
  admits(quotaKey: string, isOperator?: () => boolean): boolean {
    const requiredBytes = this.#getRequiredBytes(quotaKey);
    if (requiredBytes < this.limit * (1 - OPERATOR_RESERVED_SHARE)) return true;
    if (quotaKey === LOCAL_MEMBER_IDENTITY) return true;
    return requiredBytes < this.limit && isOperator?.() === true;
  }

  /**
   * Like `admits`, for a long poll or an event stream. They are rejected first, because the other
   * programs at the same address need a new connection to register or to renew a lock.
   */
  admitsLongPoll(quotaKey: string): boolean {
    return (
      this.#getRequiredBytes(quotaKey) <
      this.limit * (1 - OPERATOR_RESERVED_SHARE - LONG_POLL_HEADROOM)
    );
  }

  /** Returns the limit at which the client's usage would equal its share. */
  #getRequiredBytes(quotaKey: string): number {
    return this.used + this.getUsedBy(quotaKey) / FAIR_SHARE_FACTOR;
  }

  /** Returns the message for a client that is not admitted. */
  describeRejection(quotaKey: string): string {
    const toMib = (bytes: number) => (bytes / KIB / KIB).toFixed(1);
    return `connections, watches and requests use ${toMib(this.used)} of ${toMib(this.limit)} MiB here, ${toMib(this.getUsedBy(quotaKey))} MiB of it for ${quotaKey || 'clients like this one'}: close some, or give this process more memory`;
  }
}

/** The memory of one connection, which is charged to its client's current quota key. */
export class MemoryAccount {
  readonly #memory: ClientMemory;
  #quotaKey = '';
  #bytes = 0;

  constructor(memory: ClientMemory) {
    this.#memory = memory;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Replaces the amount. The key changes when the client authenticates. */
  set(bytes: number, quotaKey = this.#quotaKey): void {
    if (quotaKey !== this.#quotaKey) this.set(0);
    if (bytes !== this.#bytes) this.#memory.add(quotaKey, bytes - this.#bytes);
    this.#quotaKey = quotaKey;
    this.#bytes = bytes;
  }
}
