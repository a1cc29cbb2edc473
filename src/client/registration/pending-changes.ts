/**
 * Holds a registration's desired state, and the calls that wait until their changes are written.
 * A change takes effect on the desired state at once. It stays there if its caller stops waiting,
 * and the caller gets outcome `unknown`.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Time } from '../../common/lib/environment.js';
import { startTimer } from '../../common/lib/time/timeout.js';
import { RollcallError } from '../../common/model/errors.js';
import { isTransient } from '../../common/model/registration-errors.js';
import { onAbort } from '../core/deadline.js';
import { abortedError, waitTimeoutError, withOutcome } from '../core/errors.js';
import { checkSignal, checkTimeout } from '../core/validate-arguments.js';
import type { CallOptions } from '../types.js';
import { type DesiredState, revertChange } from './desired-state.js';
import { WAITING_CALLS_MAX } from './limits.js';

/** Default timeout of a change, including any wait for re-registration. */
const CHANGE_TIMEOUT_MS_DEFAULT = 5_000;

export interface Change {
  /** Returns the changed state, or throws if the change is invalid. It must be idempotent. */
  readonly apply: (state: DesiredState) => DesiredState;
  /** If true, the change is not reverted when the cluster rejects it. */
  readonly isKeptIfRejected?: boolean;
}

/** The desired state that an attempt carries. */
export interface Attempt {
  readonly desired: DesiredState;
  readonly version: number;
}

interface WaitingCall extends Change {
  before: DesiredState;
  readonly after: DesiredState;
  readonly version: number;
  readonly deadlineMs: number;
  settle(error?: RollcallError): void;
}

export class PendingChanges {
  desired: DesiredState;
  /** Counts the changes of `desired`. An attempt carries all changes up to its version. */
  version = 0;
  readonly #time: Time;
  readonly #getDisconnectError: () => RollcallError | undefined;
  /** In call order. */
  readonly #calls = new Set<WaitingCall>();

  constructor(
    time: Time,
    desired: DesiredState,
    getDisconnectError: () => RollcallError | undefined,
  ) {
    this.#time = time;
    this.desired = desired;
    this.#getDisconnectError = getDisconnectError;
  }

  /** The time until the last waiting call gives up, which is the timeout for the next write. */
  get timeoutMs(): number {
    if (this.#calls.size === 0) return CHANGE_TIMEOUT_MS_DEFAULT;
    const deadlines = [...this.#calls].map(({ deadlineMs }) => deadlineMs);
    return Math.max(0, Math.ceil(Math.max(...deadlines) - this.#time.nowMs()));
  }

  /**
   * Applies a change, and returns a promise for its write. Throws, and changes nothing, if the
   * change or the options are invalid, or the signal has aborted.
   */
  add(
    change: Change,
    { timeoutMs = CHANGE_TIMEOUT_MS_DEFAULT, signal }: CallOptions,
  ): Promise<void> {
    checkTimeout(timeoutMs);
    checkSignal(signal);
    if (signal?.aborted === true) throw abortedError(signal);
    const before = this.desired;
    const after = change.apply(before);
    if (!isDeepStrictEqual(before, after)) {
      this.desired = after;
      this.version++;
    }
    return new Promise((resolve, reject) => {
      if (this.#calls.size >= WAITING_CALLS_MAX) {
        const text = `${WAITING_CALLS_MAX} calls are waiting for this registration; the change is kept`;
        throw new RollcallError('OVERLOADED', text, { outcome: 'unknown' });
      }
      const settle = (error?: RollcallError): void => {
        this.#calls.delete(call);
        cancelTimer();
        removeListener?.();
        if (error === undefined) resolve();
        else reject(error);
      };
      const cancelTimer = startTimer(this.#time, timeoutMs, () =>
        settle(this.#createTimeoutError()),
      );
      const removeListener =
        signal && onAbort(signal, () => settle(abortedError(signal, 'unknown')));
      const { desired, version } = this;
      const deadlineMs = this.#time.nowMs() + timeoutMs;
      const call = { ...change, before, after: desired, version, deadlineMs, settle };
      this.#calls.add(call);
    });
  }

  createAttempt(): Attempt {
    return { desired: this.desired, version: this.version };
  }

  /** Resolves the calls whose changes are part of this version. */
  resolve(version: number): void {
    for (const call of this.#calls) if (call.version <= version) call.settle();
  }

  /**
   * Fails the calls that an attempt has carried, and reverts their changes if the cluster has
   * rejected them. A call succeeds if `written`, the part that was accepted, includes its change.
   * Returns whether any caller has received the error.
   */
  reject({ desired, version }: Attempt, error: RollcallError, written?: DesiredState): boolean {
    // Each call has its own timeout, and may have time left for the next attempt.
    if (error.code === 'TIMEOUT') return false;
    const isRejected = !isTransient(error) && error.outcome === 'not-applied';
    let isReported = false;
    let reverted = desired;
    // The latest change is reverted first, because it may have overwritten an earlier one.
    for (const call of [...this.#calls].reverse()) {
      if (call.version > version) continue;
      if (written !== undefined && isIncluded(call, written)) call.settle();
      else {
        if (isRejected && !call.isKeptIfRejected) reverted = revertChange(reverted, call);
        call.settle(isRejected ? error : withOutcome(error, 'unknown'));
        isReported = true;
      }
    }
    if (reverted === desired) return isReported;
    const rejected = { before: reverted, after: desired };
    this.desired = revertChange(this.desired, rejected);
    // If a later change is rejected too, it must not bring back what was rejected here.
    for (const call of this.#calls) call.before = revertChange(call.before, rejected);
    return isReported;
  }

  /** Fails all calls, because the registration has ended or was replaced. Their changes are kept. */
  close(error: RollcallError): void {
    for (const call of this.#calls) call.settle(withOutcome(error, 'unknown'));
  }

  #createTimeoutError(): RollcallError {
    const text = 'timed out waiting for the change to be written';
    return withOutcome(waitTimeoutError(text, this.#getDisconnectError(), undefined), 'unknown');
  }
}

function isIncluded({ apply }: Change, state: DesiredState): boolean {
  try {
    return isDeepStrictEqual(apply(state), state);
  } catch {
    // A change that is invalid for this state, such as one check too many, is not part of it.
    return false;
  }
}
