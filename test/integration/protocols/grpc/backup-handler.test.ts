/**
 * Tests that a backup from any member contains every previously acknowledged write, and that a
 * client that does not read cannot block others. Uses in-memory members behind real sockets.
 */
import { EventEmitter } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { status } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { fetchBackup } from '../../../../src/cli/commands/backup/save.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import type { GrpcContext } from '../../../../src/protocols/grpc/adapter-context.js';
import { backup } from '../../../../src/protocols/grpc/backup-handler.js';
import { BACKUP_STALL_MS, BACKUPS_AT_ONCE_MAX } from '../../../../src/protocols/grpc/limits.js';
import {
  openBackup,
  verifyBackup,
  writeBackup,
} from '../../../../src/server/backup/backup-file.js';
import { LOG_RETAINED_BYTES } from '../../../../src/server/member/limits.js';
import type { Member } from '../../../../src/server/member/member.js';
import { startTestCluster } from '../../../support/clusters/in-process.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';

const NEVER_ABORTED = new AbortController().signal;

/** Returns whether a backup stream delivers its first block, and then abandons the stream. */
async function canStartBackup(...endpoints: string[]): Promise<boolean> {
  for await (const _ of fetchBackup(endpoints, NEVER_ABORTED)) return true;
  return false;
}

test('a backup from any member contains all acknowledged writes', async () => {
  await using cluster = await startTestCluster();
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-test-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const client = cluster.connect();
  await client.register('web', { address: '127.0.0.1', port: 1 }, { id: 'one' });
  for (const [i, endpoint] of cluster.endpoints.entries()) {
    const { revision } = await client.create(`/n${i}`, Buffer.alloc(900_000, 7));
    const file = join(dir, `${i}`);
    await writeBackup(file, fetchBackup([endpoint], NEVER_ABORTED));
    const { head, instances, nodes } = await verifyBackup(file);
    expect([head.member, instances, nodes]).toEqual([`r${i + 1}`, 1, 5 + i]);
    expect(head.meta.snapshot.index).toBeGreaterThanOrEqual(revision);
    const { rows } = await openBackup(file);
    const paths: string[] = [];
    for await (const slice of rows) for (const [key] of slice) paths.push(`${Buffer.from(key)}`);
    expect(paths.some((path) => path.endsWith(`/n${i}`))).toBe(true);
  }
});

test('a backup does not retain the log, and completes although the log is compacted', async () => {
  const harness = await Harness.start();
  onTestFinished(() => harness.stop());
  const member = harness.member.service as Member;
  const node = { path: '/large', data: Buffer.alloc(1_000_000) };
  await harness.call(services.Tree.Create, node);
  const blocks = member.backup()[Symbol.asyncIterator]();
  await blocks.next();
  const backupIndex = member.core.tree.revision;
  for (let bytes = 0; bytes < 2 * LOG_RETAINED_BYTES; bytes += node.data.length) {
    await harness.call(services.Tree.Set, node);
    // Each backup forces a checkpoint, at which the log is compacted.
    for await (const _ of member.backup()) break;
  }
  expect(member.core.raft.trimmedIndex).toBeGreaterThan(backupIndex);
  while (!(await blocks.next()).done);
});

/** Creates a fake call whose client never reads. */
function createStalledCall(): Parameters<typeof backup>[1] & { readonly statusCodes: status[] } {
  const statusCodes: status[] = [];
  const call = Object.assign(new EventEmitter(), { isOver: false, request: {}, statusCodes });
  call.on('error', ({ code }) => {
    statusCodes.push(code);
    call.isOver = true;
  });
  const peer = {
    authenticatedIdentities: [],
    header: () => undefined,
    getPeer: () => '127.0.0.1:1',
  };
  return Object.assign(call, peer, { write: () => false }) as never;
}

test('a backup whose client stalls for a minute is aborted, and concurrent backups are limited', async () => {
  const timers: (() => void)[] = [];
  const after = (ms: number, callback: () => void) => {
    expect(ms).toBe(BACKUP_STALL_MS);
    timers.push(callback);
    return () => {};
  };
  let closedGenerators = 0;
  async function* blocks() {
    try {
      for (;;) yield new Uint8Array(1);
    } finally {
      closedGenerators++;
    }
  }
  const backups = { inProgress: 0 };
  const service = { backup: blocks, access: { checkAccess: () => undefined } };
  const baseContext = { deps: { after, nowMs: () => 0 }, service, backups };
  const extraContext = { metrics: { request() {} }, longCalls: new Set() };
  const context = { ...baseContext, ...extraContext } as unknown as GrpcContext;
  const calls = Array.from({ length: BACKUPS_AT_ONCE_MAX }, createStalledCall);
  for (const call of calls) expect(backup(context, call)).toBeUndefined();
  expect(backup(context, createStalledCall())).toMatchObject({ code: 'OVERLOADED' });
  await expect.poll(() => timers.length).toBe(calls.length);
  for (const fireTimer of timers) fireTimer();
  await expect.poll(() => backups.inProgress).toBe(0);
  expect(closedGenerators).toBe(calls.length);
  for (const { statusCodes } of calls) expect(statusCodes[0]).toBe(status.DEADLINE_EXCEEDED);
});

test('a backup fails with NO_QUORUM when the member cannot confirm what was acknowledged', async () => {
  await using cluster = await startTestCluster();
  await cluster.connect().create('/a', '');
  const [survivor, ...others] = cluster.members;
  for (const { name } of others) await cluster.kill(name);
  await expect(canStartBackup(survivor!.endpoint)).rejects.toMatchObject({ code: 'NO_QUORUM' });
});
