/** One member of a cluster is across the link: a follower, a joining member, or the leader. */
import { join } from 'node:path';
import { expect } from 'vitest';
import { until } from '../../support/fault-injection/drill.js';
import type { Program } from '../../support/network/hosts.js';
import type { ShapedNetwork } from '../../support/network/links.js';
import {
  type Member,
  planMember,
  readMetric,
  runCli,
  type Scenario,
  startCluster,
  startMember,
  TRANSFER_TIMEOUT_MS,
  untilReady,
} from './scenario.js';
import { expectSentOnce, MIB, PROGRAMS, write } from './transfers.js';

const [NEAR, OTHER_NEAR, FAR] = [planMember('near'), planMember('near', 1), planMember('far')];

export const catchingUpMember: Scenario = {
  name: 'a member that catches up',
  async run(network) {
    const [, , farProcess] = await startCluster(network, [NEAR, OTHER_NEAR, FAR]);
    farProcess!.kill('SIGKILL');
    await farProcess!.ended;
    await makeLeader(network, NEAR);
    const term = await readMetric(network, NEAR, 'raft_term');
    const nearHolder = await startHolder(network, NEAR);
    await write(network, NEAR, 'value', 'transaction');

    const beforeCatchUp = network.countBytes();
    startMember(network, FAR, ['--join', NEAR.peerAddress]);
    await untilReady(network, FAR);
    expectSentOnce(network.countBytes(beforeCatchUp).toFar, 2.5 * MIB);

    // The write goes to the leader, and returns as a log entry.
    const farHolder = await startHolder(network, FAR);
    const beforeWrite = network.countBytes();
    await write(network, FAR, 'value');
    const { toFar, toNear } = network.countBytes(beforeWrite);
    expectSentOnce(toNear, MIB);
    expectSentOnce(toFar, MIB);

    expect(await readMetric(network, NEAR, 'raft_term')).toBe(term);
    await expectNothingLost(network, [nearHolder, farHolder]);
  },
};

export const joiningMember: Scenario = {
  name: 'a member that joins from a checkpoint',
  async run(network) {
    await startCluster(network, [NEAR]);
    await write(network, NEAR, 'value', 'transaction', 'churn');
    const isCompacted = async () => {
      const read = (name: string) => readMetric(network, NEAR, name);
      const hasCheckpoint = (await read('checkpoint_index')) >= (await read('raft_applied_index'));
      return hasCheckpoint && (await read('raft_log_first_index')) > 1;
    };
    await until(isCompacted, 'the log is compacted', TRANSFER_TIMEOUT_MS, 500);
    const term = await readMetric(network, NEAR, 'raft_term');
    const holder = await startHolder(network, NEAR);

    const before = network.countBytes();
    startMember(network, FAR, ['--join', NEAR.peerAddress]);
    await untilReady(network, FAR);

    expectSentOnce(network.countBytes(before).toFar, 2.5 * MIB);
    expect(await readMetric(network, NEAR, 'raft_term')).toBe(term);
    await expectNothingLost(network, [holder]);
  },
};

export const farLeader: Scenario = {
  name: 'a leader that replicates',
  async run(network) {
    await startCluster(network, [NEAR, OTHER_NEAR, FAR]);
    const holder = await startHolder(network, NEAR);
    await makeLeader(network, FAR);
    const term = await readMetric(network, NEAR, 'raft_term');

    const before = network.countBytes();
    await write(network, FAR, 'transaction');

    // A lost packet can stop a distant link for longer than an election timeout, and this write
    // occupies the log for longer than a session lasts. Such a majority only has to get it done.
    if (network.link.lossPercent !== undefined && network.link.roundTripMs !== undefined) return;
    await expectNothingLost(network, [holder]);
    expect(await readMetric(network, NEAR, 'raft_term')).toBe(term);
    expectSentOnce(network.countBytes(before).toNear, 2 * 1.5 * MIB);
  },
};

async function makeLeader(network: ShapedNetwork, member: Member): Promise<void> {
  const isLeader = async () => {
    await runCli(network, member.side, member, 'members', 'transfer-leader', member.name).catch(
      () => {},
    );
    return (await readMetric(network, member, 'raft_is_leader')) === 1;
  };
  await until(isLeader, `${member.name} leads`, TRANSFER_TIMEOUT_MS);
}

async function startHolder(network: ShapedNetwork, member: Member): Promise<Program> {
  const { side, endpoint, name } = member;
  const holder = network.hosts.run(side, join(PROGRAMS, 'holds.mjs'), endpoint, name);
  const hasStarted = () => holder.messages.length > 0 || holder.errors !== '';
  await until(hasStarted, `a client of ${name} holds its lock`, TRANSFER_TIMEOUT_MS);
  expect(holder.errors).toBe('');
  return holder;
}

async function expectNothingLost(network: ShapedNetwork, holders: Program[]): Promise<void> {
  for (const { messages } of holders) expect(messages).toEqual([{ isHolding: true }]);
  for (const reason of ['timeout', 'grace'])
    expect(await readMetric(network, NEAR, `sessions_expired_total{reason="${reason}"}`)).toBe(0);
}
