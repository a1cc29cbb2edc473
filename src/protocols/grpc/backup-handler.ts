/**
 * The Backup RPC. It streams the member's backup blocks, each after the client has accepted the
 * previous one (backpressure). It limits the number of concurrent backups and how long one may
 * stall.
 */

import type * as wire from '../../common/gen/index.js';
import { isRollcallError, RollcallError } from '../../common/model/errors.js';
import { codec } from '../../common/rpc/service-definitions.js';
import { checkPermission } from '../api/member-operations.js';
import { toCallStatus } from '../grpc-common/error-status.js';
import { getPrincipal } from '../grpc-common/principal.js';
import type { ServerCall } from '../grpc-common/server-call.js';
import type { GrpcContext, LongCall } from './adapter-context.js';
import { BACKUP_STALL_MS, BACKUPS_AT_ONCE_MAX } from './limits.js';

type Call = ServerCall<wire.BackupRequest, Buffer>;

const METHOD_NAME = 'Cluster/Backup';
const RETRY_AFTER_MS = 5_000;

export function backup(context: GrpcContext, call: Call): RollcallError | undefined {
  // Requires admin, because a backup contains data that no listing exposes.
  const denial = checkPermission('admin', getPrincipal(call), context.service);
  if (denial !== undefined) return denial;
  if (context.backups.inProgress >= BACKUPS_AT_ONCE_MAX)
    return new RollcallError('OVERLOADED', 'too many backups are in progress on this member', {
      retryAfterMs: RETRY_AFTER_MS,
    });
  void streamBackup(context, call);
  return undefined;
}

/** Streams the backup to the client. Never rejects. */
async function streamBackup(context: GrpcContext, call: Call): Promise<void> {
  const { service, metrics, deps, longCalls, backups, onFault } = context;
  const startedMs = deps.nowMs();
  const finish = (error?: RollcallError): void => {
    metrics.request(METHOD_NAME, error?.code ?? 'OK', (deps.nowMs() - startedMs) / 1000);
    if (error === undefined) call.end();
    else call.emit('error', toCallStatus(error));
  };
  const longCall: LongCall = { fail: (error) => call.emit('error', toCallStatus(error)) };
  longCalls.add(longCall);
  backups.inProgress++;
  try {
    // Read the next block while the previous one is being sent.
    let pendingWrite: Promise<void> | undefined;
    for await (const block of service.backup()) {
      await pendingWrite;
      if (call.isOver) return finish(new RollcallError('ABORTED', 'the client disconnected'));
      pendingWrite = writeBlock(
        context,
        call,
        codec('BackupResponse').encode({ block: Buffer.from(block) }),
      );
    }
    await pendingWrite;
    finish();
  } catch (error) {
    finish(isRollcallError(error) ? error : onFault(error));
  } finally {
    backups.inProgress--;
    longCalls.delete(longCall);
  }
}

/**
 * Writes one block. Resolves when the connection has accepted it or the call has closed. Fails the
 * call if the client reads nothing for too long.
 */
function writeBlock({ deps }: GrpcContext, call: Call, message: Buffer): Promise<void> {
  return new Promise((resolve) => {
    const stallError = new RollcallError(
      'TIMEOUT',
      'the client stopped reading the backup for too long',
    );
    const cancel = deps.after(BACKUP_STALL_MS, () => {
      call.emit('error', toCallStatus(stallError));
      // Do not wait for the call to close: a client that is not reading does not receive the error
      // status either.
      done();
    });
    const done = (): void => {
      cancel();
      call.off('close', done);
      resolve();
    };
    call.once('close', done);
    call.write(message, done);
  });
}
