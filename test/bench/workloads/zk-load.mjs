/**
 * Load benchmark over the ZooKeeper protocol: durable writes of one 100-byte node. Connections are
 * spread evenly over the members.
 */
import { load, warmUp } from '../zookeeper.mjs';

const SHAPES = ['100x1', '100x10', '1000x1', '1x1'];

export const zkSet = {
  name: 'zk-set',
  systems: ['rollcall', 'zookeeper'],
  cases: () =>
    SHAPES.map((label) => {
      const [connections, depth] = label.split('x').map(Number);
      const run = (context) => measure({ ...context, connections, depth });
      return { label, unit: '/s', better: 'higher', run };
    }),
};

async function measure({ system, settings, metered, connections, depth }) {
  const shape = { connections, depth };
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
