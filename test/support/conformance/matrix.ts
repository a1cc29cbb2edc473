/**
 * Conformance matrix: in every routing scenario, every protocol must send traffic to the same
 * instances in the same proportions. Each scenario uses its own service. CONTRIBUTING.md describes
 * how to add a protocol to the matrix.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { StaleListDelay } from '../../../src/client/discovery/stale-list-delay.js';
import {
  FAIL_OPEN_FIELD,
  ON,
  SUSPECT_TIMEOUT_FIELD,
} from '../../../src/common/codec/balancing-fields.js';
import { type ImportStatus, REGION_STALE_MS } from '../../../src/common/model/regions.js';
import { writeRelease } from '../builders/release.js';
import { connect } from '../client/connect.js';
import { startWan } from '../regions/wan.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';
import type { FastForwardClock } from '../time/fast-forward-clock.js';
import {
  type ClusterScope,
  getListeners,
  putToConsul,
  startCluster,
  startRestored,
} from './cluster.js';
import type { Endpoint, Listeners, Reader, View } from './readers.js';
import { type ManagedStep, SITUATIONS, type Situation } from './situations.js';

const SHORT_TTL_MS = 4_000;
const SAMPLES = 50;
/**
 * Allowed error in a traffic share, in percentage points. Some protocols round weights to 256
 * steps.
 */
export const ROUNDING_TOLERANCE = 0.5;
const POLL_OPTIONS = { interval: 5, timeout: WAIT_TIMEOUT_MS };

interface MatrixOptions {
  /** The rows. */
  readonly situations: readonly Situation[];
  /** The columns. */
  readonly readers: readonly Reader[];
  /** The first two bytes of the instances' addresses, such as `10.0`. */
  readonly network: string;
  readonly getPort: () => number;
  /** Starts a process between a member and the readers, which then use its listeners instead. */
  readonly startIntermediary?: (
    member: Listeners,
  ) => Promise<{ at: Listeners; close(): Promise<void> }>;
  /** Defines further tests for a row. */
  readonly describeRow?: (situation: Situation, getListeners: () => Listeners) => void;
}

export const serviceNameFor = (situation: Situation): string => `s${SITUATIONS.indexOf(situation)}`;
/** Returns the instance's unique address, which identifies it in every protocol. */
const instanceAddress = (situation: Situation, id: string): string =>
  `${options.network}.${SITUATIONS.indexOf(situation)}.${id.charCodeAt(0)}`;
export const idFromAddress = (address: string): string =>
  String.fromCharCode(Number(address.split('.')[3]));

const cleanups: (() => unknown)[] = [];
let scope: ClusterScope;
let options: MatrixOptions;

async function cleanUp(): Promise<void> {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  earlyViews.clear();
  firstLists.clear();
}

async function register(listeners: Listeners, situation: Situation, id: string, fields = {}) {
  const tags = { version: id >= 'w' ? 'new' : 'old' };
  const instance = {
    address: instanceAddress(situation, id),
    port: options.getPort(),
    tags,
    ttlMs: 600_000,
    ...fields,
  };
  const url = `http://${listeners.http}/api/v1/services/${serviceNameFor(situation)}/instances/${id}`;
  const response = await fetch(url, { method: 'PUT', body: JSON.stringify(instance) });
  expect(response.status, await response.text()).toBe(200);
}

const consulIdFor = (situation: Situation, id: string) => `${serviceNameFor(situation)}-${id}`;

function registerManaged(listeners: Listeners, situation: Situation, id: string): Promise<void> {
  return putToConsul(listeners, 'agent/service/register', {
    Name: serviceNameFor(situation),
    ID: consulIdFor(situation, id),
    Address: instanceAddress(situation, id),
    Port: situation.portless?.includes(id) ? 0 : options.getPort(),
    Check: { TTL: '10m', Status: 'passing' },
  });
}

const MANAGED_STEP_PATHS: Readonly<Record<ManagedStep, (consulId: string) => string>> = {
  beginMaintenance: (consulId) => `service/maintenance/${consulId}?enable=true`,
  endMaintenance: (consulId) => `service/maintenance/${consulId}?enable=false`,
  failCheck: (consulId) => `check/fail/service:${consulId}`,
};

async function registerAll(listeners: Listeners, situations: readonly Situation[]): Promise<void> {
  await Promise.all(
    situations.flatMap((row) =>
      row.instances.map((id) =>
        (row.managed?.[id] ? registerManaged : register)(listeners, row, id),
      ),
    ),
  );
}

