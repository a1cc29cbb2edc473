/** The interval at which the client of a stream may ask for heartbeats, in any protocol. */
import { invalidArgument, type RollcallError } from '../../common/model/errors.js';
import { HEARTBEAT_INTERVAL_MS_MIN } from './limits.js';

/** `field` is the protocol's name for the interval. Zero asks for no heartbeats. */
export function validateHeartbeatInterval(
  field: string,
  intervalMs: number,
): RollcallError | undefined {
  if (intervalMs === 0 || intervalMs >= HEARTBEAT_INTERVAL_MS_MIN) return undefined;
  return invalidArgument(
    `${field} is ${intervalMs}: use at least ${HEARTBEAT_INTERVAL_MS_MIN}, or omit it`,
  );
}
