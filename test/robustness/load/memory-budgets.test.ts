/**
 * Tests that a member with 512 MiB and a full storage quota survives a client that exhausts its
 * budgets, serves another client meanwhile, and gets all of the memory back.
 */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster, type TestMember } from '../../support/clusters/processes.js';
import {
  createMemoryLimit,
  describeMissingCgroupSupport,
} from '../../support/fault-injection/cgroup.mjs';
import { recordMeasurement } from '../../support/fault-injection/drill.js';
import {
  FLOODS,
  Flooder,
  LARGE_BYTES,
  LARGE_PATH,
} from '../../support/fault-injection/memory-floods.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

const MIB = 1024 * 1024;
const TIMEOUT_MS = 60_000;
/** How long the flood is held after its last connection, so that the member reads all of it. */
const HOLD_MS = 4_000;
/** The allocator's settings in the systemd unit, the image and the chart, which the budgets assume. */
const MALLOC_ENV = {
  MALLOC_ARENA_MAX: '2',
  MALLOC_MMAP_THRESHOLD_: '262144',
  MALLOC_TRIM_THRESHOLD_: '1048576',
};

async function startFullMember() {
  const cluster = await ProcessCluster.create({ members: 1, consul: true, zookeeper: true });
  const limit = createMemoryLimit(512 * MIB);
  onTestFinished(limit.remove);
  cluster.start('r1', { ...limit, env: MALLOC_ENV });
  await cluster.untilReady('r1');
  const open = () => {
    const client = connect(cluster.endpoints, { timeoutMs: TIMEOUT_MS });
    onTestFinished(() => client.close(), 2 * TIMEOUT_MS);
    return client;
  };
  const client = open();
  await expect.poll(async () => (await client.status()).storage?.limitBytes).toBe(96 * MIB);
  await client.create(LARGE_PATH, randomBytes(LARGE_BYTES));
  const value = randomBytes(200 * 1024);
  // The overwritten values fill the log, the event history and the value history.
  const fill = async () => {
    for (let i = 0; ; i++) {
      await client.create(`/data-${i}`, value);
      await client.transact((t) => t.set(`/data-${i}`, value.subarray(1)), { actor: 'job' });
    }
  };
  await expect(fill()).rejects.toMatchObject({ code: 'QUOTA_EXCEEDED' });
  await client.close();
  return { member: cluster.member('r1'), open };
}

async function readClientMib({ httpAddress }: TestMember): Promise<number> {
  const text = await fetch(`http://${httpAddress}/metrics`).then((response) => response.text());
  const rows = [
    ...text.matchAll(/^rollcall_resource_used.*(?:client_memory|send_buffer)_bytes.* (\S+)$/gm),
  ];
  expect(rows).toHaveLength(2);
  return rows.reduce((sum, [, bytes]) => sum + Math.abs(Number(bytes)), 0) / MIB;
}

test.for([
  ...FLOODS.map((flood) => ({ name: flood.name, floods: [flood], share: 1 })),
  { name: 'everything at once', floods: FLOODS, share: 1 / 3 },
])(
  'a full member survives a flood of $name',
  { timeout: 300_000 },
  async ({ name, floods, share }, context) => {
    skipIfMissing(context, describeMissingCgroupSupport('memory'));
    const { member, open } = await startFullMember();
    const flooder = new Flooder(member);
    onTestFinished(() => flooder.close());
    await Promise.all(
      floods.map(async (flood) => {
        for (let i = 0; i < flood.connections * share && member.pid; i++)
          await flood.open(flooder, i);
      }),
    );
    await sleep(HOLD_MS);
    expect(member.pid, `the member exited: ${member.log}`).toBeDefined();

    const client = open();
    await client.register('web', { address: '10.0.0.1', port: 80 });
    await client.discover('web').ready();
    expect((await client.get(LARGE_PATH))?.data).toHaveLength(LARGE_BYTES);
    const response = await fetch(`http://127.0.0.1:${member.consulPort}/v1/health/service/web`);
    expect(await response.json()).toHaveLength(1);
    const peakKib = /VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${member.pid}/status`, 'utf8'))![1];
    recordMeasurement(`peak MiB with ${name}`, Number(peakKib) >> 10);

    flooder.close();
    await expect
      .poll(() => readClientMib(member), { timeout: TIMEOUT_MS, interval: 500 })
      .toBeLessThan(0.5);
  },
);
