/**
 * Goal: each alarm of cluster/prometheus is heard when its state is true, by whom it is for, and taken back when that is over.
 * Method: real clusters, each sick in its own way, under a real Prometheus and Alertmanager. `node test/tools/drill.mjs monitoring/alarms` does
 * all of them at once, as fast as in production, in an hour; otherwise the gravest is done, faster.
 */
import { expect, test } from 'vitest';
import { TestCluster } from '../../support/cluster.js';
import { isFullLength, printProgress, recordMeasurement } from '../../support/drill.js';
import { Monitoring, missingMonitoringTools } from '../../support/monitoring.js';
import { skipIfMissing } from '../../support/needs.js';
import {
  type AlertScenario,
  lostQuorumScenario,
  startAlertClusters,
  toScrapeTarget,
} from '../../support/sick-clusters.js';

const MINUTE_MS = 60_000;
const PATIENCE_MS = 40 * MINUTE_MS;

const since = (ms: number) => `${Math.round((performance.now() - ms) / 1000)} s`;

/** How long after its state began, and ended, people were told. */
async function follow(monitoring: Monitoring, state: AlertScenario): Promise<void> {
  const { alert, cluster } = state;
  const sinceMs = performance.now();
  const end = await state.trigger();
  const begunMs = performance.now();
  const firing = { alert, cluster, status: 'firing' } as const;
  const { receiver } = await monitoring.waitForAlert(firing, sinceMs, PATIENCE_MS);
  const told = since(begunMs);
  printProgress(`${alert}: ${receiver} was told after ${told}`);
  expect([alert, receiver]).toEqual([alert, state.receiver]);
  const endedMs = performance.now();
  await end();
  await monitoring.waitForAlert({ alert, cluster, status: 'resolved' }, endedMs, PATIENCE_MS);
  recordMeasurement(
    alert,
    `${receiver} told after ${told}, and that it is over after ${since(endedMs)}`,
  );
}

if (isFullLength)
  test('each alarm is heard when it is true, and taken back when it is over', async (context) => {
    skipIfMissing(context, missingMonitoringTools());
    const { targets, scenarios } = await startAlertClusters();
    const monitoring = await Monitoring.start(targets);
    await monitoring.waitForAlert({ alert: 'RollcallWatchdog', status: 'firing' }, 0, MINUTE_MS);
    const failures: unknown[] = [];
    const note = (error: unknown) => {
      printProgress(String(error));
      failures.push(error);
    };
    await Promise.all(scenarios.map((state) => follow(monitoring, state).catch(note)));
    expect(failures).toEqual([]);
  }, 5_400_000);
else
  test('who has the pager hears that the cluster takes no changes, and when it does again', async (context) => {
    skipIfMissing(context, missingMonitoringTools());
    const cluster = await TestCluster.start();
    const pace = { interval: '1s', groupInterval: '5s' };
    const monitoring = await Monitoring.start([toScrapeTarget('lost', cluster)], pace);
    await monitoring.waitForAlert({ alert: 'RollcallWatchdog', status: 'firing' }, 0, MINUTE_MS);
    await follow(monitoring, lostQuorumScenario(cluster));
  }, 180_000);
