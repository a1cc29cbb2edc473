/**
 * The two ends of the tests over shaped links: `node far-client.mjs STEPS ENDPOINT`. With default
 * settings, it runs a list of steps while it has an instance, a lock and a session. For each it
 * prints the bytes that had to cross the link, and those that did.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { connect } from '../../../dist/client/index.js';

const [name, endpoint] = process.argv.slice(2);
const KIB = 1024;
const VALUE = Buffer.alloc(1024 * KIB, 1);
const CONSUL_VALUE = Buffer.alloc(512 * KIB, 2);
const FRAME_BYTES = 1_514;
const FLEET_SIZE = 1_000;
const PADDING = 'x'.repeat(900);
const AGENT = { rest: 'http://127.0.0.1:8657', consul: 'http://127.0.0.1:8500' };

const print = (message) => process.stdout.write(`${JSON.stringify(message)}\n`);
const range = (length) => Array.from({ length }, (_, i) => i);
const faults = [];
// A session is suspended while its heartbeat is late, which loses nothing.
const recordFault = ({ state }, message) => state === 'SUSPENDED' || faults.push(message);
const logger = { debug() {}, info() {}, warn: recordFault, error: recordFault };

/** TCP may resend a whole window after a stall, which says nothing about the program above it. */
function countRetransmittedBytes() {
  const lines = readFileSync('/proc/net/snmp', 'utf8').match(/^Tcp:.*/gm);
  const [names, values] = lines.map((line) => line.split(' '));
  return FRAME_BYTES * Number(values[names.indexOf('RetransSegs')]);
}

function countBytes() {
  const read = (way) => Number(readFileSync(`/sys/class/net/eth0/statistics/${way}_bytes`, 'utf8'));
  return { sent: read('tx') - countRetransmittedBytes(), received: read('rx') };
}

async function fetchBytes(url, options) {
  const response = await fetch(url, options);
  const body = Buffer.from(await response.arrayBuffer());
  assert.equal(response.status, 200, body.toString().slice(0, 300));
  return body;
}

async function connectHolder(id) {
  // The preparation is not under test, and must also succeed on a busy machine.
  const client = connect(endpoint, { logger, timeoutMs: name === 'prepare' ? 120_000 : undefined });
  const lock = await client.lock(`/locks/${id}`).acquire();
  return { client, lock };
}

/** Each step resolves with the bytes of its payload, by direction. */
const STEPS = {
  /** It runs beside the member, and stores what the others read. */
  prepare: {
    async values({ client }) {
      await client.put('/large', VALUE);
      for (const i of range(6)) await client.put(`/kv/keys/${i}`, CONSUL_VALUE);
      await Promise.all(range(1_000).map((i) => client.put(`/page/${i}`, PADDING)));
    },
    async fleet({ client }) {
      const register = (i) => {
        const instance = { address: '10.77.0.1', port: 10_000 + i };
        return client.register(
          'fleet',
          { ...instance, tags: { padding: PADDING } },
          { static: true },
        );
      };
      await Promise.all(range(FLEET_SIZE).map(register));
    },
  },
  writes: {
    async 'a new value of 1 MiB'({ client }) {
      await client.put('/new/parent/value', VALUE);
      return { sent: VALUE.length };
    },
    async '500 values at once'({ client }) {
      await Promise.all(range(500).map((i) => client.put(`/small/${i}`, VALUE.subarray(0, KIB))));
      return { sent: 500 * (KIB + 50), received: 500 * 50 };
    },
    async 'a transaction of 1.5 MB'({ client }) {
      const data = VALUE.subarray(0, 1_500);
      const { results } = await client.transact((t) => {
        for (const i of range(1_000)) t.create(`/new/${i}`, data);
      });
      assert.equal(results.length, 1_000);
      return { sent: 1_000 * 1_530, received: 1_000 * 60 };
    },
    async 'an ephemeral value of 1 MiB, read back in its session'({ session }) {
      await session.create('/ephemeral', VALUE);
      assert.ok(VALUE.equals((await session.get('/ephemeral')).data));
      return { sent: VALUE.length, received: VALUE.length };
    },
  },
  reads: {
    async 'a page of 1,000 nodes'({ client }) {
      const { nodes } = await client.list('/page', { withData: true });
      assert.ok(nodes.length > 900);
      return { received: nodes.length * 950 };
    },
    async 'a watched value of 1 MiB'({ client }) {
      await using value = await client.value('/large').ready();
      assert.equal(value.value.length, VALUE.length);
      return { received: VALUE.length };
    },
    async 'a watched service'({ client }) {
      await using discovery = await client.discover('fleet').ready();
      assert.equal(discovery.instances.length, FLEET_SIZE);
      return { received: FLEET_SIZE * 1_300 };
    },
    async 'four lock holders read 1 MiB each'() {
      const holders = await Promise.all(range(4).map(connectHolder));
      await Promise.all(holders.map(({ client }) => client.get('/large')));
      for (const { lock } of holders) lock.signal.throwIfAborted();
      await Promise.all(holders.map(({ client }) => client.close()));
      return { received: 4 * VALUE.length };
    },
  },
  agent: {
    async 'a value of 1 MiB'() {
      assert.ok(VALUE.equals(await fetchBytes(`${AGENT.rest}/api/v1/nodes/large`)));
      return { received: VALUE.length };
    },
    async "a value of 512 KiB in Consul's KV store"() {
      const url = `${AGENT.consul}/v1/kv/large`;
      await fetchBytes(url, { method: 'PUT', body: CONSUL_VALUE });
      assert.ok(CONSUL_VALUE.equals(await fetchBytes(`${url}?raw`)));
      return { sent: CONSUL_VALUE.length, received: CONSUL_VALUE.length };
    },
    async 'a response of 4 MiB'() {
      const body = await fetchBytes(`${AGENT.consul}/v1/kv/keys?recurse`);
      assert.equal(JSON.parse(body).filter(({ Value }) => Value).length, 6);
      return { received: body.length };
    },
    async 'the first lookup of a service'() {
      const entries = JSON.parse(await fetchBytes(`${AGENT.consul}/v1/health/service/fleet`));
      assert.equal(entries.length, FLEET_SIZE);
      return { received: FLEET_SIZE * 1_300 };
    },
  },
};

const { client, lock } = await connectHolder(name);
const session = await client.session();
await client.register(name, { address: '10.77.0.11', port: 80 });
for (const [step, run] of Object.entries(STEPS[name])) {
  const before = countBytes();
  const startedMs = performance.now();
  const payload = await run({ client, session });
  const { sent, received } = countBytes();
  const ms = Math.round(performance.now() - startedMs);
  const link = { sent: sent - before.sent, received: received - before.received };
  print({ step, payload: { sent: 0, received: 0, ...payload }, link, ms });
  lock.signal.throwIfAborted();
  session.signal.throwIfAborted();
}
const departures = await client.admin.departures(name);
print({ faults, departures });
await client.close();
