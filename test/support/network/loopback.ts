/**
 * Provides loopback addresses that act as separate machines, with the default ports free, so that
 * documented commands run unmodified. Only Linux routes all of 127.0.0.0/8 to loopback.
 */
import { once } from 'node:events';
import { createServer } from 'node:net';
import { LISTENERS } from '../../../src/protocols/listener-definitions.js';

/**
 * Returns the reason why the loopback range is unavailable on this machine, or undefined if it is
 * available.
 */
export const describeMissingLoopbackRange = (): string | undefined =>
  process.platform === 'linux' ? undefined : 'requires the 127.0.0.0/8 loopback range of Linux';

/** Finds an unused loopback /24 network, and returns a function that gives its nth address. */
export async function findFreeLoopbackNetwork(): Promise<(host: number) => string> {
  const randomOctet = (): number => 16 + Math.floor(Math.random() * 200);
  for (;;) {
    const network = `127.${randomOctet()}.${randomOctet()}`;
    const isFree = await Promise.all(LISTENERS.map(({ port }) => isFreeAt(`${network}.1`, port)));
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
