/**
 * An HTTP server for the tests of shared penalties. With `SERVICE ID VERSION` it registers itself, and
 * with a port it only listens. Each line of input names its new behavior, and is printed back.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createInterface } from 'node:readline';
import { connect } from '../../../dist/client/index.js';

const [service, id, version] = process.argv.slice(2);
const port = id === undefined ? Number(service) : 0;
let behavior = 'healthy';

const server = createServer(({ url }, response) => {
  if (url === '/check') response.end();
  else if (behavior === 'stuck') return;
  else if (behavior === 'errors' || url === '/poison') response.writeHead(500).end();
  else setTimeout(() => response.end(id), url === '/poll' ? 2_000 : 5);
});
await once(server.listen(port, '127.0.0.1'), 'listening');
if (id !== undefined)
  await connect().register(service, server, { id, tags: { version }, sessionTimeoutMs: 60_000 });
console.log('ready');
for await (behavior of createInterface(process.stdin)) console.log(behavior);
process.exit();
