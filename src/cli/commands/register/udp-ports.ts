/**
 * Finds out whether a server listens on a UDP port, from Linux's socket tables. A datagram could
 * crash the server, and an attempt to bind the port could take it from a server that is starting.
 */

import { lookup } from 'node:dns/promises';
import { readFile } from 'node:fs/promises';
import { endianness } from 'node:os';
import { type IpAddress, isWildcard, parseIp } from '../../../common/lib/net/address.js';

/** A row has its number, and the local and remote HEX:PORT. A listening socket's remote port is 0. */
const LISTENER_ROW = /^ *\d+: (\w+):(\w+) \w+:0000 /gm;

/** Returns the addresses on which the port is bound, or undefined if the system has no tables. */
export async function listUdpAddresses(port: number): Promise<IpAddress[] | undefined> {
  const readTable = (name: string) => readFile(`/proc/self/net/${name}`, 'utf8');
  const [ipv4, ipv6] = await Promise.all([
    readTable('udp').catch(() => undefined),
    readTable('udp6').catch(() => ''),
  ]);
  if (ipv4 === undefined) return undefined;
  return [...`${ipv4}${ipv6}`.matchAll(LISTENER_ROW)]
    .filter(([, , hexPort]) => Number.parseInt(hexPort!, 16) === port)
    .map(([, hexAddress]) => parseTableAddress(hexAddress!));
}

/** Returns whether a socket receives the datagrams for an address. Without tables, it assumes so. */
export async function receivesDatagrams(host: string, port: number): Promise<boolean> {
  const bound = await listUdpAddresses(port);
  if (bound === undefined) return true;
  if (bound.length === 0) return false;
  const results = await lookup(host, { all: true }).catch(() => []);
  const wanted = results.map(({ address }) => parseIp(address) ?? []);
  // The wildcard address of IPv6 usually covers IPv4 too.
  const covers = (own: IpAddress, other: IpAddress) =>
    isWildcard(own) ? own.length >= other.length : own.join() === other.join();
  return bound.some((own) => wanted.some((other) => covers(own, other)));
}

/** The tables print an address as 32-bit words in the machine's byte order. */
function parseTableAddress(hex: string): IpAddress {
  const bytes = Buffer.from(hex, 'hex');
  if (endianness() === 'LE') bytes.swap32();
  if (bytes.length === 4) return [...bytes];
  // `parseIp` converts an IPv4-mapped address, to which the JVM binds, to IPv4.
  return parseIp(bytes.toString('hex').replace(/.{4}(?!$)/g, '$&:'))!;
}
