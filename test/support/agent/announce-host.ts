/** Makes a host appear as if its agent were running, until the test ends. */

import { expect, onTestFinished } from 'vitest';
import { ObservableValue } from '../../../src/client/core/observable.js';
import type { ClientOptions } from '../../../src/client/index.js';
import { type AgentReport, EMPTY_REPORT } from '../../../src/common/model/agent-problems.js';
import { connect } from '../client/connect.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';

/** Resolves when the cluster lists the agent, with a function that stops it. */
export async function announceHost(
  endpoints: readonly string[],
  host: string,
  address: string,
  { report = EMPTY_REPORT, ...options }: ClientOptions & { readonly report?: AgentReport } = {},
): Promise<() => Promise<void>> {
  const sessionStore = { load: () => undefined, save: async () => {} };
  const client = connect(endpoints, { tls: false, sessionStore, ...options });
  const controller = new AbortController();
  const stop = () => {
    controller.abort();
    return client.close();
  };
  onTestFinished(stop);
  const { signal } = controller;
  void client.announceHost({
    host,
    agentId: 'first',
    address,
    sessionTimeoutMs: 60_000,
    graceMs: 0,
    signal,
    report: new ObservableValue(report),
  });
  const isUp = async () => (await client.admin.host(host))?.agents.some((agent) => agent.isUp);
  await expect.poll(isUp, { timeout: WAIT_TIMEOUT_MS, interval: 10 }).toBe(true);
  return stop;
}
