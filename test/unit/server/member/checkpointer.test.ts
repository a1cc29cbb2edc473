/**
 * Goal: a checkpoint stays available while another member is fetching it, however slow the link,
 * and is released once the transfer is abandoned. Method: a single-member cluster with in-memory
 * storage.
 */

import { expect, test } from 'vitest';
import { systemTime } from '../../../../src/common/lib/time/system-clock.js';
import { asMemberId, NO_INDEX } from '../../../../src/common/model/id-types.js';
import { Checkpointer } from '../../../../src/server/member/replica/checkpointer.js';
import { DEFAULT_TUNING, type Tuning } from '../../../../src/server/member/tuning-parameters.js';
import { openCheckpointStore } from '../../../../src/server/storage/checkpoint-store.js';
import type { LogStore } from '../../../../src/server/storage/wal.js';
import type { CheckpointChunk } from '../../../../src/server/transport/transport.js';
import { MemoryDisk } from '../../../../src/testing/memory-disk.js';
import { MemoryStateDatabases } from '../../../../src/testing/memory-state-database.js';
import { SingleMemberCluster } from './support.js';

const SLOW_MS = 40_000;

test('checkpoints are taken every checkpointBytes written, regardless of how much of the log was trimmed', async () => {
  const { write, consider, taken, log } = await setUp({ checkpointBytes: 1_000 });
  for (let i = 0; i < 12; i++) {
    write(`/n${i}`);
    log.write(500);
    await consider();
  }
  expect(taken()).toBe(6);
});

test('a slow checkpoint transfer completes while newer checkpoints are taken', async () => {
  const { write, checkpoint, fetch, pass } = await setUp();
  for (const path of ['/a', '/b', '/c', '/d']) write(path);
  await checkpoint();
  const chunks = fetch();
  let next = await chunks.next();
  let count = 0;
  while (next.done !== true) {
    count++;
    pass(SLOW_MS);
    write(`/while-${count}`);
    await checkpoint();
    next = await chunks.next();
  }
  expect(count).toBeGreaterThan(3);
});

test('a checkpoint transfer that has been idle for too long fails and must restart', async () => {
  const { write, checkpoint, fetch, pass } = await setUp();
  for (const path of ['/a', '/b', '/c', '/d']) write(path);
  await checkpoint();
  const chunks = fetch();
  await chunks.next();
  pass(2 * SLOW_MS);
  write('/e');
  await checkpoint();
  await expect(chunks.next()).rejects.toThrow();
});

test.for([
  { isReachable: true, isRetained: true },
  { isReachable: false, isRetained: false },
])(
  'while a follower installs a fetched checkpoint, the log after it is retained: %o',
  async ({ isReachable, isRetained }) => {
    const { write, consider, fetch, pass, trimmedIndex, setInstalling } = await setUp();
    write('/a');
    await consider();
    const chunks = fetch();
    while ((await chunks.next()).done !== true);
    const writeAndCheckpoint = async (path: string) => {
      pass(SLOW_MS);
      write(path);
      await consider();
    };
    setInstalling({ isReachable });
    await writeAndCheckpoint('/b');
    const fetchedIndex = trimmedIndex();
    for (const path of ['/c', '/d', '/e']) await writeAndCheckpoint(path);
    expect(trimmedIndex() === fetchedIndex).toBe(isRetained);
    setInstalling(undefined);
    for (const path of ['/f', '/g']) await writeAndCheckpoint(path);
    expect(trimmedIndex()).toBeGreaterThan(fetchedIndex);
  },
);

test.for([
  { isReachable: true, logBytes: 0, isRetained: true },
  { isReachable: false, logBytes: 0, isRetained: false },
  { isReachable: true, logBytes: DEFAULT_TUNING.logBytesMax + 1, isRetained: false },
])(
  'the log that a slow follower is receiving is retained within its budget: %o',
  async ({ isReachable, logBytes, isRetained }) => {
    const { write, consider, trimmedIndex, setInstalling, log } = await setUp();
    setInstalling({ isReachable, mode: 'replicate' });
    log.write(logBytes);
    for (const path of ['/a', '/b', '/c']) {
      write(path);
      await consider();
    }
    expect(trimmedIndex() === 0).toBe(isRetained);
  },
);

function rethrow(error: unknown): void {
  throw error;
}

/** Minimal fake log that only counts bytes. Trimming drops everything before the checkpoint. */
class FakeLog {
  writtenBytes = 0;
  sizeBytes = 0;

  write(bytes: number): void {
    this.writtenBytes += bytes;
    this.sizeBytes += bytes;
  }

  async trim(): Promise<void> {
    this.sizeBytes = 0;
  }
}

async function setUp(tuning: Partial<Tuning> = { checkpointEntries: 1 }) {
  const solo = SingleMemberCluster.elected();
  const client = solo.connect();
  const disk = new MemoryDisk();
  const { store } = await openCheckpointStore(disk, new MemoryStateDatabases(), undefined);
  const log = new FakeLog();
  const checkpointer = new Checkpointer({
    store,
    log: log as unknown as LogStore,
    clock: { ...systemTime, nowMs: () => solo.nowMs, wallMs: () => 0 },
    tuning: { ...DEFAULT_TUNING, logRetainedBytes: 0, ...tuning },
    loaded: { ...solo.core.parts.applier.meta, index: solo.core.raft.trimmedIndex },
  });
  let installing: { readonly isReachable: boolean; readonly mode?: 'replicate' } | undefined;
  const { raft } = solo.core;
  const follower = { id: asMemberId('follower'), matchIndex: NO_INDEX };
  const sources = {
    ...solo.core.parts,
    peers: { isReachable: () => installing?.isReachable === true },
    raft: {
      trim: raft.trim.bind(raft),
      get trimmedIndex() {
        return raft.trimmedIndex;
      },
      get followers() {
        return installing === undefined
          ? []
          : [{ ...follower, mode: installing.mode ?? ('snapshot' as const) }];
      },
    },
  };
  return {
    log,
    trimmedIndex: () => raft.trimmedIndex,
    setInstalling: (value: typeof installing): void => {
      installing = value;
    },
    taken: () => checkpointer.stats.taken,
    write: (path: string): void => {
      const create = { kind: 'create', path, nodeKind: 'persistent', sequential: false } as const;
      client.write({ ...create, data: new Uint8Array(200_000), ttlMs: 0, acl: [] });
      solo.turn();
    },
    /** Starts a checkpoint if one is due, and waits for it to finish. */
    consider: async (): Promise<void> => {
      checkpointer.maybeCheckpoint(sources, rethrow);
      for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve));
    },
    checkpoint: async (): Promise<void> => {
      checkpointer.maybeCheckpoint(sources, rethrow);
      await checkpointer.suspend();
      checkpointer.installed({ ...solo.core.parts.applier.meta });
    },
    fetch: (): AsyncIterator<CheckpointChunk> => {
      const { index, term } = solo.core.parts.applier.meta;
      const request = { index, term, afterKey: undefined };
      const onCorruption = (reason: string) => {
        throw new Error(reason);
      };
      return checkpointer.serve(request, onCorruption)[Symbol.asyncIterator]();
    },
    pass: (ms: number): void => {
      solo.advance(ms, 1_000);
    },
  };
}
