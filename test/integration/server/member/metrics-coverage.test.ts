/**
 * Tests that every server metric changes when the quantity that it measures changes. Three real
 * cluster members handle writes, watches, session expiries and failures, and are scraped after each
 * phase. The test fails with a list of the metrics that never changed.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { afterAll, expect, test } from 'vitest';
import { type RunningMember, startMember } from '../../../../src/assembly/start-member.js';
import { encodeBody } from '../../../../src/common/codec/command.js';
import { CallTimes } from '../../../../src/common/lib/latency-histogram.js';
import { EMPTY_REPORT } from '../../../../src/common/model/agent-problems.js';
import type { CommandBody } from '../../../../src/common/model/command.js';
import { asRevision, type SessionId } from '../../../../src/common/model/id-types.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { startGrpcServer } from '../../../../src/protocols/grpc/server.js';
import type { Delivery, Request } from '../../../../src/server/member/member-api.js';
import { until } from '../../../support/fault-injection/drill.js';
import { freePorts } from '../../../support/network/ports.js';
import { create, register, remove, secretHash, set } from '../../../support/state/driver.js';
import { registerManaged } from '../../../support/state/managed-instances.js';

const SILENT = { debug() {}, info() {}, warn() {}, error() {} };
const MIB = 1024 * 1024;
const MAX_CONNECTIONS = 2;
/** Limits and info metrics, whose values come from the configuration and never change. */
const CONSTANT_METRICS = new Set([
  'rollcall_resource_limit',
  'rollcall_build_info',
  'rollcall_cluster_info',
  // `rollcall_service_health` always has the value 1. Only its labels change, which
  // test/e2e/cli/service-health.test.ts checks.
  'rollcall_service_health',
  'rollcall_connections_limit',
  'rollcall_pending_requests_limit',
  'rollcall_pending_bytes_limit',
  'rollcall_disk_total_bytes',
]);
/**
 * Metrics that this test skips because `comparison.test.ts`, `disk-health.test.ts`,
 * `metrics.test.ts`, `holders.test.ts` or a protocol adapter's tests cover them. The free disk
 * space metric is skipped because other processes change it too.
 */
const TESTED_ELSEWHERE = new Set([
  'rollcall_listener_connections',
  'rollcall_listener_watches',
  'rollcall_dns_queries_total',
  'rollcall_xds_updates_total',
  'rollcall_digest_mismatches_total',
  'rollcall_disk_stalled_seconds',
  'rollcall_disk_free_bytes',
  'rollcall_certificate_expiry_seconds',
  'rollcall_certificate_refused',
  'rollcall_backup_age_seconds',
  'rollcall_backup_interval_seconds',
  'rollcall_overloaded',
  'rollcall_group_unserved_keys',
  'rollcall_rollout',
  'rollcall_split_weight_percent',
  'rollcall_split_share_percent',
  'rollcall_region_link_up',
  'rollcall_region_link_age_seconds',
  'rollcall_region_copies',
  'rollcall_region_failover',
  'rollcall_expiry_postponed_seconds_total',
  'rollcall_handshakes_shed_total',
  'rollcall_access_denials_total',
  'rollcall_access_tokens_expiring',
  // test/e2e/cli/storage-quota.test.ts
  'rollcall_storage_bytes_limit',
]);

const cleanups: (() => unknown)[] = [];

