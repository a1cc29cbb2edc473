/** Reads the Prometheus metrics of a member. */
import { loadSecureContext } from '../client/core/secure-context.js';
import { findTls } from '../client/find-endpoints.js';
import { fetchDirectly } from '../common/security/direct-fetch.js';

/**
 * Fetches a member's Prometheus metrics as text. Rejects if access is denied or the member sends
 * nothing for `idleTimeoutMs`.
 */
export async function readMetrics(httpAddress: string, idleTimeoutMs: number): Promise<string> {
  // Import lazily: this module loads the whole protocol stack, which printing help does not need.
  const { TokenGuard, tokenHeaders, createTokenSource } = await import('../client/core/token.js');
  const tls = findTls();
  const token = new TokenGuard(createTokenSource(undefined), { isEncrypted: tls !== undefined });
  const url = `${tls === undefined ? 'http' : 'https'}://${httpAddress}/metrics`;
  const response = await fetchDirectly(url, {
    idleTimeoutMs,
    headers: tokenHeaders(token.getTokenFor(httpAddress)),
    secureContext: tls && loadSecureContext(tls),
  });
  const text = await response.text();
  if (!response.ok)
    throw new Error(`${url} responded with status ${response.status}: ${text.trim()}`);
  return text;
}

/**
 * Returns the value of an unlabeled metric, named without its `rollcall_` prefix, or NaN if it is
 * missing.
 */
export function parseMetricValue(text: string, metric: string): number {
  return Number(new RegExp(`^rollcall_${metric} (\\S+)`, 'm').exec(text)?.[1]);
}
