/**
 * Benchmark of watch fan-out over the ZooKeeper protocol: the time from one write until each of N
 * watchers has the new data. The watch fires, then a read fetches the data and sets the next watch.
 * Each watcher has its own session, and the watchers are spread over all members.
 */
import { quantile } from '../generators/generator.mjs';
import { runNative } from '../native.mjs';
import { prepareWarm, zooKeeperPorts } from '../zookeeper.mjs';

const WARM_UP_CHANGES = 10;

export const zkFanout = {
  name: 'zk-fanout',
  systems: ['rollcall', 'zookeeper'],
  prepare: prepareWarm,
  cases: ({ watchers }) =>
    watchers.map((count) => ({
      label: `${count} watchers, until all have the data`,
      unit: 'ms',
      better: 'lower',
      run: (context) => run({ ...context, count }),
    })),
};

async function run({ system, settings, metered, count }) {
  const args = [await zooKeeperPorts(system), count, settings.changes, WARM_UP_CHANGES];
  const { lasts, middles, ...result } = await runNative('zookeeper-fanout', args, metered);
  for (const times of [lasts, middles]) times.sort((a, b) => a - b);
  return {
    ...result,
    value: quantile(lasts, 0.5),
    details: { p99Ms: quantile(lasts, 0.99), middleWatcherMs: quantile(middles, 0.5) },
  };
}
