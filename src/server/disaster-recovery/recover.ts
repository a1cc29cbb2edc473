/**
 * The way out when a majority of the disks is lost: of the folders that survive, the one whose log goes furthest
 * becomes the only member of the cluster's next history. It refuses while the cluster may be alive.
 *
 * Invariant: no surviving folder changes, and the new one is there as a whole or not at all. It may take the place of a
 * surviving one, whose data stay in a folder of it: a disk that is mounted there cannot be moved away.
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
  /** Data directories that survive. */
  readonly folders: readonly string[];
  /** The new one: not there yet, or empty, or one of those that survive. */
  readonly out: string;
  /** Only say what would come of it. */
  readonly isDryRun: boolean;
  /** For the audit. */
  readonly who: string;
  readonly clock: Pick<Clock, 'wallMs'>;
}

export type { Trust } from './ensure-cluster-down.js';
export type { Holding } from './survivor.js';

export interface Recovery {
  readonly holdings: readonly Holding[];
  /** Folders of which nothing could be read, and why. */
  readonly unreadable: readonly { readonly folder: string; readonly problem: string }[];
  readonly taken: Holding;
  /** Voters that answer: too few to decide anything, but their disks may hold more. */
  readonly answering: readonly ConfiguredMember[];
  readonly history: History;
  /** Where the data are now that were in the new folder before. */
  readonly before?: string | undefined;
}

/**
 * Rejects with EBUSY while a process uses a folder, with QUORUM_AT_RISK while a majority of the voters answers, with
 * WRONG_CLUSTER for folders of different histories, or when the cluster was recovered already.
 */
export function recoverCluster(options: RecoverOptions): Promise<Recovery> {
  const { folders, out } = options;
  const isAmong = (path: string) => folders.some((folder) => isSamePlace(folder, path));
  const taken = isAmong(out)
    ? undefined
    : 'name a new folder, or this one too among those that survive';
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
  // The latest last: it knows best where they are.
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

/** One that is damaged beyond reading does not keep the others from being used. */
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
      throw new RollcallError('INVALID_ARGUMENT', `${folder} is a file: name the data folder`);
    try {
      const copy = join(room, String(known.size));
      survivors.push(await openSurvivor(folder, copy, isSamePlace(folder, out)));
    } catch (error) {
      if (!isRollcallError(error, 'CORRUPT')) throw error;
      unreadable.push({
        folder,
        problem: 'identity.json is damaged, so nobody knows whose it is',
      });
    }
  }
  return unreadable;
}

/** The first of them whose state can be had. */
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
    ['none of these folders holds an undamaged state', ...reasons].join('; '),
  );
}

/** What only it holds would be lost for nothing: it stops for good once it hears of the next history. */
function refuseAnswering([first]: readonly ConfiguredMember[]): void {
  if (first === undefined) return;
  throw new RollcallError(
    'QUORUM_AT_RISK',
    `${first.name} answers: stop it and name its folder too, it may hold more`,
  );
}
