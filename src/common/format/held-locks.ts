/** Describes what a deletion takes from a running program, for the CLI and the web UI. */
import type { HeldLock } from '../catalog/queue-lookup.js';

const RELATIONS: Readonly<Record<HeldLock['kind'], string>> = {
  lock: 'holds the lock',
  semaphore: 'holds a permit of',
  election: 'leads the election',
  group: 'is in the group',
};

/** Returns a clause such as "report pid 7 on host-a holds the lock /locks/report". */
export function describeHeldLock({ path, kind, client, host, key }: HeldLock): string {
  const location = host === '' || client.endsWith(host) ? '' : ` on ${host}`;
  const relation = key === undefined ? RELATIONS[kind] : `owns the key ${key} of`;
  return `${client || 'a program'}${location} ${relation} ${path}`;
}
