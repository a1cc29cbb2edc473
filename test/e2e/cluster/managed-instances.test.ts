/**
 * Tests Consul instances with TTL and HTTP checks on real members: steady checks write nothing to
 * the log (HC7), and no instance is lost in a failover, a restart or a restore (HC2).
 */
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { Agent, createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster, type TestMember } from '../../support/clusters/processes.js';
import {
  formatSeconds,
  recordMeasurement,
  scaled,
  until,
} from '../../support/fault-injection/drill.js';
import { Processes } from '../../support/system/processes.js';

const OPTIONS = { consul: true, flags: ['--consul-checks', '127.0.0.0/8'] };
const REQUEST_TIMEOUT_MS = 10_000;

interface FleetOptions {
  readonly size: number;
  /** The interval of heartbeats and probes. */
  readonly intervalMs: number;
  readonly ttlMs: number;
}

/** Instances with one TTL check and one HTTP check each. They register only once. */
class Fleet {
  heartbeats = 0;
  probes = 0;
  isHealthy = true;
  /** The instances whose heartbeat a member has rejected because it does not know the check. */
  readonly unknown = new Set<string>();
  readonly #cluster: ProcessCluster;
  readonly #options: FleetOptions;
  readonly #agent = new Agent({ keepAlive: true });
  readonly #stopped = new AbortController();

  constructor(cluster: ProcessCluster, options: FleetOptions) {
    this.#cluster = cluster;
    this.#options = options;
    onTestFinished(() => {
      this.stopHeartbeats();
      this.#agent.destroy();
    });
  }

