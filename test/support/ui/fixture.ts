/**
 * The shared fixture of the web UI tests: three real members, a browser and a runner for server
 * processes. It lasts for one test file.
 */
import type { Browser, BrowserContextOptions } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, vi } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { connect } from '../client/connect.js';
import { ProcessCluster, type TestClusterOptions } from '../clusters/processes.js';
import { skipIfMissing } from '../runner/skip-if-missing.js';
import { Processes } from '../system/processes.js';
import { type BrowserTab, launchBrowser, missingBrowser, openTab } from './browser.js';

export const START_MS = 60_000;

export interface UiFixture {
  readonly cluster: ProcessCluster;
  readonly client: Client;
  readonly processes: Processes;
  /** Returns the URL of a member's web UI, such as "http://127.0.0.1:8657/ui/". */
  address(member?: string): string;
  /** Opens a UI route such as "services/web", or a full URL, in a new browser context. */
  open(
    route: string,
    options?: BrowserContextOptions & { readonly at?: string },
  ): Promise<BrowserTab>;
}

/**
 * Registers the fixture's hooks and returns a getter to call inside tests. If no browser is
 * installed, each test is skipped with that reason.
 */
export function useUiFixture(options: TestClusterOptions = {}): () => UiFixture {
  vi.setConfig({ testTimeout: START_MS });
  let fixture: UiFixture | undefined;
  let browser: Browser | undefined;
  const processes = new Processes();
  const cleanups: (() => Promise<void>)[] = [];
  beforeAll(async () => {
    if (missingBrowser !== undefined) return;
    const [launched, cluster] = await Promise.all([
      launchBrowser(),
      ProcessCluster.start({ ...options, onEnd: (cleanup) => void cleanups.push(cleanup) }),
    ]);
    browser = launched;
    processes.endpoints = cluster.endpoints;
    const client = connect(cluster.endpoints);
    cleanups.unshift(() => client.close());
    const address = (member = 'r1') => `http://${cluster.member(member).httpAddress}/ui/`;
    const open: UiFixture['open'] = (route, { at, ...context } = {}) =>
      openTab(launched, /^https?:/.test(route) ? route : `${address(at)}#${route}`, context);
    fixture = { cluster, client, processes, address, open };
  }, START_MS);
  beforeEach((context) => skipIfMissing(context, missingBrowser));
  afterAll(async () => {
    await browser?.close();
    await processes.stopAll();
    for (const cleanup of cleanups) await cleanup();
  }, START_MS);
  return () => fixture!;
}
