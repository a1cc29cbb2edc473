/**
 * The Backup call: the blocks that the member gives, each when the caller has taken the one before. Bounds how many there
 * are at the same time, and how long one may stand still.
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
  // It holds what no list shows to anybody.
  const problem = needProblem('admin', partyOf(call), context.service);
  if (problem !== undefined) return problem;
  if (context.backups.underWay >= BACKUPS_AT_ONCE_MAX)
    return new RollcallError('OVERLOADED', 'this member gives out other backups now', {
      retryAfterMs: RETRY_AFTER_MS,
    });
  void give(context, call);
  return undefined;
}

/** Never rejects. */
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
    // The next block is read while one is on its way.
    let sent: Promise<void> | undefined;
    for await (const block of service.backup()) {
      await sent;
      if (call.isOver) return finish(new RollcallError('ABORTED', 'the caller went away'));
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

/** Resolves when the connection has it, or the call is over: it ends when nobody takes it for too long. */
function taken({ ports }: GrpcContext, call: Call, message: Buffer): Promise<void> {
  return new Promise((resolve) => {
    const stalled = new RollcallError('TIMEOUT', 'the caller read nothing for too long');
    const cancel = ports.after(BACKUP_STALL_MS, () => {
      call.emit('error', callStatus(stalled));
      // Its end reaches whoever does not read no more than the rest.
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
