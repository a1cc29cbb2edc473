/**
 * Streams a backup: the complete state at one revision, as the rows of a checkpoint, preceded by a
 * header that identifies the cluster and member. It includes every write that any member
 * acknowledged before the backup was requested.
 */
import { decodeCheckpointMeta, encodeBackupHeader } from '../../../common/codec/checkpoint.js';
import type { Time } from '../../../common/lib/environment.js';
import { sleep, withTimeout } from '../../../common/lib/time/timeout.js';
import { LOCAL_MEMBER_IDENTITY } from '../../../common/model/access.js';
import { isRollcallError, RollcallError } from '../../../common/model/errors.js';
import type { Revision } from '../../../common/model/id-types.js';
import type { CheckpointChunk } from '../../transport/transport.js';
import { BARRIER_READ } from '../clients/authz-precheck.js';
import { BACKUP_CHUNK_BYTES, BACKUP_PAUSE_MS, BACKUP_START_TIMEOUT_MS } from '../limits.js';
import type { Attachment, Delivery, MemberApi } from '../member-api.js';
import type { Checkpointer } from './checkpointer.js';

export interface BackupDeps {
  readonly service: Pick<MemberApi, 'attach' | 'status'>;
  readonly checkpointer: Pick<Checkpointer, 'waitForCheckpoint'>;
  readonly serve: (bytesMax: number) => AsyncIterable<CheckpointChunk>;
  readonly clock: Time;
}

/**
 * Number of retries for opening the checkpoint for a backup. They span three seconds, because a
 * member refuses to serve a checkpoint for up to two seconds while it waits to compare its state
 * with its peers.
 */
const SERVE_ATTEMPTS = 12;
const SERVE_RETRY_MS = 250;

/** Yields the blocks of a backup. Throws RollcallError on failure. */
export async function* streamBackupBlocks(deps: BackupDeps): AsyncGenerator<Uint8Array> {
  const { checkpointer, clock } = deps;
  const checkpointReady = readCommittedRevision(deps.service).then(async (revision) => {
    await checkpointer.waitForCheckpoint(revision);
    return true;
  });
  if ((await withTimeout(clock, BACKUP_START_TIMEOUT_MS, checkpointReady)) === undefined)
    throw new RollcallError('TIMEOUT', 'timed out waiting for this member to write a checkpoint');
  try {
    for await (const { meta, rows } of await openCheckpointWithRetry(deps)) {
      if (meta !== undefined) yield buildBackupHeader(deps, meta);
      yield rows;
      // Throttle the backup, so that most of the time is left for client requests.
      await sleep(clock, BACKUP_PAUSE_MS);
    }
  } catch (error) {
    if (isRollcallError(error)) throw error;
    // The state was replaced during the backup, or the member is shutting down.
    throw new RollcallError('UNAVAILABLE', "this member's state was closed during the backup", {
      cause: error,
    });
  }
}

/**
 * Opens the checkpoint, retrying while it is unavailable. After a start or an election, members
 * compare their states before serving checkpoints.
 */
async function openCheckpointWithRetry({
  serve,
  clock,
}: BackupDeps): Promise<AsyncIterable<CheckpointChunk>> {
  for (let attemptsLeft = SERVE_ATTEMPTS; ; attemptsLeft--) {
    try {
      return serve(BACKUP_CHUNK_BYTES);
    } catch (error) {
      if (attemptsLeft === 0 || !isRollcallError(error, 'UNAVAILABLE')) throw error;
      await sleep(clock, SERVE_RETRY_MS);
    }
  }
}

/**
 * Performs a linearizable read, and returns a locally applied revision that includes every write
 * committed before the call.
 */
function readCommittedRevision(service: Pick<MemberApi, 'attach'>): Promise<Revision> {
  let clientConnection: Attachment;
  return new Promise<Revision>((resolve, reject) => {
    const onDelivery = (delivery: Delivery): void => {
      if (delivery.type === 'queryResult') resolve(delivery.revision);
      if (delivery.type !== 'failure') return;
      const { code, message, outcome, retryAfterMs } = delivery;
      reject(new RollcallError(code, message, { outcome, retryAfterMs }));
    };
    const sink = {
      deliver: (batch: readonly Delivery[]) => batch.forEach(onDelivery),
      unsentBytes: () => 0,
    };
    clientConnection = service.attach(
      { identities: [LOCAL_MEMBER_IDENTITY], ordered: false },
      sink,
    );
    clientConnection.submit([BARRIER_READ]);
  }).finally(() => clientConnection.close('local'));
}

function buildBackupHeader({ service, clock }: BackupDeps, bytes: Uint8Array): Uint8Array {
  const { clusterEpoch, cluster, self } = service.status();
  const meta = decodeCheckpointMeta(bytes)!;
  return encodeBackupHeader({
    cluster,
    clusterEpoch,
    member: self.name,
    takenMs: Math.round(clock.wallMs()),
    meta,
  });
}
