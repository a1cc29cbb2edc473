/** Saves a backup to a file or to standard output, and displays progress. */
import { stat } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { CANCELLED, STATUS, toCallError } from '../../../client/core/call-status.js';
import { createSecurityProvider } from '../../../client/core/channel-security.js';
import { withOutcome } from '../../../client/core/errors.js';
import { GrpcConnection } from '../../../client/core/grpc-connection.js';
import { createSafeLogger } from '../../../client/core/log.js';
import { createTokenSource, TokenGuard, tokenHeaders } from '../../../client/core/token.js';
import { findTls } from '../../../client/find-endpoints.js';
import { LOAD_BALANCER_ATTEMPTS } from '../../../client/limits.js';
import { type BackupHeader, decodeBackupHeader } from '../../../common/codec/checkpoint.js';
import { describeSize } from '../../../common/format/units.js';
import { sleep } from '../../../common/lib/time/timeout.js';
import { isRollcallError, RollcallError } from '../../../common/model/errors.js';
import { services } from '../../../common/rpc/service-definitions.js';
import { encodeBackupFile, STDIO_PATH, writeBackup } from '../../../server/backup/backup-file.js';
import { getCommandDeps } from '../../command-deps.js';
import { EXIT, Exit, Failure, UsageError } from '../../errors.js';
import { onSignals, terminationSignals } from '../../exec/signals.js';
import { diagnoseEndpoints } from '../../hints/connection-failure.js';
import { OUTAGE_TIMEOUT_MS } from '../../outages.js';
import { note, printable, printLine, writeBytes } from '../../output.js';

const PROGRESS_INTERVAL_MS = 200;
const RETRY_INTERVAL_MS = 1_000;
/**
 * Paths that mean standard output. A backup to one of them is streamed rather than written by
 * atomic rename, and status messages go to standard error instead.
 */
const STDOUT_PATHS: readonly string[] = [STDIO_PATH, '/dev/stdout', '/dev/fd/1', '/proc/self/fd/1'];

export async function saveBackup(file: string, endpoints: readonly string[]): Promise<void> {
  const isStdout = STDOUT_PATHS.includes(file);
  if (isStdout && process.stdout.isTTY)
    throw new UsageError(
      'a backup is binary, and would garble the terminal',
      'specify a file, or redirect the output',
    );
  const interruptController = new AbortController();
  // Handle signals only if there is a partial file to remove. Otherwise use the default handling,
  // because a pipe that is not being read would block forever. Devices and pipes are written
  // directly; a path that does not exist yet becomes a file.
  const fileStat = await stat(file).catch(() => undefined);
  const hasNothingToRemove = isStdout || fileStat?.isFile() === false;
  const removeSignalHandlers = onSignals(hasNothingToRemove ? [] : terminationSignals(), () => {
    removeSignalHandlers();
    interruptController.abort();
  });
  const backupHeaders: BackupHeader[] = [];
  const { signal } = interruptController;
  const progress = new ProgressLine();
  const save = (): Promise<number> => {
    const blocks = captureHead(fetchBackup(endpoints, signal), backupHeaders);
    if (isStdout) return writeToStdout(blocks);
    return writeBackup(file, blocks, (bytesWritten) => progress.show(bytesWritten));
  };
  // Only a file can be started again: a pipe has passed its bytes on.
  const mayRestart = (): boolean => !hasNothingToRemove && backupHeaders.length > 0;
  try {
    const bytes = await restartAfterFailure(save, mayRestart, signal);
    progress.end();
    const { cluster, meta } = backupHeaders.at(-1)!;
    const summary = `${printable(cluster)} at revision ${meta.snapshot.index}, ${describeSize(bytes)}`;
    if (isStdout) note(`saved ${summary}`);
    else printLine(`saved ${summary}, to ${file}`);
  } catch (error) {
    progress.end();
    if (signal.aborted) throw new Exit(EXIT.interrupted);
    throw backupHeaders.length > 0
      ? toInterruptedError(error)
      : await toStartError(error, endpoints);
  } finally {
    removeSignalHandlers();
  }
}

/** Starts a backup again if its member fails, until the cluster has had the time to recover. */
async function restartAfterFailure(
  save: () => Promise<number>,
  mayRestart: () => boolean,
  signal: AbortSignal,
): Promise<number> {
  const { time } = getCommandDeps();
  for (let deadlineMs: number | undefined; ; await sleep(time, RETRY_INTERVAL_MS, signal)) {
    signal.throwIfAborted();
    try {
      return await save();
    } catch (error) {
      if (!isRollcallError(error) || !error.retryable || !mayRestart()) throw error;
      if (deadlineMs === undefined) note(printable(`starting the backup again: ${error.message}`));
      deadlineMs ??= time.nowMs() + OUTAGE_TIMEOUT_MS;
      if (time.nowMs() >= deadlineMs) throw error;
    }
  }
}

