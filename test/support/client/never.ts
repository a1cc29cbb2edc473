/** Simulates a unary call to a hung member. */
import type { AskTerms } from '../../../src/client/core/channel.js';
import { RollcallError } from '../../../src/model/errors.js';

/** Never resolves. Rejects with TIMEOUT when the call times out or is aborted. */
export function never({ signal, timeoutMs }: AskTerms): Promise<never> {
  return new Promise((_, reject) => {
    const end = (): void => {
      clearTimeout(timer);
      reject(new RollcallError('TIMEOUT', 'hung', { outcome: 'unknown' }));
    };
    const timer = setTimeout(end, timeoutMs);
    signal?.addEventListener('abort', end, { once: true });
  });
}
