/**
 * Runs the application's function for the keys of one call of `share`, restarts it when it throws,
 * and warns when it does not stop. Invariant: the functions of one key never overlap, even if the
 * earlier one belongs to a session that was lost.
 */

import { bindAsyncContext, EndSignal } from '../../common/lib/async/async-context.js';
import { equalJitterDelayMs } from '../../common/lib/backoff.js';
import type { Cancel } from '../../common/lib/environment.js';
import { sleep } from '../../common/lib/time/timeout.js';
import { RollcallError, toErrorMessage } from '../../common/model/errors.js';
import type { KeyFailure } from '../../common/model/group-nodes.js';
import { KEY_ERROR_BYTES_MAX, KEY_PROBLEMS_MAX, KEY_STUCK_MS } from '../../common/model/limits.js';
import { toTransientLog } from '../core/log.js';
import { ObservableValue } from '../core/observable.js';
import { KEY_RESTART_BACKOFF, WARNED_KEYS_MAX } from '../limits.js';
import type { GroupKey, OwnedKey } from '../types.js';
import { checkBeforeRead } from './checked-signal.js';
import type { Holder } from './holders.js';
import type { RecipeDeps } from './shared-session.js';

/** One ownership of a key, from its start until its function has returned after the abort. */
export interface KeyRun extends Holder {
  readonly key: GroupKey;
  readonly fencingToken: number;
  /** Aborts the run if its session has expired by the clock. */
  readonly checkSession: () => unknown;
  /** Resolves when the run has been aborted and its function has returned. */
  readonly ended: Promise<void>;
}

type Deps = Pick<RecipeDeps, 'holders' | 'log' | 'time' | 'random'>;

export class KeyRunner {
  /** Counts the changes of `failing`. */
  readonly failureChanges = new ObservableValue(0);
  readonly #deps: Deps;
  readonly #path: string;
  readonly #fn: (owned: OwnedKey<GroupKey>) => unknown;
  readonly #inContext = bindAsyncContext((start: () => void) => start());
  /** For each key whose function has not returned for good, a promise of that. */
  readonly #busy = new Map<string, Promise<void>>();
  readonly #runs = new WeakSet<Holder>();
  /** The last error of each run whose function is failing, oldest first. */
  readonly #failures = new Map<KeyRun, string>();
  /** When each run that has not ended yet was aborted, oldest first, until it is reported. */
  readonly #abortedAtMs = new Map<KeyRun, number>();
  #cancelStuckCheck: Cancel | undefined;

  /** The function runs in the async context of this call. */
  constructor(deps: Deps, path: string, fn: (owned: OwnedKey<GroupKey>) => unknown) {
    this.#deps = deps;
    this.#path = path;
    this.#fn = fn;
  }

  /** True if the running code was called from the function of one of the keys. */
  get isCaller(): boolean {
    return this.#deps.holders.getCallers().some((holder) => this.#runs.has(holder));
  }

  get failing(): KeyFailure[] {
    const failures = this.#failures.entries().take(KEY_PROBLEMS_MAX);
    return failures.map(([{ key }, error]) => ({ key: String(key), error })).toArray();
  }

