/** Finds out which async functions wait for the running code, from V8's async stack trace. */

const MARKER = 'rollcallAwaitMarker';

/**
 * Returns true if the running async function `fn` is known to await the calling one, which must
 * itself have resumed from an `await`. V8 follows a promise only if it has a single handler, and other
 * engines may follow none, so false proves nothing.
 */
export function isAwaitedBy(fn: () => Promise<unknown>): boolean {
  const { name } = fn;
  const { stackTraceLimit, prepareStackTrace } = Error;
  const hasMarker = (_: Error, frames: readonly NodeJS.CallSite[]): boolean =>
    frames.some((frame) => frame.getFunctionName() === MARKER);
  try {
    Object.defineProperty(fn, 'name', { value: MARKER });
    // `Reflect.set` does not throw if the built-ins are frozen.
    Reflect.set(Error, 'stackTraceLimit', Number.POSITIVE_INFINITY);
    Reflect.set(Error, 'prepareStackTrace', hasMarker);
    return (new Error().stack as unknown) === true;
  } finally {
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
    Reflect.set(Error, 'prepareStackTrace', prepareStackTrace);
    Object.defineProperty(fn, 'name', { value: name });
  }
}
