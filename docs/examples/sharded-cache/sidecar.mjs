/**
 * Sidecar that registers a Redis server and keeps its state UP while it responds to PING.
 * Arguments: endpoints, service, id, port.
 */
import { once } from 'node:events';
import { connect } from 'rollcall';
import { watchHealthyConnections } from '../redis/watch.mjs';

const [endpoints, service, id, port] = process.argv.slice(2);
const client = connect(endpoints);
const options = { id, address: '127.0.0.1', protocol: 'redis', state: 'STARTING' };
const registration = await client.register(
  service,
  { port: Number(port) },
  { ...options, signals: false },
);
process.stdout.write(`${registration.url}\n`);

for await (const { signal } of watchHealthyConnections(Number(port))) {
  await registration.setState('UP');
  if (!signal.aborted) await once(signal, 'abort');
  await registration.setState('DOWN');
}
