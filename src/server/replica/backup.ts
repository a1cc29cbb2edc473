/**
 * Streams a backup: the complete state at one revision, as the rows of a checkpoint, preceded by a
 * header that identifies the cluster and member. It includes every write that any member
 * acknowledged before the backup was requested.
 */
import { decodeCheckpointMeta, encodeBackupHead } from '../../codec/checkpoint.js';
import type { Time } from '../../lib/environment.js';
import { pause, within } from '../../lib/time/timeout.js';
import { MEMBER_ITSELF } from '../../model/access.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import type { Revision } from '../../model/ids.js';
import { BACKUP_BEGINS_MS_MAX, BACKUP_PAUSE_MS, BACKUP_PIECE_BYTES } from '../../model/limits.js';
import type { CheckpointChunk, CheckpointRequest } from '../../transport/transport.js';
import { CERTAIN_READ } from '../clients/authz-precheck.js';
import type { Attachment, Delivery, Service } from '../service.js';
import type { Checkpointer } from './checkpointer.js';

export interface BackupPorts {
  readonly service: Pick<Service, 'attach' | 'status'>;
  readonly checkpointer: Pick<Checkpointer, 'reach' | 'latest'>;
  readonly serve: (request: CheckpointRequest, bytesMax: number) => AsyncIterable<CheckpointChunk>;
  readonly clock: Time;
}

/**
 * Retries span three seconds, because a state that cannot be compared with any peer is trusted
 * after two.
 */
const VOUCH_ATTEMPTS = 12;
const VOUCH_PAUSE_MS = 250;

/** Yields the blocks of a backup. Throws RollcallError on failure. */
export async function* backupBlocks(ports: BackupPorts): AsyncGenerator<Uint8Array> {
  const { checkpointer, clock } = ports;
  const reached = confirmed(ports.service).then(async (revision) => {
    await checkpointer.reach(revision);
    return true;
  });
  if ((await within(clock, BACKUP_BEGINS_MS_MAX, reached)) === undefined)
    throw new RollcallError('TIMEOUT', 'timed out waiting for this member to write a checkpoint');
  const { index, term } = checkpointer.latest;
  try {
    const request = { index, term, afterKey: undefined };
    for await (const { meta, rows } of await vouchedFor(ports, request)) {
      if (meta !== undefined) yield headOf(ports, meta);
      yield rows;
      // Throttle the backup, so that most of the time is left for client requests.
      await pause(clock, BACKUP_PAUSE_MS);
    }
  } catch (error) {
    if (isRollcallError(error)) throw error;
    // The state was replaced during the backup, or the member is shutting down.
    throw new RollcallError('UNAVAILABLE', "this member's state was closed during the backup", { cause: error });
  }
}

/**
 * Opens the checkpoint, retrying while it is unavailable. After a start or an election, members
 * compare their states before serving checkpoints.
 */
async function vouchedFor(
  { serve, clock }: BackupPorts,
  request: CheckpointRequest,
): Promise<AsyncIterable<CheckpointChunk>> {
  for (let left = VOUCH_ATTEMPTS; ; left--) {
    try {
      return serve(request, BACKUP_PIECE_BYTES);
    } catch (error) {
      if (left === 0 || !isRollcallError(error, 'UNAVAILABLE')) throw error;
      await pause(clock, VOUCH_PAUSE_MS);
    }
  }
}

/**
 * Performs a linearizable read, and returns a locally applied revision that includes every write
 * committed before the call.
 */
function confirmed(service: Pick<Service, 'attach'>): Promise<Revision> {
  let attachment: Attachment;
  return new Promise<Revision>((resolve, reject) => {
    const answered = (delivery: Delivery): void => {
      if (delivery.type === 'answer') resolve(delivery.revision);
      if (delivery.type !== 'failure') return;
      const { code, message, outcome, retryAfterMs } = delivery;
      reject(new RollcallError(code, message, { outcome, retryAfterMs }));
    };
    const sink = {
      deliver: (batch: readonly Delivery[]) => batch.forEach(answered),
      unsentBytes: () => 0,
    };
    attachment = service.attach({ identities: [MEMBER_ITSELF], ordered: false }, sink);
    attachment.submit([CERTAIN_READ]);
  }).finally(() => attachment.close('local'));
}

function headOf({ service, clock }: BackupPorts, bytes: Uint8Array): Uint8Array {
  const { history, cluster, self } = service.status();
  const meta = decodeCheckpointMeta(bytes)!;
  return encodeBackupHead({
    cluster,
    history,
    member: self.name,
    takenMs: Math.round(clock.wallMs()),
    meta,
  });
}