afterAll(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** A client connection attached directly to a member, bypassing the network. */
class InProcessClient {
  readonly deliveries: Delivery[] = [];
  bufferedBytes = 0;
  #lastRequestId = 0;
  readonly #attachment;

  constructor(member: RunningMember) {
    const deliver = (batch: readonly Delivery[]) => void this.deliveries.push(...batch);
    const sink = { deliver, unsentBytes: () => this.bufferedBytes };
    this.#attachment = member.service.attach(
      { identities: [], ordered: true, protocol: 'sdk' },
      sink,
    );
  }

  write(body: CommandBody, seq = 0): number {
    const id = ++this.#lastRequestId;
    const common = { type: 'write', id, timeoutMs: 0, kind: body.kind, seq } as const;
    this.submit({ ...common, body: encodeBody(body) });
    return id;
  }

  submit(...requests: readonly Request[]): void {
    this.#attachment.submit(requests);
  }

  async waitForResponse(id: number): Promise<Delivery> {
    return until(
      () => this.deliveries.find((candidate) => 'id' in candidate && candidate.id === id),
      `a response to request ${id}`,
    );
  }

  async writeAll(...bodies: readonly CommandBody[]): Promise<void> {
    const ids = bodies.map((body) => this.write(body));
    await this.waitForResponse(ids.at(-1)!);
  }

  async open(secret: number, graceMs = 0): Promise<SessionId> {
    const id = ++this.#lastRequestId;
    const hash = { secretHash: secretHash(secret), requestedTimeoutMs: 2_000, graceMs, label: '' };
    this.submit({ type: 'openSession', id, timeoutMs: 0, ...hash });
    const delivery = await this.waitForResponse(id);
    if (delivery.type !== 'outcome' || delivery.outcome.type !== 'attached')
      throw new Error('failed to open a session');
    return delivery.outcome.session;
  }

  /**
   * Simulates the send buffer draining, and waits for the resync snapshot that replaces the missed
   * events.
   */
  async drain(): Promise<void> {
    this.bufferedBytes = 0;
    this.#attachment.drained();
    const isResync = (candidate: Delivery) => candidate.type === 'snapshot' && candidate.resync;
    await until(() => this.deliveries.some(isResync), 'a resync snapshot');
  }

  close(reason: 'peerClosed' | 'local'): void {
    this.#attachment.close(reason);
  }
}

/** Records the values that each series has had on each member. */
class MetricHistory {
  readonly values = new Map<string, Set<number>>();
  readonly #members: readonly RunningMember[];

  constructor(members: readonly RunningMember[]) {
    this.#members = members;
  }

  async scrape(members: readonly RunningMember[]): Promise<void> {
    for (const member of members)
      for (const line of (await member.metrics.registry.metrics()).split('\n')) {
        const match = /^(rollcall_\w+(?:\{.*\})?) (\S+)$/.exec(line);
        if (match === null) continue;
        const series = `${this.#members.indexOf(member)} ${match[1]}`;
        const values = this.values.get(series) ?? new Set();
        this.values.set(series, values.add(Number(match[2])));
      }
  }

  /** Returns the highest value of the metric that was scraped from any member. */
  getMax(name: string): number {
    const matchingSeries = [...this.values].filter(([series]) => series.slice(2).startsWith(name));
    return Math.max(...matchingSeries.flatMap(([, values]) => [...values]));
  }

  hasChanged(name: string): boolean {
    const matchingSeries = [...this.values].filter(
      ([series]) =>
        series
          .slice(2)
          .split('{')[0]!
          .replace(/_(bucket|sum|count)$/, '') === name,
    );
    return matchingSeries.some(([, values]) => values.size > 1);
  }
}

async function start(): Promise<RunningMember[]> {
  const ports = await freePorts(3);
  const initialMembers = ports.map((port, i) => ({
    name: `r${i + 1}`,
    peerAddress: `127.0.0.1:${port}`,
  }));
  const members = await Promise.all(
    initialMembers.map(async ({ name, peerAddress }) => {
      const dataDir = await mkdtemp(join(tmpdir(), 'rollcall-metrics-'));
      cleanups.push(() => rm(dataDir, { recursive: true, force: true }));
      return startMember({
        name,
        dataDir,
        initialMembers,
        peerListen: peerAddress,
        logger: SILENT,
        clientAddress: 'none:1',
        httpAddress: 'none:1',
        maxConnections: MAX_CONNECTIONS,
        tuning: { checkpointEntries: 200, logRetainedBytes: 0, historyEventsMax: 100 },
        protocols: [{ listen: '127.0.0.1:0', open: startGrpcServer }],
      });
    }),
  );
  for (const member of members) cleanups.push(() => member.close());
  const hasLeader = () => members.every(({ service }) => service.status().hasQuorum);
  await until(hasLeader, 'a leader');
  return members;
}

