/** A Fastify server that drops no requests during a restart. Arguments: endpoints, service. */
import { setTimeout as sleep } from 'node:timers/promises';
import Fastify from 'fastify';
import { connect } from 'rollcall';

const [endpoints, service] = process.argv.slice(2);
const app = Fastify();

// Simulated work. Most requests are short, but some outlast the time that callers need to learn
// that a server is shutting down.
app.get('/', async () => {
  await sleep(Math.random() < 0.02 ? 400 : 2 + Math.random() * 8);
  return { pid: process.pid };
});

await app.listen({ port: 0, host: '127.0.0.1' });
const registration = await connect(endpoints).register(service, app.server, {
  checks: [{ id: 'health', probe: () => true }],
});
process.stdout.write(`${registration.url}\n`);