/** Applies the changes that turn healthy instances into the state that each situation describes. */
async function applySituations(
  listeners: Listeners,
  situations: readonly Situation[],
): Promise<void> {
  await using client = connect(listeners.grpc);
  const apply = async (situation: Situation): Promise<void> => {
    const { split, minimumHealthy = 0, suspectTimeoutMs, updates = {} } = situation;
    const service = serviceNameFor(situation);
    const versions = { tag: 'version', value: 'new', oldValues: ['old'], seed: 's' };
    const release = {
      split: split === undefined ? undefined : { ...versions, weight: split },
      approved: situation.requiresRollout ? { tag: 'version', value: 'old' } : undefined,
    };
    const fields: Record<string, string> = {};
    if (suspectTimeoutMs !== undefined) fields[SUSPECT_TIMEOUT_FIELD] = String(suspectTimeoutMs);
    if (situation.failOpen) fields[FAIL_OPEN_FIELD] = ON;
    await writeRelease(client, service, release, { minimumHealthy: minimumHealthy ?? 0, fields });
    const regionMinimum = String(situation.regionMinimum ?? 1);
    for (const regions of situation.regions ?? [])
      await client.admin.setService(service, {
        minimumHealthy,
        fields: { ...fields, regions, regionMinimum },
      });
    for (const [id, update] of Object.entries(updates))
      if (!situation.remote?.includes(id)) await register(listeners, situation, id, update);
    for (const [id, steps] of Object.entries(situation.managed ?? {}))
      for (const step of steps)
        await putToConsul(
          listeners,
          `agent/${MANAGED_STEP_PATHS[step](consulIdFor(situation, id))}`,
        );
    for (const [id, Status] of Object.entries(situation.hostChecks ?? {})) {
      const Node = instanceAddress(situation, id);
      await putToConsul(listeners, 'catalog/register', {
        Node,
        Address: Node,
        Check: { Name: 'disk', Status },
      });
    }
    for (const id of situation.drained ?? [])
      await client.admin.drain(service, id, { force: true });
    for (const id of situation.hostDrained ?? [])
      await client.admin.drainHost(instanceAddress(situation, id), { force: true });
    for (const id of situation.hostUndrained ?? [])
      await client.admin.undrainHost(instanceAddress(situation, id));
    for (const id of situation.deregistered ?? [])
      await client.deregister(service, id).catch(ignoreIfAppliedEarlier);
  };
  // One at a time, because every change also updates the open streams in this process. On a slow
  // machine, a request that waited behind all the others would time out.
  for (const situation of situations) await apply(situation);
  const shortenTtls = async (situation: Situation): Promise<void> => {
    for (const id of situation.timedOut ?? [])
      await register(listeners, situation, id, { ...situation.updates?.[id], ttlMs: SHORT_TTL_MS });
  };
  await Promise.all(situations.map(shortenTtls));
}

/** A deregistration that was resent after a timeout finds the instance already removed. */
function ignoreIfAppliedEarlier(error: unknown): void {
  expect(error).toMatchObject({ code: 'NO_NODE', outcome: 'unknown' });
}

/**
 * Streaming subscriptions that were opened before their scenario's changes were applied, keyed by
 * reader and scenario name.
 */
const earlyViews = new Map<string, View>();

/** Returns the listeners that all readers use. */
async function startIntermediary(member: Listeners): Promise<Listeners> {
  const intermediary = await options.startIntermediary?.(member);
  cleanups.push(() => intermediary?.close());
  return intermediary?.at ?? member;
}

/** Opens the streaming readers' views. Returns the listeners that all readers use. */
async function openStreams(
  member: Listeners,
  situations: readonly Situation[],
): Promise<Listeners> {
  const listeners = await startIntermediary(member);
  const open = async (reader: Reader, situation: Situation): Promise<void> => {
    const view = await reader.open(listeners, serviceNameFor(situation));
    cleanups.push(() => view.close?.());
    earlyViews.set(`${reader.name} ${situation.name}`, view);
    await vi.waitFor(async () => expect(await view.read(1)).not.toEqual([]), POLL_OPTIONS);
  };
  for (const reader of options.readers.filter(({ isStream }) => isStream))
    await Promise.all(situations.map((situation) => open(reader, situation)));
  return listeners;
}

/** The first list that each reader got from an outdated member, keyed like `earlyViews`. */
const firstLists = new Map<string, Promise<readonly Endpoint[]>>();

/** Retries until the reader gets a list, whether it is right or not. */
function readFirstList(reader: Reader, listeners: Listeners, situation: Situation) {
  let view: View | undefined;
  return vi.waitFor(async () => {
    view ??= await reader.open(listeners, serviceNameFor(situation));
    const endpoints = await view.read(SAMPLES).catch(async (error: unknown) => {
      // These readers need time for their first list. All others are opened again.
      if (/no (snapshot|assignment) yet|ENOENT/.test(String(error))) throw error;
      await view!.close?.();
      view = undefined;
      throw error;
    });
    await view.close?.();
    return endpoints;
  }, POLL_OPTIONS);
}

