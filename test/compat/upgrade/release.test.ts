/**
 * Runs this build together with the latest release, which it builds from the git history: members of
 * both in one cluster, the clients of each against the members of the other, and the release's
 * documented programs on this build.
 */
import { execFile } from 'node:child_process';
import { symlinkSync } from 'node:fs';
import { join, relative } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, test, vi } from 'vitest';
import { root } from '../../../scripts/staleness.mjs';
import { MAX_SUPPORTED_VERSION } from '../../../src/common/model/cluster-version.js';
import { AgentProcess } from '../../support/agent/process.js';
import { serveHttp } from '../../support/agent/proxy.js';
import {
  type Build,
  buildCommit,
  loadBuild,
  RELEASE_COMMIT,
  RELEASE_VERSION,
} from '../../support/clusters/commit-build.js';
import { type LaunchOptions, ProcessCluster } from '../../support/clusters/processes.js';
import { writeNodes, writeRules, writeServices } from '../../support/clusters/sample-data.js';
import { findBlock, findShellBlock } from '../../support/docs/blocks.js';
import { describeSecured } from '../../support/docs/cluster.js';
import { expectGuideToWork, runScript } from '../../support/docs/sdk-guide.js';
import type { FaultCluster } from '../../support/fault-injection/cluster.js';
import { until } from '../../support/fault-injection/drill.js';
import {
  lostSessions,
  runFaultScenario,
  startFaultCluster,
} from '../../support/fault-injection/scenario.js';
import { freeBasePort, freePorts } from '../../support/network/ports.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { envWithoutRepoNpmConfig } from '../../support/system/install.js';
import { pack } from '../../support/system/npm-pack.js';
import { callProxy, listen, startTraffic } from './traffic.js';

const LOAD = { clients: 3, perSecond: 45, timeoutMs: 30_000 };
const builds = { new: loadBuild(root) } as Record<'new' | 'released', Build>;

vi.setConfig({ testTimeout: 900_000 });

beforeAll(async () => {
  builds.released = await buildCommit(RELEASE_COMMIT);
}, 600_000);

async function runCli(
  { main }: Build,
  endpoints: readonly string[],
  line: string,
): Promise<string> {
  const args = [main, '--endpoints', endpoints.join(), ...line.split(' ')];
  return (await promisify(execFile)(process.execPath, args)).stdout;
}

/** The steps of an operator who moves a cluster between the release and a newer build. */
class Operator {
  readonly endpoints: string[];
  readonly #rig: FaultCluster;
  #sampleCount = 0;

  constructor(rig: FaultCluster) {
    this.#rig = rig;
    this.endpoints = rig.members.map(({ clientAddress }) => clientAddress);
  }

  run(line: string): Promise<string> {
    return runCli(builds.new, this.endpoints, line);
  }

