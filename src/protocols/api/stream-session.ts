/**
 * The session that a member holds for the client of a stream.
 *
 * If the member hangs, the session must last until the client has noticed and moved, which takes
 * over a minute without heartbeats. A dead client must not stay listed for that long. The session
 * therefore has a long timeout only while the member holds it, and the member restores the usual
 * one when the stream ends.
 */

import { createHash } from 'node:crypto';
import type { Time } from '../../common/lib/environment.js';
import { RollcallError } from '../../common/model/errors.js';
import { SESSION_GRACE_MS_DEFAULT, SESSION_TIMEOUT_MS_DEFAULT } from '../../common/model/limits.js';
import type { Attachment, Request } from '../../server/member/member-api.js';
import { attachIsolated, type CallContext, type CallSink } from './fault-isolation.js';
import { HELD_SESSION_TIMEOUT_MS_MAX } from './limits.js';
import type { Principal } from './member-fanout.js';
import { toWriteRequest } from './operation.js';

/** A client leaves its member after three intervals, and has two more to reach another. */
const HEARTBEATS_PER_TIMEOUT = 5;

interface StreamSessionContext extends CallContext {
  readonly deps: Time & { entropy(count: number): Uint8Array };
}

/** The fields of the stream's request. Zero selects the default timeout, or no heartbeats. */
interface StreamSessionOptions {
  readonly sessionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
  readonly graceMs?: number | undefined;
  readonly label: string;
}

export class StreamSession {
  /** The timeout that applies once the stream has ended. */
  readonly timeoutMs: number;
  readonly graceMs: number;
  #isOpen = false;
  readonly #heldTimeoutMs: number;
  /**
   * Every request to open the session has the same secret, so that several that were waiting for a
   * leader open one session rather than one each.
   */
  readonly #secretHash: Uint8Array;
  readonly #label: string;
  readonly #context: StreamSessionContext;
  readonly #principal: Principal;

  constructor(context: StreamSessionContext, principal: Principal, options: StreamSessionOptions) {
    this.timeoutMs = options.sessionTimeoutMs || SESSION_TIMEOUT_MS_DEFAULT;
    this.graceMs = options.graceMs ?? SESSION_GRACE_MS_DEFAULT;
    this.#heldTimeoutMs = options.sessionTimeoutMs || getHeldTimeoutMs(options.heartbeatIntervalMs);
    this.#secretHash = createHash('sha256').update(context.deps.entropy(32)).digest();
    this.#label = options.label;
    this.#context = context;
    this.#principal = principal;
  }

  validate(): RollcallError | undefined {
    const { timeoutMs, graceMs } = this;
    const body = { secretHash: this.#secretHash, timeoutMs, graceMs, label: this.#label };
    const request = toWriteRequest(
      { kind: 'openSession', ...body },
      { id: 0, seq: 0, timeoutMs: 0 },
    );
    return request instanceof RollcallError ? request : undefined;
  }

  markOpened(): void {
    this.#isOpen = true;
  }

  markClosed(): void {
    this.#isOpen = false;
  }

  /** Returns the request that opens the session, or attaches to it and sets its timeout. */
  toOpenRequest(id: number, timeoutMs: number, requestedTimeoutMs = this.#heldTimeoutMs): Request {
    const session = { secretHash: this.#secretHash, graceMs: this.graceMs, label: this.#label };
    return { type: 'openSession', id, timeoutMs, requestedTimeoutMs, ...session };
  }

  /**
   * Leaves the session to expire, and closes the attachment that has held it. That one stays open
   * until the timeout is restored, so that the leader counts the disconnect once in either case.
   */
  release(holder: Attachment, reason: 'peerClosed' | 'local'): void {
    if (!this.#isOpen || this.#heldTimeoutMs === this.timeoutMs) return holder.close(reason);
    const closeBoth = (): void =>
      this.#context.deps.defer(() => {
        holder.close(reason);
        successor.close(reason);
      });
    const sink: CallSink = {
      deliver: (batch) => batch.some((delivery) => 'id' in delivery) && closeBoth(),
      fail: closeBoth,
      unsentBytes: () => 0,
    };
    const successor = attachIsolated(this.#context, { ...this.#principal, ordered: true }, sink);
    successor.submit([this.toOpenRequest(1, this.timeoutMs, this.timeoutMs)]);
  }
}

function getHeldTimeoutMs(heartbeatIntervalMs: number): number {
  const neededMs = heartbeatIntervalMs * HEARTBEATS_PER_TIMEOUT || Number.POSITIVE_INFINITY;
  return Math.min(Math.max(neededMs, SESSION_TIMEOUT_MS_DEFAULT), HELD_SESSION_TIMEOUT_MS_MAX);
}
