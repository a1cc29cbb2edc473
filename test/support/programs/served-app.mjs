/**
 * A typical application server that uses `serve`, with a slow request handler that prints a line
 * when a request arrives. Arguments: endpoints, service, the request duration in milliseconds, and
 * an optional behavior: `open` keeps a handle open forever, and `handles` also installs its own
 * signal handler.
 */
import { createServer } from 'node:http';
import { connect } from '../../../dist/client/index.js';
import { serve } from '../../../dist/client/integrations/servers/index.js';

const [endpoints, service, slowMs, behavior] = process.argv.slice(2);
if (behavior !== undefined) setInterval(() => {}, 60_000);
if (behavior === 'handles') process.once('SIGINT', () => setTimeout(() => process.exit(7), 3_000));
const server = createServer((_, response) => {
  console.log('asked');
  setTimeout(() => response.end('late'), slowMs);
});
const served = await serve(connect(endpoints), service, server, { host: '127.0.0.1' });
console.log(served.url);