  async start(): Promise<void> {
    const server = createServer((_, response) => {
      this.probes++;
      response.writeHead(this.isHealthy ? 200 : 503).end();
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close().closeAllConnections());
    const { port } = server.address() as AddressInfo;
    const startMs = performance.now();
    let next = 0;
    const registerRemaining = async (): Promise<void> => {
      while (next < this.#options.size) await this.#register(next++, port);
    };
    await Promise.all(Array.from({ length: 8 }, registerRemaining));
    const duration = formatSeconds(performance.now() - startMs);
    recordMeasurement(`registration of ${this.#options.size} instances`, duration);
    await this.untilChecks('passing', 'after the registration');
  }

  stopHeartbeats(): void {
    this.#stopped.abort();
  }

  /** Waits until every instance is registered and both of its checks have the status. */
  async untilChecks(status: string, phase: string): Promise<void> {
    const series = `rollcall_health_checks{service="web",status="${status}"}`;
    const hasStatus = async () => {
      await sleep(200);
      return (await readMetric(this.#pickMember(), series)) === 2 * this.#options.size;
    };
    await until(hasStatus, `all checks are ${status} ${phase}`, 90_000);
  }

  async #register(index: number, port: number): Promise<void> {
    const { intervalMs, ttlMs } = this.#options;
    const id = `web-${index}`;
    const Checks = [
      { CheckID: `${id}:ttl`, TTL: `${ttlMs}ms`, DeregisterCriticalServiceAfter: '1m' },
      { HTTP: `http://127.0.0.1:${port}/${id}`, Interval: `${intervalMs}ms` },
    ];
    const service = { Name: 'web', ID: id, Address: '127.0.0.1', Port: 1_000 + index, Checks };
    expect(await this.#put('/v1/agent/service/register', JSON.stringify(service))).toBe(200);
    void this.#sendHeartbeats(id);
  }

  async #sendHeartbeats(id: string): Promise<void> {
    const { intervalMs } = this.#options;
    await sleep(Math.random() * intervalMs);
    while (!this.#stopped.signal.aborted) {
      const interval = sleep(intervalMs);
      const status = await this.#put(`/v1/agent/check/pass/${id}:ttl`, '');
      if (status === 200) this.heartbeats++;
      if (status === 404) this.unknown.add(id);
      await interval;
    }
  }

  /** Sends a request to a random member. Resolves with the status, or 0 without a response. */
  #put(path: string, body: string): Promise<number> {
    const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
    const target = { host: '127.0.0.1', port: this.#pickMember().consulPort, path };
    return new Promise((resolve) => {
      request({ ...target, method: 'PUT', agent: this.#agent, signal }, (response) =>
        resolve(response.resume().statusCode!),
      )
        .on('error', () => resolve(0))
        .end(body);
    });
  }

  #pickMember(): TestMember {
    const { members } = this.#cluster;
    return members[Math.floor(Math.random() * members.length)]!;
  }
}

/** Returns the value of a series, or undefined if the member is down or lacks the series. */
async function readMetric({ httpAddress }: TestMember, series: string) {
  const text = await fetch(`http://${httpAddress}/metrics`).then(
    (response) => response.text(),
    () => '',
  );
  const line = text.split('\n').find((candidate) => candidate.startsWith(`${series} `));
  return line === undefined ? undefined : Number(line.slice(series.length));
}

test('2,000 instances with steady TTL and HTTP checks write no log entry', async () => {
  const cluster = await ProcessCluster.start(OPTIONS);
  const fleet = new Fleet(cluster, { size: 2_000, intervalMs: 10_000, ttlMs: 30_000 });
  await fleet.start();
  // The leader writes a digest marker 5 s after the last change.
  await sleep(7_000);
  const readLog = async () => {
    const member = cluster.member('r1');
    const index = (await readMetric(member, 'rollcall_raft_commit_index'))!;
    return { index, term: (await readMetric(member, 'rollcall_raft_term'))! };
  };
  const before = await readLog();
  fleet.heartbeats = 0;
  fleet.probes = 0;
  // This is longer than the TTL, so checks would time out if the heartbeats had no effect.
  const durationMs = scaled(35_000, 60_000);
  await sleep(durationMs);
  const after = await readLog();
  const { heartbeats, probes } = fleet;
  recordMeasurement(
    `2,000 instances with steady checks, in ${durationMs / 1_000} s`,
    `${heartbeats} heartbeats, ${probes} probes, ${after.index - before.index} log entries`,
  );
  expect(before.index).toBeGreaterThan(2_000);
  expect(after).toEqual(before);
  expect(Math.min(heartbeats, probes)).toBeGreaterThan(4_000);
}, 300_000);

test('30 instances survive member kills, a full restart and a restore without registering again', async () => {
  const cluster = await ProcessCluster.start(OPTIONS);
  const processes = new Processes();
  onTestFinished(() => processes.stopAll());
  processes.endpoints = cluster.endpoints;
  const options = { size: 30, intervalMs: 1_000, ttlMs: 5_000 };
  const fleet = new Fleet(cluster, options);
  await fleet.start();
  const expectNoLoss = async (phase: string): Promise<void> => {
    const heartbeatsBefore = fleet.heartbeats;
    const hasProgress = () => fleet.heartbeats >= heartbeatsBefore + 2 * options.size;
    await until(hasProgress, `heartbeats are acknowledged ${phase}`);
    await fleet.untilChecks('passing', phase);
    expect([...fleet.unknown], phase).toEqual([]);
  };
  const file = `${cluster.dir}/cluster.backup`;
  expect(await processes.run('backup', 'save', file)).toMatchObject({ code: 0 });

  for (let i = 0; i < 3; i++) {
    const leader = await cluster.untilLeader();
    await cluster.kill(leader);
    await expectNoLoss(`after leader ${leader} was killed`);
    cluster.start(leader);
    await cluster.untilReady(leader);
  }

  await cluster.killAll();
  await sleep(options.ttlMs);
  await cluster.startAll();
  await expectNoLoss('after a full restart');

  await cluster.killAll();
  const { dataDir } = cluster.member('r1');
  rmSync(dataDir, { recursive: true });
  const restored = await processes.run('backup', 'restore', file, '--to', dataDir, '--name', 'r1');
  expect(restored).toMatchObject({ code: 0 });
  cluster.start('r1');
  await cluster.untilReady('r1');
  for (const name of ['r2', 'r3']) {
    cluster.rejoinWithEmptyDisk(name);
    await cluster.untilReady(name);
  }
  await expectNoLoss('after a restore');
  recordMeasurement(
    '30 instances through three leader kills, a restart and a restore',
    `${fleet.unknown.size} lost, ${fleet.heartbeats} heartbeats acknowledged`,
  );

  // The restored checks must be running, not merely stored as passing.
  fleet.stopHeartbeats();
  fleet.isHealthy = false;
  await fleet.untilChecks('critical', 'once the instances have failed');
}, 300_000);
