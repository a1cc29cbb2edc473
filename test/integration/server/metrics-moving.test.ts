/**
 * Tests that every member metric changes when the quantity that it measures changes. Three real
 * members run through a day's worth of activity in seconds and are scraped after each phase. The
 * test lists the metrics that never changed.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { afterAll, expect, test } from 'vitest';
import { encodeBody } from '../../../src/codec/command.js';
import { CallTimes } from '../../../src/lib/latency-histogram.js';
import type { CommandBody } from '../../../src/model/command.js';
import { asRevision, type SessionId } from '../../../src/model/ids.js';
import { startGrpcServer } from '../../../src/protocols/grpc/server.js';
import { services } from '../../../src/rpc/definitions.js';
import { type RunningMember, startMember } from '../../../src/server/main.js';
import type { Delivery, Request } from '../../../src/server/service.js';
import { until } from '../../support/drill.js';
import { freePorts } from '../../support/ports.js';
import { create, register, remove, secretHash, set } from '../../support/state/driver.js';

const SILENT = { debug() {}, info() {}, warn() {}, error() {} };
const MIB = 1024 * 1024;
const MAX_CONNECTIONS = 2;
/** Limits and info metrics, whose values come from the configuration and never change. */
const CONSTANT = new Set([
  'rollcall_resource_limit',
  'rollcall_build_info',
  'rollcall_cluster_info',
  // Always 1: its labels change, which test/e2e/cli/service-health.test.ts checks.
  'rollcall_service_health',
  'rollcall_connections_limit',
  'rollcall_pending_requests_limit',
  'rollcall_pending_bytes_limit',
  'rollcall_disk_total_bytes',
]);
/**
 * Metrics that are tested in `comparison.test.ts`, `disk-health.test.ts`, `metrics.test.ts` or the
 * tests of the protocol adapter that counts them. Free disk space is excluded because other
 * processes use this disk too.
 */
const ELSEWHERE = new Set([
  'rollcall_listener_connections',
  'rollcall_listener_watches',
  'rollcall_dns_queries_total',
  'rollcall_digest_mismatches_total',
  'rollcall_disk_stalled_seconds',
  'rollcall_disk_free_bytes',
  'rollcall_certificate_expiry_seconds',
  'rollcall_certificate_refused',
  'rollcall_backup_age_seconds',
  'rollcall_backup_interval_seconds',
  'rollcall_access_denials_total',
  'rollcall_access_tokens_expiring',
]);

const cleanups: (() => unknown)[] = [];

