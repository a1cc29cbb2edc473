/**
 * Machines of their own on this one: addresses at which the documented ports are free, so that commands run as they are
 * written. Only Linux has all of 127.0.0.0/8.
 */
import { once } from 'node:events';
import { createServer } from 'node:net';
import { DOORS } from '../../src/protocols/definitions.js';

/** What keeps this machine from it; undefined: nothing. */
export const loopbackMissing = (): string | undefined =>
  process.platform === 'linux' ? undefined : 'needs the loopback addresses of Linux';

/** The n-th address of a network that nobody else uses. */
export async function freeNetwork(): Promise<(host: number) => string> {
  const part = (): number => 16 + Math.floor(Math.random() * 200);
  for (;;) {
    const network = `127.${part()}.${part()}`;
    const isFree = await Promise.all(DOORS.map(({ port }) => isFreeAt(`${network}.1`, port)));
    if (isFree.every(Boolean)) return (host) => `${network}.${host}`;
  }
}

async function isFreeAt(host: string, port: number): Promise<boolean> {
  const server = createServer().listen(port, host);
  const isFree = await once(server, 'listening').then(
    () => true,
    () => false,
  );
  server.close();
  return isFree;
}
