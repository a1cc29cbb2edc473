/**
 * Disaster recovery after a majority of the disks is lost. The surviving data directory with the
 * most advanced log becomes the only member of a new cluster epoch. Recovery is rejected while the
 * cluster may still be alive.
 *
 * Invariant: the surviving data is never modified, and the new directory is created atomically. It
 * may be one of the surviving directories, whose data then moves to a subdirectory, because a mount
 * point cannot be renamed.
 */
import { existsSync, realpathSync, statSync } from 'node:fs';
import { realpath } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../../common/lib/environment.js';
import type { ClusterEpoch } from '../../../common/model/cluster-epoch.js';
import { isRollcallError, RollcallError } from '../../../common/model/errors.js';
import type { ConfiguredMember } from '../../../common/model/raft-log.js';
import { type ClusterDownCheckOptions, ensureClusterDown } from './ensure-cluster-down.js';
import { type NewDataDir, withNewDataDir } from './new-data-dir.js';
import { generateEpochNonce, writeRecoveredDataDir } from './new-epoch.js';
import {
  type DataDirSummary,
  firstIndexAfter,
  nextGeneration,
  openSurvivor,
  type ReplayedState,
  rankByLogProgress,
  replayLog,
  type Survivor,
} from './surviving-data-dir.js';

export interface RecoverOptions extends ClusterDownCheckOptions {
  /** The surviving data directories. */
  readonly dataDirs: readonly string[];
  /**
   * The new data directory. It must not exist, be empty, or be one of the surviving directories.
   */
  readonly out: string;
  /** If true, only report what recovery would do. */
  readonly isDryRun: boolean;
  /** The actor to record in the audit log. */
  readonly actor: string;
  readonly clock: Pick<Clock, 'wallMs'>;
}

export type { PeerAuthConfig } from './ensure-cluster-down.js';
export type { DataDirSummary } from './surviving-data-dir.js';

export interface Recovery {
  readonly summaries: readonly DataDirSummary[];
  /** The data directories that could not be read, with the reason. */
  readonly unreadable: readonly { readonly directory: string; readonly error: string }[];
  readonly selected: DataDirSummary;
  /**
   * Voters that are still running. They are too few for a quorum, but their disks may have newer
   * data.
   */
  readonly responding: readonly ConfiguredMember[];
  readonly clusterEpoch: ClusterEpoch;
  /** The paths of the services that have no primary until an operator promotes one. */
  readonly promotedServices: readonly string[];
  /**
   * The path to which the previous content of the new data directory was moved, if there was any.
   */
  readonly before?: string | undefined;
}

/**
 * Recovers a cluster from its surviving data directories. Rejects with EBUSY if a process is using
 * one of them, with QUORUM_AT_RISK if one of the voters is running, and with WRONG_CLUSTER
 * if they belong to different clusters or epochs, or the cluster was already recovered.
 */
export function recoverCluster(options: RecoverOptions): Promise<Recovery> {
  const { dataDirs, out } = options;
  const isSurvivingDir = (path: string) =>
    dataDirs.some((directory) => isSameDirectory(directory, path));
  const existingDataHint = isSurvivingDir(out)
    ? undefined
    : 'specify a new directory, or list this one among the surviving directories too';
  return withNewDataDir(out, { protectedDirs: dataDirs, existingDataHint }, async (dataDir) => {
    const survivors: Survivor[] = [];
    try {
      return await recover(options, dataDir, survivors);
    } finally {
      for (const survivor of survivors) await survivor.close();
    }
  });
}