type ClusterSetup = (
  situations: readonly Situation[],
) => Promise<{ at: Listeners; time: FastForwardClock }>;

async function setUpRegions(situations: readonly Situation[]): ReturnType<ClusterSetup> {
  const { cluster } = situations[0]!;
  const west = await startCluster(scope, `${cluster}-west`, 1, 'west');
  const { at, time, service } = await startCluster(scope, `${cluster}-east`, 1, 'east');
  const wan = await startWan(() => west.at.grpc);
  cleanups.push(wan.close);
  await west.time.advance(1_000);
  for (const row of situations)
    for (const id of row.remote!) await register(west.at, row, id, row.updates?.[id]);
  await registerAll(at, situations);
  await using client = connect(at.grpc);
  await client.admin.addRegion('west', {
    endpoints: [wan.address],
    services: situations.map(serviceNameFor),
  });
  const waitForImports = (isReady: (status: ImportStatus) => boolean) =>
    vi.waitUntil(() => service.regions.listLinks('/')[0]!.imports.every(isReady), POLL_OPTIONS);
  await time.advance(1_000);
  await waitForImports(({ state }) => state === 'current');
  const readAt = await openStreams(at, situations);
  await applySituations(at, situations);
  if (cluster === 'cut') {
    wan.close();
    await waitForImports(({ unconfirmedSince }) => unconfirmedSince > 0);
  }
  await time.advance(Math.max(REGION_STALE_MS, 2 * SHORT_TTL_MS) + 1_000);
  return { at: readAt, time };
}

const CLUSTER_SETUPS: Readonly<Record<NonNullable<Situation['cluster']> | 'normal', ClusterSetup>> =
  {
    async normal(situations) {
      const { at, time } = await startCluster(scope, 'normal');
      await registerAll(at, situations);
      const readAt = await openStreams(at, situations);
      await applySituations(at, situations);
      // Wait for two TTLs, because an instance that timed out may stay listed as a suspect for one
      // more.
      await time.advance(2 * SHORT_TTL_MS + 1_000);
      return { at: readAt, time };
    },
    linked: setUpRegions,
    cut: setUpRegions,
    async leaderless(situations) {
      const { at, time, members, service } = await startCluster(scope, 'leaderless', 2);
      await registerAll(at, situations);
      const readAt = await openStreams(at, situations);
      await applySituations(at, situations);
      await time.advance(1_000);
      for (const view of earlyViews.values()) await view.read(1);
      await time.advanceUntil(members[1]!.close());
      while (service.status().hasQuorum) await time.advance(100);
      await time.advance(5_000);
      return { at: readAt, time };
    },
    async outdated(situations) {
      const { time, members, restart } = await startCluster(scope, 'outdated', 3);
      await time.advanceUntil(members[0]!.close());
      const current = getListeners(members[1]!);
      await time.advanceUntil(registerAll(current, situations));
      await applySituations(current, situations);
      await time.advanceUntil(Promise.all(members.map((member) => member.close())));
      await restart(0);
      // Clients run on the system clock. On a slow machine their delay would end during this setup,
      // and they would use the stale lists that the member sends while it catches up.
      using _delay = vi.spyOn(StaleListDelay.prototype, 'expire').mockReturnValue();
      const at = await startIntermediary(getListeners(members[0]!));
      for (const reader of options.readers)
        for (const row of situations)
          firstLists.set(`${reader.name} ${row.name}`, readFirstList(reader, at, row));
      await time.advance(12_000);
      await restart(1);
      await time.advanceUntil(Promise.all(firstLists.values()));
      return { at, time };
    },
    async enforced(situations) {
      const { at, time } = await startCluster(scope, 'enforced');
      await using client = connect(at.grpc);
      const { access } = client.admin;
      await access.setRoles('ip:127.0.0.1', ['admin']);
      await access.setMode('enforce', { allowUnauthenticatedPeers: true });
      await registerAll(at, situations);
      const readAt = await openStreams(at, situations);
      await access.setRole('unrelated', ['read /unrelated']);
      await access.createToken('unrelated', { roles: ['unrelated'] });
      await time.advance(6_000);
      await applySituations(at, situations);
      return { at: readAt, time };
    },
    async restored(situations) {
      const original = await startCluster(scope, 'original');
      await registerAll(original.at, situations);
      const { at, time } = await startRestored(scope, original);
      const readAt = await openStreams(at, situations);
      await applySituations(at, situations);
      await time.advance(1_000);
      return { at: readAt, time };
    },
  };

