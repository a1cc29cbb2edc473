/**
 * Ports that stay ours while their owner is down: below the range from which the system serves outgoing
 * connections, so that a server or member that comes back finds its own free.
 */
import { once } from 'node:events';
import { createServer } from 'node:net';

const FROM = 12_000;
const COUNT = 18_000;

/** Held open together, so that all differ. */
export async function freePorts(count) {
  const servers = [];
  while (servers.length < count) {
    const port = FROM + Math.floor(Math.random() * COUNT);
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
