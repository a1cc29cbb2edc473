/** Runs the workers of a group with the SDKs of this build and of the latest release together. */
import { beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { root } from '../../../scripts/staleness.mjs';
import { errorWith } from '../../support/assertions/errors.js';
import {
  type Build,
  buildCommit,
  loadBuild,
  RELEASE_COMMIT,
} from '../../support/clusters/commit-build.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';

const PATH = '/groups/orders/workers';
const KEYS = Array.from({ length: 120 }, (_, i) => `shard/${i}`);
const current = loadBuild(root);
let released: Build;

vi.setConfig({ testTimeout: 120_000 });

beforeAll(async () => {
  released = await buildCommit(RELEASE_COMMIT);
}, 600_000);

test('a deploy from the release and back gives each key one owner, evenly at every step', async () => {
  const { endpoints } = await ProcessCluster.start();
  const running = new Set<string>();
  const overlaps: string[] = [];
  const workers: { load: number; close(): Promise<void> }[] = [];
  const start = async ({ sdk }: Build) => {
    const client = sdk.connect(endpoints);
    const worker = { load: 0, close: () => client.close() };
    onTestFinished(worker.close);
    workers.push(worker);
    void (await client.group(PATH).join()).share(KEYS, async ({ key, signal }) => {
      if (running.has(key)) overlaps.push(key);
      running.add(key);
      worker.load++;
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
      running.delete(key);
      worker.load--;
    });
  };
  const waitUntilEven = () =>
    until(() => workers.every(({ load }) => load === KEYS.length / workers.length), 'even loads');
  for (let i = 0; i < 4; i++) await start(released);
  for (const build of [current, released])
    for (let i = 0; i < 4; i++) {
      await start(build);
      await waitUntilEven();
      await workers.shift()!.close();
      await waitUntilEven();
    }
  expect(overlaps).toEqual([]);
});

test('a new worker that reaches a member of the release gets an error that says to upgrade', async () => {
  const { endpoints } = await ProcessCluster.start({ members: 1, launch: { main: released.main } });
  await using client = current.sdk.connect(endpoints);
  const failure = await client
    .group(PATH)
    .share(KEYS, () => {})
    .catch((error) => error);
  expect(failure).toEqual(errorWith('UNIMPLEMENTED'));
  expect(failure.message).toContain('upgrade all members');
  expect((await client.list(PATH)).nodes).toEqual([]);
});
