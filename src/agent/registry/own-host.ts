/**
 * Checks of servers on this host. They connect to the address that callers use, so that a server
 * that listens only on loopback fails them. That address is not known when the files are parsed, and
 * can change, so their targets contain a placeholder.
 */
import { systemHostNetwork } from '../../client/registration/address/host-network.js';
import { OWN_HOST } from '../../common/health/probe-target.js';
import { formatHostPort } from '../../common/lib/net/address.js';
import type { Probe } from '../../common/model/health-check.js';
import type { CommandProbe } from './service-definition.js';

export function isOwnHostProbe(probe: Probe | CommandProbe): probe is Probe {
  if (!('target' in probe)) return false;
  const { target } = probe;
  return (target.kind === 'http' ? new URL(target.url).hostname : target.host) === OWN_HOST;
}

export function withAddress(probe: Probe, address: string): Probe {
  if (probe.target.kind !== 'http') return { ...probe, target: { ...probe.target, host: address } };
  const url = probe.target.url.replace(OWN_HOST, address.includes(':') ? `[${address}]` : address);
  return { ...probe, target: { ...probe.target, url } };
}

export async function isLocalAddress(address: string): Promise<boolean> {
  if (systemHostNetwork.addresses().includes(address)) return true;
  const routes = await systemHostNetwork.findRoutesTo(formatHostPort(address, 1));
  return routes.some(({ isLocal }) => isLocal);
}
