/**
 * A `web` server on its own address and port, which deregisters on SIGTERM: `node dns-served.mjs
 * ENDPOINTS ADDRESS PORT`.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect } from '../../../dist/client/index.js';

const [endpoints, address, port] = process.argv.slice(2);
const server = createServer((_request, response) => response.end(`${address}\n`));
server.listen(Number(port), address);
await once(server, 'listening');
await connect(endpoints).register('web', server);
process.stdout.write('registered\n');
