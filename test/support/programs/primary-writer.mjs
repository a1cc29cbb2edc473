/**
 * Writes to the primary of the Redis service `db` through DNS on the local agent and member, a
 * fixed port and the SDK. Every write finds the primary again, and prints one line. The argument is
 * JSON: `endpoints`, `agentDns`, `memberDns` and `fixedPort`.
 */
import { Resolver } from 'node:dns/promises';
import { createConnection } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../dist/client/index.js';

const TIMEOUT_MS = 1_000;
const PAUSE_MS = 50;

const { endpoints, agentDns, memberDns, fixedPort } = JSON.parse(process.argv[2]);
const discovery = connect(endpoints).discover('db');

async function resolvePrimary(server) {
  const resolver = new Resolver({ timeout: TIMEOUT_MS, tries: 1 });
  resolver.setServers([server]);
  const [address] = await resolver.resolve4('primary.db.rollcall.internal');
  return { address, port: 6379 };
}

function write({ address, port }, key) {
  const socket = createConnection({ host: address, port, timeout: TIMEOUT_MS });
  return new Promise((resolve, reject) => {
    socket.on('data', (reply) => (`${reply}` === '+OK\r\n' ? resolve(key) : reject(`${reply}`)));
    for (const event of ['error', 'timeout', 'close']) socket.on(event, () => reject(event));
    socket.write(`SET ${key} 1\r\n`);
  }).finally(() => socket.destroy());
}

async function keepWriting(route, findPrimary) {
  for (let i = 0; ; i++) {
    try {
      console.log(
        JSON.stringify({ route, key: await write(await findPrimary(), `${route}-${i}`) }),
      );
    } catch (error) {
      console.log(JSON.stringify({ route, error: String(error) }));
    }
    await sleep(PAUSE_MS);
  }
}

await Promise.all([
  keepWriting('agent-dns', () => resolvePrimary(agentDns)),
  keepWriting('member-dns', () => resolvePrimary(memberDns)),
  keepWriting('fixed-port', () => ({ address: '127.0.0.1', port: fixedPort })),
  keepWriting('sdk', () => discovery.pick({ role: 'primary' })),
]);