/**
 * Returns the scenario's expected traffic shares and suspect (timed-out but listed) instances,
 * reduced to what the reader's protocol can express.
 */
function expectedRouting(situation: Situation, reader: Reader) {
  const shares = (reader.excludesWarnings && situation.withoutWarnings) || situation.shares;
  if (reader.excludesCopies && situation.remote?.some((id) => id in shares))
    return { shares: {}, suspects: [] };
  const { suspects = [], unweighted = Object.keys(shares) } = situation;
  const ids = reader.weights === 'none' || reader.limitsCanary ? unweighted : Object.keys(shares);
  const { withoutSuspects = ids.filter((id) => !suspects.includes(id)) } = situation;
  const servedIds = reader.suspects === 'hidden' ? withoutSuspects : ids;
  const listedShare = ids.reduce((sum, id) => sum + shares[id]!, 0);
  const expectedShare = (id: string) => {
    if (reader.weights === 'none') return 100 / servedIds.length;
    return ids === situation.unweighted ? (100 * shares[id]!) / listedShare : shares[id]!;
  };
  return {
    shares: Object.fromEntries(servedIds.map((id) => [id, expectedShare(id)])),
    suspects: reader.suspects === 'marked' ? suspects : [],
  };
}

async function expectRouting(view: View, situation: Situation, reader: Reader): Promise<void> {
  const expected = expectedRouting(situation, reader);
  const summarize = (endpoints: readonly Endpoint[]) => {
    const total = endpoints.reduce((sum, { weight = 1 }) => sum + weight, 0);
    // For protocols whose shares are estimated from random picks, allow two standard deviations.
    // The caller retries with a new sample on a mismatch.
    const tolerance = reader.weights === 'sampled' ? 100 / Math.sqrt(total) : ROUNDING_TOLERANCE;
    const shares: Record<string, number> = {};
    for (const { address, weight = 1 } of endpoints)
      shares[idFromAddress(address)] =
        (shares[idFromAddress(address)] ?? 0) + (100 * weight) / total;
    for (const [id, share] of Object.entries(expected.shares))
      if (Math.abs(shares[id]! - share) <= tolerance) shares[id] = share;
    const suspects = endpoints
      .filter(({ suspect }) => suspect)
      .map(({ address }) => idFromAddress(address));
    return { shares, suspects: [...new Set(suspects)].sort() };
  };
  await vi.waitFor(
    async () => expect(summarize(await view.read(SAMPLES))).toEqual(expected),
    POLL_OPTIONS,
  );
}

/** Defines a test for each row and column. A test file can contain only one matrix. */
export function describeMatrix(matrixOptions: MatrixOptions): void {
  options = matrixOptions;
  beforeAll(async () => {
    scope = { directory: await mkdtemp(join(tmpdir(), 'rollcall-test-')), cleanups };
  });
  afterAll(() => rm(scope.directory, { recursive: true }));
  const setups = Object.entries(CLUSTER_SETUPS).filter(([kind]) => getRows(kind).length > 0);
  describe.each(setups)('%s cluster', describeCluster);
}

const getRows = (kind: string) =>
  options.situations.filter(({ cluster = 'normal' }) => cluster === kind);

function describeCluster(kind: string, setUpCluster: ClusterSetup): void {
  const situations = getRows(kind);
  let at: Listeners;
  let time: FastForwardClock;
  beforeAll(async () => {
    ({ at, time } = await setUpCluster(situations));
  });
  afterAll(cleanUp);

  describe.each(situations.map((row) => [row.name, row] as const))('%s', (_, situation) => {
    for (const reader of options.readers) {
      test(reader.name, async ({ onTestFinished }) => {
        const viewPromise = reader.open(at, serviceNameFor(situation));
        if (reader.needsLeader && kind === 'leaderless')
          return expect(time.advanceUntil(Promise.resolve(viewPromise))).rejects.toThrow();
        const view = await viewPromise;
        onTestFinished(async () => void (await view.close?.()));
        await expectRouting(view, situation, reader);
      });
      if (kind === 'outdated' && !reader.acceptsOutdated)
        test(`${reader.name} gets no list that lacks the missed registrations`, async () => {
          const endpoints = await firstLists.get(`${reader.name} ${situation.name}`)!;
          const ids = new Set(endpoints.map(({ address }) => idFromAddress(address)));
          expect([...ids].sort()).toEqual(Object.keys(situation.shares));
        });
      if (kind !== 'outdated' && reader.isStream)
        test(`${reader.name}, opened before the change, converges on the expected traffic shares`, () =>
          expectRouting(earlyViews.get(`${reader.name} ${situation.name}`)!, situation, reader));
    }
    options.describeRow?.(situation, () => at);
  });
}
