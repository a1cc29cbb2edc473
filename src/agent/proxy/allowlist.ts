/** The source address allowlist of the `--listen` address. */

import type { Socket } from 'node:net';
import {
  formatRemoteAddress,
  isInRange,
  parseIp,
  parseIpRange,
} from '../../common/lib/net/address.js';
import { RejectionLogThrottle } from '../../common/security/rejection-log-throttle.js';
import type { AgentContext } from '../context.js';
import { formatHead } from './headers.js';
import { ProxyError } from './proxy-error.js';

/** Returns a function that admits a connection, or else rejects it and returns false. */
export function createAllowlist({ logger, time }: AgentContext, allowedNetworks: string) {
  const ranges = allowedNetworks.split(',').flatMap((text) => parseIpRange(text.trim()) ?? []);
  const logThrottle = new RejectionLogThrottle();
  return (socket: Socket): boolean => {
    const ip = parseIp(socket.remoteAddress ?? '');
    if (ip !== undefined && ranges.some((range) => isInRange(ip, range))) return true;
    const reason = `the address ${socket.remoteAddress} is not allowed: add it to --allowed-networks`;
    const rejection = { peer: formatRemoteAddress(socket), reason };
    if (logThrottle.shouldLog(rejection, time.nowMs()))
      logger.warn({ event: 'client.refused', ...rejection }, `rejected a client: ${reason}`);
    // Nothing from this client is parsed, so every port responds in HTTP/1.1.
    const { headers, body } = new ProxyError('denied', reason);
    socket.on('error', () => {});
    socket.write(formatHead('HTTP/1.1 403 Forbidden', [...headers, 'connection', 'close']));
    socket.resume().end(body, () => socket.destroy());
    return false;
  };
}
