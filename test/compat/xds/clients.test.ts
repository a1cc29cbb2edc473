/**
 * Tests the xDS support of unmodified gRPC libraries against real members and an agent, with the
 * output of `rollcall xds bootstrap`. The clients go through each scenario together, and call
 * continuously with no retries of their own.
 */

import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, afterEach, beforeAll, describe, expect, type TestContext, test } from 'vitest';
import { ProcessCluster, type TestClusterOptions } from '../../support/clusters/processes.js';
import { startFailoverProxy } from '../../support/consul/programs.js';
import { formatSeconds, recordMeasurement } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { COMPILE_TIMEOUT_MS, Program, removeDir } from '../../support/system/languages.js';
import { Processes } from '../../support/system/processes.js';
import {
  type Clients,
  installClients,
  LANGUAGES,
  type Language,
} from '../../support/xds/programs.js';
import {
  describeShares,
  matchesShares,
  type Shares,
  XdsCaller,
} from '../../support/xds/xds-caller.js';

const SERVER = fileURLToPath(new URL('../../support/programs/xds/server.mjs', import.meta.url));
const SCENARIO_TIMEOUT_MS = 400_000;
/** With this many calls, 3 % and 7 % are 4.6 standard deviations from 5 %. */
const CANARY_SAMPLE_CALLS = 2_500;

const dir = mkdtempSync(join(tmpdir(), 'rollcall-xds-'));
const cleanups: (() => unknown)[] = [];
let clients: Clients;

async function cleanUp(): Promise<void> {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
}

beforeAll(async () => {
  clients = await installClients(dir);
}, COMPILE_TIMEOUT_MS);
afterEach(cleanUp);
afterAll(async () => {
  await cleanUp();
  removeDir(dir);
});

interface ServerOptions {
  readonly weight?: number;
  readonly version?: string;
  readonly isFailing?: boolean;
}

/** Starts a cluster, and returns the actions of a scenario. */
async function startFixture(options: TestClusterOptions) {
  const cluster = await ProcessCluster.start({
    ...options,
    onEnd: (close) => cleanups.push(close),
  });
  const processes = new Processes();
  processes.endpoints = cluster.endpoints;
  cleanups.push(() => processes.stopAll());
  const run = async (commandLine: string) => {
    const { code, out, err } = await processes.run(...commandLine.split(' '));
    expect(code, `${commandLine}: ${err}`).toBe(0);
    expect(err, 'every client is recognized as gRPC').not.toContain('may ignore the split');
    return out;
  };
  const startServer = async (id: string, { version = '7', ...rest }: ServerOptions = {}) => {
    const instance = JSON.stringify({ ...rest, id, tags: { version } });
    const server = new Program([process.execPath, SERVER, cluster.endpoints.join(), instance], dir);
    cleanups.push(() => server.kill());
    await server.until(/^registered$/);
    return server;
  };
  const startCaller = async (id: string, command: readonly string[], xdsAddress: string) => {
    const bootstrap = await run(`xds bootstrap --server ${xdsAddress} --node-id ${id}`);
    const caller = new XdsCaller(command, bootstrap);
    cleanups.push(() => caller.program.kill());
    return caller;
  };
  return { cluster, processes, run, startServer, startCaller };
}

/** Runs all available clients at once, and collects the steps whose shares were wrong. */
class Scenario {
  readonly callers = new Map<Language, XdsCaller>();
  readonly #mismatches: { language: Language; text: string }[] = [];

  /** Starts the clients, or restarts those that are running. */
  async startCallers(
    rig: Awaited<ReturnType<typeof startFixture>>,
    xdsAddress: string,
    languages: readonly Language[] = LANGUAGES,
  ) {
    for (const language of languages) {
      const command = clients[language];
      if (typeof command === 'string') continue;
      await this.callers.get(language)?.program.kill();
      this.callers.set(language, await rig.startCaller(language, command, xdsAddress));
    }
  }

