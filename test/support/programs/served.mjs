/**
 * A typical application server that registers in one line and has no deregistration code. It closes
 * its HTTP server on SIGUSR2. Arguments: endpoints, service.
 */
import { createServer } from 'node:http';
import { connect } from '../../../dist/client/index.js';

const [endpoints, service] = process.argv.slice(2);
const server = createServer((_, response) => response.end('hello'));
const client = connect(endpoints);
const registration = await client.register(service, server.listen(0));
console.log(registration.url);
process.once('SIGUSR2', () => server.close());
