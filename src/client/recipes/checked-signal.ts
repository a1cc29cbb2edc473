/**
 * Abort signals that consult the clock when they are read. No timer fires during a long synchronous
 * call, so a plain signal would still report a lock as held after its session has expired.
 */

const CHECK = Symbol('check');

type CheckedSignal = AbortSignal & { [CHECK]?: () => unknown };

function readAfterCheck(signal: CheckedSignal, name: 'aborted' | 'reason'): unknown {
  if (!Reflect.get(AbortSignal.prototype, 'aborted', signal)) signal[CHECK]?.();
  return Reflect.get(AbortSignal.prototype, name, signal);
}

/** Every lock and key has a signal, and one prototype costs far less than properties on each. */
const CHECKED_PROTOTYPE: object & ThisType<AbortSignal> = {
  __proto__: AbortSignal.prototype,
  get aborted() {
    return readAfterCheck(this, 'aborted');
  },
  get reason() {
    return readAfterCheck(this, 'reason');
  },
  throwIfAborted() {
    if (this.aborted) throw this.reason;
  },
};

/** Makes each read of the signal call `check` first, which may abort it synchronously. */
export function checkBeforeRead(signal: AbortSignal, check: () => unknown): AbortSignal {
  (signal as CheckedSignal)[CHECK] = check;
  return Object.setPrototypeOf(signal, CHECKED_PROTOTYPE);
}
