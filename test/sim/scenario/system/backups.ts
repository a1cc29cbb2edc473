/**
 * Backup and restore. The production restore writes a real data directory while virtual time stands
 * still, and all new members start with its state, as if they had joined the first one.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { decodeBackupHeader } from '../../../../src/common/codec/checkpoint.js';
import type { Clock } from '../../../../src/common/lib/environment.js';
import type { CheckpointMeta, CheckpointRow } from '../../../../src/common/model/raft-log.js';
import { writeBackup } from '../../../../src/server/backup/backup-file.js';
import { restoreBackup } from '../../../../src/server/member/disaster-recovery/restore.js';
import type { Member } from '../../../../src/server/member/member.js';
import { openStorage } from '../../../../src/server/storage/open-storage.js';
import type { RestoredState } from '../../sim-member.js';

export async function takeBackup(member: Member): Promise<Uint8Array[]> {
  const blocks: Uint8Array[] = [];
  for await (const block of member.backup()) blocks.push(block.slice());
  return blocks;
}

export async function restore(blocks: readonly Uint8Array[], clock: Clock): Promise<RestoredState> {
  const directory = await mkdtemp(join(tmpdir(), 'rollcall-scenario-'));
  try {
    const [file, out] = [join(directory, 'backup'), join(directory, 'data')];
    await writeBackup(
      file,
      (async function* () {
        yield* blocks;
      })(),
    );
    const replaces = decodeBackupHeader(blocks[0]!)!.cluster;
    const { clusterEpoch } = await restoreBackup({ file, out, replaces, actor: 'operator', clock });
    const { meta, rows } = await readCheckpoint(out);
    // The nonce is random, and a run must not depend on anything but its seed.
    return {
      clusterEpoch: { ...clusterEpoch, nonce: '0123456789abcdef' },
      install: createInstaller(meta, rows),
    };
  } finally {
    await rm(directory, { recursive: true });
  }
}

async function readCheckpoint(dataDir: string) {
  const storage = await openStorage(dataDir);
  try {
    const { meta, rows: slices } = (await (await storage.openLog()).checkpoints.load())!;
    const rows: CheckpointRow[] = [];
    for await (const slice of slices)
      for (const [key, value] of slice) rows.push([Uint8Array.from(key), Uint8Array.from(value)]);
    return { meta, rows };
  } finally {
    await storage.close();
  }
}

function createInstaller(
  meta: CheckpointMeta,
  rows: readonly CheckpointRow[],
): RestoredState['install'] {
  return async ({ log, checkpoints }, members) => {
    const configuration = { ...meta.snapshot.configuration, ...members };
    const snapshot = { ...meta.snapshot, configuration };
    const install = await checkpoints.beginInstall({ ...meta, snapshot });
    await install.add(rows);
    await install.finish();
    await install.switchTo();
    const hardState = { term: snapshot.term, votedFor: undefined, commitIndex: snapshot.index };
    await log.append({ runs: [], hardState });
    await log.reset(snapshot, checkpoints.directory);
  };
}
