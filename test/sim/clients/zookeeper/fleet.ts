/**
 * Creates the simulator's fleet of ZooKeeper clients, which work on the same nodes as the SDK
 * programs.
 */
import { type Era, erasOf } from '../../checkers/steps.js';
import { newestBefore, WITHIN_MS } from '../../checkers/watches/told-at-last.js';
import { judgeZooKeeper } from '../../checkers/zookeeper/index.js';
import { knownOf } from '../../checkers/zookeeper/rules.js';
import type { Fleet, SimCluster } from '../../parts.js';
import { clientNetOf } from '../net/client-net.js';
import { DIRECTORIES } from './mix.js';
import { ZooKeeperProgram } from './program.js';

export function createZooKeeperFleet(cluster: SimCluster): Fleet {
  clientNetOf(cluster);
  const programs: ZooKeeperProgram[] = [];
  const judge = ({ history, truth, endedMs }: Era, healedAtMs: number): void => {
    const dueMs = cluster.world.nowMs() - WITHIN_MS;
    const isUnsettled = endedMs !== undefined || dueMs < healedAtMs;
    const settled = isUnsettled ? 0 : newestBefore({ truth }, dueMs);
    const logs = programs
      .flatMap((program) => program.logs)
      .filter((log) => log.history === history);
    for (const { rule, text } of judgeZooKeeper(logs, knownOf(truth, settled)))
      cluster.problem(`${rule}: ${text}`);
  };
  const judgeAll = (healedAtMs: number): void => {
    if (programs.length > 0) for (const era of erasOf(cluster)) judge(era, healedAtMs);
  };
  return {
    name: 'zookeeper',
    paths: ['/sdk', ...DIRECTORIES],
    checks: [{ step: () => {}, final: judgeAll }],
    create: (name, random) => {
      const program = new ZooKeeperProgram(cluster, name, random);
      programs.push(program);
      return program;
    },
  };
}