  start(key: GroupKey, fencingToken: number, checkSession: () => unknown): KeyRun {
    const stop = new AbortController();
    const { promise: ended, resolve: onEnded } = Promise.withResolvers<void>();
    const abort = (reason: Error): void => {
      if (!stop.signal.aborted) this.#watchStop(run);
      stop.abort(reason);
    };
    const run: KeyRun = { key, fencingToken, checkSession, abort, ended };
    const text = String(key);
    const previous = this.#busy.get(text);
    const busy = previous === undefined ? ended : previous.then(() => ended);
    this.#runs.add(run);
    this.#busy.set(text, busy);
    void busy.then(() => this.#busy.get(text) === busy && this.#busy.delete(text));
    this.#inContext(() => void this.#supervise(run, stop.signal, previous).then(onEnded));
    return run;
  }

  async #supervise(run: KeyRun, stopSignal: AbortSignal, previous?: Promise<void>): Promise<void> {
    const { time, random } = this.#deps;
    const stopped = whenAborted(stopSignal);
    // This also lets the caller of `start` store the run, so that it can abort the first call.
    await (previous && Promise.race([previous, stopped]));
    for (let failureCount = 0; ; failureCount++) {
      // After a pause of the process, this may run before the timer that ends the session.
      run.checkSession();
      if (stopSignal.aborted) break;
      const cancelRecovery = this.#failures.has(run)
        ? time.after(KEY_RESTART_BACKOFF.maxMs, () => this.#setFailure(run, undefined))
        : undefined;
      const failure = await this.#call(run, stopSignal);
      cancelRecovery?.();
      if (failure === undefined) break;
      if (!this.#failures.has(run)) failureCount = 0;
      const delayMs = equalJitterDelayMs(KEY_RESTART_BACKOFF, failureCount, random);
      this.#reportFailure(run, failure.error, delayMs);
      await sleep(time, delayMs, stopSignal);
    }
    this.#setFailure(run, undefined);
    await stopped;
    this.#abortedAtMs.delete(run);
    if (this.#abortedAtMs.size > 0) return;
    this.#cancelStuckCheck?.();
    this.#cancelStuckCheck = undefined;
  }

  /** Returns the error if the function has thrown before its signal aborted. */
  async #call(run: KeyRun, stopSignal: AbortSignal): Promise<{ error: unknown } | undefined> {
    const { holders, log } = this.#deps;
    const { key, fencingToken } = run;
    // Each call has its own signal, which ends whatever a failed one has left running.
    const { signal, end } = new EndSignal();
    checkBeforeRead(signal, run.checkSession);
    const onStop = (): void => end(stopSignal.reason);
    stopSignal.addEventListener('abort', onStop);
    const owned = { key, fencingToken, signal, stopped: whenAborted(signal) };
    try {
      await holders.run(run, () => this.#fn(owned));
    } catch (error) {
      if (!signal.aborted) {
        stopSignal.removeEventListener('abort', onStop);
        end(new RollcallError('ABORTED', `the function of ${key} has failed`, { cause: error }));
        return { error };
      }
      if (error !== signal.reason && (error as Error | undefined)?.cause !== signal.reason)
        log.warn({ path: this.#path, key, error }, 'a function has failed after it lost its key');
    }
    return undefined;
  }

  #reportFailure(run: KeyRun, error: unknown, delayMs: number): void {
    const { key } = run;
    const { log } = this.#deps;
    this.#setFailure(run, toErrorMessage(error).slice(0, KEY_ERROR_BYTES_MAX).toWellFormed());
    (this.#failures.size > WARNED_KEYS_MAX ? toTransientLog(log) : log).warn(
      { path: this.#path, key, error, delayMs },
      `the function of the key ${key} has failed, and will be called again`,
    );
  }

  #setFailure(run: KeyRun, error: string | undefined): void {
    if (this.#failures.get(run) === error) return;
    if (error === undefined) this.#failures.delete(run);
    else this.#failures.set(run, error);
    this.failureChanges.set(this.failureChanges.value + 1);
  }

  #watchStop(run: KeyRun): void {
    const { time } = this.#deps;
    this.#abortedAtMs.set(run, time.nowMs());
    this.#cancelStuckCheck ??= time.after(KEY_STUCK_MS, () => this.#warnOfStuckKeys());
  }

  #warnOfStuckKeys(): void {
    const { time, log } = this.#deps;
    const keys: GroupKey[] = [];
    this.#cancelStuckCheck = undefined;
    for (const [run, atMs] of this.#abortedAtMs) {
      const remainingMs = atMs + KEY_STUCK_MS - time.nowMs();
      if (remainingMs > 0) {
        // The minimum collects keys that were aborted at about the same time into one warning.
        const delayMs = Math.max(remainingMs, KEY_STUCK_MS / 10);
        this.#cancelStuckCheck = time.after(delayMs, () => this.#warnOfStuckKeys());
        break;
      }
      this.#abortedAtMs.delete(run);
      keys.push(run.key);
    }
    if (keys.length === 0) return;
    const more = keys.length > WARNED_KEYS_MAX ? ` and ${keys.length - WARNED_KEYS_MAX} more` : '';
    log.warn(
      { path: this.#path, keys },
      `the function of ${keys.slice(0, WARNED_KEYS_MAX).join(', ')}${more} has not returned ${KEY_STUCK_MS / 1000} s after its signal aborted, so the key cannot move: await \`stopped\`, or check \`signal.aborted\``,
    );
  }
}

function whenAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => signal.addEventListener('abort', () => resolve()));
}