  /** A member that has diverged repairs itself when it restarts, so the states are compared first. */
  async restart(name: string, launch: LaunchOptions): Promise<void> {
    await this.expectEqualStates();
    expect((await this.#rig.terminate(name)).code).toBe(0);
    this.#rig.startMember(name, launch);
    await this.run('status --wait --timeout 2m');
  }

  /**
   * Makes `name` the leader, and sends many kinds of command through its own client port. They go to
   * a new namespace, because the checker of the load models the whole default one.
   */
  async writeSamplesThrough(name: string, build: Build): Promise<void> {
    if ((await this.#rig.untilLeader()) !== name) await this.run(`members transfer-leader ${name}`);
    const endpoints = [this.#rig.member(name).clientAddress];
    const namespace = `sample${++this.#sampleCount}`;
    const run = (line: string) => runCli(build, endpoints, `--namespace ${namespace} ${line}`);
    await using client = build.sdk.connect(endpoints, {
      namespace,
      learnMembers: false,
      timeoutMs: 60_000,
    });
    try {
      await runCli(build, endpoints, `namespaces create ${namespace}`);
      await runCli(build, endpoints, `quota set ${200 + this.#sampleCount}M`);
      await writeNodes(client, 'web');
      await writeServices(client, 'web', run);
      await writeRules(client, 'web');
    } finally {
      // A divergence explains a failed command better than its error does.
      await this.expectEqualStates();
    }
  }

  /** Waits until the members have compared the digests of their states. */
  async expectEqualStates(): Promise<void> {
    const rig = this.#rig;
    // A member that has diverged does not respond while it restarts.
    const read = (metric: string) =>
      Promise.all(rig.names.map((name) => rig.metric(name, metric).catch(() => 0)));
    const before = await read('digest_comparisons_total');
    const hasDiverged = async () =>
      rig.members.some(({ log }) => log.includes('member.fenced')) ||
      (await read('digest_mismatches_total')).some((count) => count > 0);
    const haveCompared = async () =>
      (await read('digest_comparisons_total')).every((count, i) => count > before[i]!);
    await until(
      async () => (await hasDiverged()) || (await haveCompared()),
      'a comparison of digests',
      120_000,
    );
    expect(await hasDiverged(), 'the states of the members have diverged').toBe(false);
  }
}

async function expectSafeUpgrade(newer: LaunchOptions): Promise<void> {
  const released = { main: builds.released.main };
  const rig = await startFaultCluster({ launch: released });
  const operator = new Operator(rig);
  const scenario = async () => {
    const traffic = await startTraffic(builds, operator.endpoints);
    // Each build leads the other, both as the minority and as the majority.
    await operator.restart('r1', newer);
    await operator.writeSamplesThrough('r2', builds.new);
    await operator.writeSamplesThrough('r1', builds.released);
    await operator.restart('r2', newer);
    await operator.writeSamplesThrough('r3', builds.released);
    await expect(operator.run('upgrade')).rejects.toMatchObject({
      stderr: expect.stringContaining('r3'),
    });
    await operator.restart('r3', newer);
    // The release must be able to read what a cluster of new members has written.
    await operator.writeSamplesThrough('r1', builds.new);
    for (const name of rig.names) await operator.restart(name, released);
    for (const name of rig.names) await operator.restart(name, newer);

    expect(await operator.run('upgrade')).toMatch(
      new RegExp(`\\b${RELEASE_VERSION}\\b.*\\b${MAX_SUPPORTED_VERSION}\\b`),
    );
    await operator.writeSamplesThrough('r2', builds.released);
    await rig.terminate('r1');
    rig.startMember('r1', released);
    rig.expectExit('r1');
    await rig.exited('r1');
    expect(rig.member('r1').log).toContain(`requires cluster version ${MAX_SUPPORTED_VERSION}`);
    rig.startMember('r1', newer);
    const { increments, ...result } = await traffic.finish();
    expect(increments).toBeGreaterThan(100);
    expect(result).toEqual({
      failures: [],
      servers: ['new SDK', 'new agent', 'released SDK', 'released agent'],
      lostIncrements: 0,
      missingInstances: 0,
    });
  };
  const history = await runFaultScenario(rig, scenario, LOAD);
  expect(
    history.operations.filter(({ result }) => (result?.type ?? 'failure') === 'failure'),
  ).toEqual([]);
  expect(lostSessions(history)).toEqual([]);
}

describe('a rolling upgrade from the release, a rollback, the upgrade again and `rollcall upgrade`', () => {
  test('lose no write, registration or call', () => expectSafeUpgrade({}));

  test('fail for a build that changes the result of a command without a new cluster version', async () => {
    const ungated = {
      file: 'server/state/commands/service-nodes.js',
      line: /version: version \+ 1/,
      replacement: 'version: version + 2',
    };
    await expect(expectSafeUpgrade({ changes: [ungated] })).rejects.toThrow(
      'the states of the members have diverged',
    );
  });
});

describe.each([
  ['released', 'new'],
  ['new', 'released'],
] as const)('%s clients against %s members', (clientName, memberName) => {
  const startCluster = () => ProcessCluster.start({ launch: { main: builds[memberName].main } });

  test('the SDK registers, discovers, watches, locks and elects', async () => {
    const { endpoints } = await startCluster();
    await using client = builds[clientName].sdk.connect(endpoints, { timeoutMs: 60_000 });
    const events: string[] = [];
    const collect = async () => {
      for await (const { type } of client.watchInstances('web')) {
        events.push(type);
        if (type === 'leave') return;
      }
    };
    const collected = collect();
    await expect.poll(() => events).toContain('snapshot');
    const port = await listen('a');
    const registration = await client.register('web', { address: '127.0.0.1', port });
    const view = await client.discover('web').ready();
    expect(await (await view.run(({ url }) => fetch(url))).text()).toBe('a');
    await registration.close();
    await collected;
    expect(events).toContain('join');
    await expect.poll(() => view.instances).toEqual([]);

    for (const recipe of [client.lock('/lock'), client.semaphore('/semaphore', { limit: 1 })]) {
      let count = 0;
      const increment = async () => {
        const before = count;
        await client.put('/count', String(before));
        count = before + 1;
      };
      await Promise.all([1, 2, 3].map(() => recipe.run(increment)));
      expect(count).toBe(3);
    }
    await client.election('/election').campaign('me');
    expect(await client.election('/election').leader()).toMatchObject({ value: Buffer.from('me') });
  });

  test('the CLI inspects and operates the cluster', async () => {
    const { endpoints } = await startCluster();
    const run = (line: string) => runCli(builds[clientName], endpoints, line);
    await using client = builds[clientName].sdk.connect(endpoints, { timeoutMs: 60_000 });
    await writeNodes(client, 'web');
    await writeServices(client, 'web', run);
    await writeRules(client, 'web');
    const backup = join(temporaryDirectory(), 'backup');
    const outputs = {
      status: /quorum +yes/,
      members: /leader/,
      services: /web-paused/,
      'services show web': /random/,
      'instances web': /DRAINING/,
      'why web/blocked': /fixture/,
      hosts: /web-host/,
      'rollout show web-paused': /paused/,
      'split web-split': /12\.5/,
      'tree get /config/web': /new ✓/,
      'access list': /web-service/,
      'events audit': /fixture/,
      'lock job -- echo locked': /locked/,
      'register job --port 1 --address 127.0.0.1 -- echo ran': /ran/,
      'undrain web/drained': /^/,
      'wait web --min 3': /^/,
      [`backup save ${backup}`]: /^/,
    };
    for (const [line, output] of Object.entries(outputs))
      expect(await run(line), line).toMatch(output);
    expect(await runCli(builds[memberName], endpoints, `backup check ${backup}`)).toContain(
      'valid',
    );
  });

  test('the agent registers a checked service, and serves it by proxy, Consul and REST', async () => {
    const { endpoints } = await startCluster();
    const agent = new AgentProcess(endpoints, builds[clientName].main);
    const port = await listen('files');
    agent.writeFile('files.yaml', { service: 'files', port, checks: ['/'] });
    await agent.start();
    expect((await agent.cli.run('wait', 'files')).code).toBe(0);
    expect(await callProxy(agent, 'files')).toBe('files');
    const get = async (listener: number, path: string) =>
      (await fetch(`http://127.0.0.1:${listener}${path}`)).json();
    expect(await get(agent.ports.consul, '/v1/health/service/files?passing')).toMatchObject([
      { Service: { Port: port } },
    ]);
    expect(await get(agent.ports.http, '/api/v1/services/files')).toMatchObject({
      instances: [{ port }],
    });
    expect((await agent.control('leave')).code).toBe(0);
    expect((await agent.cli.run('wait', 'files', '--until', 'gone')).code).toBe(0);
  });
});

describe('the end of a drain', () => {
  /** Starts an agent with files/a, whose check runs only when it starts or is asked to. */
  async function startAgent(endpoints: readonly string[], { main }: Build) {
    const server = { status: 200 };
    const port = await serveHttp((_, response) => response.writeHead(server.status).end());
    const agent = new AgentProcess(endpoints, main);
    const checks = [{ url: '/', interval: '1h', rise: 1 }];
    agent.writeFile('files.yaml', { service: 'files', id: 'a', port, checks });
    await agent.start();
    const run = (line: string) => runCli(builds.new, endpoints, line);
    await run('wait files');
    server.status = 503;
    return run;
  }

  async function expectImmediateReturn(run: (line: string) => Promise<string>): Promise<void> {
    await expect(run('drain files/a --force -- true')).rejects.toThrow(/stays drained/);
    await run('undrain files/a');
    expect(await run('instances files')).toMatch(/^a .* UP\b/m);
  }

  async function expectWait(run: (line: string) => Promise<string>): Promise<void> {
    await expect(run('drain files/a --force --wait 1s -- true')).rejects.toMatchObject({
      code: 124,
    });
  }

  test.each([
    ['released', 'new'],
    ['new', 'released'],
  ] as const)('waits for the check of a %s agent on %s members', async (agent, members) => {
    const { endpoints } = await ProcessCluster.start({ launch: { main: builds[members].main } });
    await expectWait(await startAgent(endpoints, builds[agent]));
  });

  test('waits at cluster version 13 only from `rollcall upgrade` on, without a restart of the agent', async () => {
    const onlyFirstVersion = {
      file: 'common/model/cluster-version.js',
      line: /FIRST_VERSION \+ VERSION_FEATURES\.length - 1/,
      replacement: 'FIRST_VERSION',
    };
    const rig = await startFaultCluster({ launch: { changes: [onlyFirstVersion] } });
    const operator = new Operator(rig);
    const restart = async (name: string) => {
      await rig.terminate(name);
      rig.startMember(name, {});
      await operator.run('status --wait --timeout 2m');
    };
    await restart('r1');
    const run = await startAgent(operator.endpoints.slice(0, 1), builds.new);
    await expectImmediateReturn(run);
    await operator.expectEqualStates();
    for (const name of ['r2', 'r3']) await restart(name);
    await operator.run('upgrade');
    await expectWait(run);
    expect(await runCli(builds.released, operator.endpoints, 'instances files')).toMatch(
      /^a .* DOWN\b/m,
    );
  });
});

const getReleasedPage = (page: string) => relative(root, join(builds.released.dir, page));

/** Runs a script in which `../rollcall.tgz` is the package of this build. */
async function runWithPackage(script: string): Promise<string> {
  const dir = temporaryDirectory();
  const { filename } = await pack(dir);
  symlinkSync(filename, join(dir, 'rollcall.tgz'));
  const env = { ...envWithoutRepoNpmConfig(), npm_config_prefer_offline: 'true' };
  return runScript(script, dir, { ...env, TMPDIR: dir, XDG_STATE_HOME: dir });
}

test("the programs and commands of the release's README work on this build", async () => {
  const readme = getReleasedPage('README.md');
  const [wrapped, files, proxy] = await freePorts(3);
  const base = await freeBasePort();
  const agentPorts = `--proxy-port ${proxy} --consul-port auto --dns-port auto --xds-port auto`;
  const save = (name: string, marker: string) =>
    `cat > ${name} <<'END'\n${findBlock(readme, marker, 'js')}END`;
  const output = await runWithPackage(`trap 'trap "" TERM; kill 0; wait' EXIT
    mkdir app && cd app && echo '{ "type": "module" }' > package.json && npm install ../rollcall.tgz
    npx --no rollcall dev --base-port ${base} &
    until grep -q '^ready' ../.output; do kill -0 $!; sleep 0.2; done
    ${save('server.js', '.register(')}
    ${save('caller.js', '.discover(')}
    node server.js &
    node caller.js
    ${findShellBlock(readme, 'rollcall register').trim().replaceAll('8000', `${wrapped}`)} &
    npx --no rollcall wait hello --min 2
    ${findShellBlock(readme, 'rollcall agent')
      .replace(' agent ', ` agent ${agentPorts} `)
      .replaceAll('8001', `${files}`)
      .replace('8658', `${proxy}`)}`);
  expect(output).toMatch(/^hi$/m);
  expect(output).toContain('Directory listing');
});

describeSecured('the guide "Write a service" of the release', async () => {
  test('works on this build, with the upgrade step for undici', () =>
    expectGuideToWork(getReleasedPage('docs/guides/sdk.md'), (script) =>
      runWithPackage(
        script.replace('rollcall@npm:@acme/rollcall undici@7', '../rollcall.tgz undici@8'),
      ),
    ));
});
