/**
 * A web UI fixture with a large catalog and two operators. The service `big` has 2,000 instances in
 * four zones, beside 300 other services. Ann uses the browser, and Bob uses the SDK.
 */
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest';
import type { Client, ClientOptions } from '../../../src/client/index.js';
import { connect } from '../client/connect.js';
import { Process } from '../system/processes.js';
import { missingBrowser } from './browser.js';
import { START_MS, type UiFixture, useUiFixture } from './fixture.js';

export const BIG_INSTANCES = 2_000;
const OTHER_SERVICES = 300;
const ZONES = ['eu-a', 'eu-b', 'eu-c', 'eu-d'];
const CONCURRENCY = 100;

export interface LargeCatalog extends Pick<UiFixture, 'cluster' | 'address'> {
  readonly bob: Client;
  readonly bobToken: string;
  /** Opens a route in a new browser context, and signs in as Ann. */
  openAsAnn(route: string): Promise<Page>;
  /** Like `openAsAnn`, for the user of another token. */
  openWithToken(token: string, route: string): Promise<Page>;
  /** Returns another client of Bob, which closes when the test ends. */
  connectAsBob(options: ClientOptions): Client;
  /** Starts a CLI command as Bob. It is killed when the test ends. */
  startAsBob(...args: string[]): Process;
}

/** Runs `task` for the numbers below `count`, many at a time. */
export async function runConcurrently(
  count: number,
  task: (i: number) => Promise<unknown>,
): Promise<void> {
  for (let from = 0; from < count; from += CONCURRENCY) {
    const length = Math.min(CONCURRENCY, count - from);
    await Promise.all(Array.from({ length }, (_, i) => task(from + i)));
  }
}

/** Returns the ID of an instance of `big`. IDs sort by their number. */
export const bigId = (i: number) => `i${String(i).padStart(4, '0')}`;

async function registerCatalog(client: Client): Promise<void> {
  await runConcurrently(BIG_INSTANCES, (i) => {
    const endpoint = { address: `10.7.${i % 10}.${Math.floor(i / 10) + 1}`, port: 80 };
    const tags = { shard: `s${i}`, canary: String(i % 8 === 0) };
    return client.register('big', endpoint, {
      id: bigId(i),
      static: true,
      zone: ZONES[i % 4],
      tags,
    });
  });
  await runConcurrently(OTHER_SERVICES, (i) =>
    client.register(
      `other-${i}`,
      { address: '10.8.0.1', port: 1_000 + i },
      { id: 'a', static: true },
    ),
  );
}

export function useLargeCatalog(): () => LargeCatalog {
  const uiFixture = useUiFixture({ members: 1 });
  let catalog: LargeCatalog | undefined;
  beforeAll(async () => {
    if (missingBrowser !== undefined) return;
    const { cluster, address, client, processes, open } = uiFixture();
    await registerCatalog(client);
    const createToken = async (name: string) =>
      (await processes.run('access', 'token', 'create', name, '--role', 'admin')).out.trim();
    const [annToken, bobToken] = [await createToken('ann'), await createToken('bob')];
    const tokenFile = join(cluster.member('r1').dataDir, 'owner.token');
    const enforce = ['access', 'mode', 'enforce', '--allow-unauthenticated-peers', '--force'];
    expect(await processes.run('--token-file', tokenFile, ...enforce)).toMatchObject({ code: 0 });
    const openWithToken = async (token: string, route: string) => {
      const { page } = await open(route, { permissions: ['clipboard-read', 'clipboard-write'] });
      await page.getByLabel('Token').fill(token);
      await page.keyboard.press('Enter');
      await page.locator('main[data-can-act=true]').waitFor();
      return page;
    };
    catalog = {
      cluster,
      address,
      openWithToken,
      openAsAnn: (route) => openWithToken(annToken, route),
      bobToken,
      bob: connect(cluster.endpoints, { token: bobToken }),
      connectAsBob(options) {
        const other = connect(cluster.endpoints, { ...options, token: bobToken });
        onTestFinished(() => other.close());
        return other;
      },
      startAsBob(...args) {
        const env = { ROLLCALL_ENDPOINTS: cluster.endpoints.join(), ROLLCALL_TOKEN: bobToken };
        const child = new Process(args, env);
        onTestFinished(() => child.kill('SIGKILL'));
        return child;
      },
    };
  }, 2 * START_MS);
  afterAll(() => catalog?.bob.close());
  return () => catalog!;
}
