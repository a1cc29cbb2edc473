/**
 * A server with a role and a SIGTERM handler of its own, which writes to the cluster after the drain.
 * The arguments are the endpoints, the role's path, the call, and how the handler ends.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../dist/client/index.js';

const [endpoints, path, call, ending] = process.argv.slice(2);
const client = connect(endpoints);
const registration = await client.register('cleaners', createServer().listen(0, '127.0.0.1'));
const group = client.group(path);
const participation = call.startsWith('share') ? await group.join() : undefined;
const listChange = new AbortController();

async function work({ signal }) {
  console.log('working');
  await once(signal, 'abort');
}

const calls = {
  share: () => participation.share(['key'], work),
  'share-again': async () => {
    await participation.share(['key'], work, { signal: listChange.signal });
    await participation.share(['other'], work);
  },
  'group-share': () => group.share(['key'], work),
  run: () => client.election(path).run(work),
  campaign: () => client.election(path).campaign('me'),
};
const endings = {
  close: () => client.close(),
  leave: () => participation.leave(),
  'close-group': () => group.close(),
  resend: () => process.kill(process.pid, 'SIGTERM'),
  nothing: () => undefined,
};

// Stands for a database pool, which keeps the event loop from becoming empty.
if (ending !== 'nothing') setInterval(() => undefined, 1_000);
process.once('SIGTERM', async () => {
  await registration.shutdown();
  if (call === 'share') participation.setKeys(['other']);
  listChange.abort();
  await sleep(200);
  await client.put(`${path}-flushed`, '');
  console.log('flushed');
  await endings[ending]();
});
console.log((await calls[call]().catch(({ code }) => code)) ?? 'resolved');
process.exit(0);
