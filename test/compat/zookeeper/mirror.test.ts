/**
 * Tests that Rollcall's callers see one instance list for a fleet that registers half in ZooKeeper
 * (through Curator) and half in Rollcall, and that a ZooKeeper outage does not affect them.
 */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { formatSeconds, recordMeasurement, until } from '../../support/fault-injection/drill.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { Program } from '../../support/system/languages.js';
import { Processes } from '../../support/system/processes.js';
import {
  classPath,
  compilePrograms,
  FAST_STARTUP_FLAGS,
  findMissingJavaTools,
} from '../../support/zookeeper/java.js';
import { startStandalone } from '../../support/zookeeper/standalone.js';

const TIMEOUT_MS = 180_000;
const WAIT_TIMEOUT_MS = 60_000;
const skipReason = findMissingJavaTools();
let compiled: ReturnType<typeof compilePrograms> | undefined;

beforeAll(() => {
  if (skipReason === undefined) compiled = compilePrograms();
}, TIMEOUT_MS);
afterAll(() => compiled?.remove());

/**
 * Starts a server that registers through Curator and prints the instances that Curator's discovery
 * sees.
 */
function startCuratorServer(
  port: number,
  service: string,
  id: string,
  serverPort: number,
): Program {
  const java = ['java', ...FAST_STARTUP_FLAGS, '-cp', classPath(compiled!.dir), 'CuratorDiscovery'];
  const program = new Program(
    [...java, `127.0.0.1:${port}`, service, id, `${serverPort}`],
    process.cwd(),
  );
  onTestFinished(() => program.kill());
  return program;
}

test(
  'callers see both mirrored ZooKeeper instances and native ones, even while ZooKeeper is down',
  async (context) => {
    skipIfMissing(context, skipReason);
    const [zookeeper, cluster] = await Promise.all([
      startStandalone(),
      ProcessCluster.start({ members: 1 }),
    ]);
    onTestFinished(zookeeper.stop);
    const processes = new Processes();
    processes.endpoints = cluster.endpoints;
    onTestFinished(() => processes.stopAll());
    const client = connect(cluster.endpoints);
    onTestFinished(() => client.close());

    const caller = client.discover('web');
    const observedLists: string[] = [];
    caller.subscribe(({ instances }) => observedLists.push(instances.map(({ id }) => id).join()));
    const waitForInstances = async (expectedIds: string): Promise<string> => {
      const startedAtMs = performance.now();
      const hasExpectedIds = () => observedLists.at(-1)?.split(',').sort().join() === expectedIds;
      await until(
        hasExpectedIds,
        `${expectedIds}, after ${observedLists.join(' | ')}`,
        WAIT_TIMEOUT_MS,
      );
      return formatSeconds(performance.now() - startedAtMs);
    };
    await client.register('web', { port: 9001, address: '127.0.0.1' }, { id: 'r1' });
    const leaving = await client.register(
      'web',
      { port: 9002, address: '127.0.0.1' },
      { id: 'r2' },
    );
    const [firstCurator, secondCurator] = [
      startCuratorServer(zookeeper.port, 'web', 'c1', 8801),
      startCuratorServer(zookeeper.port, 'web', 'c2', 8802),
      startCuratorServer(zookeeper.port, 'db', 'only', 8803),
    ];
    await firstCurator.until(/^\{c1=.*, c2=.*\}$/);
    const source = `zk://127.0.0.1:${zookeeper.port}/services`;
    const mirror = processes.start('mirror', source, '--as', 'zk');
    await waitForInstances('r1,r2,zk-c1,zk-c2');
    const dbSizes: number[] = [];
    client.discover('db').subscribe(({ instances }) => dbSizes.push(instances.length));
    await until(() => dbSizes.includes(1), 'the only instance of db', WAIT_TIMEOUT_MS);

    const before = observedLists.length;
    const killedAtMs = performance.now();
    await zookeeper.kill();
    await mirror.until(({ err }) => err.includes('its instances stay registered') || undefined);
    recordMeasurement(
      'the mirror reports that ZooKeeper is unreachable, after',
      formatSeconds(performance.now() - killedAtMs),
    );
    await secondCurator.kill();
    await leaving.close();
    await client.register('web', { port: 9003, address: '127.0.0.1' }, { id: 'r3' });
    recordMeasurement(
      'a join and a leave here meanwhile, seen after',
      await waitForInstances('r1,r3,zk-c1,zk-c2'),
    );
    const outageLists = observedLists.slice(before);
    expect(outageLists.filter((ids) => !/zk-c1/.test(ids) || !/zk-c2/.test(ids))).toEqual([]);
    await zookeeper.start();
    recordMeasurement(
      'an instance that died during the outage is removed, time since ZooKeeper restarted',
      await waitForInstances('r1,r3,zk-c1'),
    );
    await mirror.until(({ err }) => err.includes('is reachable again') || undefined);
    // Curator recreates its nodes after ZooKeeper restarts. The mirror hides that gap if the service
    // has no other instance in ZooKeeper. Otherwise it cannot tell the gap from a server that stops.
    expect(observedLists.slice(before).filter((ids) => !ids.includes('zk-'))).toEqual([]);
    expect(dbSizes.slice(dbSizes.indexOf(1))).not.toContain(0);
    recordMeasurement('lists that callers here were shown', observedLists.join(' | '));
    recordMeasurement("lists that Curator's callers were shown", firstCurator.lines.join(' | '));
  },
  TIMEOUT_MS,
);
