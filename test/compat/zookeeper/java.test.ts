/**
 * Tests that the unmodified ZooKeeper Java client and Curator behave against Rollcall as they do
 * against ZooKeeper.
 */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';
import { FaultProxy } from '../../support/fault-injection/tcp-proxy.js';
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
        new RegExp(`^\\{${isLocal ? 'e1' : '@west:w1'}=\\S+ true \\S+\\}$`),
        before,
      );
    }
    expect(curator.lines).not.toContain('{}');
    await east.set('web', { regions: 'east' });
    const before = curator.lines.length;
    await east.client.admin.drain('web', 'e1', { force: true });
    await curator.until(/^\{\}$/, before);
  },
  TIMEOUT_MS,
);

test(
  "Curator's cache is never empty while all traffic switches between versions",
  async (context) => {
    skipIfMissing(context, skipReason);
    const cluster = await startTestCluster({ members: 1, zookeeper: true });
    onTestFinished(() => cluster.close());
    const client = cluster.connect();
    const register = (id: string, port: number) =>
      client.register('web', { address: '10.0.0.1', port, tags: { v: id } }, { id });
    const setWeight = (weight: number) =>
      client.admin.setSplit('web', { version: 'v=green', weight }, { force: true });
    await register('blue', 80);
    const command = [...java('CuratorDiscovery'), cluster.members[0]!.zookeeper, 'web'];
    const curator = new Program(command, process.cwd());
    onTestFinished(() => curator.kill());
    await curator.until(/^\{blue=/);
    const switchTo = async (id: string, change: () => Promise<unknown>) => {
      const before = curator.lines.length;
      await change();
      await curator.until(new RegExp(`^\\{${id}=[^,]*\\}$`), before);
    };
    await setWeight(0);
    const green = await register('green', 81);
    for (let i = 0; i < 15; i++) {
      await switchTo('green', () => setWeight(100));
      await switchTo('blue', () => setWeight(0));
    }
    await switchTo('green', () => setWeight(100));
    await switchTo('blue', () => green.setState('DRAINING'));
    await green.close();
    await switchTo('green', () => register('green', 81));
    expect(curator.lines.filter((line) => line === '{}')).toEqual([]);
  },
  TIMEOUT_MS,
);

test(
  "Curator's cache learns of a drain and an undrain that happened while its session had expired",
  async (context) => {
    skipIfMissing(context, skipReason);
    const cluster = await startTestCluster({ zookeeper: true });
    onTestFinished(() => cluster.close());
    const client = cluster.connect();
    for (const [i, id] of ['a', 'b'].entries())
      await client.register('web', { address: '10.0.0.1', port: 80 + i }, { id, static: true });
    const proxy = await FaultProxy.start({ target: cluster.members[0]!.zookeeper });
    onTestFinished(() => proxy.close());
    const command = [...java('CuratorDiscovery'), proxy.address, 'web'];
    const curator = new Program(command, process.cwd());
    onTestFinished(() => curator.kill());
    await curator.until(/^\{a=\S+ true \S+, b=\S+ true /);
    await client.admin.drain('web', 'a', { force: true });
    await curator.until(/^\{b=\S+ true /);

    const countSessions = async () => {
      let count = 0;
      for await (const _ of client.admin.sessions()) count++;
      return count;
    };
    const sessions = await countSessions();
    proxy.refuse();
    proxy.closeConnections();
    const hasExpired = async () => (await countSessions()) < sessions;
    await until(hasExpired, "Curator's session expires");
    await client.admin.undrain('web', 'a');
    await client.admin.drain('web', 'b', { force: true });
    const before = curator.lines.length;
    proxy.heal();
    await curator.until(/^\{a=\S+ true \S+\}$/, before);
  },
  TIMEOUT_MS,
);

test(
  "Curator's recursive deletion removes a service that has a drained instance, and so does zkCli's second",
  async (context) => {
    skipIfMissing(context, skipReason);
    const cluster = await startTestCluster({ zookeeper: true });
    onTestFinished(() => cluster.close());
    const client = cluster.connect();
    const services = ['by-cli', 'by-curator'];
    for (const [port, service] of services.entries()) {
      for (const [i, id] of ['a', 'b'].entries())
        await client.register(
          service,
          { address: `10.0.0.${i + 1}`, port: 80 + port },
          { id, static: true },
        );
      await client.admin.drain(service, 'a', { force: true });
    }
    const paths = services.map((service) => `/services/${service}`);
    const command = [...java('RecursiveDelete'), cluster.members[0]!.zookeeper, ...paths];
    const program = new Program(command, process.cwd());
    onTestFinished(() => program.kill());
    await program.until(/^done$/);
    expect(program.lines).toEqual(['false', 'true', 'done']);
    expect(await Promise.all(paths.map((path) => client.get(path)))).toEqual([
      undefined,
      undefined,
    ]);
  },
  TIMEOUT_MS,
);
