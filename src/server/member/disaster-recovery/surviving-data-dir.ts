/**
 * Reads a data directory that survived the loss of a majority. It is read through a copy so that it
 * is never modified, and it stays locked so that no member can start on it.
 */
import { constants } from 'node:fs';
import { access } from 'node:fs/promises';
import { decodeCommand, peekEnvelope } from '../../../common/codec/command.js';
import { decodeConfiguration } from '../../../common/codec/log-batch.js';
import { copyDirectory } from '../../../common/lib/fs/atomic-write.js';
import { type ClusterEpoch, formatEpochToken } from '../../../common/model/cluster-epoch.js';
import { RollcallError } from '../../../common/model/errors.js';
import {
  asIndex,
  asRevision,
  type Index,
  type MemberId,
  type Term,
} from '../../../common/model/id-types.js';
import type { Configuration, LogBatch } from '../../../common/model/raft-log.js';
import { Tree } from '../../state/state-machine.js';
import { lockDirectory } from '../../storage/data-dir-lock.js';
import { isMemberDataFile, lockAndFinishSwap } from '../../storage/data-dir-swap.js';
import { type MemberStorage, type OpenedLog, openStorage } from '../../storage/open-storage.js';
import { readDataDirIdentity } from '../data-dir.js';
import { ensureSupportedVersion, readState } from '../replica/startup-recovery.js';
import { DEFAULT_TUNING } from '../tuning-parameters.js';

/** Summary of the identity and log in a surviving data directory. */
export interface DataDirSummary {
  readonly directory: string;
  readonly name: string;
  readonly memberId: MemberId;
  readonly clusterEpoch: ClusterEpoch;
  /** The later cluster epoch that superseded this member's, if it learned of one. */
  readonly endedBy: ClusterEpoch | undefined;
  /** The last log entry. Index 0 means that no entry is intact. */
  readonly last: { readonly index: Index; readonly term: Term };
  /** Timestamp of the last log entry, in milliseconds since the Unix epoch. */
  readonly time: number;
  /** The highest index that the member knew to be committed. */
  readonly commitIndex: Index;
  readonly configuration: Configuration;
  /**
   * The configurations that may be in effect: the last one known to be committed, and all later
   * ones.
   */
  readonly inForce: readonly Configuration[];
  /** Description of any damage to the data. If set, later entries may have been lost. */
  readonly damage: string | undefined;
}

/** The state after applying the last log entry. */
export interface ReplayedState {
  readonly tree: Tree;
  readonly time: number;
}

/**
 * Selects the files to copy. Checkpoints and logs that were set aside as damaged are large and not
 * needed.
 */
const isNeeded = (name: string): boolean => isMemberDataFile(name) && !name.startsWith('damaged-');

export type Survivor = Awaited<ReturnType<typeof openSurvivor>>;

/**
 * Opens a surviving data directory through a copy at `copyDir`. `isLocked` means that the caller
 * already holds its lock. Rejects with INVALID_ARGUMENT if it contains no member data, with EBUSY
 * if a process is using it, and with CORRUPT if its identity is unreadable.
 */
export async function openSurvivor(dir: string, copyDir: string, isLocked = false) {
  if (!isLocked) await lockAndFinishSwap(dir);
  const identity = await readDataDirIdentity(dir);
  if (identity?.clusterEpoch === undefined)
    throw new RollcallError(
      'INVALID_ARGUMENT',
      `${dir} does not contain the data of a cluster member`,
    );
  const unlock = isLocked ? async () => {} : await lockIfWritable(dir);
  let storage: MemberStorage | undefined;
  const close = async (): Promise<void> => {
    await storage?.close();
    await unlock();
  };
  try {
    await copyDirectory(dir, copyDir, isNeeded);
    storage = await openStorage(copyDir);
    const opened = await storage.openLog();
    ensureSupportedVersion(opened, DEFAULT_TUNING.maxSupportedVersion);
    const { name = dir, memberId, clusterEpoch, endedBy } = identity;
    const identityFields = { directory: dir, name, memberId, clusterEpoch, endedBy };
    const summary: DataDirSummary = { ...identityFields, ...describeLog(opened) };
    // The recovered member has no others from which it could learn the exposure.
    const exposure = identity.exposure === 'joining' ? 'unknown' : identity.exposure;
    return { summary, opened, exposure, close };
  } catch (error) {
    await close();
    throw error;
  }
}

/**
 * Replays the log and returns the resulting state, or an error message if it cannot be rebuilt.
 * Call only once per survivor.
 */
export async function replayLog({ opened, summary }: Survivor): Promise<ReplayedState | string> {
  const { checkpoints, recovered } = opened;
  const state = await readState(opened, DEFAULT_TUNING);
  const hasCompleteLog = recovered.base.index === 0;
  if (typeof state === 'string' && !hasCompleteLog) return state;
  if (typeof state === 'string') await checkpoints.setAside();
  const { tree, time } = typeof state === 'string' ? { tree: new Tree(), time: 0 } : state;
  for (const run of recovered.runs) applyRun(tree, run);
  return { tree, time: Math.max(time, summary.time) };
}

