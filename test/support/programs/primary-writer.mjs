/**
 * Writes to the primary of the service `db` through DNS on the local agent and member, a
 * fixed port and the SDK. Every write finds the primary again, and prints one line. The argument is
 * JSON: `endpoints`, `agentDns`, `memberDns` and `fixedPort`. It writes keys to Redis or, given the
 * path `psql`, rows to PostgreSQL's table `writes`.
 */
import { execFile } from 'node:child_process';
import { Resolver } from 'node:dns/promises';
import { createConnection } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { connect } from '../../../dist/client/index.js';

const TIMEOUT_MS = 1_000;

const { endpoints, agentDns, memberDns, fixedPort, psql } = JSON.parse(process.argv[2]);
const { write, serverPort, pauseMs } = psql
  ? { write: insertRow, serverPort: 5432, pauseMs: 250 }
  : { write: setKey, serverPort: 6379, pauseMs: 50 };
const discovery = connect(endpoints).discover('db');

async function resolvePrimary(server) {
  const resolver = new Resolver({ timeout: TIMEOUT_MS, tries: 1 });
  resolver.setServers([server]);
  const [address] = await resolver.resolve4('primary.db.rollcall.internal');
  return { address, port: serverPort };
}

async function insertRow({ address, port }, key) {
  const args = [
    `postgres://postgres@${address}:${port}`,
    '-c',
    `insert into writes values ('${key}')`,
  ];
  await promisify(execFile)(psql, args, { timeout: 5 * TIMEOUT_MS });
  return key;
}

function setKey({ address, port }, key) {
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
    await sleep(pauseMs);
  }
}

await Promise.all([
  keepWriting('agent-dns', () => resolvePrimary(agentDns)),
  keepWriting('member-dns', () => resolvePrimary(memberDns)),
  keepWriting('fixed-port', () => ({ address: '127.0.0.1', port: fixedPort })),
  keepWriting('sdk', () => discovery.pick({ role: 'primary' })),
]);
