/** Decides where a probe may connect, and what its output may reveal. */
import type { CheckResult } from '../../model/health-check.js';
import { truncateOutput } from '../check-output.js';
import { PROBE_OUTPUT_BYTES_MAX } from '../limits.js';

export interface ProbePolicy {
  /**
   * Returns the address to connect to for a host, or rejects if the host is not allowed. The probe
   * does not look the host up again, which could give another address (DNS rebinding).
   */
  resolve(host: string): Promise<string>;
  /** Returns whether the output may quote text that the server at this address sent. */
  mayQuote(address: string): boolean;
}

/** The policy of a program that probes targets of its own choice. */
export const UNRESTRICTED: ProbePolicy = { resolve: async (host) => host, mayQuote: () => true };

export interface ProbeContext {
  readonly policy: ProbePolicy;
  readonly signal: AbortSignal;
}

/**
 * Builds a result whose output is one bounded line. Control characters are removed, because the
 * text may come from a server and is printed on terminals.
 */
export function createResult(status: CheckResult['status'], text: string): CheckResult {
  const line = text.replace(/[\s\p{Cc}]+/gu, ' ').trim();
  return { status, output: truncateOutput(line, PROBE_OUTPUT_BYTES_MAX) };
}
