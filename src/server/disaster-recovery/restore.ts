/**
 * A backup becomes the data directory of a cluster of one. It is another cluster than the one that was saved, unless its
 * operator says that it takes that one's place: then clients go on in it, and members of before end for good.
 *
 * Invariant: no revision is ever given out again, however often the same backup is restored.
 */
import { join } from 'node:path';
import { openBackup } from '../../backup/backup-file.js';
import type { BackupHead } from '../../codec/checkpoint.js';
import { nodeKindAt } from '../../codec/node-row.js';
import { isNodeRow } from '../../codec/row.js';
import type { Clock } from '../../lib/environment.js';
import { firstHistory, type History } from '../../model/cluster-epoch.js';
import { RollcallError } from '../../model/errors.js';
import { asIndex, type Revision } from '../../model/ids.js';
import type { CheckpointRow, ConfiguredMember } from '../../model/raft-log.js';
import { digestWithPart } from '../../state/dirty-tracking.js';
import type { Tree } from '../../state/state-machine.js';
import { clusterIdOf } from '../../transport/bootstrap.js';
import { LoadingTree } from '../replica/recovery.js';
import { inNewFolder } from './new-data-dir.js';
import { aloneAfter, beginHistory, createSelf, drawMark, saveChanges } from './new-epoch.js';
import { firstIndexAfter } from './survivor.js';

export interface RestoreOptions {
  /** The backup; "-" for standard input. */
  readonly file: string;
  /** The new data directory: not there yet, or empty. */
  readonly out: string;
  /** What a member has kept there stays, in a folder of it. */
  readonly setsAside?: boolean | undefined;
  /** Of the member that starts on it; by default the one that gave the backup. */
  readonly name?: string | undefined;
  /** Name of the cluster whose place it takes. */
  readonly replaces?: string | undefined;
  /** For the audit. */
  readonly who: string;
  readonly clock: Pick<Clock, 'wallMs'>;
}

export type Restored = Awaited<ReturnType<typeof restoreBackup>>;

/**
 * Rejects with CORRUPT for what is damaged, NEWER_VERSION for what only a newer build reads, INVALID_ARGUMENT for what is
 * no backup, or of a cluster with another name than the one to be replaced. `out` is not there then.
 */
export function restoreBackup(options: RestoreOptions) {
  const { file, out, clock, setsAside } = options;
  const taken = setsAside
    ? undefined
    : '`rollcall recover` loses less than a backup; with --keep-old-data they stay in a folder there, and the backup takes their place';
  return inNewFolder(out, { taken }, async ({ room, put }) => {
    const { head, rows } = await openBackup(file);
    const { snapshot, time } = head.meta;
    const nowMs = clock.wallMs();
    const index = firstIndexAfter(snapshot.index, nowMs);
    const { name = head.member } = options;
    const self = createSelf(name, snapshot.configuration, (member) => member.name === name);
    const history = historyOf(head, { self, nowMs, replaces: options.replaces });
    const made = join(room, 'made');
    const concerned = new ConcernedRows();
    const stored = { meta: head.meta, rows: concerned.among(rows) };
    await beginHistory(made, { history, self }, stored, async (store) => {
      const context = { revision: index, term: snapshot.term, time: Math.max(time, nowMs) };
      const tree = concerned.load(snapshot.index);
      const before = tree.digest();
      tree.restored(context);
      const alone = aloneAfter(snapshot.configuration, self, actOf(head, options.who));
      const after = asIndex(index + 1);
      tree.reconfigure(alone, { ...context, revision: after });
      const next = { index: after, term: snapshot.term, configuration: alone };
      const digest = digestWithPart(head.meta.digest, { before, after: tree.digest() });
      await saveChanges(store, tree, { snapshot: next, time: context.time, digest });
      return next;
    });
    /** Where the data are now that were there before. */
    const before = await put(made, nowMs);
    return { head, history, self, before };
  });
}

interface Terms {
  readonly self: ConfiguredMember;
  readonly nowMs: number;
  readonly replaces: string | undefined;
}

/**
 * In the place of the one that was saved its generation follows the clock, too: nobody knows here how often that cluster
 * was recovered or restored since.
 */
function historyOf({ cluster, history }: BackupHead, { self, nowMs, replaces }: Terms): History {
  if (replaces === undefined) return firstHistory(clusterIdOf([self]));
  if (replaces !== cluster)
    throw new RollcallError(
      'INVALID_ARGUMENT',
      `the backup is of cluster ${cluster}, not of ${replaces}: it cannot take that one's place`,
    );
  const generation = Math.max(history.generation + 1, Math.floor(nowMs / 1_000));
  return { lineage: history.lineage, generation, mark: drawMark() };
}

function actOf({ cluster, member, takenMs, meta }: BackupHead, actor: string) {
  const taken = new Date(takenMs).toISOString();
  const reason = `backup that ${member} gave at ${taken}, revision ${meta.snapshot.index}`;
  return { action: 'restore', subject: cluster, actor, reason } as const;
}

interface Passed {
  readonly row: CheckpointRow;
  isKept: boolean;
}

/**
 * Of a state that passes by, the rows that a restore may change: ephemeral nodes, all nodes above them, and whatever
 * is no node. They make a small tree by themselves, and the million others need not be looked into.
 */
export class ConcernedRows {
  readonly #kept: CheckpointRow[] = [];
  /** Nodes whose keys begin the last one, each that of the next: those above it are among them. */
  readonly #above: Passed[] = [];

  /** The same rows; they must come in the order of their keys. */
  async *among(
    rows: AsyncIterable<readonly CheckpointRow[]>,
  ): AsyncGenerator<readonly CheckpointRow[]> {
    for await (const slice of rows) {
      for (const row of slice) this.#pass(row);
      yield slice;
    }
  }

  /** Once all have passed. Throws CORRUPT where they make no state. */
  load(revision: Revision): Tree {
    const loading = new LoadingTree(revision, {});
    loading.add(this.#kept.sort(([a], [b]) => Buffer.compare(a, b)));
    if (loading.finish() === '' || loading.tree === undefined)
      throw new RollcallError('CORRUPT', 'the rows make no state');
    return loading.tree;
  }

  #pass(row: CheckpointRow): void {
    const [key, value] = row;
    if (!isNodeRow({ key })) {
      this.#keep(row);
      return;
    }
    const above = this.#above;
    while (above.length > 0 && !beginsWith(key, above.at(-1)!.row[0])) above.pop();
    const isRoot = above.length === 0;
    above.push({ row, isKept: false });
    if (isRoot || nodeKindAt(value, 0) === 'ephemeral') this.#keepAbove();
  }

  #keepAbove(): void {
    for (const passed of this.#above) {
      if (!passed.isKept) this.#keep(passed.row);
      passed.isKept = true;
    }
  }

  /** A copy: the block that it came in is let go. */
  #keep([key, value]: CheckpointRow): void {
    this.#kept.push([key.slice(), value.slice()]);
  }
}

function beginsWith(key: Uint8Array, start: Uint8Array): boolean {
  if (start.length > key.length) return false;
  for (let i = start.length - 1; i >= 0; i--) if (key[i] !== start[i]) return false;
  return true;
}
