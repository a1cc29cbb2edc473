/**
 * Tests that the unmodified ZooKeeper Java client and Curator behave against Rollcall as they do
 * against ZooKeeper.
 */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { until } from '../../support/fault-injection/drill.js';
import { startPair } from '../../support/regions/region.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { Program } from '../../support/system/languages.js';
import { Processes } from '../../support/system/processes.js';
import { expectSteps, recordResult } from '../../support/zookeeper/compatibility-table.js';
import { connectString, startEnsemble } from '../../support/zookeeper/ensemble.js';
import {
  classPath,
  compilePrograms,
  FAST_STARTUP_FLAGS,
  findMissingJavaTools,
} from '../../support/zookeeper/java.js';

const TIMEOUT_MS = 120_000;
const skipReason = findMissingJavaTools();
let compiled: ReturnType<typeof compilePrograms> | undefined;

beforeAll(() => {
  if (skipReason === undefined) compiled = compilePrograms();
}, TIMEOUT_MS);
afterAll(() => compiled?.remove());

const java = (main: string): string[] => [
  'java',
  ...FAST_STARTUP_FLAGS,
  '-cp',
  classPath(compiled!.dir),
  main,
];

test(
  "all operations of ZooKeeper's Java client work against the ZooKeeper adapter",
  async (context) => {
    skipIfMissing(context, skipReason);
    await expectSteps('Java', java('JavaClient'));
  },
  TIMEOUT_MS,
);

test(
  'all Curator operations and recipes work against the ZooKeeper adapter',
  async (context) => {
    skipIfMissing(context, skipReason);
    await expectSteps('Curator', java('CuratorClient'));
  },
  TIMEOUT_MS,
);

test(
  "Curator and the SDK discover each other's instances and see them disappear when killed",
  async (context) => {
    skipIfMissing(context, skipReason);
    const ensemble = await startEnsemble();
    const { cluster } = ensemble;
    if (cluster === undefined) return context.skip('ZooKeeper itself has no SDK');
    const processes = new Processes();
    processes.endpoints = cluster.endpoints;
    onTestFinished(() => processes.stopAll());
    const client = connect(cluster.endpoints);
    onTestFinished(() => client.close());
    const sdkDiscovery = client.discover('web');
    const startCurator = (...instanceArgs: string[]): Program => {
      const command = [
        ...java('CuratorDiscovery'),
        connectString(ensemble),
        'web',
        ...instanceArgs,
      ];
      const program = new Program(command, process.cwd());
      onTestFinished(() => program.kill());
      return program;
    };
    const curatorWatcher = startCurator();
    await curatorWatcher.until(/^\{\}$/);

    const curatorServer = startCurator('of-curator', '8801');
    await until(() => sdkDiscovery.instances.length === 1, 'the instance of Curator');
    const expected = { id: 'of-curator', state: 'UP', url: 'http://127.0.0.1:8801' };
    expect(sdkDiscovery.instances[0]).toMatchObject(expected);
    const { out } = await processes.run('services', '-o', 'name');
    expect(out).toBe('web\n');
    const sdkServer = processes.start('register', 'web', '--id', 'of-sdk', '--port', '8802');
    const bothInstancesPattern =
      /^\{of-curator=127\.0\.0\.1:8801 .*, of-sdk=127\.0\.0\.1:8802 true http:\/\/127\.0\.0\.1:8802\}$/;
    await curatorWatcher.until(bothInstancesPattern);

    const before = curatorWatcher.lines.length;
    sdkServer.kill('SIGKILL');
    await curatorWatcher.until(/^\{of-curator=[^,]*\}$/, before);
    await curatorServer.kill();
    await until(() => sdkDiscovery.instances.length === 0, 'the Curator instance is deregistered');
    await curatorWatcher.until(/^\{\}$/, before);
    recordResult('Curator', 'service discovery', true);
  },
  TIMEOUT_MS,
);

test(
  "Curator's cache parses copies from another region, and follows a failover, a failback and a drain",
  async (context) => {
    skipIfMissing(context, skipReason);
    const { east } = await startPair();
    const curator = new Program(
      [...java('CuratorDiscovery'), east.listeners.zookeeper, 'web'],
      process.cwd(),
    );
    onTestFinished(() => curator.kill());
    for (const isLocal of [true, false, true]) {
      const before = curator.lines.length;
      await east.set('web', { regions: isLocal ? 'east,west' : 'west,east' });
      await curator.until(
        new RegExp(`^\\{@west:w1=\\S+ ${!isLocal} \\S+, e1=\\S+ ${isLocal} `),
        before,
      );
    }
    await east.set('web', { regions: 'east' });
    const before = curator.lines.length;
    await east.client.admin.drain('web', 'e1', { force: true });
    await curator.until(/ false .* false /, before);
  },
  TIMEOUT_MS,
);
