/**
 * Opens the files that each earlier build has written, and compares their contents with what that
 * build read from them. Never regenerate a fixture. To add one for a release, list it in `FIXTURES`,
 * and run this file with ROLLCALL_GOLDEN=write.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { root } from '../../../../scripts/staleness.mjs';
import { AgentProcess } from '../../../support/agent/process.js';
import { errorWith } from '../../../support/assertions/errors.js';
import { connect } from '../../../support/client/connect.js';
import { buildCommit, loadBuild, RELEASE_VERSION } from '../../../support/clusters/commit-build.js';
import { MAIN, ProcessCluster } from '../../../support/clusters/processes.js';
import { freePorts } from '../../../support/network/ports.js';
import { temporaryDirectory } from '../../../support/runner/temporary-directory.js';
import { NAMES, pick, readAgent, readCluster, readViews } from './contents.js';
import { renameVersion12 } from './version-12-names.js';
import { writeFixture } from './write-fixture.js';

const FIXTURES = [
  { version: 12, commit: '63fdc8373' },
  { version: 13, commit: '33948b1cc' },
  { version: 14, commit: 'de65d6e45' },
];
const CLUSTER = { members: 1, consul: true };
const CURRENT = loadBuild(root);

const runCli = (...args: string[]) =>
  execFileSync(process.execPath, [MAIN, ...args], { stdio: 'pipe', encoding: 'utf8' });

const createDeadEndpoints = async () => (await freePorts(1)).map((port) => `127.0.0.1:${port}`);

describe.each(FIXTURES)('cluster version $version', ({ version, commit }) => {
  const directory = join(import.meta.dirname, 'fixtures', commit);

  if (process.env.ROLLCALL_GOLDEN === 'write' && !existsSync(join(directory, 'expected.json.gz')))
    test('is written', async () => writeFixture(await buildCommit(commit), directory), 600_000);

  function readExpected() {
    const json = JSON.parse(String(gunzipSync(readFileSync(join(directory, 'expected.json.gz')))));
    // These records lack the services that `write-fixture.ts` gives each link.
    if (version < 14)
      for (const link of json.cluster.namespaces[''].links) link.imports = [{ service: 'remote' }];
    const record = version === 12 ? renameVersion12(json) : json;
    // These builds report no host for a departure, and the departed instances had none.
    for (const { services } of Object.values(record.cluster.namespaces))
      for (const { departures = [] } of Object.values(services))
        for (const departure of departures) departure.host = '';
    return record;
  }

  function extract(name: string, cwd: string): string {
    mkdirSync(cwd, { recursive: true });
    execFileSync('tar', ['--no-same-owner', '-xzf', join(directory, `${name}.tar.gz`)], { cwd });
    return cwd;
  }

  /** A field on only one side fails, so `readExpected` must state each one that a build adds. */
  async function expectContents(
    cluster: ProcessCluster,
    { isRestored = false, record = readExpected() } = {},
  ): Promise<void> {
    await cluster.startAll();
    const { endpoints } = cluster;
    const { token, cluster: expected } = record;
    // Consul's API notes on the check that a restored instance is unconfirmed.
    if (isRestored)
      for (const name of NAMES) expected.consul[name].services[0].checks[0][2] = 'suspect';
    const { consulPort } = cluster.member('r1');
    expect(await readCluster(CURRENT, { endpoints, consulPort, token })).toEqual(expected);

    await using anonymous = connect(endpoints);
    await expect(anonymous.get('/config/logged')).rejects.toEqual(errorWith('DENIED'));
    await using client = connect(endpoints, { token });
    for (const name of NAMES) {
      const job = await client.create(`/config/${name}/job-`, '', { sequential: true });
      expect(job.path > `/config/${name}/job-0000000002`).toBe(true);
      const { policy, fields, version } = (await client.admin.service(name)).settings;
      await client.admin.setService(name, { policy, fields }, { version });
      const { release } = await client.admin.changeRollout(`${name}-paused`, { action: 'resume' });
      expect(release.rollout).toMatchObject({ state: 'running', split: { weight: 5 } });
    }
  }

  test('its record has something of each kind', () => {
    const { cluster, agent, views } = readExpected();
    const { history, services, hosts, ...lists } = cluster.namespaces[''];
    const kinds = [...Object.values(history), ...Object.values(lists), ...Object.values(agent)];
    kinds.push(cluster.consul.logged.services, services.logged.departures, hosts.logged);
    kinds.push(agent.cached.logged, views['logged-split'].settings.release.split);
    for (const kind of kinds) expect(Object.keys(kind as object)).not.toEqual([]);
  });

  test('its backup is restored with all contents', async () => {
    const cluster = await ProcessCluster.create(CLUSTER);
    const backup = join(directory, 'backup');
    expect(runCli('backup', 'check', backup)).toContain('all checksums are valid');
    runCli('backup', 'restore', backup, '--to', cluster.member('r1').dataDir);
    await expectContents(cluster, { isRestored: true });
  });

  if (version === 12)
    test('its data directory is refused unchanged, with the commands that convert it', async () => {
      const cluster = await ProcessCluster.create(CLUSTER);
      const dataDir = extract('data', cluster.member('r1').dataDir);
      cluster.start('r1');
      expect(await cluster.exited('r1')).toMatchObject({ code: 1 });
      await expect
        .poll(() => cluster.member('r1').log)
        .toMatch(/cluster version 12.*rollcall backup save.*rollcall backup restore/s);
      const original = extract('data', temporaryDirectory());
      execFileSync('diff', ['-r', '--exclude=lock', '--exclude=owner.token', original, dataDir]);
      runCli('backup', 'restore', join(directory, 'backup'), '--to', dataDir, '--keep-old-data');
      expect(readdirSync(dataDir).filter((name) => name.startsWith('before-'))).toHaveLength(1);
      await cluster.startAll();
    });
  else
    test('a member starts on its data directory, which a crash has left', async () => {
      const cluster = await ProcessCluster.create(CLUSTER);
      extract('data', cluster.member('r1').dataDir);
      await expectContents(cluster);
    });

  if (version === RELEASE_VERSION) {
    test('the comparison fails for a build that loses the imports of a link', async () => {
      const file = 'server/member/queries/region-queries.js';
      const changes = [{ file, line: /\.\.\.link, imports/, replacement: '...link, imports: []' }];
      const cluster = await ProcessCluster.create({ ...CLUSTER, launch: { changes } });
      extract('data', cluster.member('r1').dataDir);
      await expect(expectContents(cluster)).rejects.toMatchObject({
        actual: { namespaces: { '': { links: [{ imports: [] }, { imports: [] }] } } },
      });
    });

    test('the comparison fails for a field that the record lacks, or that no side has', async () => {
      const record = readExpected();
      const [link] = record.cluster.namespaces[''].links;
      expect(() => pick(link, 'services')).toThrow('the field services');
      delete link.imports;
      const cluster = await ProcessCluster.create(CLUSTER);
      extract('data', cluster.member('r1').dataDir);
      await expect(expectContents(cluster, { record })).rejects.toThrow('to deeply equal');
    });
  }

  test('an agent without a cluster serves the registrations and the cache in its files', async () => {
    const agent = new AgentProcess(await createDeadEndpoints());
    extract('agent', agent.dataDir);
    await agent.start('--allow-local-registration');
    expect(await readAgent(agent.ports.consul)).toEqual(readExpected().agent);
    const files = readdirSync(agent.dataDir, { recursive: true, encoding: 'utf8' });
    expect(files.filter((name) => name.endsWith('.damaged'))).toEqual([]);
  });

  test('the SDK without a cluster serves the instances and the splits in its disk cache', async () => {
    const cacheDir = extract('cache', temporaryDirectory());
    const views = await readViews(CURRENT, await createDeadEndpoints(), cacheDir);
    expect(views).toEqual(readExpected().views);
  });
});
