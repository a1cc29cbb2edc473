/** How single things are named: an instance by its state and place, a session by its number. */
import { formatHostPort } from '../lib/net/address.js';

export { shownState } from '../model/instance.js';

export function place(instance: { readonly address: string; readonly port: number }): string {
  const { address, port } = instance;
  return formatHostPort(address, port);
}

/** Hexadecimal, so that nobody takes it for a revision. */
export function describeSession(id: number): string {
  return `0x${id.toString(16)}`;
}
