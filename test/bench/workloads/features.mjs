/**
 * Times each feature of `feature-table.mjs` through the SDKs, the CLI and REST, one call at a time,
 * in a small and a large catalog. A catalog of size N has a service of N instances on N hosts, N
 * other services, N small values, and one value of 100 × N bytes. `apply` changes N resources.
 */
import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { Etcd3 } from 'etcd3';
import { makeTempDir, removeTempDir, start } from '../processes.mjs';
import { runConcurrently } from '../run-concurrently.mjs';
import { buildProgram, startProgram } from '../sdks/programs.mjs';
import { VALUE } from '../settings.mjs';
import { sharedCases } from '../shared-cases.mjs';
import { median } from '../summary.mjs';
import { FEATURES, PREPARATIONS } from './feature-table.mjs';

const CALLS = Object.entries(FEATURES).flatMap(([feature, interfaces]) =>
  Object.entries(interfaces).map(([api, bySystem]) => ({ feature, api, bySystem })),
);
const toLabel = ({ feature, api }, size) => `${feature}, ${api}, ${size}`;
const builtLanguages = new Set();

export const features = {
  name: 'features',
  systems: ['rollcall', 'etcd', 'consul'],
  listeners: [],
  isCold: true,
  cases: ({ featureSizes }) =>
    featureSizes.flatMap((size) =>
      sharedCases(
        (context) => measure(context, size),
        CALLS.map((call) => ({
          label: toLabel(call, size),
          unit: 'ms',
          systems: Object.keys(call.bySystem),
          select: (results) => results.get(toLabel(call, size)),
        })),
      ),
    ),
};

/** Returns a settled promise for each label, so that a call that fails ends only its own case. */
async function measure({ system, settings, cases, metered }, size) {
  await using cleanup = new AsyncDisposableStack();
  const catalog = describeCatalog(cleanup.adopt(makeTempDir(), removeTempDir), size);
  const interfaces = await OPENERS[system.name](system, catalog);
  cleanup.defer(() => interfaces.SDK?.close());
  const openProgram = async (language) => {
    if (!builtLanguages.has(language)) buildProgram(language);
    builtLanguages.add(language);
    return cleanup.use(startProgram(language, system.name, (await system.leader()).address));
  };
  const measureCall = async ({ feature, api, bySystem }) => {
    interfaces[api] ??= await openProgram(api.toLowerCase());
    const undo = await PREPARATIONS[feature]?.(interfaces.SDK, catalog);
    const run = () => bySystem[system.name](interfaces[api], catalog);
    const count = settings.featureCalls[api] ?? settings.featureCalls.SDK;
    return metered(async () => ({ value: await timeCalls(run, count) })).finally(undo);
  };
  const results = new Map();
  for (const call of CALLS) {
    const label = toLabel(call, size);
    if (!cases.some((benchCase) => benchCase.label === label)) continue;
    results.set(label, measureCall(call));
    await Promise.allSettled([results.get(label)]);
  }
  return results;
}

/**
 * Returns the median duration of the calls after a first one, which fills the CLI's code cache. A
 * call in another process reports its own duration.
 */
async function timeCalls(run, count) {
  await run();
  const durationsMs = [];
  while (durationsMs.length < count) {
    const startMs = performance.now();
    const result = await run();
    durationsMs.push(result?.elapsedMs ?? performance.now() - startMs);
  }
  return median(durationsMs);
}

function describeCatalog(dir, size) {
  const createPath = () => join(dir, randomUUID());
  const instances = Array.from({ length: size }, (_, i) => {
    const endpoint = { address: `10.1.${i >> 8}.${i & 255}`, port: 8080 };
    return ['web', `small-${i}`].map((service) => ({ service, id: `i-${i}`, endpoint }));
  }).flat();
  let expected = 0;
  const writeResources = () => {
    const path = `${createPath()}.yaml`;
    const fields = `fields: { expected: "${++expected}" }`;
    const toResource = (_, i) => `kind: Service\nname: applied-${i}\n${fields}\n`;
    writeFileSync(path, Array.from({ length: size }, toResource).join('---\n'));
    return path;
  };
  return { size, instances, value: String(VALUE).repeat(size), dir, createPath, writeResources };
}

async function populate({ instances, size, value }, register, put) {
  await runConcurrently(instances.length, (i) => register(instances[i]));
  if (put === undefined) return;
  await runConcurrently(size, (i) => put(`/config/v-${i}`, VALUE));
  await put('/value', value);
}

/** Each loads the catalog into its system, and returns the interfaces. All use the leader. */
const OPENERS = {
  async rollcall(system, catalog) {
    const { address, http } = await system.leader();
    const client = (await import(system.sdk)).connect(address, { learnMembers: false });
    await populate(
      catalog,
      ({ service, id, endpoint }) => client.register(service, endpoint, { id, signals: false }),
      (path, data) => client.put(path, data),
    );
    const env = { ROLLCALL_ENDPOINTS: address, XDG_CACHE_HOME: catalog.dir };
    const CLI = createRunner([process.execPath, system.main], env);
    return { SDK: client, CLI, REST: createSender(`http://${http}/api/v1`) };
  },
  async etcd(system, catalog) {
    const { address } = await system.leader();
    const client = new Etcd3({ hosts: address });
    const put = (key, data) => client.put(key).value(data).exec();
    await populate(
      catalog,
      ({ service, id, endpoint }) => put(`/services/${service}/${id}`, JSON.stringify(endpoint)),
      put,
    );
    const CLI = createRunner(['etcdctl'], { ETCDCTL_ENDPOINTS: address });
    return { SDK: client, CLI, REST: createSender(`http://${address}/v3`) };
  },
  async consul(system, catalog) {
    const { consulAddress } = await system.leader();
    const send = createSender(`http://${consulAddress}/v1`);
    await populate(catalog, ({ service, id, endpoint }) =>
      send('PUT', '/catalog/register', {
        Node: id,
        Address: endpoint.address,
        Service: { Service: service, Port: endpoint.port },
      }),
    );
    return { CLI: createRunner(['consul'], { CONSUL_HTTP_ADDR: consulAddress }), REST: send };
  },
};

function createRunner([command, ...prefix], env) {
  return async (...args) => {
    const child = start(command, [...prefix, ...args], {
      env: { ...process.env, ...env },
      stdio: 'pipe',
    });
    const [output, { code }] = await Promise.all([text(child.stdout), child.ended]);
    if (code !== 0)
      throw new Error(`${command} ${args[0]} exited with ${code}: ${child.errorText}`);
    return output;
  };
}

function createSender(baseUrl) {
  return async (method, path, body) => {
    const request = { method, body: typeof body === 'object' ? JSON.stringify(body) : body };
    const response = await fetch(baseUrl + path, request);
    const output = await response.text();
    if (!response.ok) throw new Error(`${method} ${path} returned ${response.status}: ${output}`);
    return output;
  };
}