/**
 * Locks a data directory and returns the unlock function. A read-only file system needs no lock,
 * because no member can run on it.
 */
async function lockIfWritable(dir: string): Promise<() => Promise<void>> {
  const errorCode = await access(dir, constants.W_OK).catch((error) => error.code);
  if (errorCode === 'EROFS') return async () => {};
  const dirLock = await lockDirectory(dir);
  return () => dirLock.release();
}

function describeLog({ recovered, checkpoint, stateDamage }: OpenedLog) {
  const { runs, base, hardState, damage } = recovered;
  const run = runs.at(-1);
  const index = run === undefined ? base.index : run.first + run.count - 1;
  const changes = runs.filter(({ kind }) => kind === 'configuration');
  const isUncommitted = ({ first }: LogBatch): boolean => first > hardState.commitIndex;
  const configurations = [
    base.configuration,
    ...changes.map(({ bytes }) => decodeConfiguration(bytes)!),
  ];
  return {
    last: { index: asRevision(index), term: run?.term ?? base.term },
    time: run?.time ?? checkpoint?.time ?? 0,
    commitIndex: hardState.commitIndex,
    configuration: configurations.at(-1)!,
    inForce: configurations.slice(-1 - changes.filter(isUncommitted).length),
    damage: damage ?? stateDamage,
  };
}

/** Applies a log batch, skipping entries that the state already includes. */
function applyRun(tree: Tree, { kind, term, time, first, count, offsets, bytes }: LogBatch): void {
  for (let i = 0; i < count; i++) {
    const context = { revision: asRevision(first + i), term, time };
    if (context.revision <= tree.revision) continue;
    const entry = bytes.subarray(offsets[i], offsets[i + 1]);
    const command = kind === 'command' ? decodeCommand(entry) : undefined;
    if (kind === 'configuration') tree.reconfigure(decodeConfiguration(entry)!, context);
    else if (kind === 'noop') tree.advance(context.revision);
    else if (command === undefined) tree.applyUndecodable(context, peekEnvelope(entry));
    else tree.apply(command, context);
  }
}

/**
 * Log indexes reserved per second of wall-clock time. No cluster writes this many entries, so an
 * index derived from the clock always exceeds the old log.
 */
const INDEXES_PER_SECOND = 2 ** 20;

/**
 * Sorts the surviving data directories with the most advanced log first. Those from an earlier
 * cluster epoch, or without an intact entry, are omitted. Performs no I/O.
 */
export function rankByLogProgress(summaries: readonly DataDirSummary[]): DataDirSummary[] {
  const clusterIds = new Set(summaries.map(({ clusterEpoch }) => clusterEpoch.clusterId));
  if (clusterIds.size > 1)
    throw new RollcallError(
      'WRONG_CLUSTER',
      `these data directories belong to different clusters: ${summaries.map(describeDataDir).join(', ')}`,
    );
  const generation = Math.max(...summaries.map(({ clusterEpoch }) => clusterEpoch.generation));
  const latestEpochSummaries = summaries.filter(
    ({ clusterEpoch }) => clusterEpoch.generation === generation,
  );
  if (new Set(latestEpochSummaries.map(({ clusterEpoch }) => clusterEpoch.nonce)).size > 1)
    throw new RollcallError(
      'WRONG_CLUSTER',
      `the cluster was recovered twice, and these data directories come from both recoveries: ${latestEpochSummaries.map(describeDataDir).join(', ')}`,
    );
  return latestEpochSummaries
    .filter(({ last }) => last.index > 0)
    .sort((a, b) => b.last.term - a.last.term || b.last.index - a.last.index);
}

function describeDataDir({ directory, clusterEpoch }: DataDirSummary): string {
  return `${directory} (${formatEpochToken(clusterEpoch)})`;
}

/**
 * Returns a clock-derived index above every revision that the cluster has issued, so that revisions
 * never go backwards. `highestIndex` is the highest known index.
 */
export function firstIndexAfter(highestIndex: number, nowMs: number): Index {
  const clockDerivedIndex = Math.floor(nowMs / 1_000) * INDEXES_PER_SECOND;
  if (clockDerivedIndex > highestIndex) return asIndex(clockDerivedIndex);
  const earliestValidTime = new Date(
    Math.ceil((highestIndex + 1) / INDEXES_PER_SECOND) * 1_000,
  ).toISOString();
  throw new RollcallError(
    'INVALID_ARGUMENT',
    `this machine's clock is at ${new Date(nowMs).toISOString()}, so revisions would go backwards: ` +
      `correct the clock; the real time is after ${earliestValidTime}`,
  );
}

/**
 * Returns the generation (sequence number) for the new cluster epoch, higher than any that the
 * surviving data directories have recorded.
 */
export function nextGeneration(summaries: readonly DataDirSummary[]): number {
  const epochs = summaries.flatMap(({ clusterEpoch, endedBy }) => [
    clusterEpoch,
    endedBy ?? clusterEpoch,
  ]);
  return Math.max(...epochs.map(({ generation }) => generation)) + 1;
}
