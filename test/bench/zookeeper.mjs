/** Helpers shared by all ZooKeeper protocol workloads: the ports to connect to, and the warm-up. */
import { runNative } from './native.mjs';
import { VALUE } from './settings.mjs';
import { untilSteady } from './warm-up.mjs';

/**
 * Returns the ZooKeeper ports of all members as a comma-separated list for the generators. The
 * leader's port comes first, so that a single connection goes to the leader.
 */
export async function zooKeeperPorts(system) {
  const leader = await system.leader();
  const others = system.members.filter(({ name }) => name !== leader.name);
  return [leader, ...others].map(({ zooKeeperPort }) => zooKeeperPort).join(',');
}

/** Runs the load generator. `amount` is a number of requests, or a duration such as `5s`. */
export async function load({ system, connections, depth, amount, metered = undefined }) {
  const args = [await zooKeeperPorts(system), connections, depth, VALUE.length, amount];
  return runNative('zookeeper-load', args, metered);
}

export async function warmUp({ system, settings, connections, depth }) {
  await untilSteady(settings, async (seconds) => {
    const options = { system, connections, depth, amount: `${seconds}s` };
    return (await load(options)).perSecond;
  });
}
