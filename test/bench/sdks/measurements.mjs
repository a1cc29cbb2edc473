/**
 * The measurements of the SDK benchmark, in milliseconds. `clusters` has Rollcall's and then etcd's.
 * Writers connect to the leader, and callers to a follower. A wrong result fails the run.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { getPort } from '../processes.mjs';
import { runConcurrently } from '../run-concurrently.mjs';
import { median } from '../summary.mjs';
import { monotonicMs } from '../usage.mjs';
import { LANGUAGES, startProgram } from './programs.mjs';
import { compareInTurns } from './turns.mjs';

/** The pause after a change, which keeps the systems from sending two in one message. */
const PAUSE_MS = 15;
const CHANGES_PER_TURN = 20;
const REGISTRATIONS_PER_TURN = 5;
const SERVER_COUNT = 3;
/** After this many changes, V8 has optimized most of the code that a member runs for one. */
const WARM_UP_CHANGES = 3000;

let lastNumber = 0;

/** Returns a new instance, with the fields that an application would store in etcd. */
function createInstance() {
  const number = ++lastNumber;
  const address = `127.1.${number >> 8}.${number & 255}`;
  const [id, url, tags] = [`i-${number}`, `http://${address}:8080`, { version: `${number % 10}` }];
  return { id, address, port: 8080, url, state: 'UP', weight: 100, tags };
}

/** Registers a service in each cluster, and returns it with a caller that has started `step`. */
async function openServices({ language, clusters }, cleanup, { name, size, step }) {
  const services = [];
  for (const { system, leader, follower } of clusters) {
    const service = `${language}-${name}`;
    const registry = await system.openRegistry(service, [leader]);
    cleanup.defer(() => registry.close());
    const instances = Array.from({ length: size }, createInstance);
    await runConcurrently(size, (i) => registry.register(instances[i]));
    const caller = cleanup.use(startProgram(language, system.name, follower));
    await caller.request(step, { service });
    services.push({ system, leader, service, registry, instances, caller });
  }
  return services;
}

/** Replaces the oldest instances, and returns each join and leave with the time at which it began. */
async function replaceInstances({ registry, instances }, pauseMs = PAUSE_MS) {
  const changes = [];
  while (changes.length < CHANGES_PER_TURN) {
    const isJoin = changes.length % 2 === 0;
    const instance = isJoin ? createInstance() : instances.shift();
    if (isJoin) instances.push(instance);
    changes.push({ type: isJoin ? 'join' : 'leave', id: instance.id, atMs: monotonicMs() });
    await (isJoin ? registry.register(instance) : registry.deregister(instance));
    await sleep(pauseMs);
  }
  return changes;
}

/** Checks that exactly these changes have arrived, and returns their median delay. */
async function takeDelay(caller, changes) {
  const arrivals = await caller.request('take_arrivals', { count: changes.length });
  const describe = ({ type, id }) => `${type} ${id}`;
  assert.deepEqual(arrivals.map(describe), changes.map(describe));
  return median(arrivals.map(({ atMs }, i) => atMs - changes[i].atMs));
}

async function measureChangeDelay(context, { name, label, warmUpChanges = 0 }) {
  await using cleanup = new AsyncDisposableStack();
  const services = await openServices(context, cleanup, { name, size: 50, step: 'watch' });
  for (let count = 0; count < warmUpChanges; count += CHANGES_PER_TURN)
    await Promise.all(
      services.map(async (it) => takeDelay(it.caller, await replaceInstances(it, 0))),
    );
  return await compareInTurns(services, context.pairCount, async (it) => ({
    [label]: await takeDelay(it.caller, await replaceInstances(it)),
  }));
}

async function measureRegistrationDelay(context) {
  await using cleanup = new AsyncDisposableStack();
  const options = { name: 'register', size: 50, step: 'watch' };
  const services = (await openServices(context, cleanup, options)).map((it) => ({
    ...it,
    server: cleanup.use(startProgram(context.language, it.system.name, it.leader)),
  }));
  return await compareInTurns(services, context.pairCount, async (it) => {
    const { system, service, server, caller } = it;
    const joins = [];
    for (const instance of Array.from({ length: REGISTRATIONS_PER_TURN }, createInstance)) {
      const atMs = await server.request('register', { service, instance });
      joins.push({ type: 'join', id: instance.id, atMs });
      await sleep(PAUSE_MS);
    }
    const delay = await takeDelay(caller, joins);
    await server.request('deregister_all');
    // In Rollcall, an instance drains before it leaves.
    const count = joins.length * (system.name === 'rollcall' ? 2 : 1);
    await caller.request('take_arrivals', { count });
    return { 'from its own registration until a caller knows': delay };
  });
}

async function measureChangeCpu(context, size) {
  await using cleanup = new AsyncDisposableStack();
  const options = { name: `cpu-${size}`, size, step: 'discover' };
  const services = await openServices(context, cleanup, options);
  return await compareInTurns(services, context.pairCount, async (it) => {
    const startMs = await it.caller.request('read_cpu');
    const { length } = await replaceInstances(it);
    const cpuMs = (await it.caller.request('read_cpu')) - startMs;
    const expected = it.instances.map(({ id, url, tags }) => `${id} ${url} ${tags.version}`);
    assert.deepEqual((await it.caller.request('list_instances')).sort(), expected.sort());
    return { [`CPU for a change with ${size} instances`]: cpuMs / length };
  });
}

/** The plain client calls one of the servers, over one connection. Each responds with its port. */
async function measureCalls({ language, clusters: [{ system, follower }], pairCount }) {
  await using cleanup = new AsyncDisposableStack();
  const service = `${language}-calls`;
  const registry = await system.openRegistry(service);
  cleanup.defer(() => registry.close());
  const ports = [];
  while (ports.length < SERVER_COUNT) {
    const server = createServer(({ socket }, response) => response.end(`${socket.localPort}`));
    await once(cleanup.use(server).listen(0, '127.0.0.1'), 'listening');
    const port = getPort(server);
    await registry.register({ id: `s-${port}`, address: '127.0.0.1', port });
    ports.push(port);
  }
  const caller = cleanup.use(startProgram(language, system.name, follower));
  await caller.request('prepare_calls', { service, url: `http://127.0.0.1:${ports[0]}/` });
  const { variants, callCount: count } = LANGUAGES[language];
  const results = [];
  for (const variant of variants) {
    const runTurn = async (side) => {
      const { cpuMs, elapsedMs, responses } = await caller.request('call', {
        variant,
        side,
        count,
      });
      const expected = (side === 'plain' ? [ports[0]] : ports).map((port) => `200 ${port}`);
      assert.deepEqual(Object.keys(responses).sort(), expected.sort());
      return {
        [`CPU for a call, ${variant}`]: cpuMs / count,
        [`time of a call, ${variant}`]: elapsedMs / count,
      };
    };
    results.push(...(await compareInTurns(['balanced', 'plain'], 4 * pairCount, runTurn)));
  }
  return results;
}

export const MEASUREMENTS = {
  change: (context) =>
    measureChangeDelay(context, { name: 'change', label: 'until a caller knows of a change' }),
  register: measureRegistrationDelay,
  calls: measureCalls,
  'cpu-50': (context) => measureChangeCpu(context, 50),
  'cpu-5000': (context) => measureChangeCpu(context, 5000),
  // This is last, because the members stay warm.
  'change-warm': (context) =>
    measureChangeDelay(context, {
      name: 'change-warm',
      label: `until a caller knows, after ${WARM_UP_CHANGES} changes`,
      warmUpChanges: WARM_UP_CHANGES,
    }),
};
