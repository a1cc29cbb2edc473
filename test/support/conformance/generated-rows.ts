/** Brings generated rows (`features.ts`) about on real members, each in a service of its own. */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, vi } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { FAIL_OPEN_FIELD, ON } from '../../../src/common/codec/balancing-fields.js';
import { decodeSpec, encodeInstance, instancePath } from '../../../src/common/codec/instance.js';
import { INSTANCE_STATES } from '../../../src/common/model/instance.js';
import { type ImportStatus, REGION_STALE_MS } from '../../../src/common/model/regions.js';
import { writeRelease } from '../builders/release.js';
import { connect } from '../client/connect.js';
import { startWan } from '../regions/wan.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';
import {
  type Cluster,
  type ClusterScope,
  putToConsul,
  startCluster,
  startRestored,
} from './cluster.js';
import { isManaged, type Row, type Settings, type Traits } from './features.js';
import type { Listeners } from './readers.js';

const [SHORT_TTL_MS, LONG_TTL_MS] = [4_000, 600_000];
/** An instance that timed out may stay listed for one more TTL. */
const SETTLE_MS = 2 * SHORT_TTL_MS + 1_000;
/** Suspects expire after five minutes and restored instances after one, which a batch must not take. */
const [BATCH_ROWS_MAX, RESTORED_BATCH_ROWS_MAX] = [80, 15];

interface PlannedInstance {
  readonly service: string;
  readonly id: string;
  /** Consul's API derives `id` from this and from the addresses of the instance and the client. */
  readonly consulId: string;
  readonly address: string;
  readonly traits: Traits;
}

type Target = Cluster & { readonly client: Client };

export const getServiceName = (index: number): string => `s${index}`;
/** Returns the ID within a row, given that of an instance or of its copy. */
export const toRowId = (id: string): string => /s\d+-([a-z])/.exec(id)![1]!;

/** Groups the rows that can share a cluster. */
export function toBatches(rows: readonly Row[]): Row[][] {
  const listTraits = ({ instances }: Row) => Object.values(instances).flat();
  const isRestored = (row: Row) => listTraits(row).includes('restored');
  const toKey = (row: Row) =>
    [isRestored(row), listTraits(row).includes('remote'), row.isCut].join();
  return [...Map.groupBy(rows, toKey).values()].flatMap((group) => {
    const size = isRestored(group[0]!) ? RESTORED_BATCH_ROWS_MAX : BATCH_ROWS_MAX;
    const length = Math.ceil(group.length / size);
    return Array.from({ length }, (_, i) => group.slice(i * size, (i + 1) * size));
  });
}

/** Starts the clusters of a batch, and returns the local one once all rows have settled. */
export async function startBatch(
  rows: readonly Row[],
  cleanups: ClusterScope['cleanups'],
): Promise<Target> {
  const scope = { directory: await mkdtemp(join(tmpdir(), 'rollcall-test-')), cleanups };
  cleanups.push(() => rm(scope.directory, { recursive: true }));
  const withClient = (cluster: Cluster): Target => {
    const client = connect(cluster.at.grpc);
    cleanups.push(() => client.close());
    return { ...cluster, client };
  };
  const instances = rows.flatMap(planInstances);
  const remote = instances.filter(({ traits }) => traits.includes('remote'));
  const restored = instances.filter(({ traits }) => traits.includes('restored'));
  const west = remote.length > 0 && withClient(await startCluster(scope, 'west', 1, 'west'));
  if (west) await applyTraits(west, remote);
  let east = withClient(await startCluster(scope, 'east', 1, 'east'));
  if (restored.length > 0) {
    for (const instance of restored) await register(east, instance, LONG_TTL_MS);
    east = withClient(await startRestored(scope, east, 'east'));
  }
  const cutLink =
    west &&
    (await link(
      scope,
      east,
      west,
      rows.map((_, i) => getServiceName(i)),
    ));
  for (const [i, { settings }] of rows.entries())
    await applySettings(east.client, getServiceName(i), settings);
  await applyTraits(
    east,
    instances.filter((instance) => !remote.includes(instance)),
  );
  if (cutLink && rows[0]!.isCut) await cutLink();
  return east;
}

function planInstances({ instances }: Row, index: number): PlannedInstance[] {
  const service = getServiceName(index);
  return Object.entries(instances).map(([rowId, traits]) => {
    const [consulId, address] = [`${service}-${rowId}`, `10.0.${index}.${rowId.charCodeAt(0)}`];
    const id = isManaged(traits) ? `${consulId}@${address}@127.0.0.1` : consulId;
    return { service, id, consulId, address, traits };
  });
}

/** Imports the services from west. Returns a function that makes their copies stale. */
async function link({ cleanups }: ClusterScope, east: Target, west: Cluster, services: string[]) {
  const wan = await startWan(() => west.at.grpc);
  cleanups.push(wan.close);
  const waitForImports = (isReady: (status: ImportStatus) => boolean) =>
    vi.waitUntil(
      () => east.service.regions.listLinks('/')[0]!.imports.every(isReady),
      WAIT_TIMEOUT_MS,
    );
  await east.time.advance(1_000);
  await east.client.admin.addRegion('west', { endpoints: [wan.address], services });
  await east.time.advance(1_000);
  await waitForImports(({ state }) => state === 'current');
  return async () => {
    wan.close();
    await waitForImports(({ unconfirmedSince }) => unconfirmedSince > 0);
    await east.time.advance(REGION_STALE_MS + 1_000);
  };
}