  /** Waits until the shares of each client match one of the alternatives. */
  async expectShares(step: string, ...alternatives: readonly Shares[]): Promise<void> {
    const isAcceptable = (shares: Shares) =>
      alternatives.some((expected) => matchesShares(shares, expected));
    await Promise.all(
      [...this.callers].map(async ([language, caller]) => {
        const shares = await caller.sampleUntil(isAcceptable);
        recordMeasurement(`${language}, ${step}`, describeShares(shares));
        if (!isAcceptable(shares))
          this.#mismatches.push({ language, text: `${step}: ${describeShares(shares)}` });
      }),
    );
  }

  /** Splits off 5 % for the instance `canary`, and judges a single sample of each client. */
  async expectCanaryShare(run: (commandLine: string) => Promise<string>): Promise<void> {
    await run('split web version=8 --weight 5');
    await Promise.all(
      [...this.callers].map(async ([language, caller]) => {
        await caller.sampleUntil((shares) => 'canary' in shares);
        const { canary = 0 } = await caller.sample(CANARY_SAMPLE_CALLS);
        recordMeasurement(`${language}, a split at 5 %`, describeShares({ canary }));
        if (canary < 3 || canary > 7)
          this.#mismatches.push({ language, text: `a split at 5 %: ${canary} %` });
      }),
    );
  }

  listMismatches(language: Language): string[] {
    return this.#mismatches.filter((entry) => entry.language === language).map(({ text }) => text);
  }
}

function skipIfUnavailable(context: TestContext, language: Language): void {
  const command = clients[language];
  skipIfMissing(context, typeof command === 'string' ? command : undefined);
}

const THIRD = 100 / 3;

describe('connected to members, while instances change and a member is killed', () => {
  const scenario = new Scenario();

  beforeAll(async () => {
    const rig = await startFixture({ xds: true });
    const { cluster, run, startServer } = rig;
    // This stands in for a DNS name of all members. It connects to r1 while that member runs.
    const loadBalancer = await startFailoverProxy(cluster.members.map(({ xdsPort }) => xdsPort));
    cleanups.push(loadBalancer.close);
    const [, , leaving] = await Promise.all(['a', 'b', 'c'].map((id) => startServer(id)));
    await scenario.startCallers(rig, loadBalancer.address);
    await scenario.expectShares('three instances', { a: THIRD, b: THIRD, c: THIRD });
    await startServer('d');
    await scenario.expectShares('a join', { a: 25, b: 25, c: 25, d: 25 });
    await run('drain web/d --reason test');
    await scenario.expectShares('a drain', { a: THIRD, b: THIRD, c: THIRD });
    leaving!.child.kill('SIGTERM');
    expect(await leaving!.ended).toBe(0);
    await scenario.expectShares('a SIGTERM', { a: 50, b: 50 });
    await startServer('heavy', { weight: 300 });
    await scenario.expectShares('weights of 1 : 1 : 3', { a: 20, b: 20, heavy: 60 });
    await run('split web version=8 --weight 0');
    await startServer('canary', { version: '8' });
    await scenario.expectCanaryShare(run);
    await run('split web version=8 --weight 10');
    await scenario.expectShares('a split at 10 %', { a: 18, b: 18, heavy: 54, canary: 10 });
    await run('split web version=8 --weight 0');
    await scenario.expectShares('a rollback', { a: 20, b: 20, heavy: 60 });
    // Only a client that has moved to another member can learn of the drain.
    await cluster.kill('r1');
    await run('drain web/heavy --reason test');
    await scenario.expectShares('a drain after the member was killed', { a: 50, b: 50 });
    await cleanUp();
  }, SCENARIO_TIMEOUT_MS);

  test.for(LANGUAGES)(
    'the %s client follows every change and no call fails',
    (language, context) => {
      skipIfUnavailable(context, language);
      const { results, failures } = scenario.callers.get(language)!;
      recordMeasurement(`${language}, failed calls`, `${failures.length} of ${results.length}`);
      expect(failures).toEqual([]);
      expect(scenario.listMismatches(language)).toEqual([]);
    },
  );
});

