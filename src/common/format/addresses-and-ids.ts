/** Formats an instance's address, and session IDs. */
import { formatHostPort } from '../lib/net/address.js';

export function formatAddress(instance: {
  readonly address: string;
  readonly port: number;
}): string {
  const { address, port } = instance;
  return formatHostPort(address, port);
}

/** Formats a session ID in hexadecimal, so that it is not mistaken for a revision. */
export function describeSession(id: number): string {
  return `0x${id.toString(16)}`;
}