/** Creates a client with its own connection. */
function dial(member: RunningMember): Client {
  const options = { 'grpc.use_local_subchannel_pool': 1, 'grpc.enable_retries': 0 };
  const client = new Client(
    member.protocolServers[0]!.address,
    credentials.createInsecure(),
    options,
  );
  cleanups.push(() => client.close());
  return client;
}

function call(client: Client, metadata = new Metadata()): Promise<void> {
  const { path, requestSerialize, responseDeserialize } = services.Tree.Get;
  const request = { path: '/' } as never;
  return new Promise((resolve) =>
    client.makeUnaryRequest(path, requestSerialize, responseDeserialize, request, metadata, () =>
      resolve(),
    ),
  );
}

/**
 * Opens three sessions without heartbeats, which end by timeout, by grace period and by revocation.
 * The first is that of an agent, which is then down.
 */
async function expireSessions(follower: RunningMember): Promise<void> {
  const agent = new InProcessClient(follower);
  await agent.open(1);
  agent.write(
    { kind: 'announceHost', agentId: 'first', host: 'h1', address: '127.0.0.1', ...EMPTY_REPORT },
    1,
  );
  const dropped = new InProcessClient(follower);
  await dropped.open(2, 250);
  dropped.close('peerClosed');
  const session = await new InProcessClient(follower).open(3);
  const operator = new InProcessClient(follower);
  await operator.writeAll({ kind: 'revokeSession', session, actor: 'ann', reason: 'test' });
}

function setExpectedInstances(instances: number): CommandBody {
  const data = new TextEncoder().encode(`{"fields":{"expected":"${instances}"}}`);
  return { kind: 'setSettings', service: 'web', data, version: -1, actor: '', reason: '' };
}

/**
 * Sends two reports of client-side call latencies: one for a registered service, which the member
 * accepts, and one for an unknown service, which it ignores.
 */
function reportCalls(caller: InProcessClient): void {
  const times = new CallTimes();
  times.add(3, false);
  times.add(30, true);
  const instances = [{ id: 'a', times: times.row }];
  caller.submit({ type: 'calls', services: [{ service: 'web', instances }] });
  caller.submit({ type: 'calls', services: [{ service: 'nobody', instances }] });
}

/**
 * Starts one watcher that keeps up and one slow watcher, and returns the slow one. Its send buffer
 * stays full until the events that it missed have been dropped from the event history.
 */
async function watch(member: RunningMember, writer: InProcessClient): Promise<InProcessClient> {
  const watcher = new InProcessClient(member);
  const slow = new InProcessClient(member);
  const baseWatch = { type: 'watch', id: 90, timeoutMs: 0, path: '/a', start: 'now' } as const;
  for (const caller of [watcher, slow]) {
    caller.submit({ ...baseWatch, watch: 1, scope: 'node' });
    caller.submit({ ...baseWatch, id: 91, path: '/services/web', watch: 2, scope: 'children' });
  }
  slow.bufferedBytes = Number.MAX_SAFE_INTEGER;
  for (let round = 0; round < 4; round++)
    await writer.writeAll(...Array.from({ length: 100 }, (_, i) => set('/a', `${round} ${i}`)));
  return slow;
}

