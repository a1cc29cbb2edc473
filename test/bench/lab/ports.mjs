/**
 * Allocates ports below the ephemeral range that the OS uses for outgoing connections, so that a
 * restarted server or member finds its port still free.
 */
import { once } from 'node:events';
import { createServer } from 'node:net';

const FIRST_PORT = 12_000;
const PORT_COUNT = 18_000;

/** Returns `count` free ports. All are bound at the same time, so that they are distinct. */
export async function freePorts(count) {
  const servers = [];
  while (servers.length < count) {
    const port = FIRST_PORT + Math.floor(Math.random() * PORT_COUNT);
    const server = createServer().listen(port, '127.0.0.1');
    if (await isListening(server)) servers.push(server);
  }
  const ports = servers.map((server) => server.address().port);
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  return ports;
}

const isListening = (server) =>
  once(server, 'listening').then(
    () => true,
    () => false,
  );
