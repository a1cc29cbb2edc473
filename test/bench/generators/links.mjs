/** Longer ways between members, as between machines in different zones: what one sends reaches the other so much later. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { serveSteps } from './generator.mjs';

/** A port for each of `ports`: whoever connects there reaches that one, and each way takes `delayMs`. */
async function open({ ports, delayMs }) {
  return { ports: await Promise.all(ports.map((port) => listenFor(port, delayMs))) };
}

async function listenFor(port, delayMs) {
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ port, host: '127.0.0.1', noDelay: true });
    carry(near, far, delayMs);
    carry(far, near, delayMs);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return server.address().port;
}

/** Timers of the same length end in the order in which they began. */
function carry(from, to, delayMs) {
  from.on('data', (bytes) => setTimeout(() => to.write(bytes), delayMs));
  from.on('error', () => {});
  from.on('close', () => setTimeout(() => to.destroy(), delayMs));
}

serveSteps({ open });
