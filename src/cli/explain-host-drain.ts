/** Explains the drain of an instance's host, for `rollcall why`. */
import type { Client, Host, Instance } from '../client/index.js';
import { describeUntil } from '../format/units.js';
import { describeAuthor } from './instance-actions.js';

/** Returns the host whose drain covers the instance. */
export async function fetchDrainedHost(
  client: Client,
  instance: Instance | undefined,
): Promise<Host | undefined> {
  const name = instance?.annotations?.drainedHost;
  return name === undefined ? undefined : client.admin.host(name);
}

export function describeHostDrain(host: Host | undefined, now: number): string[] {
  if (host?.drain === undefined) return [];
  const { name, drain } = host;
  const attribution = `${describeAuthor(drain)}, revision ${drain.revision}`;
  return [
    `An operator has drained host ${name}, ${describeUntil(drain.until, now, name)} (${attribution}); undo it with \`rollcall undrain --host ${name}\`.`,
  ];
}
