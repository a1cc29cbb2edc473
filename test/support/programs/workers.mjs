/**
 * Starts `node:cluster` workers that share one port and each register an instance. The primary
 * sends the instance list to its parent process on every change.
 */
import cluster from 'node:cluster';
import { createServer } from 'node:http';
import { connect } from '../../../dist/client/index.js';

const [endpoints, count] = process.argv.slice(2);
const client = connect(endpoints, { timeoutMs: 60_000 });
if (cluster.isPrimary) {
  for (let i = 0; i < Number(count); i++) cluster.fork();
  process.on('message', () => Object.values(cluster.workers)[0].process.kill('SIGKILL'));
  process.on('disconnect', () => process.exit());
  for await (const { instances } of client.discover('web')) {
    process.send(instances.map(({ id, port }) => ({ id, port })));
  }
} else {
  const server = createServer((_, response) => response.end());
  const registration = await client.register('web', server.listen(0, '127.0.0.1'));
  registration.signal.addEventListener('abort', () => process.exit(3));
}
