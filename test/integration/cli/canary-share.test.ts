/** Tests how a canary that has more traffic than its weight is shown, and how it is repaired. */

import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { decodeServiceNode } from '../../../src/common/codec/service-node.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { runInProcess } from '../../support/cli/run-in-process.js';
import { Harness } from '../../support/protocols/grpc/harness.js';

const { Catalog, Tree } = services;
const REQUIRE = 'services set web --require-rollout version=7';
const SPLIT = 'split web version=8 --weight';
const START = 'rollout start web version=8 --steps 5,100 --detach';
const HOTFIX = '7.1';
let harness: Harness;

const rollcall = (line: string) => runInProcess(harness.address, line);
const readJson = async (line: string) => JSON.parse(await rollcall(`${line} -o json`));
const readSplit = async () => (await readJson('services'))[0].versions?.split;

/** Registers an instance, or gives it another version. */
async function deploy(id: string, version: string, weight = 100): Promise<void> {
  const instance = { id, address: '10.0.0.1', port: id.charCodeAt(0), weight, tags: { version } };
  await harness.call(Catalog.Register, {
    ...instance,
    service: 'web',
    static: true,
    takeover: true,
  });
}

/** Runs the commands, and then replaces version 7 with the hotfix. */
async function deployHotfixAfter(commands: readonly string[]): Promise<void> {
  for (const command of commands) {
    await rollcall(command);
    if (command === START) await harness.advanceUntil(async () => (await readSplit()).weight === 5);
  }
  expect((await readJson('status')).versions).not.toMatchObject([{ split: { share: 25 } }]);
  await deploy('a', HOTFIX, 300);
}

/** Returns the canary's percentage of the weights that clients receive. */
async function readRoutedShare(): Promise<number> {
  const { instances } = await harness.call(Catalog.Instances, { service: 'web' });
  const total = instances.reduce((sum, { weight }) => sum + weight, 0);
  return Math.round((100 * (instances.find(({ id }) => id === 'b')?.weight ?? 0)) / total);
}

beforeEach(async () => {
  harness = await Harness.start();
  await deploy('a', '7');
  await deploy('b', '8');
});
afterEach(() => harness.stop());

test('every command and the metrics show the real share of a paused canary', async () => {
  await deployHotfixAfter([START, 'rollout pause web']);
  const commands = [
    'rollout show web',
    'rollout pause web',
    'split web',
    'status',
    'why web',
    'why web/b',
  ];
  for (const command of [...commands, 'services', 'services show web'])
    expect(await rollcall(command), command).toContain(
      'version=8 receives 25 % of the traffic instead of 5 %',
    );
  expect(await rollcall('instances web')).toMatch(/version=7.1: 75 %\n.*version=8: 25 %/);
  const split = { version: 'version=8', weight: 5, share: 25 };
  expect(await readJson('rollout show web')).toMatchObject({ share: 25 });
  expect(await readJson('split web')).toMatchObject({ share: 25 });
  expect(await readJson('services show web')).toMatchObject({ versions: { split } });
  expect(await readJson('status')).toMatchObject({ versions: [{ service: 'web', split }] });
  expect((await harness.member.metrics.registry.metrics()).match(/^rollcall_split.*/gm)).toEqual([
    'rollcall_split_weight_percent{service="web",version="version=8"} 5',
    'rollcall_split_share_percent{service="web",version="version=8"} 25',
  ]);
});

test.each<[string, string[], number, number]>([
  ['a split at 0 %', [`${SPLIT} 0`], 25, 0],
  ['a split at 5 %', [`${SPLIT} 5`], 25, 5],
  ['a split in a service that requires rollouts', [REQUIRE, `${SPLIT} 5`], 100, 5],
  ['a running rollout', [START], 25, 0],
  ['a paused rollout', [START, 'rollout pause web'], 25, 0],
  ['a required rollout', [REQUIRE, START], 100, 0],
  ['a rollout whose hotfix is approved', [REQUIRE, START, REQUIRE.replace('7', HOTFIX)], 25, 0],
  ['the rollback of a required rollout', [REQUIRE, START, 'rollout undo web'], 25, 0],
])('the commands that `status` prints repair %s', async (_, commands, before, after) => {
  await deployHotfixAfter(commands);
  expect([await readRoutedShare(), (await readSplit()).share]).toEqual([before, before]);
  const [line] = /^deploys .*/m.exec(await rollcall('status'))!;
  expect(line).toContain(`web: version=8 receives ${before} % of the traffic instead of`);
  for (const [, command] of line.matchAll(/`rollcall (.*?)`/g))
    await rollcall(command!.replace('VERSION', HOTFIX));
  // The leader ends a split at some time after another version has been approved.
  expect([await readRoutedShare(), (await readSplit())?.share ?? 0]).toEqual([after, after]);
  expect(await rollcall('status')).not.toContain('instead of');
});

describe('after a rollback and a hotfix', () => {
  const untilShare = (share: number) =>
    harness.advanceUntil(async () => (await readRoutedShare()) === share);
  const readOldValues = async () =>
    decodeServiceNode((await harness.call(Tree.Get, { path: '/services/web' })).node!.data).release
      .split!.oldValues;
  /** The leader reconciles each service once per second. */
  const awaitLeader = () => harness.time.advance(3_000);

  beforeEach(async () => {
    await deployHotfixAfter([START, 'rollout undo web']);
    await untilShare(0);
  });

  test('the servers that were rolled back get no traffic, also after the next hotfix', async () => {
    expect(await rollcall('why web/b')).toMatch(/no traffic.*rollback.*last resort/);
    await deploy('a', '7.2');
    await untilShare(0);
    expect(await readOldValues()).toEqual(['7', '7.2']);
  });

  test('they serve while no other version is available', async () => {
    await rollcall('deregister web/a');
    expect(await readRoutedShare()).toBe(100);
  });

  test('they get traffic once they have registered anew', async () => {
    await rollcall('deregister web/b');
    await deploy('b', '8');
    await untilShare(25);
  });

  test('a later version does not take all traffic from a version that was deployed again', async () => {
    await deploy('a', '8');
    await deploy('c', '9');
    await awaitLeader();
    expect(await readRoutedShare()).toBe(33);
  });
});

test('a rollout that was undone for a hotfix starts again with its weight', async () => {
  await deployHotfixAfter([START]);
  await rollcall('rollout undo web');
  await rollcall(START);
  await harness.advanceUntil(async () => (await readSplit()).weight === 5);
  expect(await readRoutedShare()).toBe(5);
});

test('`status` asks for an old instance if no other version runs, and ignores a smaller share', async () => {
  await rollcall(`${SPLIT} 5`);
  await deploy('a', '8');
  expect(await rollcall('status')).toContain(
    'instead of 5 %: start an instance of the old version',
  );
  for (const id of 'ab') await deploy(id, '7');
  expect(await readSplit()).toMatchObject({ weight: 5, share: 0 });
  expect((await readJson('status')).versions).toEqual([]);
});

test('`why` says that lists without weights omit the new version, and which share lists it', async () => {
  const omission = 'clients get only the 1 instance without version=8';
  await rollcall(`${SPLIT} 25`);
  expect(await rollcall('why web')).toContain('at a share of 50 %');
  await deploy('c', '8');
  await rollcall(`${SPLIT} 50`);
  for (const target of ['web', 'web/b'])
    expect(await rollcall(`why ${target}`)).toMatch(new RegExp(`${omission}.* above 50 %`));
  expect(await rollcall('why web/a')).not.toContain(omission);
  await rollcall(`${SPLIT} 51`);
  expect(await rollcall('why web')).not.toContain(omission);
});