afterAll(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** A client connection attached directly to a member, bypassing the network. */
class Caller {
  readonly deliveries: Delivery[] = [];
  unsent = 0;
  #next = 0;
  readonly #attachment;

  constructor(member: RunningMember) {
    const deliver = (batch: readonly Delivery[]) => void this.deliveries.push(...batch);
    const sink = { deliver, unsentBytes: () => this.unsent };
    this.#attachment = member.service.attach({ identities: [], ordered: true }, sink);
  }

  write(body: CommandBody): number {
    const id = ++this.#next;
    const common = { type: 'write', id, timeoutMs: 0, kind: body.kind, seq: 0 } as const;
    this.submit({ ...common, body: encodeBody(body) });
    return id;
  }

  submit(...requests: readonly Request[]): void {
    this.#attachment.submit(requests);
  }

  async answered(id: number): Promise<Delivery> {
    return until(
      () => this.deliveries.find((one) => 'id' in one && one.id === id),
      `a response to request ${id}`,
    );
  }

  async do(...bodies: readonly CommandBody[]): Promise<void> {
    const ids = bodies.map((body) => this.write(body));
    await this.answered(ids.at(-1)!);
  }

  async open(secret: number, graceMs = 0): Promise<SessionId> {
    const id = ++this.#next;
    const hash = { secretHash: secretHash(secret), requestedTimeoutMs: 2_000, graceMs, label: '' };
    this.submit({ type: 'openSession', id, timeoutMs: 0, ...hash });
    const delivery = await this.answered(id);
    if (delivery.type !== 'outcome' || delivery.outcome.type !== 'attached') throw new Error('failed to open a session');
    return delivery.outcome.session;
  }

  /**
   * Simulates the send buffer draining, and waits for the resync snapshot that replaces the missed
   * events.
   */
  async drain(): Promise<void> {
    this.unsent = 0;
    this.#attachment.drained();
    const isMarked = (one: Delivery) => one.type === 'snapshot' && one.resync;
    await until(() => this.deliveries.some(isMarked), 'a resync snapshot');
  }

  close(reason: 'peerClosed' | 'local'): void {
    this.#attachment.close(reason);
  }
}

/** Records the values that each series has had on each member. */
class Book {
  readonly values = new Map<string, Set<number>>();
  readonly #all: readonly RunningMember[];

  constructor(all: readonly RunningMember[]) {
    this.#all = all;
  }

  async scrape(members: readonly RunningMember[]): Promise<void> {
    for (const member of members)
      for (const line of (await member.metrics.registry.metrics()).split('\n')) {
        const match = /^(rollcall_\w+(?:\{.*\})?) (\S+)$/.exec(line);
        if (match === null) continue;
        const series = `${this.#all.indexOf(member)} ${match[1]}`;
        const values = this.values.get(series) ?? new Set();
        this.values.set(series, values.add(Number(match[2])));
      }
  }

  /** Returns the highest value of the metric that was scraped from any member. */
  highest(name: string): number {
    const all = [...this.values].filter(([series]) => series.slice(2).startsWith(name));
    return Math.max(...all.flatMap(([, values]) => [...values]));
  }

  hasMoved(name: string): boolean {
    const own = [...this.values].filter(
      ([series]) =>
        series
          .slice(2)
          .split('{')[0]!
          .replace(/_(bucket|sum|count)$/, '') === name,
    );
    return own.some(([, values]) => values.size > 1);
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
 */
async function endSessions(follower: RunningMember): Promise<void> {
  await new Caller(follower).open(1);
  const dropped = new Caller(follower);
  await dropped.open(2, 250);
  dropped.close('peerClosed');
  const session = await new Caller(follower).open(3);
  const operator = new Caller(follower);
  await operator.do({ kind: 'revokeSession', session, actor: 'ann', reason: 'test' });
}

function expecting(instances: number): CommandBody {
  const data = new TextEncoder().encode(`{"fields":{"expected":"${instances}"}}`);
  return { kind: 'setSettings', service: 'web', data, version: -1, actor: '', reason: '' };
}

/** Sends two call reports: one that is accepted, and one for an unknown service that is ignored. */
function report(caller: Caller): void {
  const times = new CallTimes();
  times.add(3, false);
  times.add(30, true);
  const instances = [{ id: 'a', times: times.row }];
  caller.submit({ type: 'calls', services: [{ service: 'web', instances }] });
  caller.submit({ type: 'calls', services: [{ service: 'nobody', instances }] });
}

/**
 * Starts a live watcher and a slow one, whose send buffer stays full for more writes than the event
 * history retains. Returns the slow one.
 */
async function watch(member: RunningMember, writer: Caller): Promise<Caller> {
  const watcher = new Caller(member);
  const slow = new Caller(member);
  const from = { type: 'watch', id: 90, timeoutMs: 0, path: '/a', start: 'now' } as const;
  for (const caller of [watcher, slow]) {
    caller.submit({ ...from, watch: 1, scope: 'node' });
    caller.submit({ ...from, id: 91, path: '/services/web', watch: 2, scope: 'children' });
  }
  slow.unsent = Number.MAX_SAFE_INTEGER;
  for (let round = 0; round < 4; round++)
    await writer.do(...Array.from({ length: 100 }, (_, i) => set('/a', `${round} ${i}`)));
  return slow;
}

test('every member metric changes when the quantity that it measures changes', async () => {
  const members = await start();
  const book = new Book(members);
  await book.scrape(members);
  const leaderName = members[0]!.service.status().leader;
  const leader = members.find(({ service }) => service.status().self.name === leaderName)!;
  const [follower, other] = members.filter((member) => member !== leader);
  const writer = new Caller(follower!);
  await writer.do(create('/a'), create('/t', { nodeKind: 'ttl', ttlMs: 300 }));
  await writer.do(register('web', 'a', { isStatic: true }));
  await writer.do(expecting(3));
  report(writer);
  const slow = await watch(follower!, writer);
  await until(async () => {
    await book.scrape(members);
    return book.highest('rollcall_caller_behind_max_seconds') > 0;
  }, 'a lagging subscriber');
  await slow.drain();
  await endSessions(follower!);
  report(writer);
  await book.scrape(members);
  await writer.do(register('web', 'b', { isStatic: true }), expecting(2));
  const big = { kind: 'set', path: '/a', data: new Uint8Array(MIB), version: -1 } as const;
  for (let i = 0; i < 9; i++) {
    await writer.do(big, big, big, big);
    // Scrape after every batch, because each checkpoint deletes the older log segments.
    await book.scrape(members);
  }
  await writer.do(...Array.from({ length: 300 }, (_, i) => set('/a', `${i}`)));
  await writer.do(remove('/services/web/a'));
  const client = dial(follower!);
  await call(client);
  const worthless = new Metadata();
  worthless.set('authorization', 'Bearer worthless');
  await call(client, worthless);
  await book.scrape(members);
  await Promise.all([call(client), call(dial(follower!))]);
  await call(dial(follower!));
  await until(async () => {
    await book.scrape(members);
    const series = ['timeout', 'grace', 'revoked'].map((reason) => `{reason="${reason}"}`);
    const ends = series.map((labels) => book.highest(`rollcall_sessions_expired_total${labels}`));
    return ends.every((count) => count >= 1) && book.highest('rollcall_reaps_total') >= 1;
  }, 'three sessions have ended and one node is reaped');
  expect(book.highest('rollcall_connections')).toBe(MAX_CONNECTIONS);
  expect(book.highest('rollcall_connections_refused_total')).toBeGreaterThan(0);
  expect(book.highest('rollcall_watches_lagging')).toBeGreaterThan(0);
  expect(book.highest('rollcall_raft_log_segments')).toBeGreaterThan(1);

  // Stop the leader, so that another member takes over and the stopped one falls behind.
  await leader.close();
  for (const text of ['without one', 'and again']) {
    await writer.do(set('/a', text));
    await book.scrape([follower!, other!]);
  }
  await other!.close();
  // Without a quorum the remaining member cannot serve requests, so they stay pending.
  writer.write(set('/a', 'without a majority'));
  const query = { type: 'get', path: '/a' } as const;
  const reader = new Caller(follower!);
  const read = { type: 'read', id: 1, timeoutMs: 0, query, consistency: 'linearizable' } as const;
  reader.submit({ ...read, minRevision: asRevision(0) });
  const pending = call(client);
  await until(async () => {
    await book.scrape([follower!]);
    return !follower!.service.status().hasQuorum;
  }, 'a member without a leader');
  await book.scrape([follower!]);
  await pending;
  await book.scrape([follower!]);

  const json = await follower!.metrics.registry.getMetricsAsJSON();
  const own = json.map(({ name }) => name).filter((name) => !/_(process|nodejs)_/.test(name));
  const still = own.filter((name) => !CONSTANT.has(name) && !ELSEWHERE.has(name));
  expect(still.filter((name) => !book.hasMoved(name))).toEqual([]);
  for (const name of [...CONSTANT, 'rollcall_disk_free_bytes'])
    expect(book.highest(name)).toBeGreaterThan(0);
});
