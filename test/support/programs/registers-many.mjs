/**
 * One HTTP server that registers as many instances, each with its own session. Prints a line once
 * all are registered.
 */
import { createServer } from 'node:http';
import { connect } from '../../../dist/client/index.js';

const { endpoints, service, ids, options } = JSON.parse(process.argv[2]);
const server = createServer((_, response) => response.end());
await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
const { port } = server.address();
const register = (id) =>
  connect(endpoints, { timeoutMs: 60_000 }).register(
    service,
    { address: '127.0.0.1', port },
    { id, signals: false, ...options },
  );
await Promise.all(ids.map(register));
console.log('registered');
