/**
 * A three-member ensemble for ZooKeeper client tests. It runs Rollcall, or real ZooKeeper to
 * validate the test programs themselves. It inspects members only through four-letter commands,
 * which both support.
 */
import { TestCluster } from '../cluster.js';
import { until } from '../drill.js';
import { startZooKeeper } from './real.js';
import { askWord } from './words.js';

/** True if the test programs run against real ZooKeeper instead of Rollcall. */
const IS_REAL = process.env.ROLLCALL_TEST_AGAINST === 'zookeeper';

export interface Ensemble {
  /** The ZooKeeper client port of each member. */
  readonly ports: readonly number[];
  kill(port: number): Promise<void>;
  start(port: number): Promise<void>;
  /** The Rollcall cluster, for SDK access. Undefined with real ZooKeeper. */
  readonly cluster: TestCluster | undefined;
}

/** Starts an ensemble that is stopped when the current test finishes. */
export async function startEnsemble(): Promise<Ensemble> {
  return IS_REAL ? startZooKeeper() : startRollcall();
}

async function startRollcall(): Promise<Ensemble> {
  const cluster = await TestCluster.start({ zookeeper: true });
  const nameOf = (port: number) =>
    cluster.members.find(({ zookeeperPort }) => zookeeperPort === port)!.name;
  return {
    ports: cluster.members.map(({ zookeeperPort }) => zookeeperPort),
    kill: async (port) => void (await cluster.kill(nameOf(port))),
    start: async (port) => {
      cluster.start(nameOf(port));
      await cluster.untilReady(nameOf(port));
    },
    cluster,
  };
}

export const connectString = ({ ports }: Ensemble): string =>
  ports.map((port) => `127.0.0.1:${port}`).join();

export function untilLeader({ ports }: Ensemble): Promise<number> {
  const find = async (): Promise<number | undefined> => {
    const answers = await Promise.all(ports.map((port) => askWord(port, 'srvr')));
    return ports.find((_, i) => answers[i]!.includes('Mode: leader'));
  };
  return until(find, 'a leader among the members');
}
