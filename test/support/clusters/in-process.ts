/** In-process clusters for tests. */
import * as testing from '../../../src/testing/index.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';

export type { TestCluster } from '../../../src/testing/index.js';

/** Starts a test cluster whose clients have the generous default deadline of ../client/connect.ts. */
export async function startTestCluster(
  options: testing.TestClusterOptions = {},
): Promise<testing.TestCluster> {
  const cluster = await testing.startTestCluster(options);
  const connect = cluster.connect.bind(cluster);
  cluster.connect = (clientOptions) =>
    connect({ timeoutMs: WAIT_TIMEOUT_MS, inspectOnly: true, ...clientOptions });
  return cluster;
}
