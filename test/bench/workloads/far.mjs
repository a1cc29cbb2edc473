/**
 * Measures one large write and one large read by a client that is 150 ms from the leader, with each
 * system's Node.js client. A proxy adds the delay, so the result shows the round trips that the
 * protocol needs, and not those of TCP's slow start.
 */
import { fileURLToPath } from 'node:url';
import { Etcd3 } from 'etcd3';
import { startGenerator } from '../generators/generator.mjs';
import { sharedCases } from '../shared-cases.mjs';

const PROXY = fileURLToPath(new URL('../generators/links.mjs', import.meta.url));
const ROUND_TRIP_MS = 150;
const VALUE = Buffer.alloc(1_000_000, 1);
const TIMINGS = ['first write', 'second write', 'first read', 'second read'];

export const far = {
  name: 'far',
  systems: ['rollcall', 'etcd'],
  listeners: [],
  isCold: true,
  cases: () =>
    sharedCases(
      measure,
      TIMINGS.map((timing, i) => ({
        label: `${timing} of 1 MB on a connection`,
        unit: 'ms',
        goal: '≤ etcd',
        select: (result) => ({ ...result, value: result.durationsMs[i] }),
      })),
    ),
};

async function openSdk(sdk, endpoint) {
  /** @type {typeof import('../../../dist/client/index.js')} */
  const { connect } = await import(sdk);
  const client = connect(endpoint, { learnMembers: false });
  return {
    write: (path, value) => client.put(path, value),
    read: async (path) => (await client.get(path))?.data,
    close: () => client.close(),
  };
}

function openEtcd3(endpoint) {
  const client = new Etcd3({ hosts: endpoint });
  return {
    write: (path, value) => client.put(path).value(value).exec(),
    read: (path) => client.get(path).buffer(),
    close: () => client.close(),
  };
}

async function time(call) {
  const startMs = performance.now();
  await call();
  return performance.now() - startMs;
}

async function measure({ system, metered }) {
  const proxy = startGenerator(PROXY);
  const port = Number((await system.leader()).address.split(':')[1]);
  const { ports } = await proxy.request({
    step: 'open',
    ports: [port],
    delayMs: ROUND_TRIP_MS / 2,
  });
  const endpoint = `127.0.0.1:${ports[0]}`;
  const client = system.sdk ? await openSdk(system.sdk, endpoint) : openEtcd3(endpoint);
  const write = () => client.write('/far/large', VALUE);
  const read = async () => {
    if (!(await client.read('/far/large'))?.equals(VALUE)) throw new Error('the value differs');
  };
  try {
    await client.write('/small', Buffer.from('x'));
    return await metered(async () => {
      const durationsMs = [];
      for (const call of [write, write, read, read]) durationsMs.push(await time(call));
      return { durationsMs };
    });
  } finally {
    await client.close();
    await proxy.end();
  }
}
