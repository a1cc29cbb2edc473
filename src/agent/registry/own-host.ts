/**
 * Path checks of servers on this host. They connect to the address that callers use, so that a server
 * that listens only on loopback fails them. That address is not known when the files are parsed, and
 * can change, so their URLs contain a placeholder.
 */
import { systemHostNetwork } from '../../client/registration/address/host-network.js';
import { type HttpTarget, OWN_HOST } from '../../health/probe-target.js';
import { formatHostPort } from '../../lib/net/address.js';
import type { Probe } from '../../model/health-check.js';
import type { CommandProbe } from './service-definition.js';

type HttpProbe = Probe & { readonly target: HttpTarget };

export function isOwnHostProbe(probe: Probe | CommandProbe): probe is HttpProbe {
  return (
    'target' in probe &&
    probe.target.kind === 'http' &&
    new URL(probe.target.url).hostname === OWN_HOST
  );
}

export function withAddress(probe: HttpProbe, address: string): Probe {
  const url = probe.target.url.replace(OWN_HOST, address.includes(':') ? `[${address}]` : address);
  return { ...probe, target: { ...probe.target, url } };
}

export async function isLocalAddress(address: string): Promise<boolean> {
  if (systemHostNetwork.addresses().includes(address)) return true;
  const routes = await systemHostNetwork.findRoutesTo(formatHostPort(address, 1));
  return routes.some(({ isLocal }) => isLocal);
}
