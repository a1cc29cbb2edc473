/**
 * Creates the simulator's fleet of ZooKeeper clients, which work on the same nodes as the SDK
 * programs.
 */
import { type Era, listEras } from '../../checkers/steps.js';
import {
  DELIVERY_DEADLINE_MS,
  getRevisionAppliedBy,
} from '../../checkers/watches/eventual-delivery.js';
import { checkZooKeeperRules } from '../../checkers/zookeeper/index.js';
import { createRuleContext } from '../../checkers/zookeeper/rules.js';
import type { Fleet, SimCluster } from '../../interfaces.js';
import { clientNetOf } from '../net/client-net.js';
import { ZooKeeperProgram } from './program.js';
import { DIRECTORIES } from './request-mix.js';

export function createZooKeeperFleet(cluster: SimCluster): Fleet {
  clientNetOf(cluster);
  const programs: ZooKeeperProgram[] = [];
  const checkEra = ({ history, truth, endedMs }: Era, healedAtMs: number): void => {
    const dueMs = cluster.world.nowMs() - DELIVERY_DEADLINE_MS;
    const isUnsettled = endedMs !== undefined || dueMs < healedAtMs;
    const settled = isUnsettled ? 0 : getRevisionAppliedBy({ truth }, dueMs);
    const logs = programs
      .flatMap((program) => program.logs)
      .filter((log) => log.history === history);
    for (const { rule, text } of checkZooKeeperRules(logs, createRuleContext(truth, settled)))
      cluster.problem(`${rule}: ${text}`);
  };
  const checkAllEras = (healedAtMs: number): void => {
    if (programs.length > 0) for (const era of listEras(cluster)) checkEra(era, healedAtMs);
  };
  return {
    name: 'zookeeper',
    paths: ['/sdk', ...DIRECTORIES],
    checks: [{ step: () => {}, final: checkAllEras }],
    create: (name, random) => {
      const program = new ZooKeeperProgram(cluster, name, random);
      programs.push(program);
      return program;
    },
  };
}
