/**
 * Reads everything that a fixture contains. The build that wrote a fixture records its own result,
 * and this build must read the same, so only methods that all of them have are used.
 */
import { expect } from 'vitest';
import type { Client } from '../../../../src/client/index.js';
import type { Build } from '../../../support/clusters/commit-build.js';
import { KINDS } from '../../../support/clusters/sample-data.js';

/** The same data is written twice: before the last checkpoint, and after it, only to the log. */
export const NAMES = ['checkpointed', 'logged'];
/** The services that the agent and the SDK have cached. */
export const CACHED_SERVICES = ['logged', 'logged-split', 'logged-paused'];
/** Prometheus's `wait`, with which Consul's list also has the instances without traffic. */
const MONITOR_QUERY = 'wait=120000ms';

export async function callConsul(port: number, path: string, options: ConsulOptions = {}) {
  const { body, token } = options;
  const response = await fetch(`http://127.0.0.1:${port}/v1/${path}`, {
    ...(body !== undefined && { method: 'PUT', body: JSON.stringify(body) }),
    headers: token === undefined ? {} : { 'x-consul-token': token },
  });
  const text = await response.text();
  expect(response.status, `${path}: ${text}`).toBe(200);
  return text && JSON.parse(text);
}

interface ConsulOptions {
  readonly body?: unknown;
  readonly token?: string;
}

/** Returns a value as a file of JSON holds it. Bytes become hex digits. */
export function toJson(value: unknown) {
  const replace = function (this: Record<string, unknown>, key: string, converted: unknown) {
    const original = this[key];
    return original instanceof Uint8Array ? Buffer.from(original).toString('hex') : converted;
  };
  return JSON.parse(JSON.stringify(value, replace));
}

/** Selects fields by name. A missing one fails, because JSON would drop it from both sides. */
export function pick(object: object, ...names: string[]) {
  for (const name of names) expect(object[name], `the field ${name}`).toBeDefined();
  return Object.fromEntries(names.map((name) => [name, object[name]]));
}

const pickValues = (object: object, ...names: string[]) => Object.values(pick(object, ...names));

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
}

async function mapByName<T>(names: readonly string[], read: (name: string) => Promise<T>) {
  return Object.fromEntries(await Promise.all(names.map(async (it) => [it, await read(it)])));
}

async function readNamespace(client: Client, names: readonly string[]) {
  const { admin } = client;
  const paths = names.flatMap((name) =>
    ['', '/bytes', '/private'].map((it) => `/config/${name}${it}`),
  );
  const services = names.flatMap((name) => KINDS.map((kind) => name + kind));
  return {
    nodes: await mapByName(paths, (path) => client.get(path)),
    history: await mapByName([...paths, ...names.map((name) => `/deleted-${name}`)], (path) =>
      client.history(path),
    ),
    services: await mapByName(services, async (service) => {
      const { settings, release } = await admin.service(service);
      const { instances } = await client.instances(service);
      return { settings, release, instances, departures: await admin.departures(service) };
    }),
    overrides: await admin.overrides(),
    hosts: await mapByName(
      names,
      async (name) => pick((await admin.host(`${name}-host`))!, 'drain').drain,
    ),
    quotas: (await admin.quotas()).map((it) => pickValues(it, 'path', 'maxNodes', 'maxBytes')),
    rules: await admin.access.rules(),
    links: (await admin.regions()).links.map((link) => ({
      ...pick(link, 'region', 'endpoints'),
      imports: link.imports.map((it) => pick(it, 'service')),
    })),
    // A restore adds its own entry.
    audit: (await collect(admin.audit())).filter(({ reason }) => reason?.startsWith('fixture')),
  };
}

export interface Access {
  readonly endpoints: readonly string[];
  readonly consulPort: number;
  readonly token: string;
}

export async function readCluster({ sdk }: Build, { endpoints, consulPort, token }: Access) {
  const options = { token, timeoutMs: 60_000 };
  await using client = sdk.connect([...endpoints], options);
  const namespaces = await mapByName(NAMES, async (namespace) => {
    await using inner = sdk.connect([...endpoints], { ...options, namespace });
    return await readNamespace(inner, [namespace]);
  });
  const consul = await mapByName(NAMES, async (name) => ({
    key: await callConsul(consulPort, `kv/${name}`, { token }),
    services: (await callConsul(consulPort, `health/service/${name}-consul`, { token })).map(
      toConsulFields,
    ),
  }));
  return toJson({
    namespaces: { '': await readNamespace(client, NAMES), ...namespaces },
    namespaceNames: (await client.admin.namespaces()).map(({ name }) => name),
    storageLimit: pick((await client.status()).storage!, 'limitBytes').limitBytes,
    consul,
  });
}

/** Picks what a Consul client has registered. The other fields are derived for each response. */
function toConsulFields({ Node, Service, Checks }) {
  const Address = Service.Address || Node.Address;
  const checks = Checks.map((it) => pickValues(it, 'CheckID', 'Status', 'Notes'));
  const fields = { ...Service, node: Node.Node, Address, checks };
  return pick(fields, 'node', 'ID', 'Address', 'Port', 'Tags', 'Meta', 'Weights', 'checks');
}

/** Reads what an agent keeps in its data directory: its ID, its registrations and its cache. */
export async function readAgent(port: number) {
  const registered = Object.values<Record<string, unknown>>(
    await callConsul(port, 'agent/services'),
  );
  const checks = Object.values<Record<string, unknown>>(await callConsul(port, 'agent/checks'));
  return toJson({
    services: registered.map((it) => pickValues(it, 'ID', 'Service', 'Port', 'Tags', 'Meta')),
    checks: checks.map((it) => pickValues(it, 'CheckID', 'ServiceID', 'Notes')).sort(),
    cached: await mapByName(CACHED_SERVICES, async (service) =>
      (await callConsul(port, `health/service/${service}?${MONITOR_QUERY}`)).map(toConsulFields),
    ),
  });
}

/** Discovers the cached services, and returns each one's instances and settings. */
export async function readViews({ sdk }: Build, endpoints: readonly string[], cacheDir: string) {
  await using client = sdk.connect([...endpoints], { cacheDir, timeoutMs: 60_000 });
  return toJson(
    await mapByName(CACHED_SERVICES, async (service) => {
      const { instances, settings } = await client.discover(service).ready();
      // Only a watch sets `cluster`, so it is not stored.
      return { instances: instances.map(({ cluster: _, ...stored }) => stored), settings };
    }),
  );
}
