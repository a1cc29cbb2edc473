/**
 * Benchmark of stale reads: a write that one member has acknowledged is immediately read at
 * another. Neither system guarantees that the read sees the write, but programs rely on it anyway,
 * so a miss should be as rare as with ZooKeeper.
 */
import { runNative } from '../native.mjs';
import { prepareWarm } from '../zookeeper.mjs';

const READS = 2_000;

export const zkElsewhere = {
  name: 'zk-elsewhere',
  systems: ['rollcall', 'zookeeper'],
  prepare: prepareWarm,
  cases: () => [
    buildCase('written at the leader', (leader, [first, second]) => [leader, [first, second]]),
    buildCase('written at a follower', (leader, [first, second]) => [first, [second, leader]]),
  ],
};

function buildCase(label, chooseMembers) {
  return {
    label: `${label}, read at another member: stale reads out of ${READS}`,
    unit: '',
    better: 'lower',
    run: (context) => run({ ...context, choose: chooseMembers }),
  };
}

async function run({ system, metered, choose: chooseMembers }) {
  const leader = await system.leader();
  const followers = system.members.filter(({ name }) => name !== leader.name);
  const [writer, readers] = chooseMembers(leader, followers);
  const ports = readers.map(({ zooKeeperPort }) => zooKeeperPort).join(',');
  const args = [writer.zooKeeperPort, ports, READS];
  const { missed, ...result } = await runNative('zookeeper-elsewhere', args, metered);
  return { ...result, value: missed };
}