async function applySettings(client: Client, service: string, changes: readonly Settings[]) {
  const settings: Settings = {};
  for (const change of changes) {
    const {
      minimumHealthy = 0,
      failOpen,
      split,
      requiresRollout,
      regions,
    } = Object.assign(settings, change);
    const versions = { tag: 'version', value: 'new', oldValues: ['old'], seed: 's' };
    const release = {
      split: split === undefined ? undefined : { ...versions, weight: split },
      approved: requiresRollout ? { tag: 'version', value: 'old' } : undefined,
    };
    const fields: Record<string, string> = failOpen ? { [FAIL_OPEN_FIELD]: ON } : {};
    if (regions) fields.regions = regions;
    await writeRelease(client, service, release, { minimumHealthy: minimumHealthy ?? 0, fields });
  }
}

/** Registers the instances, applies the operator's changes, and then lets the timeouts happen. */
async function applyTraits(target: Target, instances: readonly PlannedInstance[]): Promise<void> {
  const { at, client, time } = target;
  for (const instance of instances) {
    const { service, id, address, traits } = instance;
    if (!traits.includes('restored')) await register(target, instance, LONG_TTL_MS);
    if (traits.includes('host_check_failed')) {
      const Check = { Name: 'disk', Status: 'critical' };
      await putToConsul(at, 'catalog/register', { Node: address, Address: address, Check });
    }
    if (traits.includes('drained')) await client.admin.drain(service, id, { force: true });
    if (traits.includes('host_drained')) await client.admin.drainHost(address, { force: true });
  }
  for (const instance of instances)
    if (hasExpiringTtl(instance.traits)) await register(target, instance, SHORT_TTL_MS);
  await time.advance(SETTLE_MS);
}

function hasExpiringTtl(traits: Traits): boolean {
  return isManaged(traits)
    ? traits.includes('check_timeout') || traits.includes('no_response')
    : traits.includes('session_timeout');
}

async function register({ at, client }: Target, instance: PlannedInstance, ttlMs: number) {
  const { service, id, address, traits } = instance;
  const fields = {
    state:
      INSTANCE_STATES.find((it) =>
        traits.some((trait) => trait === `reported_${it.toLowerCase()}`),
      ) ?? 'UP',
    weight: traits.includes('zero_weight') ? 0 : 100,
    tags: { version: traits.includes('new_version') ? 'new' : 'old' },
  };
  if (isManaged(traits)) await registerManaged(at, instance, ttlMs);
  else await registerWithSession(at, instance, { ...fields, ttlMs });
  // With another address or port, the node would reject the registration that shortens its TTL.
  if (hasExpiringTtl(traits) && ttlMs === LONG_TTL_MS) return;
  // No registration API accepts every combination, so the rest is written to the node directly.
  const unvalidated = {
    ...(isManaged(traits) && fields),
    ...(traits.includes('no_port') && { port: 0 }),
    ...(traits.includes('invalid_address') && { address: `${address}.1`, host: address }),
  };
  if (Object.keys(unvalidated).length === 0) return;
  const path = instancePath(service, id);
  const spec = decodeSpec(service, id, (await client.get(path))!.data)!;
  await client.set(path, encodeInstance({ ...spec, ...unvalidated }));
}

async function registerWithSession(
  at: Listeners,
  { service, id, address, traits }: PlannedInstance,
  fields: object,
) {
  const checks = traits
    .filter((trait) => trait === 'check_failed' || trait === 'no_response')
    .map((trait) => ({ id: trait, status: 'critical', connectFailed: trait === 'no_response' }));
  const response = await fetch(`http://${at.http}/api/v1/services/${service}/instances/${id}`, {
    method: 'PUT',
    body: JSON.stringify({ address, port: 80, checks, ...fields }),
  });
  expect(response.status, await response.text()).toBe(200);
}

async function registerManaged(
  at: Listeners,
  { service, consulId: id, address, traits }: PlannedInstance,
  ttlMs: number,
) {
  const checks = [
    ['check_timeout', 'passing', ttlMs],
    ['no_response', 'critical', ttlMs],
    ['restored', 'passing', LONG_TTL_MS],
    ['no_result', 'critical', LONG_TTL_MS],
    ['check_failed', 'critical', LONG_TTL_MS],
  ] as const;
  const Checks = checks
    .filter(([trait]) => traits.includes(trait))
    .map(([trait, Status, ms]) => ({ CheckID: `${id}-${trait}`, Status, TTL: `${ms}ms` }));
  await putToConsul(at, 'agent/service/register', {
    Name: service,
    ID: id,
    Address: address,
    Port: 80,
    Checks,
  });
  if (traits.includes('check_failed')) await putToConsul(at, `agent/check/fail/${id}-check_failed`);
  if (traits.includes('maintenance'))
    await putToConsul(at, `agent/service/maintenance/${id}?enable=true`);
}