describe('connected to an agent, while one instance fails every call', () => {
  const scenario = new Scenario();

  beforeAll(async () => {
    const rig = await startFixture({ members: 1 });
    const { cluster, processes, run, startServer } = rig;
    const [port] = await freePorts(1);
    const otherPorts = ['proxy', 'consul', 'dns', 'http'].flatMap((api) => [
      `--${api}-port`,
      'auto',
    ]);
    const directories = [
      '--services',
      mkdtempSync(join(cluster.dir, 'services-')),
      '--data-dir',
      join(cluster.dir, 'agent'),
    ];
    const agent = processes.start(
      'agent',
      '--address',
      '127.0.0.1',
      '--xds-port',
      `${port}`,
      ...otherPorts,
      ...directories,
    );
    await agent.until(({ lines }) => lines.find((line) => line.startsWith('ready')));
    await Promise.all([startServer('a'), startServer('b'), startServer('c', { isFailing: true })]);
    await scenario.startCallers(rig, `127.0.0.1:${port}`);
    const setFields = (...fields: string[]) =>
      run(`services set web --field ${fields.join(' --field ')}`);

    await scenario.expectShares('no settings', { a: THIRD, b: THIRD, failed: THIRD });
    // Each attempt is a new choice among all instances, so one call in nine fails twice.
    await setFields('retry=on', 'retry.maxAttempts=2');
    await scenario.expectShares('retries', { a: 400 / 9, b: 400 / 9, failed: 100 / 9 });
    await setFields(
      'retry=off',
      'ejection=on',
      'ejection.sweepMs=1000',
      'ejection.minRequests=2',
      'ejection.baseMs=300000',
    );
    // A running grpc-js client ignores an update that turns outlier detection on.
    await scenario.startCallers(rig, `127.0.0.1:${port}`, ['Node.js']);
    await scenario.expectShares('outlier detection', { a: 50, b: 50 });
    await run('drain web/c --reason test');
    await run('split web version=8 --weight 0');
    await startServer('canary', { version: '8' });
    await scenario.expectCanaryShare(run);
    await run('split web version=8 --weight 0');
    await run('services set web --policy ring-hash');
    await scenario.expectShares('ring-hash with one key', { a: 100 }, { b: 100 });
    await cleanUp();
  }, SCENARIO_TIMEOUT_MS);

  test.for(LANGUAGES)(
    'the %s client follows a split, and applies the settings for retries, outlier detection and ring-hash',
    (language, context) => {
      skipIfUnavailable(context, language);
      expect(scenario.listMismatches(language)).toEqual([]);
    },
  );
});

test(
  'a rollout with only Go callers rolls a failing version back from their load reports',
  async (context) => {
    const command = clients.Go;
    if (typeof command === 'string') return context.skip(command);
    const { cluster, processes, run, startServer, startCaller } = await startFixture({ xds: true });
    await Promise.all([startServer('a'), startServer('b')]);
    await run('split web version=8 --weight 0');
    await startServer('canary', { version: '8', isFailing: true });
    const callers = await Promise.all(
      cluster.members.map(({ name, xdsPort }) =>
        startCaller(`go-${name}`, command, `127.0.0.1:${xdsPort}`),
      ),
    );
    await Promise.all(callers.map((caller) => caller.sample()));
    expect(callers.flatMap(({ failures }) => failures)).toEqual([]);

    const startMs = performance.now();
    const rollout = await processes.run(...'rollout start web version=8 --steps 10,100'.split(' '));
    recordMeasurement('time until the rollback', formatSeconds(performance.now() - startMs));
    expect(rollout).toMatchObject({ code: 1, err: expect.stringContaining('was rolled back') });

    const hasNoFailures = (shares: Shares) => shares.failed === undefined;
    for (const shares of await Promise.all(
      callers.map((caller) => caller.sampleUntil(hasNoFailures)),
    ))
      expect(Object.keys(shares)).toEqual(['a', 'b']);
    const failures = callers.flatMap((caller) => caller.failures);
    recordMeasurement('failed calls until the rollback', failures.length);
    expect(failures.length).toBeGreaterThan(0);
  },
  SCENARIO_TIMEOUT_MS,
);
