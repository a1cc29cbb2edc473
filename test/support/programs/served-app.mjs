/**
 * A typical registered application server, with a slow request handler that prints a line
 * when a request arrives. Arguments: endpoints, service, the request duration in milliseconds, and
 * an optional behavior: `open` keeps a handle open forever, and `handles` also installs its own
 * signal handler. `ipc` listens to its parent. `port` and `port-close` register only the port.
 * `late` registers a second server during the shutdown of the first. `resends` handles SIGTERM
 * and sends it again just as the shutdown ends.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../dist/client/index.js';

const [endpoints, service, slowMs, behavior] = process.argv.slice(2);
if (behavior === 'ipc') process.on('message', () => {});
if (behavior === 'open' || behavior === 'handles') setInterval(() => {}, 60_000);
if (behavior === 'handles') process.once('SIGINT', () => setTimeout(() => process.exit(7), 3_000));
const server = createServer((_, response) => {
  console.log('asked');
  setTimeout(() => response.end('late'), slowMs);
});
await once(server.listen(0, '127.0.0.1'), 'listening');
const target = behavior?.startsWith('port') ? server.address().port : server;
const close = behavior === 'port-close' ? () => once(server.close(), 'close') : undefined;
const client = connect(endpoints);
const registration = await client.register(service, target, { close });
if (behavior === 'resends')
  process.once('SIGTERM', () => registration.shutdown().then(() => process.kill(process.pid)));
console.log(registration.url);
if (behavior === 'late') {
  while (registration.instance.state === 'UP') await sleep(5);
  await client.register(service, createServer().listen(0, '127.0.0.1'));
}
