/** Compares the target of a connection with the address of an instance. Pure. */
import { parseIp } from '../lib/net/address.js';
import type { Instance } from './instance.js';

/** The server that a failed connection was for. A failed DNS lookup has no port. */
export interface ConnectTarget {
  readonly host: string;
  readonly port: number | undefined;
}

/** Returns whether `port` is the instance's main port or one of its named ports. */
export function hasPort(instance: Instance, port: number | undefined): boolean {
  if (port === undefined) return false;
  return port === instance.port || Object.values(instance.ports).includes(port);
}

/** Compares two host names, or two IP addresses in any notation. */
export function isSameHost(a: string, b: string): boolean {
  return a === b || normalizeHost(a) === normalizeHost(b);
}

/** Returns the same text for all notations of a host name or an IP address. */
export function normalizeHost(host: string): string {
  return parseIp(host)?.join('.') ?? host.toLowerCase();
}
