/**
 * Tests that each alert in cluster/prometheus reaches the right receiver when its condition holds,
 * and resolves when the condition ends. Uses real clusters, each with a different fault, under a
 * real Prometheus and Alertmanager. `node test/tools/drill.mjs monitoring/alerts` tests all alerts
 * at once at production speed, which takes an hour. Otherwise only the most severe alert is tested,
 * with shorter intervals.
 */
import { expect, test } from 'vitest';
import { ProcessCluster } from '../../support/clusters/processes.js';
import {
  isFullLength,
  printProgress,
  recordMeasurement,
} from '../../support/fault-injection/drill.js';
import {
  type AlertScenario,
  lostQuorumScenario,
  startAlertClusters,
  toScrapeTarget,
} from '../../support/monitoring/alert-scenarios.js';
import { Monitoring, missingMonitoringTools } from '../../support/monitoring/prometheus.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const MINUTE_MS = 60_000;
const TIMEOUT_MS = 40 * MINUTE_MS;

const formatElapsed = (ms: number) => `${Math.round((performance.now() - ms) / 1000)} s`;

/**
 * Starts and ends a fault, checks the alert's receiver, and reports how long the firing and
 * resolved notifications took.
 */
async function verifyAlert(monitoring: Monitoring, state: AlertScenario): Promise<void> {
  const { alert, cluster } = state;
  const sinceMs = performance.now();
  const endFault = await state.trigger();
  const faultStartedAtMs = performance.now();
  const firing = { alert, cluster, status: 'firing' } as const;
  const { receiver } = await monitoring.waitForAlert(firing, sinceMs, TIMEOUT_MS);
  const firingDelay = formatElapsed(faultStartedAtMs);
  printProgress(`${alert}: ${receiver} was notified after ${firingDelay}`);
  expect([alert, receiver]).toEqual([alert, state.receiver]);
  const endedMs = performance.now();
  await endFault();
  await monitoring.waitForAlert({ alert, cluster, status: 'resolved' }, endedMs, TIMEOUT_MS);
  recordMeasurement(
    alert,
    `${receiver} notified after ${firingDelay}, and of the resolution after ${formatElapsed(endedMs)}`,
  );
}

if (isFullLength)
  test('every alert fires while its condition holds and resolves when it ends', async (context) => {
    skipIfMissing(context, missingMonitoringTools());
    const { targets, scenarios } = await startAlertClusters();
    const monitoring = await Monitoring.start(targets);
    await monitoring.waitForAlert({ alert: 'RollcallWatchdog', status: 'firing' }, 0, MINUTE_MS);
    const failures: unknown[] = [];
    const recordFailure = (error: unknown) => {
      printProgress(String(error));
      failures.push(error);
    };
    await Promise.all(
      scenarios.map((state) => verifyAlert(monitoring, state).catch(recordFailure)),
    );
    expect(failures).toEqual([]);
  }, 5_400_000);
else
  test('the pager is notified when the cluster loses its quorum, and again when it recovers', async (context) => {
    skipIfMissing(context, missingMonitoringTools());
    const cluster = await ProcessCluster.start();
    const intervals = { interval: '1s', groupInterval: '5s' };
    const monitoring = await Monitoring.start([toScrapeTarget('lost', cluster)], intervals);
    await monitoring.waitForAlert({ alert: 'RollcallWatchdog', status: 'firing' }, 0, MINUTE_MS);
    await verifyAlert(monitoring, lostQuorumScenario(cluster));
  }, 180_000);