async function* captureHead(
  blocks: AsyncIterable<Uint8Array>,
  backupHeaders: BackupHeader[],
): AsyncGenerator<Uint8Array> {
  const previousCount = backupHeaders.length;
  for await (const block of blocks) {
    if (backupHeaders.length === previousCount) backupHeaders.push(decodeBackupHeader(block)!);
    yield block;
  }
}

async function writeToStdout(blocks: AsyncIterable<Uint8Array>): Promise<number> {
  let bytes = 0;
  for await (const part of encodeBackupFile(blocks)) {
    await writeBytes(part);
    bytes += part.length;
  }
  return bytes;
}

async function toStartError(error: unknown, endpoints: readonly string[]): Promise<unknown> {
  if (!isRollcallError(error, 'UNAVAILABLE')) return error;
  const fallbackError = new Exit(
    EXIT.noQuorum,
    error.message,
    'see `rollcall status`, then try again',
  );
  return (await diagnoseEndpoints(endpoints)) ?? fallbackError;
}

function toInterruptedError(error: unknown): unknown {
  if (!isRollcallError(error)) return error;
  const message = `the member stopped sending the backup: ${error.message}`;
  return new Failure(message, 'nothing was saved: run it again');
}

/**
 * A progress line on standard error, which is overwritten in place and shown only on a terminal.
 */
class ProgressLine {
  #shownAtMs = Number.NEGATIVE_INFINITY;

  show(bytes: number): void {
    const nowMs = performance.now();
    if (!process.stderr.isTTY || nowMs - this.#shownAtMs < PROGRESS_INTERVAL_MS) return;
    this.#shownAtMs = nowMs;
    process.stderr.write(`\r\x1b[K${describeSize(bytes)}`);
  }

  end(): void {
    if (this.#shownAtMs > 0) process.stderr.write('\r\x1b[K');
  }
}

/**
 * The connect timeout. Pings cannot detect a member that hangs or is down, because no
 * connection is ever established.
 */
const CONNECT_MS_MAX = 5_000;
/** Pings detect a member that stops responding after it has connected. */
const PING_INTERVAL_MS = 7_000;

/**
 * Streams the blocks of a backup from the first member that provides one, with backpressure. Throws
 * a RollcallError, which is ABORTED if `signal` aborts.
 */
export async function* fetchBackup(
  endpoints: readonly string[],
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  let lastError: unknown;
  for (const endpoint of listAttempts(endpoints)) {
    let bytes = 0;
    try {
      for await (const block of streamBlocks(endpoint, signal)) {
        bytes += block.length;
        yield block;
      }
      return;
    } catch (error) {
      if (signal.aborted) throw new RollcallError('ABORTED', 'interrupted');
      // These errors are specific to one member, so another may succeed.
      const canTryNextMember =
        isRollcallError(error) && (error.retryable || error.code === 'CORRUPT');
      if (bytes > 0 || !canTryNextMember) throw error;
      lastError = error;
    }
  }
  throw lastError;
}

/** Yields each endpoint. A sole one may be a load balancer, and is repeated while it fails quickly. */
function* listAttempts(endpoints: readonly string[]): Generator<string> {
  const dueMs = performance.now() + CONNECT_MS_MAX / 2;
  yield* endpoints;
  if (endpoints.length > 1) return;
  for (let i = 1; i < LOAD_BALANCER_ATTEMPTS && performance.now() < dueMs; i++) yield* endpoints;
}

async function* streamBlocks(endpoint: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const tls = findTls();
  const token = new TokenGuard(createTokenSource(undefined), { isEncrypted: tls !== undefined });
  const headers = tokenHeaders(token.getTokenFor(endpoint));
  const connection = new GrpcConnection({
    endpoint,
    tls: createSecurityProvider(tls, createSafeLogger(undefined))(endpoint),
    pingIntervalMs: PING_INTERVAL_MS,
  });
  const blocks = new Readable({ objectMode: true, highWaterMark: 2, read: () => call.resume() });
  let failure: RollcallError | undefined;
  const call = connection.call(services.Cluster.Backup, headers, {
    onMessage: ({ block }) => blocks.push(block) || call.pause(),
    onEnd: (status) => {
      if (status.code !== STATUS.ok)
        failure = withOutcome(toCallError(status, endpoint), 'not-applied');
      blocks.push(null);
    },
  });
  call.send({});
  call.halfClose();
  const cancel = (): void => call.end(CANCELLED);
  signal.addEventListener('abort', cancel, { once: true });
  const connectTimer = setTimeout(() => {
    if (!connection.isConnected)
      call.end({ code: STATUS.unavailable, details: 'connection timed out' });
  }, CONNECT_MS_MAX);
  try {
    yield* blocks;
    if (failure !== undefined) throw failure;
  } finally {
    clearTimeout(connectTimer);
    signal.removeEventListener('abort', cancel);
    cancel();
    connection.close();
  }
}
