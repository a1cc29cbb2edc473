/**
 * Parses the `advertise` option: the HOST:PORT, or just the port, at which clients reach a server
 * behind NAT or a container port mapping. Shared by the SDK and the CLI.
 */

import { validateAddress } from '../../../common/codec/instance-address.js';
import { extractHost, isPort, PORT_MAX } from '../../../common/lib/net/address.js';

export interface AdvertisedAddress {
  /** The advertised host, or undefined to use the server's own address. */
  readonly address?: string | undefined;
  readonly port: number;
}

const PORT_PATTERN = /^\d{1,5}$/;
const BARE_IPV6 = /^[\da-f.]*:[\da-f:.]*$/i;

/** Parses an advertised address. Returns an error message if it is invalid. */
export function parseAdvertisedAddress(input: string | number): AdvertisedAddress | string {
  const text = String(input);
  const colonIndex = text.lastIndexOf(':');
  const portText = text.slice(colonIndex + 1);
  const port = Number(portText);
  if (!PORT_PATTERN.test(portText) || !isPort(port))
    return `"${text.toWellFormed()}": expected HOST:PORT or a port from 1 to ${PORT_MAX}`;
  if (colonIndex < 0) return { port };
  const address = extractHost(text);
  if (!text.startsWith('[') && BARE_IPV6.test(address))
    return `"${text}": put an IPv6 address in brackets, as in [2001:db8::1]:80`;
  return validateAddress(address) ?? { address, port };
}