test('every member metric changes when the quantity that it measures changes', async () => {
  const members = await start();
  const history = new MetricHistory(members);
  await history.scrape(members);
  const leaderName = members[0]!.service.status().leader;
  const leader = members.find(({ service }) => service.status().self.name === leaderName)!;
  const [follower, otherFollower] = members.filter((member) => member !== leader);
  const writer = new InProcessClient(follower!);
  await writer.writeAll(create('/a'), create('/t', { nodeKind: 'ttl', ttlMs: 300 }));
  await writer.writeAll(register('web', 'a', { isStatic: true }));
  await writer.writeAll(setExpectedInstances(3), registerManaged('m', {}, ['first', 'second']));
  reportCalls(writer);
  const slow = await watch(follower!, writer);
  await until(async () => {
    await history.scrape(members);
    return history.getMax('rollcall_subscriber_behind_max_seconds') > 0;
  }, 'a lagging subscriber');
  await slow.drain();
  await expireSessions(follower!);
  reportCalls(writer);
  await history.scrape(members);
  await writer.writeAll(register('web', 'b', { isStatic: true }), setExpectedInstances(2));
  const largeWrite = { kind: 'set', path: '/a', data: new Uint8Array(MIB), version: -1 } as const;
  for (let i = 0; i < 9; i++) {
    await writer.writeAll(largeWrite, largeWrite, largeWrite, largeWrite);
    // Scrape after every batch, because each checkpoint deletes the older log segments.
    await history.scrape(members);
  }
  await writer.writeAll(...Array.from({ length: 300 }, (_, i) => set('/a', `${i}`)));
  await writer.writeAll(remove('/services/web/a'));
  const client = dial(follower!);
  await call(client);
  const invalidTokenMetadata = new Metadata();
  invalidTokenMetadata.set('authorization', 'Bearer worthless');
  await call(client, invalidTokenMetadata);
  await history.scrape(members);
  await Promise.all([call(client), call(dial(follower!))]);
  await call(dial(follower!));
  await until(async () => {
    await history.scrape(members);
    const series = ['timeout', 'grace', 'revoked'].map((reason) => `{reason="${reason}"}`);
    const expiryCounts = series.map((labels) =>
      history.getMax(`rollcall_sessions_expired_total${labels}`),
    );
    return expiryCounts.every((count) => count >= 1) && history.getMax('rollcall_reaps_total') >= 1;
  }, 'three sessions have ended and one node is reaped');
  await writer.writeAll(registerManaged('n', { ttlMs: 300 }));
  await until(async () => {
    await history.scrape(members);
    return history.getMax('rollcall_health_checks{service="web",status="critical"}') === 3;
  }, 'three checks have timed out');
  expect(history.getMax('rollcall_check_expiries_total{action="timeout"}')).toBe(3);
  expect(history.getMax('rollcall_connections')).toBe(MAX_CONNECTIONS);
  expect(history.getMax('rollcall_connections_refused_total')).toBeGreaterThan(0);
  expect(history.getMax('rollcall_watches_lagging')).toBeGreaterThan(0);
  expect(history.getMax('rollcall_raft_log_segments')).toBeGreaterThan(1);

  // Stop the leader, so that another member takes over and the stopped one falls behind.
  await leader.close();
  for (const text of ['without one', 'and again']) {
    await writer.writeAll(set('/a', text));
    await history.scrape([follower!, otherFollower!]);
  }
  await otherFollower!.close();
  // Without a quorum the remaining member cannot serve requests, so they stay pending.
  writer.write(set('/a', 'without a majority'));
  const query = { type: 'get', path: '/a' } as const;
  const reader = new InProcessClient(follower!);
  const read = { type: 'read', id: 1, timeoutMs: 0, query, consistency: 'linearizable' } as const;
  reader.submit({ ...read, minRevision: asRevision(0) });
  const pending = call(client);
  await until(async () => {
    await history.scrape([follower!]);
    const hasPendingCall = history.getMax('rollcall_requests_in_flight') > 0;
    return hasPendingCall && !follower!.service.status().hasQuorum;
  }, 'a pending call on a member without a leader');
  await history.scrape([follower!]);
  await pending;
  await history.scrape([follower!]);

  const json = await follower!.metrics.registry.getMetricsAsJSON();
  const rollcallMetricNames = json
    .map(({ name }) => name)
    .filter((name) => !/_(process|nodejs)_/.test(name));
  const expectedToChange = rollcallMetricNames.filter(
    (name) => !CONSTANT_METRICS.has(name) && !TESTED_ELSEWHERE.has(name),
  );
  expect(expectedToChange.filter((name) => !history.hasChanged(name))).toEqual([]);
  for (const name of [...CONSTANT_METRICS, 'rollcall_disk_free_bytes'])
    expect(history.getMax(name)).toBeGreaterThan(0);
});
