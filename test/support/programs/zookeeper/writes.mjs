/**
 * Writes continuously with node-zookeeper-client and prints the zxid of each write. It opens a new
 * session whenever one expires. Usage: writes.mjs MEMBERS PATH
 */
import { setTimeout as sleep } from 'node:timers/promises';
import zookeeper from 'node-zookeeper-client';

const [members, path] = process.argv.slice(2);
const PACE_MS = 20;
/** Timeout for each request, because one sent before a session expired may never get a response. */
const PATIENCE_MS = 1_000;

let client;

function connect() {
  client = zookeeper.createClient(members, { sessionTimeout: 4_000, spinDelay: 100 });
  client.once('expired', () => {
    process.stdout.write('expired\n');
    connect();
  });
  client.connect();
}

const ask = (name, ...asked) =>
  new Promise((resolve) => client[name](...asked, (_error, answer) => resolve(answer)));

connect();
for (;;) {
  await Promise.race([ask('create', path), sleep(PATIENCE_MS)]);
  const stat = await Promise.race([ask('setData', path, Buffer.from('x')), sleep(PATIENCE_MS)]);
  if (stat !== undefined) process.stdout.write(`${stat.mzxid.readBigInt64BE()}\n`);
  await sleep(PACE_MS);
}
