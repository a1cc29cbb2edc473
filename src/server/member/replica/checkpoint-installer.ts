/**
 * Fetches a checkpoint from the leader and installs it. The transfer has no time limit while rows
 * arrive, and resumes after its last row if it is interrupted.
 */

import { decodeCheckpointMeta, decodeRows } from '../../../common/codec/checkpoint.js';
import { exponentialDelayMs } from '../../../common/lib/backoff.js';
import type { Time } from '../../../common/lib/environment.js';
import { sleep, withTimeout } from '../../../common/lib/time/timeout.js';
import { newerVersionError } from '../../../common/model/cluster-version.js';
import { RollcallError } from '../../../common/model/errors.js';
import type { MemberId } from '../../../common/model/id-types.js';
import { CHECKPOINT_HELD_MS } from '../../../common/model/limits.js';
import type { CheckpointMeta } from '../../../common/model/raft-log.js';
import type { SnapshotInstallRequest } from '../../raft/raft.js';
import type { Tree } from '../../state/state-machine.js';
import type { CheckpointInstall, CheckpointStore } from '../../storage/checkpoint-store.js';
import type { LogStore } from '../../storage/wal.js';
import { PEER_CHUNK_BYTES, PEER_FRAME_BYTES_MAX } from '../../transport/limits.js';
import { asUint8Array } from '../../transport/link/frame.js';
import type { CheckpointChunk, Transport } from '../../transport/transport.js';
import type { Tuning } from '../tuning-parameters.js';
import type { Checkpointer } from './checkpointer.js';
import { LoadingTree } from './startup-recovery.js';

export interface InstallerOptions {
  readonly store: CheckpointStore;
  readonly log: LogStore;
  readonly transport: Transport;
  readonly tuning: Tuning;
  readonly checkpointer: Checkpointer;
  readonly clock: Time;
}

export interface InstalledCheckpoint {
  readonly meta: CheckpointMeta;
  readonly tree: Tree;
}

/**
 * The timeout for a chunk of a checkpoint transfer. It grows with each timeout, because the first
 * chunk also needs a connection, which takes six round trips.
 */
const CHUNK_TIMEOUT = { baseMs: 3_000, maxMs: 10_000 };
/** The interval at which an interrupted transfer checks whether the link to its source is back. */
const LINK_POLL_MS = 250;
/** Maximum number of fragments of one batch of rows. */
const FRAGMENTS_MAX = PEER_FRAME_BYTES_MAX / PEER_CHUNK_BYTES;
/** Maximum number of consecutive retries of a transfer that make no progress. */
const RESUMES_MAX = 5;

/**
 * Installs a checkpoint from another member (Raft's snapshot installation) when this member has
 * fallen behind the leader's log. The rows are written to a fresh directory, synced and verified
 * against the digest. Only then is the log reset and the current checkpoint switched, so a crash
 * leaves either the old state or the new one.
 */
export class CheckpointInstaller {
  readonly #options: InstallerOptions;
  #transfer: CheckpointTransfer | undefined;
  /** The timeouts since the last installed checkpoint. */
  #timeoutCount = 0;

  constructor(options: InstallerOptions) {
    this.#options = options;
  }

  /** Bytes received in the current or most recent transfer, or 0 if there was none. */
  get receivedBytes(): number {
    return this.#transfer?.receivedBytes ?? 0;
  }

  /**
   * Fetches and installs a checkpoint. Rejects with a RollcallError if the fetch fails, and with
   * any other error if the local disk fails. An interrupted transfer waits for its source only while
   * `isSourceNeeded` returns true.
   */
  async install(
    installRequest: SnapshotInstallRequest,
    isSourceNeeded: () => boolean,
  ): Promise<InstalledCheckpoint> {
    const transfer = new CheckpointTransfer(this.#options, this.#timeoutCount);
    this.#transfer = transfer;
    this.#timeoutCount = 0;
    try {
      return await this.#activate(await transfer.run(installRequest, isSourceNeeded));
    } catch (error) {
      this.#timeoutCount = transfer.timeoutCount;
      await transfer.abort();
      throw error;
    }
  }

  async #activate({ install, meta, tree }: FetchedCheckpoint): Promise<InstalledCheckpoint> {
    const { log, checkpointer } = this.#options;
    await checkpointer.suspend();
    await log.reset(meta.snapshot, install.name);
    await install.switchTo();
    return { meta, tree };
  }
}

/** A checkpoint that has been fetched and verified but not activated yet. */
interface FetchedCheckpoint extends InstalledCheckpoint {
  readonly install: CheckpointInstall;
}

/** One checkpoint transfer, which resumes after interruptions. */
class CheckpointTransfer {
  receivedBytes = 0;
  timeoutCount: number;
  readonly #options: InstallerOptions;
  #meta: CheckpointMeta | undefined;
  #install: CheckpointInstall | undefined;
  #lastKey: Uint8Array | undefined;
  /** The fragments received so far of the current batch of rows. */
  #fragments: Uint8Array[] = [];

