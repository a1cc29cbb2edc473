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
import type { Clock } from '../../lib/environment.js';
import type { History } from '../../model/cluster-epoch.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import type { ConfiguredMember } from '../../model/raft-log.js';
import { type LivingOptions, refuseLiving } from './ensure-cluster-down.js';
import { inNewFolder, type NewFolder } from './new-data-dir.js';
import { drawMark, writeNextHistory } from './new-epoch.js';
import {
  firstIndexAfter,
  type Holding,
  nextGeneration,
  openSurvivor,
  type Reached,
  rankHoldings,
  replay,
  type Survivor,
} from './survivor.js';

export interface RecoverOptions extends LivingOptions {
  /** The surviving data directories. */
  readonly folders: readonly string[];
  /**
   * The new data directory. It must not exist, be empty, or be one of the surviving directories.
   */
  readonly out: string;
  /** If true, only report what recovery would do. */
  readonly isDryRun: boolean;
  /** The actor to record in the audit log. */
  readonly who: string;
  readonly clock: Pick<Clock, 'wallMs'>;
}

export type { Trust } from './ensure-cluster-down.js';
export type { Holding } from './survivor.js';

export interface Recovery {
  readonly holdings: readonly Holding[];
  /** The data directories that could not be read, with the reason. */
  readonly unreadable: readonly { readonly folder: string; readonly problem: string }[];
  readonly taken: Holding;
  /**
   * Voters that are still running. They are too few for a quorum, but their disks may have newer
   * data.
   */
  readonly answering: readonly ConfiguredMember[];
  readonly history: History;
  /**
   * The path to which the previous content of the new data directory was moved, if there was any.
   */
  readonly before?: string | undefined;
}

/**
 * Recovers a cluster from its surviving data directories. Rejects with EBUSY if a process is using
 * one of them, with QUORUM_AT_RISK if a majority of the voters is running, and with WRONG_CLUSTER
 * if they belong to different clusters or epochs, or the cluster was already recovered.
 */
export function recoverCluster(options: RecoverOptions): Promise<Recovery> {
  const { folders, out } = options;
  const isAmong = (path: string) => folders.some((folder) => isSamePlace(folder, path));
  const taken = isAmong(out)
    ? undefined
    : 'specify a new directory, or list this one among the surviving directories too';
  return inNewFolder(out, { folders, taken }, async (place) => {
    const survivors: Survivor[] = [];
    try {
      return await recover(options, place, survivors);
    } finally {
      for (const survivor of survivors) await survivor.close();
    }
  });
}

async function recover(
  options: RecoverOptions,
  { room, put }: NewFolder,
  survivors: Survivor[],
): Promise<Recovery> {
  const { isDryRun, who, clock } = options;
  const unreadable = await openAll(options, room, survivors);
  const holdings = survivors.map(({ holding }) => holding);
  const [best, state] = await furthest(survivors, unreadable);
  // Put the most advanced log last, so that its voter addresses take precedence.
  const inForce = rankHoldings(holdings)
    .reverse()
    .flatMap((holding) => holding.inForce);
  const answering = await refuseLiving({ ...best.holding, inForce }, options);
  if (!isDryRun) refuseAnswering(answering);
  const nowMs = clock.wallMs();
  const reached = Math.max(...holdings.map(({ last }) => last.index));
  const index = firstIndexAfter(reached, nowMs);
  const { lineage } = best.holding.history;
  const history = { lineage, generation: nextGeneration(holdings), mark: drawMark() };
  const recovery = { holdings, unreadable, taken: best.holding, answering, history };
  if (isDryRun) return recovery;
  const made = join(room, 'made');
  await writeNextHistory(made, best, state, { history, index, who, nowMs });
  return { ...recovery, before: await put(made, nowMs, best.holding.folder) };
}

function isSamePlace(one: string, other: string): boolean {
  return existsSync(one) && existsSync(other) && realpathSync(one) === realpathSync(other);
}

/**
 * Opens all surviving data directories and returns the unreadable ones. An unreadable directory
 * does not prevent using the others.
 */
async function openAll(
  { folders, out }: RecoverOptions,
  room: string,
  survivors: Survivor[],
): Promise<{ folder: string; problem: string }[]> {
  const unreadable: { folder: string; problem: string }[] = [];
  const known = new Set<string>();
  for (const folder of folders) {
    const path = await realpath(folder).catch(() => folder);
    if (known.has(path)) continue;
    known.add(path);
    if (existsSync(path) && !statSync(path).isDirectory())
      throw new RollcallError('INVALID_ARGUMENT', `${folder} is a file: specify the data directory`);
    try {
      const copy = join(room, String(known.size));
      survivors.push(await openSurvivor(folder, copy, isSamePlace(folder, out)));
    } catch (error) {
      if (!isRollcallError(error, 'CORRUPT')) throw error;
      unreadable.push({
        folder,
        problem: 'identity.json is corrupt, so the member it belongs to is unknown',
      });
    }
  }
  return unreadable;
}

/**
 * Returns the survivor with the most advanced log whose state can be rebuilt, along with that
 * state.
 */
async function furthest(
  survivors: readonly Survivor[],
  unreadable: { folder: string; problem: string }[],
): Promise<[Survivor, Reached]> {
  for (const holding of rankHoldings(survivors.map((each) => each.holding))) {
    const survivor = survivors.find((each) => each.holding === holding)!;
    const reached = await replay(survivor);
    if (typeof reached !== 'string') return [survivor, reached];
    unreadable.push({ folder: holding.folder, problem: reached });
  }
  const reasons = unreadable.map(({ folder, problem }) => `${folder}: ${problem}`);
  throw new RollcallError(
    'CORRUPT',
    ['none of these data directories contains an intact state', ...reasons].join('; '),
  );
}

/**
 * Throws if a voter is still running. It would stop permanently on learning of the new epoch, and
 * data that only it has would be lost needlessly.
 */
function refuseAnswering([first]: readonly ConfiguredMember[]): void {
  if (first === undefined) return;
  throw new RollcallError(
    'QUORUM_AT_RISK',
    `${first.name} is still running: stop it and specify its data directory too, because it may have newer data`,
  );
}
