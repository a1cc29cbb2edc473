/**
 * The two that are compared: a real ZooKeeper, and a member of a cluster of one with ZooKeeper's door; or, to prove
 * the comparison, another real ZooKeeper.
 */
import { TestCluster } from '../../../support/cluster.js';
import { until } from '../../../support/drill.js';
import { freePorts } from '../../../support/ports.js';
import { startStandalone } from '../../../support/zookeeper/standalone.js';
import type { Systems } from './differ.js';
import { Janitor } from './janitor.js';

export type OnEnd = (end: () => Promise<void>) => void;

export async function startSystems(onEnd: OnEnd): Promise<Systems> {
  const isProof = process.env.ROLLCALL_TEST_AGAINST === 'zookeeper';
  const [expected, found] = await Promise.all([
    startZooKeeper(onEnd),
    isProof ? startZooKeeper(onEnd) : startRollcall(onEnd),
  ]);
  return { expected, found };
}

async function startZooKeeper(onEnd: OnEnd): Promise<number> {
  const { port, stop } = await startStandalone();
  onEnd(stop);
  // The node that it has from the start is not counted among those created below the root. With this one it is.
  const janitor = await Janitor.hire(port, '/counted');
  await janitor.cleanUp();
  return port;
}

async function startRollcall(onEnd: OnEnd): Promise<number> {
  const [port] = (await freePorts(1)) as [number];
  const flags = ['--zookeeper', '--zookeeper-port', String(port)];
  await TestCluster.start({ members: 1, flags, onEnd });
  await until(() => Janitor.isWelcome(port), 'the door lets clients in');
  await until(() => Janitor.keepsNull(port), 'the cluster writes what this build can');
  return port;
}
