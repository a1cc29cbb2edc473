/**
 * Measures how the cost of each read grows with the catalog, and for how long it stalls a member.
 * Every read follows a change. The member restarts before the reads of each table, so that they
 * begin with empty caches; `--case` gives a single read a member to itself.
 */
import { Resolver } from 'node:dns/promises';
import { connect } from 'node:net';
import { json } from 'node:stream/consumers';
import { until } from '../processes.mjs';
import { sharedCases } from '../shared-cases.mjs';
import { monotonicMs } from '../usage.mjs';
import { listReads } from './growth-reads.mjs';

const INSTANCES_PER_SERVICE = 20;
const INSTANCES_PER_HOST = 10;
const CONCURRENCY = 200;
const STALL_GOAL_MS = 50;
/** A read that has taken this long in total is not repeated a second time. */
const REPEAT_MS_MAX = 200;
const TIMEOUT_MS = 60_000;

export const growth = {
  name: 'growth',
  systems: ['rollcall'],
  listeners: ['consul', 'eureka', 'dns'],
  memberCount: 1,
  preload: new URL('../stall-probe.mjs', import.meta.url).href,
  roundsMax: 1,
  describeMissing: () => (process.platform === 'linux' ? undefined : 'it requires Linux'),
  cases: () =>
    sharedCases(
      measure,
      listReads().map((read) => ({
        ...read,
        unit: '× CPU',
        goal: `stall ≤ ${STALL_GOAL_MS} ms`,
        select: (sizes) => compare(sizes.map((results) => results.get(read.label))),
      })),
    ),
};

function compare(results) {
  const error = results.find((result) => result instanceof Error);
  if (error !== undefined) throw error;
  const [small, { cpuMs, first, stallMs, span, name }] = [results[0], results.at(-1)];
  const longestMs = Math.max(first.stallMs, stallMs);
  return {
    value: cpuMs / small.cpuMs,
    details: {
      smallMs: small.cpuMs,
      largeMs: cpuMs,
      stallMs,
      firstMs: first.cpuMs,
      firstStallMs: first.stallMs,
    },
    notes: longestMs > STALL_GOAL_MS ? [`stalled the member for ${longestMs.toFixed(0)} ms`] : [],
    span,
    seconds: (span.toMs - span.fromMs) / 1000,
    costs: [{ name }],
  };
}

/** Returns, for each size, the result or the error of each read by its label. */
async function measure({ system, settings, cases, progress }) {
  const { catalogs, repeats } = settings;
  for (const [value, path] of ['kv/key', 'config', 'config'].entries())
    await send(`${system.members[0].http}/api/v1/nodes/${path}?parents=true&actor=bench`, value);
  const sizes = [];
  let count = 0;
  for (const size of catalogs) {
    while (count < size) {
      const length = Math.min(CONCURRENCY, size - count);
      await Promise.all(Array.from({ length }, () => register(system, count++)));
    }
    const { stat } = await system.client.get('/services/s0/i-0');
    const results = new Map();
    for (const [i, read] of cases.entries()) {
      if (read.table !== cases[i - 1]?.table) {
        progress(`  ${size} instances: ${read.table}`);
        await restart(system);
      }
      const target = read.target.replace('SESSION', stat.owner);
      results.set(
        read.label,
        await measureRead(system, { ...read, target }, repeats).catch((error) => error),
      );
    }
    sizes.push(results);
  }
  return sizes;
}

/**
 * Registers an instance. One in ten has its own session, and one in ten has a check. None needs a
 * client, whose heartbeats and reconnections would be measured too.
 */
