/** Simulates a unary call to a hung member. */
import type { UnaryCallOptions } from '../../../src/client/core/channel.js';
import { RollcallError } from '../../../src/common/model/errors.js';

/** Never resolves. Rejects with TIMEOUT when the call times out or is aborted. */
export function hangUntilTimeout({ signal, timeoutMs }: UnaryCallOptions): Promise<never> {
  return new Promise((_, reject) => {
    const rejectWithTimeout = (): void => {
      clearTimeout(timer);
      reject(new RollcallError('TIMEOUT', 'hung', { outcome: 'unknown' }));
    };
    const timer = setTimeout(rejectWithTimeout, timeoutMs);
    signal?.addEventListener('abort', rejectWithTimeout, { once: true });
  });
}
