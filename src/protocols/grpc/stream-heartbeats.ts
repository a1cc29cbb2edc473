/**
 * The heartbeats of a long stream, by which its client detects a hung member. Keepalive pings are
 * too slow for that, because gRPC libraries send one every ten seconds at most.
 *
 * The `heartbeat` field has the same number in all streamed responses, so one encoding serves every
 * method. A library delivers only whole messages, so a heartbeat also announces each large one.
 */

import type { RollcallError } from '../../common/model/errors.js';
import { codec } from '../../common/rpc/service-definitions.js';
import { validateHeartbeatInterval } from '../api/heartbeat-interval.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import type { GrpcContext } from './adapter-context.js';
import { UNANNOUNCED_MESSAGE_BYTES_MAX } from './limits.js';

/** Returns the interval that the call's request asks for. A stream of requests has none. */
export function getHeartbeatIntervalMs({ request }: Pick<ServerCall, 'request'>): number {
  return (request as { heartbeatIntervalMs?: number } | undefined)?.heartbeatIntervalMs ?? 0;
}

/**
 * Sends heartbeats until the call ends, unless `intervalMs` is 0. Call it before the first write,
 * because the first heartbeat tells the client that this member sends them.
 */
export function startHeartbeats(
  { ticker }: Pick<GrpcContext, 'ticker'>,
  call: Pick<ServerCall, 'write' | 'setWriteListener' | 'hasUnsentData' | 'once'>,
  intervalMs: number,
): RollcallError | undefined {
  const error = validateHeartbeatInterval('heartbeat_interval_ms', intervalMs);
  if (intervalMs === 0 || error !== undefined) return error;
  const heartbeat = encodeHeartbeat(0);
  let hasWritten = false;
  call.setWriteListener((messageBytes) => {
    hasWritten = true;
    if (messageBytes > UNANNOUNCED_MESSAGE_BYTES_MAX) call.write(encodeHeartbeat(messageBytes));
  });
  // With two checks per interval, no gap is longer than one. Heartbeats do not queue up behind
  // unsent data, so a client that stops reading costs no memory.
  const stop = ticker.add(intervalMs / 2, () => {
    if (hasWritten) hasWritten = false;
    else if (!call.hasUnsentData) call.write(heartbeat);
  });
  call.once('close', stop);
  call.write(heartbeat);
  return undefined;
}

function encodeHeartbeat(nextMessageBytes: number): Buffer {
  return codec('WatchResponse').encode({ heartbeat: { nextMessageBytes } });
}