  constructor(options: InstallerOptions, timeoutCount: number) {
    this.#options = options;
    this.timeoutCount = timeoutCount;
  }

  async run(
    installRequest: SnapshotInstallRequest,
    isSourceNeeded: () => boolean,
  ): Promise<FetchedCheckpoint> {
    for (let resumeCount = 0; ; resumeCount++) {
      const startKey = this.#lastKey;
      try {
        await this.#fetch(installRequest);
        return await this.#verify();
      } catch (error) {
        if (this.#lastKey !== startKey) resumeCount = 0;
        const shouldGiveUp = resumeCount >= RESUMES_MAX || this.#lastKey === undefined;
        if (shouldGiveUp || !(error instanceof RollcallError) || !error.retryable) throw error;
        if (!(await this.#waitForLink(installRequest.from, isSourceNeeded))) throw error;
      }
    }
  }

  /**
   * Waits out a network outage for as long as the source retains the checkpoint, so that the rows
   * received so far are not fetched again. Returns whether the transfer should resume.
   */
  async #waitForLink(source: MemberId, isSourceNeeded: () => boolean): Promise<boolean> {
    const { transport, clock } = this.#options;
    for (let waitedMs = 0; transport.isConnected?.(source) === false; waitedMs += LINK_POLL_MS) {
      if (waitedMs >= CHECKPOINT_HELD_MS || !isSourceNeeded()) return false;
      await sleep(clock, LINK_POLL_MS);
    }
    return true;
  }

  async abort(): Promise<void> {
    await this.#install?.abort();
  }

  async #fetch(installRequest: SnapshotInstallRequest): Promise<void> {
    const { index, term } = this.#meta?.snapshot ?? installRequest.snapshot;
    const request = { index, term, afterKey: this.#lastKey };
    const chunks = this.#options.transport.fetchCheckpoint(installRequest.from, request);
    this.#fragments = [];
    const iterator = chunks[Symbol.asyncIterator]();
    try {
      for (;;) {
        const nextChunk = await this.#next(iterator);
        if (nextChunk.done === true) return;
        await this.#add(nextChunk.value);
      }
    } finally {
      // Close the chunk stream without awaiting it, because on a dead connection the promise may
      // never settle.
      iterator.return?.().catch(() => {});
    }
  }

  /**
   * Reads the next chunk with a timeout, so that an unresponsive source cannot block this member
   * forever.
   */
  async #next(chunks: AsyncIterator<CheckpointChunk>): Promise<IteratorResult<CheckpointChunk>> {
    const timeoutMs = exponentialDelayMs(CHUNK_TIMEOUT, this.timeoutCount);
    const nextChunk = await withTimeout(this.#options.clock, timeoutMs, chunks.next());
    if (nextChunk !== undefined) return nextChunk;
    this.timeoutCount++;
    throw new RollcallError('TIMEOUT', 'timed out waiting for the next checkpoint chunk');
  }

  async #add(chunk: CheckpointChunk): Promise<void> {
    if (chunk.meta !== undefined) await this.#begin(chunk.meta);
    this.receivedBytes += chunk.rows.length;
    this.#fragments.push(chunk.rows);
    if (chunk.partial && this.#fragments.length < FRAGMENTS_MAX) return;
    const rows = decodeRows(asUint8Array(Buffer.concat(this.#fragments.splice(0))));
    if (rows === undefined || this.#install === undefined)
      throw new RollcallError('CORRUPT', 'a checkpoint chunk cannot be decoded');
    await this.#install.add(rows);
    this.#lastKey = rows.at(-1)?.[0] ?? this.#lastKey;
  }

  async #begin(bytes: Uint8Array): Promise<void> {
    const meta = decodeCheckpointMeta(bytes);
    if (meta === undefined)
      throw new RollcallError('CORRUPT', 'the checkpoint metadata cannot be decoded');
    const [needed, known] = [meta.formatVersion, this.#options.tuning.maxSupportedVersion];
    if (needed > known) throw newerVersionError("the other members' state", { needed, known });
    this.#meta = meta;
    this.#install = await this.#options.store.beginInstall(meta);
  }

  /**
   * Reads the stored rows back, builds the tree from them, and checks its digest against the
   * checkpoint metadata.
   */
  async #verify(): Promise<FetchedCheckpoint> {
    if (this.#install === undefined || this.#meta === undefined)
      throw new RollcallError('CORRUPT', 'the checkpoint arrived without its metadata');
    const { snapshot } = this.#meta;
    const treeLoader = new LoadingTree(snapshot.index, this.#options.tuning);
    const isVerified = await this.#install.finish(treeLoader);
    if (!isVerified || treeLoader.tree === undefined)
      throw new RollcallError('CORRUPT', 'the fetched state does not match its digest');
    return { install: this.#install, meta: this.#meta, tree: treeLoader.tree };
  }
}
