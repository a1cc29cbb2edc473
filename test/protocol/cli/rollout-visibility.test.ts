/** Tests what operators see of the rollouts and versions that a real leader maintains. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { services } from '../../../src/rpc/service-definitions.js';
import { runInProcess } from '../../support/cli/run-in-process.js';
import { Harness } from '../../support/protocols/grpc/harness.js';

const { Catalog } = services;
const START =
  'rollout start web version=8 --steps 30,100 --every 1s --progress-deadline 1s --detach';
let harness: Harness;

const rollcall = (line: string) => runInProcess(harness.address, line);

async function register(id: string, version: number): Promise<void> {
  const instance = { id, address: '10.0.0.1', port: version, tags: { version: String(version) } };
  await harness.call(Catalog.Register, { ...instance, service: 'web', static: true });
}

function advanceUntilHeld(): Promise<void> {
  return harness.advanceUntil(async () => {
    const [web] = (await harness.call(Catalog.Services, {})).services;
    return web?.rollout?.phase === 'held';
  });
}

beforeEach(async () => {
  harness = await Harness.start();
  await register('a', 7);
  await register('b', 8);
});
afterEach(() => harness.stop());

test('the status and the metrics list a rollout until it ends', async () => {
  const scrape = async () =>
    (await harness.member.metrics.registry.metrics()).match(/^rollcall_rollout.*/gm);
  const readStatus = async () => JSON.parse(await rollcall('status -o json'));
  await rollcall(START);
  await advanceUntilHeld();
  const reason = expect.stringContaining('--verify');
  const held = { service: 'web', version: 'version=8', weight: 30, phase: 'held', reason };
  expect((await readStatus()).rollouts).toEqual([held]);
  expect(await scrape()).toEqual([
    'rollcall_rollout{service="web",version="version=8",phase="held"} 1',
  ]);
  expect(await rollcall('status')).toContain('rollouts    web: version=8 is held at 30 %: ');
  await rollcall('rollout pause web');
  expect((await readStatus()).rollouts).toEqual([{ ...held, phase: 'paused', reason: '' }]);
  await rollcall('rollout undo web');
  expect([(await readStatus()).rollouts, await scrape()]).toEqual([[], null]);
});