function register({ client, members: [member] }, i) {
  const index = Math.floor(i / INSTANCES_PER_SERVICE);
  const host =
    Math.floor(index / INSTANCES_PER_HOST) * INSTANCES_PER_SERVICE + (i % INSTANCES_PER_SERVICE);
  const [service, id, address] = [`s${index}`, `i-${i}`, `10.1.${host >> 8}.${host & 255}`];
  const port = 2000 + (index % INSTANCES_PER_HOST);
  if (i % 10 === 0)
    return send(`${member.http}/api/v1/services/${service}/instances/${id}?ttl=10m`, {
      address,
      port,
    });
  if (i % 10 === 1)
    return send(`${member.consulAddress}/v1/catalog/register`, {
      Node: address,
      Address: address,
      Service: { Service: service, ID: id, Port: port },
      Check: { Name: id, ServiceID: id, Status: 'passing' },
    });
  return client.register(service, { address, port }, { id, static: true, timeoutMs: TIMEOUT_MS });
}

/** Restarts the member, and waits until the work that follows a start is done. */
export async function restart(system) {
  await system.restart(system.members[0]);
  const [member] = system.members;
  await change(member);
  let idleCount = 0;
  const isIdle = async () => {
    idleCount = (await takeUsage(member)).cpuMs < 3 ? idleCount + 1 : 0;
    return idleCount >= 10;
  };
  await until(isIdle, 'an idle member', TIMEOUT_MS);
}

let changeCount = 0;

function change({ consulAddress }) {
  const service = { Name: 's0', ID: 'local', Port: 80, Meta: { change: `${++changeCount}` } };
  return send(`${consulAddress}/v1/agent/service/register`, service);
}

/** Returns the member's usage for the first run of a read, and the least CPU time of its repeats. */
export async function measureRead(system, { table, target }, repeats) {
  const [member] = system.members;
  const fromMs = monotonicMs();
  const samples = [];
  while (samples.length <= repeats) {
    await takeUsage(member);
    await change(member);
    await READERS[table](target.replace('UNIQUE', `x${changeCount}`), member, system);
    samples.push(await takeUsage(member));
    if (samples.length > 1 && monotonicMs() - fromMs > REPEAT_MS_MAX) break;
  }
  const [first] = samples;
  const later = repeats === 0 ? samples : samples.slice(1);
  return {
    name: member.name,
    first,
    // The minimum leaves out compilation and garbage collection.
    cpuMs: Math.min(...later.map(({ cpuMs }) => cpuMs)),
    stallMs: Math.max(...later.map(({ stallMs }) => stallMs)),
    span: { fromMs, toMs: monotonicMs() },
  };
}

const READERS = {
  metrics: (path, { http }) => send(`${http}${path}`),
  REST: (path, { http }) => send(`${http}/api/v1${path}`),
  // A view is cached for some time under its query.
  UI: (view, { http }) => send(`${http}/ui/views/${view}&change=${changeCount}`),
  Consul: (path, { consulAddress }) => send(`${consulAddress}${path}`),
  Eureka: (path, { eurekaAddress }) => send(`${eurekaAddress}${path}`),
  DNS: (question, { dnsAddress }) => {
    const [type, name] = question.split(' ');
    const resolver = new Resolver();
    resolver.setServers([dnsAddress]);
    return resolver.resolve(name, type).catch((error) => {
      if (error.code !== 'ENOTFOUND' || !name.startsWith('absent')) throw error;
    });
  },
  CLI: (line, _, system) =>
    system.run(...line.split(' ')).catch((error) => {
      // `doctor` also fails, without an error message, if it finds the machine busy.
      if (error.message !== 'rollcall doctor: ') throw error;
    }),
};

/** Sends a GET, or a PUT if there is a body. Rejects unless it succeeds. */
async function send(url, body) {
  const response = await fetch(`http://${url}`, {
    method: body === undefined ? 'GET' : 'PUT',
    headers: { accept: 'application/json' },
    body: JSON.stringify(body),
  });
  if (!response.ok) throw new Error(`${url}: ${response.status} ${await response.text()}`);
  await response.body?.pipeTo(new WritableStream());
}

function takeUsage({ pid }) {
  const usage = json(connect(`\0rollcall-stall-probe-${pid}`));
  return /** @type {Promise<{ cpuMs: number, stallMs: number }>} */ (usage);
}
