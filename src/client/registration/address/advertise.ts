/**
 * Where callers reach a server that is behind a translated port or address, as containers are: HOST:PORT, or a port alone. Pure; the
 * one reader of it for the SDK and the command line.
 */

import { addressProblem } from '../../../codec/instance-address.js';
import { hostOf, isPort, PORT_MAX } from '../../../lib/net/address.js';

export interface Advertised {
  /** undefined: that of the server. */
  readonly address?: string | undefined;
  readonly port: number;
}

const PORT = /^\d{1,5}$/;
const BARE_IPV6 = /^[\da-f.]*:[\da-f:.]*$/i;

/** The place, or why it is none. */
export function advertisedPlace(said: string | number): Advertised | string {
  const text = String(said);
  const colon = text.lastIndexOf(':');
  const digits = text.slice(colon + 1);
  const port = Number(digits);
  if (!PORT.test(digits) || !isPort(port))
    return `"${text.toWellFormed()}": write HOST:PORT, or a port alone from 1 to ${PORT_MAX}`;
  if (colon < 0) return { port };
  const address = hostOf(text);
  if (!text.startsWith('[') && BARE_IPV6.test(address))
    return `"${text}": write an IPv6 address in brackets, as in [2001:db8::1]:80`;
  return addressProblem(address) ?? { address, port };
}
