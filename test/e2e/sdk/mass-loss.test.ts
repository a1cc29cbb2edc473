/**
 * Goal: a fleet of which many fall silent at once, because their network is cut or because they are dead: what the roll says of them,
 * and what their callers notice. A smaller loss is the control.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { type Client, connect, type Discovery } from '../../../src/client/index.js';
import { TestCluster } from '../../support/cluster.js';
import { figure, progress, scaled, seconds, until } from '../../support/drill.js';
import { LinkProxy } from '../../support/proxy.js';

const FLEET = fileURLToPath(new URL('../../support/programs/fleet.mjs', import.meta.url));
const SERVERS = scaled(20, 300);
const SESSION_MS = 10_000;
const CUT_MS = scaled(4_000, 120_000);
const EACH_MS = 20;
const START_MS = 60_000;

class Calls {
  readonly #discovery: Discovery;
  readonly #isLost: (id: string) => boolean;
  readonly #over = new AbortController();
  count = 0;
  failed = 0;
  /** Attempts at those that are lost, and when the last was made. */
  atLost = 0;
  #lostAtMs = 0;
  #lastAtMs = 0;

  constructor(discovery: Discovery, isLost: (id: string) => boolean) {
    this.#discovery = discovery;
    this.#isLost = isLost;
  }

  async start(): Promise<void> {
    while (!this.#over.signal.aborted) {
      void this.#call();
      await sleep(EACH_MS);
    }
  }

  lose(): void {
    this.#lostAtMs = performance.now();
    this.#lastAtMs = this.#lostAtMs;
  }

  stop(): void {
    this.#over.abort();
  }

  get calledForMs(): number {
    return this.#lastAtMs - this.#lostAtMs;
  }

  async #call(): Promise<void> {
    this.count++;
    const one = async ({ id, url }: { readonly id: string; readonly url: string }) => {
      if (this.#lostAtMs > 0 && this.#isLost(id)) {
        this.atLost++;
        this.#lastAtMs = performance.now();
      }
      return (await fetch(url)).text();
    };
    await this.#discovery
      .run(one, { timeoutMs: 5_000, idempotent: true })
      .catch(() => void this.failed++);
  }
}

let cluster: TestCluster;
let caller: Client;
let ways: LinkProxy[];

beforeEach(async () => {
  cluster = await TestCluster.start();
  ways = await Promise.all(cluster.endpoints.map((target) => LinkProxy.start({ target })));
  caller = connect(cluster.endpoints);
});

afterEach(async () => {
  await caller.close();
  for (const way of ways) await way.close();
});

async function startFleet(count: number, prefix: string, via: readonly string[]) {
  const args = [FLEET, via.join(), 'web', `${count}`, prefix, `${SESSION_MS}`];
  const fleet = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void fleet.kill('SIGKILL'));
  const ended = once(fleet, 'exit').then(() => {
    throw new Error(`the servers of ${prefix} have ended`);
  });
  await Promise.race([once(fleet.stdout, 'data'), ended]);
  ended.catch(() => {});
  return fleet;
}

/** `share` of the servers are behind ways that can be cut. */
async function started(share: number) {
  const lost = SERVERS * share;
  const via = ways.map(({ address }) => address);
  const [, doomed] = (await Promise.all([
    startFleet(SERVERS - lost, 'stays', cluster.endpoints),
    startFleet(lost, 'lost', via),
  ])) as [ChildProcess, ChildProcess];
  const discovery = await caller.discover('web').ready({ min: SERVERS, timeoutMs: START_MS });
  const calls = new Calls(discovery, (id) => id.startsWith('lost'));
  void calls.start();
  onTestFinished(() => calls.stop());
  await sleep(1_000);
  const listed = () => discovery.instances.length;
  const isSuspect = ({ suspect }: { readonly suspect?: true }) => suspect === true;
  return {
    discovery,
    calls,
    doomed,
    lost,
    listed,
    suspects: () => discovery.instances.filter(isSuspect).length,
  };
}

function report(name: string, calls: Calls, listed: number): void {
  figure(`${name}: still listed`, `${listed} of ${SERVERS}`);
  figure(`${name}: calls that failed`, `${calls.failed} of ${calls.count}`);
  figure(
    `${name}: attempts at the lost, the last after`,
    `${calls.atLost}, ${seconds(calls.calledForMs)}`,
  );
}

test('two fifths behind a network that is cut stay listed, and are back without having been gone', async () => {
  const { calls, lost, listed, suspects } = await started(0.4);
  let fewest = SERVERS;
  const watch = setInterval(() => {
    fewest = Math.min(fewest, listed());
  }, 10);
  onTestFinished(() => clearInterval(watch));
  calls.lose();
  for (const way of ways) way.blackhole();
  progress('cut');
  await sleep(CUT_MS + SESSION_MS);
  const doubted = suspects();
  for (const way of ways) way.heal();
  const healedAtMs = performance.now();
  await until(() => listed() === SERVERS && suspects() === 0, 'all are back', START_MS);
  const backMs = performance.now() - healedAtMs;
  report('cut off', calls, fewest);
  figure('cut off: all back after', seconds(backMs));
  expect([fewest, doubted]).toEqual([SERVERS, lost]);
}, 400_000);

test('two fifths that are killed stay listed as suspects, and nobody calls them', async () => {
  const { calls, doomed, lost, listed, suspects } = await started(0.4);
  calls.lose();
  doomed.kill('SIGKILL');
  progress('killed');
  await sleep(CUT_MS + SESSION_MS);
  report('killed', calls, listed());
  expect([listed(), suspects(), calls.failed]).toEqual([SERVERS, lost, 0]);
  expect((await caller.admin.dropSuspects('web')).instances).toBe(lost);
  await until(() => listed() === SERVERS - lost, 'the word of an operator is believed');
}, 400_000);

test('a fifth that is killed is believed at once', async () => {
  const { calls, doomed, lost, listed } = await started(0.2);
  calls.lose();
  doomed.kill('SIGKILL');
  const killedAtMs = performance.now();
  await until(() => listed() === SERVERS - lost, 'they are gone', START_MS);
  const goneMs = performance.now() - killedAtMs;
  report('a fifth', calls, listed());
  figure('a fifth: all gone after', seconds(goneMs));
  expect(calls.failed).toBe(0);
}, 400_000);
