/** TCP proxies that add latency between members, to simulate machines in different zones. */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { getPort } from '../processes.mjs';
import { serveSteps } from './generator.mjs';

/**
 * Starts one proxy for each of `ports` and returns the proxy ports. Each direction is delayed by
 * `delayMs`.
 */
async function open({ ports, delayMs }) {
  return { ports: await Promise.all(ports.map((port) => startDelayProxy(port, delayMs))) };
}

async function startDelayProxy(port, delayMs) {
  const server = createServer({ noDelay: true }, (inbound) => {
    const outbound = connect({ port, host: '127.0.0.1', noDelay: true });
    forwardDelayed(inbound, outbound, delayMs);
    forwardDelayed(outbound, inbound, delayMs);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return getPort(server);
}

/**
 * Forwards data after a delay. Order is preserved because timers of equal duration fire in the
 * order they were set.
 */
function forwardDelayed(from, to, delayMs) {
  from.on('data', (bytes) => setTimeout(() => to.write(bytes), delayMs));
  from.on('error', () => {});
  from.on('close', () => setTimeout(() => to.destroy(), delayMs));
}

serveSteps({ open });
