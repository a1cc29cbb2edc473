/** The rule for the Host header that the proxy and the path checks share. Pure. */
import { isIP } from 'node:net';
import { type Instance, TLS_PROTOCOLS } from '../model/instance.js';

/** Returns whether an instance must get its own name, because TLS servers compare Host with SNI. */
export function needsOwnHost({
  protocol,
  address,
}: Pick<Instance, 'protocol' | 'address'>): boolean {
  return TLS_PROTOCOLS.has(protocol) && isIP(address) === 0;
}
