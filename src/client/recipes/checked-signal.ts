/**
 * Abort signals that consult the clock when they are read. No timer fires during a long synchronous
 * call, so a plain signal would still report a lock as held after its session has expired.
 */

const checksBySignal = new WeakMap<AbortSignal, () => unknown>();

function readAfterCheck(signal: AbortSignal, name: 'aborted' | 'reason'): unknown {
  if (!Reflect.get(AbortSignal.prototype, 'aborted', signal)) checksBySignal.get(signal)?.();
  return Reflect.get(AbortSignal.prototype, name, signal);
}

const CHECKED_PROPERTIES: PropertyDescriptorMap & ThisType<AbortSignal> = {
  aborted: {
    configurable: true,
    get() {
      return readAfterCheck(this, 'aborted');
    },
  },
  reason: {
    configurable: true,
    get() {
      return readAfterCheck(this, 'reason');
    },
  },
  throwIfAborted: {
    configurable: true,
    value() {
      if (this.aborted) throw this.reason;
    },
  },
};

/** Makes each read of the signal call `check` first, which may abort it synchronously. */
export function checkBeforeRead(signal: AbortSignal, check: () => unknown): AbortSignal {
  checksBySignal.set(signal, check);
  return Object.defineProperties(signal, CHECKED_PROPERTIES);
}
