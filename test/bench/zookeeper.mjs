/** What all workloads over ZooKeeper's protocol share: who is connected to, and how a system gets warm. */
import { runNative } from './native.mjs';
import { VALUE } from './settings.mjs';
import { untilSteady } from './warm-up.mjs';

/** Of all members, as the generators take them; the leader's first, for who has one connection only. */
export async function portsOf(system) {
  const leader = await system.leader();
  const others = system.members.filter(({ name }) => name !== leader.name);
  return [leader, ...others].map(({ zooKeeperPort }) => zooKeeperPort).join(',');
}

/** `amount`: so many requests, or seconds as in `5s`. */
export async function load({ system, kind, connections, depth, amount, metered }) {
  const args = [await portsOf(system), kind, connections, depth, VALUE.length, amount];
  return runNative('zookeeper-load', args, metered);
}

export async function warmUp({ system, settings, kind, connections, depth }) {
  await untilSteady(settings, async (seconds) => {
    const terms = { system, kind, connections, depth, amount: `${seconds}s` };
    return (await load(terms)).perSecond;
  });
}

/** Before workloads that ask too little to warm anybody. */
export async function prepareWarm(system, settings) {
  for (const kind of ['set', 'get']) {
    await warmUp({ system, settings, kind, connections: 100, depth: 10 });
  }
}
