/**
 * Restores a backup into the data directory of a single-member cluster. The result is a new
 * cluster, unless the operator declares that it replaces the original one. In that case clients
 * continue in it, and the original members stop permanently.
 *
 * Invariant: no revision is ever reused, however often the same backup is restored.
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
  /** Path of the backup file, or "-" for standard input. */
  readonly file: string;
  /** The new data directory. It must not exist or must be empty. */
  readonly out: string;
  /**
   * If true, existing member data in `out` is moved to a subdirectory instead of causing an error.
   */
  readonly setsAside?: boolean | undefined;
  /** Name of the restored member. Defaults to the member that the backup was taken from. */
  readonly name?: string | undefined;
  /** Name of the cluster that the restored one replaces. */
  readonly replaces?: string | undefined;
  /** The actor to record in the audit log. */
  readonly who: string;
  readonly clock: Pick<Clock, 'wallMs'>;
}

export type Restored = Awaited<ReturnType<typeof restoreBackup>>;

/**
 * Restores a backup. Rejects with CORRUPT if it is damaged, with NEWER_VERSION if it needs a newer
 * build, and with INVALID_ARGUMENT if the file is not a backup or comes from a cluster other than
 * the one to replace. `out` is not created on failure.
 */
export function restoreBackup(options: RestoreOptions) {
  const { file, out, clock, setsAside } = options;
  const taken = setsAside
    ? undefined
    : '`rollcall recover` loses less data than a restore; to restore anyway, ' + 'pass --keep-old-data to move the existing data to a subdirectory';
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
    /** The path to which the previous content of the data directory was moved, if there was any. */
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
 * Returns the cluster epoch of the restored cluster. When it replaces the original, the generation
 * is derived from the clock, because the number of recoveries and restores since the backup is
 * unknown.
 */
function historyOf({ cluster, history }: BackupHead, { self, nowMs, replaces }: Terms): History {
  if (replaces === undefined) return firstHistory(clusterIdOf([self]));
  if (replaces !== cluster)
    throw new RollcallError(
      'INVALID_ARGUMENT',
      `the backup is from cluster ${cluster}, so it cannot replace cluster ${replaces}`,
    );
  const generation = Math.max(history.generation + 1, Math.floor(nowMs / 1_000));
  return { lineage: history.lineage, generation, mark: drawMark() };
}

function actOf({ cluster, member, takenMs, meta }: BackupHead, actor: string) {
  const taken = new Date(takenMs).toISOString();
  const reason = `backup taken from ${member} at ${taken}, revision ${meta.snapshot.index}`;
  return { action: 'restore', subject: cluster, actor, reason } as const;
}

interface Passed {
  readonly row: CheckpointRow;
  isKept: boolean;
}

/**
 * Collects from a stream of checkpoint rows those that a restore may change: ephemeral nodes, their
 * ancestors, and all non-node rows. They form a small tree of their own, so the remaining rows need
 * not be decoded.
 */
export class ConcernedRows {
  readonly #kept: CheckpointRow[] = [];
  /**
   * Stack of the nodes whose keys are prefixes of the current key. It includes all of the current
   * node's ancestors.
   */
  readonly #above: Passed[] = [];

  /**
   * Passes the rows through unchanged while collecting the affected ones. The rows must be in key
   * order.
   */
  async *among(
    rows: AsyncIterable<readonly CheckpointRow[]>,
  ): AsyncGenerator<readonly CheckpointRow[]> {
    for await (const slice of rows) {
      for (const row of slice) this.#pass(row);
      yield slice;
    }
  }

  /**
   * Builds a tree from the collected rows after the stream has ended. Throws CORRUPT if they do not
   * form a valid state.
   */
  load(revision: Revision): Tree {
    const loading = new LoadingTree(revision, {});
    loading.add(this.#kept.sort(([a], [b]) => Buffer.compare(a, b)));
    if (loading.finish() === '' || loading.tree === undefined)
      throw new RollcallError('CORRUPT', 'the rows in the backup do not form a valid state');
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

  /** Stores a copy of the row, so that the block it came from can be freed. */
  #keep([key, value]: CheckpointRow): void {
    this.#kept.push([key.slice(), value.slice()]);
  }
}

function beginsWith(key: Uint8Array, start: Uint8Array): boolean {
  if (start.length > key.length) return false;
  for (let i = start.length - 1; i >= 0; i--) if (key[i] !== start[i]) return false;
  return true;
}
