/** A registered server that shares one key. The arguments are the endpoints and the group's path. */
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../dist/client/index.js';

const [endpoints, path] = process.argv.slice(2);
const client = connect(endpoints);
const server = createServer((_, response) => response.end('served'));
const { url } = await client.register('workers', server.listen(0, '127.0.0.1'));

// The function outlasts the drain wait, and calls its own port at the end.
await client.group(path).share(['key'], async ({ stopped }) => {
  console.log('started');
  await stopped;
  await sleep(800);
  const response = await fetch(url, { headers: { connection: 'close' } });
  console.log(await response.text());
});
console.log('resolved', server.listening ? 'before' : 'after', 'the port closed');
