/**
 * Writes continuously with node-zookeeper-client and prints the zxid of each write. It opens a new
 * session whenever one expires. Usage: writes.mjs MEMBERS PATH
 */
import { setTimeout as sleep } from 'node:timers/promises';
import zookeeper from 'node-zookeeper-client';

const [members, path] = process.argv.slice(2);
const WRITE_INTERVAL_MS = 20;
/** Timeout for each request, because one sent before a session expired may never get a response. */
const REQUEST_TIMEOUT_MS = 1_000;

let client;

function connect() {
  client = zookeeper.createClient(members, { sessionTimeout: 4_000, spinDelay: 100 });
  client.once('expired', () => {
    process.stdout.write('expired\n');
    connect();
  });
  client.connect();
}

const callClient = (name, ...args) =>
  new Promise((resolve) => client[name](...args, (_error, result) => resolve(result)));

connect();
for (;;) {
  await Promise.race([callClient('create', path), sleep(REQUEST_TIMEOUT_MS)]);
  const stat = await Promise.race([
    callClient('setData', path, Buffer.from('x')),
    sleep(REQUEST_TIMEOUT_MS),
  ]);
  if (stat !== undefined) process.stdout.write(`${stat.mzxid.readBigInt64BE()}\n`);
  await sleep(WRITE_INTERVAL_MS);
}
