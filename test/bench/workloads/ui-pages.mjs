/**
 * Measures the CPU time that a member spends on each page and search of the web UI, with one large
 * service among many small ones. A result is the first request to a restarted member, whose caches
 * are empty and whose code is not yet compiled. `repeatedMs` is a later one, after a change.
 */
import { runConcurrently } from '../run-concurrently.mjs';
import { sharedCases } from '../shared-cases.mjs';
import { growth, measureRead, restart } from './growth.mjs';

const GOAL_MS = 200;
const ZONES = ['eu-a', 'eu-b', 'eu-c', 'eu-d'];
const INSTANCES_PER_HOST = 10;
/** One in this many instances is drained, and another one has left. */
const CHANGED_INTERVAL = 8;

const VIEWS = [
  'overview?',
  'services?',
  'service?name=big',
  'service?name=big&group=zone',
  'service?name=big&group=host&find=canary%3Dtrue',
  'service?name=big&names=true',
  'service?name=big&graphs=true',
  'service?name=big&links=true',
  'hosts?',
  'host?name=node0',
  'events?',
  'events?find=node1',
  'tree?path=/services/big',
  'cluster?',
  'find?text=absent-UNIQUE',
  'find?text=canary%3Dtrue',
  'find?text=1&list=instances',
];

export const uiPages = createViewWorkload('ui-pages', VIEWS, (client, { uiCatalog }) =>
  registerCatalog(client, uiCatalog),
);

/** Returns a workload that measures each view, after `fill` has written the data. */
export function createViewWorkload(name, views, fill) {
  const cases = views.map((view) => ({
    label: view,
    unit: 'ms',
    goal: `≤ ${GOAL_MS} ms`,
    select: (results) => toResult(results.get(view)),
  }));
  const fillAndMeasure = async (context) => {
    await fill(context.system.client, context.settings);
    return measure(context);
  };
  return {
    ...growth,
    name,
    listeners: ['consul'],
    cases: () => sharedCases(fillAndMeasure, cases),
  };
}

function toResult({ first, cpuMs, span, name }) {
  return {
    value: first.cpuMs,
    details: { repeatedMs: cpuMs, stallMs: first.stallMs },
    notes: first.cpuMs > GOAL_MS ? [`took more than ${GOAL_MS} ms`] : [],
    span,
    seconds: (span.toMs - span.fromMs) / 1000,
    costs: [{ name }],
  };
}

async function measure({ system, settings, cases }) {
  const results = new Map();
  for (const { label } of cases) {
    await restart(system);
    results.set(label, await measureRead(system, { table: 'UI', target: label }, settings.repeats));
  }
  return results;
}

async function registerCatalog(client, { instances, services }) {
  const register = (service, id, i) => {
    const host = Math.floor(i / INSTANCES_PER_HOST);
    const endpoint = { address: `10.1.${host >> 8}.${host & 255}`, port: 2000 + i };
    const tags = { shard: `s${i}`, canary: String(i % 5 === 0) };
    const zone = ZONES[host % ZONES.length];
    return client.register(service, endpoint, {
      id,
      static: true,
      host: `node${host}`,
      zone,
      tags,
    });
  };
  await runConcurrently(instances, (i) => register('big', `i-${i}`, i));
  await runConcurrently(services, (i) => register(`small-${i}`, 'a', instances + i));
  await runConcurrently(instances / CHANGED_INTERVAL, async (i) => {
    await client.admin.drain('big', `i-${i * CHANGED_INTERVAL}`, { reason: 'benchmark' });
    await register('big', `gone-${i}`, instances + services + i);
    await client.deregister('big', `gone-${i}`);
  });
}
