/** A server of `incident`. Its health endpoint and its heartbeats work whatever its handler does. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { networkInterfaces } from 'node:os';
import { getPort } from '../processes.mjs';
import { serveSteps } from './generator.mjs';

const RESPONSE_MS = 10;
const HANDLERS = {
  healthy: (response) => setTimeout(() => response.end('ok'), RESPONSE_MS),
  errors: (response) => response.writeHead(500).end(),
  stuck: () => {},
};

let handle = HANDLERS.healthy;

async function register({ sdk, endpoints, service, hasOwnNetwork, isRegistered = true }) {
  const address = hasOwnNetwork
    ? networkInterfaces().eth0.find(({ family }) => family === 'IPv4').address
    : '127.0.0.1';
  const server = createServer((request, response) =>
    request.url === '/health' ? response.end() : handle(response),
  );
  await once(server.listen(0, address), 'listening');
  if (isRegistered) await (await import(sdk)).connect(endpoints).register(service, server);
  return { address, port: getPort(server) };
}

function setHandler({ name }) {
  handle = HANDLERS[name];
}

serveSteps({ register, setHandler });
