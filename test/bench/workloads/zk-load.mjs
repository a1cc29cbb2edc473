/**
 * Load benchmark over the ZooKeeper protocol: durable writes and reads of one 100-byte node, and
 * creation of ephemeral sequential nodes. Connections are spread evenly over the members. Reads
 * have ZooKeeper's semantics, so they may be stale.
 */
import { load, warmUp } from '../zookeeper.mjs';

export const zkSet = createWorkload('set', ['100x1', '100x10', '1000x1', '1x1']);
export const zkGet = createWorkload('get', ['100x1', '100x10']);
export const zkCreate = createWorkload('create', ['100x10']);

function createWorkload(kind, shapes) {
  return {
    name: `zk-${kind}`,
    systems: ['rollcall', 'zookeeper'],
    cases: () =>
      shapes.map((label) => {
        const [connections, depth] = label.split('x').map(Number);
        const run = (context) => measure({ ...context, kind, connections, depth });
        return { label, unit: '/s', better: 'higher', run };
      }),
  };
}

async function measure({ system, settings, metered, kind, connections, depth }) {
  const shape = { kind, connections, depth };
  await warmUp({ system, settings, ...shape });
  const result = await load({ system, ...shape, amount: `${settings.seconds}s`, metered });
  const { perSecond, errors, openedMs, done, ...rest } = result;
  const latencies = Object.entries(rest).filter(([name]) => name.endsWith('Ms'));
  return {
    ...rest,
    value: perSecond,
    details: Object.fromEntries(latencies),
    notes: errors > 0 ? [`${errors} of ${done} requests were rejected`] : [],
  };
}
