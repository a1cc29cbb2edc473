/**
 * A server that campaigns with its URL as the value, and takes a lock for each request. The arguments
 * are the endpoints, the election's path and a mode.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../dist/client/index.js';

const [endpoints, path, mode] = process.argv.slice(2);
const client = connect(endpoints);
const election = client.election(path);
const server = createServer(async (_, response) => {
  response.end(await client.lock(`${path}-request`).run(async () => 'locked'));
});
const { url } = await client.register('leaders', server.listen(0, '127.0.0.1'));

/** Outlasts the drain wait, and calls its own port at the end. */
async function lead({ signal }) {
  console.log('leading');
  await once(signal, 'abort');
  await sleep(800);
  const response = await fetch(url, { headers: { connection: 'close' } });
  console.log(await response.text());
  return 'result';
}

if (mode === 'campaign') {
  const leadership = await election.campaign(url);
  await lead(leadership).finally(leadership.resign);
} else if (mode === 'never-resigns') {
  await lead(await election.campaign(url));
} else {
  const controller = new AbortController();
  const signal = mode === 'handler-aborts' ? controller.signal : undefined;
  const running = election.run(lead, { value: url, signal }).catch(({ code }) => code);
  if (mode.startsWith('handler'))
    process.once('SIGTERM', async () => {
      await new Promise((resolve) => server.close(resolve));
      controller.abort();
      await running;
      await client.close();
    });
  console.log(await running, server.listening ? 'before' : 'after', 'the port closed');
}
