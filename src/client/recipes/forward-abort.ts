/**
 * Links abort signals for a limited time. A signal of `AbortSignal.any` that has a listener lives as
 * long as its sources, which may be as long as the process.
 */
import { onAbort } from '../core/deadline.js';

/** Aborts the target when the source aborts, or now if it has. Returns a function that unlinks them. */
export function forwardAbort(
  source: AbortSignal | undefined,
  target: { abort(reason: Error): void },
): () => void {
  if (source === undefined) return () => undefined;
  if (source.aborted) target.abort(source.reason);
  return onAbort(source, () => target.abort(source.reason));
}
