/**
 * Checks that every call ends by its deadline whatever happens to the cluster (guarantees, section
 * 4, C7), and that no call is still open past its deadline when the run ends. A call stops counting
 * when its client dies.
 */
import type { Checker, History, OperationRecord, Violation } from './history.js';

const RULE = 'I21 deadline';
/** The maximum relative rate error of the caller's clock. */
const RATE_ERROR = 0.05;
/** How long the caller's process may be busy when a deadline expires. */
const BUSY_MS = 200;

export const deadlines: Checker = (history) => {
  const diedMs = getClientDeathTimes(history);
  const violations: Violation[] = [];
  for (const operation of history.operations) {
    const dueMs = computeDeadlineMs(operation) + (history.busyMs ?? 0);
    const endMs =
      operation.endMs ?? Math.min(history.endMs, diedMs.get(operation.client) ?? Infinity);
    if (endMs <= dueMs) continue;
    const status = operation.endMs === undefined ? 'is still open' : 'ended';
    const text = `operation ${operation.id} of ${operation.client} ${status} after ${describeOverrun(operation, endMs)}`;
    violations.push({ rule: RULE, text });
  }
  return violations;
};

function computeDeadlineMs({ startMs, timeoutMs }: OperationRecord): number {
  return startMs + timeoutMs * (1 + RATE_ERROR) + BUSY_MS;
}

function describeOverrun({ startMs, timeoutMs }: OperationRecord, endMs: number): string {
  return `${(endMs - startMs).toFixed(0)} ms, but its timeout was ${timeoutMs} ms`;
}

/** Returns when each client died, as recorded for the client or for any of its sessions. */
export function getClientDeathTimes(
  history: Pick<History, 'sessions' | 'deaths'>,
): ReadonlyMap<string, number> {
  const { sessions } = history;
  const deaths = new Map(history.deaths);
  for (const { client, diedMs } of sessions)
    if (diedMs !== undefined) deaths.set(client, Math.min(diedMs, deaths.get(client) ?? Infinity));
  return deaths;
}
