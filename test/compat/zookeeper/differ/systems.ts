/**
 * Starts the two servers to compare: a real ZooKeeper, and a single-member Rollcall cluster with
 * the ZooKeeper adapter. To validate the comparison itself, the second server can be another real
 * ZooKeeper.
 */
import { ProcessCluster } from '../../../support/clusters/processes.js';
import { until } from '../../../support/fault-injection/drill.js';
import { freePorts } from '../../../support/network/ports.js';
import { startStandalone } from '../../../support/zookeeper/standalone.js';
import type { ServerPorts } from './differ.js';
import { Janitor } from './janitor.js';

export type RegisterCleanup = (cleanup: () => Promise<void>) => void;

export async function startServers(onEnd: RegisterCleanup): Promise<ServerPorts> {
  const isSelfCheck = process.env.ROLLCALL_TEST_AGAINST === 'zookeeper';
  const [expected, found] = await Promise.all([
    startZooKeeper(onEnd),
    isSelfCheck ? startZooKeeper(onEnd) : startRollcall(onEnd),
  ]);
  return { expected, found };
}

async function startZooKeeper(onEnd: RegisterCleanup): Promise<number> {
  const { port, stop } = await startStandalone();
  onEnd(stop);
  // ZooKeeper does not count its built-in /zookeeper node among the root's created children. Create
  // and delete one node to align the counter with Rollcall's.
  const janitor = await Janitor.connect(port, '/counted');
  await janitor.cleanUp();
  return port;
}

async function startRollcall(onEnd: RegisterCleanup): Promise<number> {
  const [port] = (await freePorts(1)) as [number];
  const flags = ['--zookeeper', '--zookeeper-port', String(port)];
  await ProcessCluster.start({ members: 1, flags, onEnd });
  await until(() => Janitor.acceptsSessions(port), 'the ZooKeeper adapter accepts sessions');
  await until(() => Janitor.preservesNull(port), 'the cluster version has been raised');
  return port;
}