async function recover(
  options: RecoverOptions,
  { scratchDir, commit }: NewDataDir,
  survivors: Survivor[],
): Promise<Recovery> {
  const { isDryRun, actor, clock } = options;
  const unreadable = await openSurvivors(options, scratchDir, survivors);
  const summaries = survivors.map(({ summary }) => summary);
  const [selectedSurvivor, state] = await replayFurthest(survivors, unreadable);
  // Put the most advanced log last, so that its voter addresses take precedence.
  const inForce = rankByLogProgress(summaries)
    .reverse()
    .flatMap((dirSummary) => dirSummary.inForce);
  const responding = await ensureClusterDown({ ...selectedSurvivor.summary, inForce }, options);
  if (!isDryRun) ensureNoLiveVoters(responding);
  const nowMs = clock.wallMs();
  const highestIndex = Math.max(...summaries.map(({ last }) => last.index));
  const index = firstIndexAfter(highestIndex, nowMs);
  const { clusterId } = selectedSurvivor.summary.clusterEpoch;
  const clusterEpoch = {
    clusterId,
    generation: nextGeneration(summaries),
    nonce: generateEpochNonce(),
  };
  const recovery = {
    summaries,
    unreadable,
    selected: selectedSurvivor.summary,
    responding,
    clusterEpoch,
    promotedServices: state.tree.listPrimaryRecords(),
  };
  if (isDryRun) return recovery;
  const stagedDir = join(scratchDir, 'staged');
  await writeRecoveredDataDir(stagedDir, selectedSurvivor, state, {
    clusterEpoch,
    index,
    actor,
    nowMs,
  });
  return {
    ...recovery,
    before: await commit(stagedDir, nowMs, selectedSurvivor.summary.directory),
  };
}

function isSameDirectory(pathA: string, pathB: string): boolean {
  return existsSync(pathA) && existsSync(pathB) && realpathSync(pathA) === realpathSync(pathB);
}

/**
 * Opens all surviving data directories and returns the unreadable ones. An unreadable directory
 * does not prevent using the others.
 */
async function openSurvivors(
  { dataDirs, out }: RecoverOptions,
  scratchDir: string,
  survivors: Survivor[],
): Promise<{ directory: string; error: string }[]> {
  const unreadable: { directory: string; error: string }[] = [];
  const seenPaths = new Set<string>();
  for (const dir of dataDirs) {
    const path = await realpath(dir).catch(() => dir);
    if (seenPaths.has(path)) continue;
    seenPaths.add(path);
    if (existsSync(path) && !statSync(path).isDirectory())
      throw new RollcallError('INVALID_ARGUMENT', `${dir} is a file: specify the data directory`);
    try {
      const copyDir = join(scratchDir, String(seenPaths.size));
      survivors.push(await openSurvivor(dir, copyDir, isSameDirectory(dir, out)));
    } catch (error) {
      if (!isRollcallError(error, 'CORRUPT')) throw error;
      unreadable.push({
        directory: dir,
        error: 'identity.json is corrupt, so the member it belongs to is unknown',
      });
    }
  }
  return unreadable;
}

/**
 * Returns the survivor with the most advanced log whose state can be rebuilt, along with that
 * state.
 */
async function replayFurthest(
  survivors: readonly Survivor[],
  unreadable: { directory: string; error: string }[],
): Promise<[Survivor, ReplayedState]> {
  for (const summary of rankByLogProgress(survivors.map((candidate) => candidate.summary))) {
    const survivor = survivors.find((candidate) => candidate.summary === summary)!;
    const replayResult = await replayLog(survivor);
    if (typeof replayResult !== 'string') return [survivor, replayResult];
    unreadable.push({ directory: summary.directory, error: replayResult });
  }
  const reasons = unreadable.map(({ directory, error }) => `${directory}: ${error}`);
  throw new RollcallError(
    'CORRUPT',
    ['none of these data directories contains an intact state', ...reasons].join('; '),
  );
}

/**
 * Throws if a voter is still running. It would stop permanently on learning of the new epoch, and
 * data that only it has would be lost needlessly.
 */
function ensureNoLiveVoters([liveVoter]: readonly ConfiguredMember[]): void {
  if (liveVoter === undefined) return;
  throw new RollcallError(
    'QUORUM_AT_RISK',
    `${liveVoter.name} is still running: stop it and specify its data directory too, because it may have newer data`,
  );
}
