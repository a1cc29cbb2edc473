/** SDK clients for tests. A test of deadlines passes its own `timeoutMs`. */
import type { InternalClient } from '../../../src/client/api/internal.js';
import { connectInternal } from '../../../src/client/connect.js';
import type { ClientOptions } from '../../../src/client/index.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';

/**
 * Calls the SDK's `connect` with a default timeout so long that only a hang reaches it. The SDK's
 * own default of five seconds can expire on a machine that is short of CPU. Tests read
 * instances to check them, which must not delay the drains that they then perform.
 */
export function connect(
  endpoints: string | readonly string[],
  options: ClientOptions = {},
  mode: Parameters<typeof connectInternal>[2] = {},
): InternalClient {
  return connectInternal(
    endpoints,
    { timeoutMs: WAIT_TIMEOUT_MS, inspectOnly: true, ...options },
    mode,
  );
}
