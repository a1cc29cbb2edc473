/** The rule for the Host header that the proxy and the path checks share. Pure. */
import { isIP } from 'node:net';
import { OFF, ON } from '../common/codec/balancing-fields.js';
import { type Instance, TLS_PROTOCOLS } from '../common/model/instance.js';

/** The placeholder in a path check for the Host that its instance gets from the proxy. */
export const PROXY_HOST = 'proxy-host.invalid';

/**
 * Returns whether an instance gets its own address as Host, given the value of `proxy.rewriteHost`.
 * By default a TLS server with a name does, because it compares Host with SNI.
 */
export function needsOwnHost(
  { protocol, address }: Pick<Instance, 'protocol' | 'address'>,
  rewriteHost: string,
): boolean {
  if (rewriteHost === ON || rewriteHost === OFF) return rewriteHost === ON;
  return TLS_PROTOCOLS.has(protocol) && isIP(address) === 0;
}
