/**
 * Waits for the requests that agents and SDKs have in flight on drained instances. It is the step
 * between the drain wait and the stop of a server that may not finish its requests by itself.
 */

import type { InternalClient } from '../client/api/internal.js';
import type { Client } from '../client/index.js';
import { count, describeDuration } from '../common/format/units.js';
import { sleep } from '../common/lib/time/timeout.js';
import type { ActiveRequests } from '../common/model/active-requests.js';
import { isRollcallError } from '../common/model/errors.js';
import { ACTIVE_REPORT_TTL_MS } from '../common/model/limits.js';
import { getCommandDeps } from './command-deps.js';
import type { InstanceName } from './option-parsers.js';

const POLL_INTERVAL_MS = 250;
/** A stream may never end, so responses that have begun get only this long after the other requests. */
const RESPONSE_WAIT_MS_MAX = 30_000;
/**
 * Limits the wait after a SIGTERM, from which it counts. Docker and supervisord kill after 10 s, and
 * the server must get its own signal before that.
 */
export const SHUTDOWN_WAIT_MS_MAX = 9_000;
/** Limits one query, so that a cluster that hangs adds little to a shutdown. */
const QUERY_TIMEOUT_MS = 2_000;

export interface ActiveRequestOptions {
  readonly timeoutMs: number;
  /** Receives the progress, and the warning about requests that have not ended in time. */
  log(text: string): void;
  /** The minimum wait, for the requests of callers that report none. Default: 0. */
  readonly minMs?: number;
}

/**
 * Resolves when callers report no more requests on the instances, or at the timeout. If the cluster
 * fails while some are active, their callers get the time to report them again. Never rejects for
 * an error of the cluster, because a server must be able to stop without it.
 */
export async function waitForActiveRequests(
  client: Client,
  instances: readonly InstanceName[],
  { timeoutMs, log, minMs = 0 }: ActiveRequestOptions,
): Promise<void> {
  const { time } = getCommandDeps();
  const startMs = time.nowMs();
  const deadlineMs = startMs + Math.max(timeoutMs, minMs);
  let lastActiveMs = Number.NEGATIVE_INFINITY;
  let lastUnansweredMs = startMs;
  let knownCount = 0;
  for (let nowMs = startMs; nowMs < deadlineMs; nowMs = time.nowMs()) {
    const active = await queryActiveRequests(client, instances, deadlineMs - nowMs);
    nowMs = time.nowMs();
    const remainingMinMs = startMs + minMs - nowMs;
    if (active === undefined) {
      if (knownCount > 0) [lastActiveMs, lastUnansweredMs] = [nowMs, nowMs];
    } else if (active.requests > 0) {
      if (knownCount === 0) log(`waiting for ${count(active.requests, 'active request')}`);
      knownCount = active.requests;
      lastActiveMs = nowMs;
      if (active.requests > active.responding) lastUnansweredMs = nowMs;
    } else if (!active.isPartial || nowMs >= lastActiveMs + ACTIVE_REPORT_TTL_MS) knownCount = 0;
    const isOver = knownCount === 0 || lastActiveMs >= lastUnansweredMs + RESPONSE_WAIT_MS_MAX;
    if (isOver && remainingMinMs <= 0) break;
    const remainingMs = isOver ? remainingMinMs : deadlineMs - nowMs;
    await sleep(time, Math.max(1, Math.min(POLL_INTERVAL_MS, remainingMs)));
  }
  if (knownCount === 0) return;
  const waitedText = describeDuration(time.nowMs() - startMs);
  log(`warning: no longer waiting for ${count(knownCount, 'active request')} after ${waitedText}`);
}

/** Resolves with undefined if the cluster fails, or is too old to know the request. */
async function queryActiveRequests(
  client: Client,
  instances: readonly InstanceName[],
  remainingMs: number,
): Promise<ActiveRequests | undefined> {
  const timeoutMs = Math.ceil(Math.min(QUERY_TIMEOUT_MS, remainingMs));
  try {
    return await (client as InternalClient).countActiveRequests(instances, { timeoutMs });
  } catch (error) {
    if (!isRollcallError(error)) throw error;
    return undefined;
  }
}
