/**
 * The shared fixture of the web UI tests: three real members, a browser and a runner for server
 * processes. It lasts for one test file.
 */
import type { Browser, BrowserContextOptions } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, vi } from 'vitest';
import { type Client, connect } from '../../src/client/index.js';
import { launchBrowser, missingBrowser, type Visit, visit } from './browser.js';
import { TestCluster, type TestClusterOptions } from './cluster.js';
import { needs } from './needs.js';
import { Processes } from './processes.js';

export const START_MS = 60_000;

export interface PageRig {
  readonly cluster: TestCluster;
  readonly client: Client;
  readonly processes: Processes;
  /** Returns the URL of a member's web UI, such as "http://127.0.0.1:8657/ui/". */
  address(member?: string): string;
  /** Opens a UI route such as "services/web", or a full URL, in a new browser context. */
  open(place: string, options?: BrowserContextOptions & { readonly at?: string }): Promise<Visit>;
}

/**
 * Registers the fixture's hooks and returns a getter to call inside tests. If no browser is
 * installed, each test is skipped with that reason.
 */
export function pageRig(options: TestClusterOptions = {}): () => PageRig {
  vi.setConfig({ testTimeout: START_MS });
  let rig: PageRig | undefined;
  let browser: Browser | undefined;
  const processes = new Processes();
  const ends: (() => Promise<void>)[] = [];
  beforeAll(async () => {
    if (missingBrowser !== undefined) return;
    const [launched, cluster] = await Promise.all([
      launchBrowser(),
      TestCluster.start({ ...options, onEnd: (end) => void ends.push(end) }),
    ]);
    browser = launched;
    processes.endpoints = cluster.endpoints;
    const client = connect(cluster.endpoints);
    ends.unshift(() => client.close());
    const address = (member = 'r1') => `http://${cluster.member(member).httpAddress}/ui/`;
    const open: PageRig['open'] = (place, { at, ...context } = {}) =>
      visit(launched, /^https?:/.test(place) ? place : `${address(at)}#${place}`, context);
    rig = { cluster, client, processes, address, open };
  }, START_MS);
  beforeEach((context) => needs(context, missingBrowser));
  afterAll(async () => {
    await browser?.close();
    await processes.stopAll();
    for (const end of ends) await end();
  }, START_MS);
  return () => rig!;
}
