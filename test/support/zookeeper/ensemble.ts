/**
 * A three-member ensemble for ZooKeeper client tests. It runs Rollcall, or real ZooKeeper to
 * validate the test programs themselves. It inspects members only through four-letter commands,
 * which both support.
 */
import { ProcessCluster } from '../clusters/processes.js';
import { until } from '../fault-injection/drill.js';
import { sendFourLetterCommand } from './four-letter.js';
import { startZooKeeper } from './real-ensemble.js';

/** True if the test programs run against real ZooKeeper instead of Rollcall. */
const USE_REAL_ZOOKEEPER = process.env.ROLLCALL_TEST_AGAINST === 'zookeeper';

export interface Ensemble {
  /** The ZooKeeper client port of each member. */
  readonly ports: readonly number[];
  kill(port: number): Promise<void>;
  start(port: number): Promise<void>;
  /** The Rollcall cluster, for SDK access. Undefined with real ZooKeeper. */
  readonly cluster: ProcessCluster | undefined;
}

/** Starts an ensemble that is stopped when the current test finishes. */
export async function startEnsemble(): Promise<Ensemble> {
  return USE_REAL_ZOOKEEPER ? startZooKeeper() : startRollcall();
}

async function startRollcall(): Promise<Ensemble> {
  const cluster = await ProcessCluster.start({ zookeeper: true });
  const getMemberName = (port: number) =>
    cluster.members.find(({ zookeeperPort }) => zookeeperPort === port)!.name;
  return {
    ports: cluster.members.map(({ zookeeperPort }) => zookeeperPort),
    kill: async (port) => void (await cluster.kill(getMemberName(port))),
    start: async (port) => {
      cluster.start(getMemberName(port));
      await cluster.untilReady(getMemberName(port));
    },
    cluster,
  };
}

export const connectString = ({ ports }: Ensemble): string =>
  ports.map((port) => `127.0.0.1:${port}`).join();

export function waitForLeaderPort({ ports }: Ensemble): Promise<number> {
  const findLeaderPort = async (): Promise<number | undefined> => {
    const responses = await Promise.all(ports.map((port) => sendFourLetterCommand(port, 'srvr')));
    return ports.find((_, i) => responses[i]!.includes('Mode: leader'));
  };
  return until(findLeaderPort, 'a leader among the members');
}
