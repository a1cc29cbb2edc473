/** This host as a machine of Consul's agent API. */
import type { Machine } from '../protocols/consul/machines.js';

/** The address is left empty, so that stored registrations follow a change of the host's address. */
export function toLocalMachine(host: string): Machine {
  return { host, address: '', isIdentified: true, isLocal: true };
}
