/**
 * The Backup RPC. It streams the member's backup blocks, each after the client has accepted the
 * previous one (backpressure). It limits the number of concurrent backups and how long one may
 * stall.
 */
import { needProblem } from '../../api/member.js';
import type * as wire from '../../gen/index.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import { BACKUP_STALL_MS, BACKUPS_AT_ONCE_MAX } from '../../model/limits.js';
import { codec } from '../../rpc/definitions.js';
import type { GrpcContext, LongCall } from './context.js';
import { partyOf } from './principal.js';
import { callStatus } from './status.js';
import type { ServerCall } from './wire/call.js';

type Call = ServerCall<wire.BackupRequest, Buffer>;

const NAME = 'Cluster/Backup';
const RETRY_AFTER_MS = 5_000;

export function backup(context: GrpcContext, call: Call): RollcallError | undefined {
  // Requires admin, because a backup contains data that no listing exposes.
  const problem = needProblem('admin', partyOf(call), context.service);
  if (problem !== undefined) return problem;
  if (context.backups.underWay >= BACKUPS_AT_ONCE_MAX)
    return new RollcallError('OVERLOADED', 'too many backups are in progress on this member', {
      retryAfterMs: RETRY_AFTER_MS,
    });
  void give(context, call);
  return undefined;
}

/** Streams the backup to the client. Never rejects. */
async function give(context: GrpcContext, call: Call): Promise<void> {
  const { service, metrics, ports, longCalls, backups, fault } = context;
  const startedMs = ports.nowMs();
  const finish = (error?: RollcallError): void => {
    metrics.request(NAME, error?.code ?? 'OK', (ports.nowMs() - startedMs) / 1000);
    if (error === undefined) call.end();
    else call.emit('error', callStatus(error));
  };
  const longCall: LongCall = { fail: (error) => call.emit('error', callStatus(error)) };
  longCalls.add(longCall);
  backups.underWay++;
  try {
    // Read the next block while the previous one is being sent.
    let sent: Promise<void> | undefined;
    for await (const block of service.backup()) {
      await sent;
      if (call.isOver) return finish(new RollcallError('ABORTED', 'the client disconnected'));
      sent = taken(context, call, codec('BackupResponse').encode({ block: Buffer.from(block) }));
    }
    await sent;
    finish();
  } catch (error) {
    finish(isRollcallError(error) ? error : fault(error));
  } finally {
    backups.underWay--;
    longCalls.delete(longCall);
  }
}

/**
 * Writes one block. Resolves when the connection has accepted it or the call has closed. Fails the
 * call if the client reads nothing for too long.
 */
function taken({ ports }: GrpcContext, call: Call, message: Buffer): Promise<void> {
  return new Promise((resolve) => {
    const stalled = new RollcallError('TIMEOUT', 'the client stopped reading the backup for too long');
    const cancel = ports.after(BACKUP_STALL_MS, () => {
      call.emit('error', callStatus(stalled));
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
