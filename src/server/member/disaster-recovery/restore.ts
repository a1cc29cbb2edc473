/**
 * Restores a backup into the data directory of a single-member cluster. The result is a new
 * cluster, unless the operator declares that it replaces the original one. In that case clients
 * continue in it, and the original members stop permanently.
 *
 * Invariant: no revision is ever reused, however often the same backup is restored.
 */

import { join } from 'node:path';
import type { BackupHeader } from '../../../common/codec/checkpoint.js';
import { isNodeRow } from '../../../common/codec/checkpoint-row.js';
import { isInstanceOrCopyPath, SERVICES_ROOT } from '../../../common/codec/instance.js';
import { readNodeKindAt } from '../../../common/codec/node-row.js';
import type { Clock } from '../../../common/lib/environment.js';
import { type ClusterEpoch, initialEpoch } from '../../../common/model/cluster-epoch.js';
import { RollcallError } from '../../../common/model/errors.js';
import { asIndex, type Revision } from '../../../common/model/id-types.js';
import { KV_ROOT } from '../../../common/model/key-locks.js';
import { toClientPath } from '../../../common/model/namespace.js';
import type { CheckpointRow, ConfiguredMember } from '../../../common/model/raft-log.js';
import { openBackup } from '../../backup/backup-file.js';
import { replaceDigestPart } from '../../state/dirty-tracking.js';
import type { Tree } from '../../state/state-machine.js';
import { computeClusterId } from '../../transport/bootstrap.js';
import { LoadingTree } from '../replica/startup-recovery.js';
import { withNewDataDir } from './new-data-dir.js';
import {
  createNewSelf,
  generateEpochNonce,
  initializeEpoch,
  saveChanges,
  toSingleMemberConfiguration,
} from './new-epoch.js';
import { firstIndexAfter } from './surviving-data-dir.js';

export interface RestoreOptions {
  /** Path of the backup file, or "-" for standard input. */
  readonly file: string;
  /** The new data directory. It must not exist or must be empty. */
  readonly out: string;
  /**
   * If true, existing member data in `out` is moved to a subdirectory instead of causing an error.
   */
  readonly keepOldData?: boolean | undefined;
  /** Name of the restored member. Defaults to the member that the backup was taken from. */
  readonly name?: string | undefined;
  /** Name of the cluster that the restored one replaces. */
  readonly replaces?: string | undefined;
  /** The actor to record in the audit log. */
  readonly actor: string;
  readonly clock: Pick<Clock, 'wallMs'>;
}

export type RestoreResult = Awaited<ReturnType<typeof restoreBackup>>;

/**
 * Restores a backup. Rejects with CORRUPT if it is damaged, with NEWER_VERSION if it needs a newer
 * build, and with INVALID_ARGUMENT if the file is not a backup or comes from a cluster other than
 * the one to replace. `out` is not created on failure.
 */
export function restoreBackup(options: RestoreOptions) {
  const { file, out, clock, keepOldData } = options;
  const existingDataHint = keepOldData
    ? undefined
    : '`rollcall recover` loses less data than a restore; to restore anyway, ' +
      'pass --keep-old-data to move the existing data to a subdirectory';
  return withNewDataDir(out, { existingDataHint }, async ({ scratchDir, commit }) => {
    const { head, rows } = await openBackup(file);
    const { snapshot, time } = head.meta;
    const nowMs = clock.wallMs();
    const index = firstIndexAfter(snapshot.index, nowMs);
    const { name = head.member } = options;
    const self = createNewSelf(name, snapshot.configuration, (member) => member.name === name);
    const clusterEpoch = createRestoredEpoch(head, { self, nowMs, replaces: options.replaces });
    const stagedDir = join(scratchDir, 'staged');
    const affectedRows = new RestoreAffectedRows();
    const stored = { meta: head.meta, rows: affectedRows.collectFrom(rows) };
    /** The paths of the services whose instances do not register again by themselves. */
    let sessionlessServices: readonly string[] = [];
    /** The paths of the services that have no primary until an operator promotes one. */
    let promotedServices: readonly string[] = [];
    await initializeEpoch(stagedDir, { clusterEpoch, self }, stored, async (store) => {
      const context = { revision: index, term: snapshot.term, time: Math.max(time, nowMs) };
      const tree = affectedRows.load(snapshot.index);
      const digestBefore = tree.digest();
      sessionlessServices = tree.applyRestore(context, head.takenMs);
      promotedServices = tree.listPrimaryRecords();
      const singleMemberConfig = toSingleMemberConfiguration(
        snapshot.configuration,
        self,
        createRestoreAuditEntry(head, options.actor),
      );
      const nextIndex = asIndex(index + 1);
      tree.reconfigure(singleMemberConfig, { ...context, revision: nextIndex });
      const newSnapshot = {
        index: nextIndex,
        term: snapshot.term,
        configuration: singleMemberConfig,
      };
      const digest = replaceDigestPart(head.meta.digest, {
        before: digestBefore,
        after: tree.digest(),
      });
      await saveChanges(store, tree, { snapshot: newSnapshot, time: context.time, digest });
      return newSnapshot;
    });
    /** The path to which the previous content of the data directory was moved, if there was any. */
    const before = await commit(stagedDir, nowMs);
    return { head, clusterEpoch, self, before, sessionlessServices, promotedServices };
  });
}

interface RestoreEpochOptions {
  readonly self: ConfiguredMember;
  readonly nowMs: number;
  readonly replaces: string | undefined;
}

/**
 * Returns the cluster epoch of the restored cluster. When it replaces the original, the generation
 * is derived from the clock, because the number of recoveries and restores since the backup is
 * unknown.
 */
function createRestoredEpoch(
  { cluster, clusterEpoch }: BackupHeader,
  { self, nowMs, replaces }: RestoreEpochOptions,
): ClusterEpoch {
  if (replaces === undefined) return initialEpoch(computeClusterId([self]));
  if (replaces !== cluster)
    throw new RollcallError(
      'INVALID_ARGUMENT',
      `the backup is from cluster ${cluster}, so it cannot replace cluster ${replaces}`,
    );
  const generation = Math.max(clusterEpoch.generation + 1, Math.floor(nowMs / 1_000));
  return { clusterId: clusterEpoch.clusterId, generation, nonce: generateEpochNonce() };
}

function createRestoreAuditEntry({ cluster, member, takenMs, meta }: BackupHeader, actor: string) {
  const takenAt = new Date(takenMs).toISOString();
  const reason = `backup taken from ${member} at ${takenAt}, revision ${meta.snapshot.index}`;
  return { action: 'restore', subject: cluster, actor, reason } as const;
}

interface AncestorRow {
  readonly row: CheckpointRow;
  isCollected: boolean;
}

/**
 * Collects from a stream of checkpoint rows those that a restore may change: ephemeral nodes,
 * instances, Consul's keys, their ancestors, and all non-node rows. They form a tree, so the
 * remaining rows need not be decoded.
 */
export class RestoreAffectedRows {
  readonly #collected: CheckpointRow[] = [];
  /**
   * Stack of the node rows whose keys are prefixes of the key being inspected. Rows arrive in key
   * order, so the stack holds all ancestors of that node.
   */
  readonly #ancestors: AncestorRow[] = [];

  /**
   * Passes the rows through unchanged while collecting the affected ones. The rows must be in key
   * order.
   */
  async *collectFrom(
    rows: AsyncIterable<readonly CheckpointRow[]>,
  ): AsyncGenerator<readonly CheckpointRow[]> {
    for await (const slice of rows) {
      for (const row of slice) this.#inspect(row);
      yield slice;
    }
  }

  /**
   * Builds a tree from the collected rows after the stream has ended. Throws CORRUPT if they do not
   * form a valid state.
   */
  load(revision: Revision): Tree {
    const treeLoader = new LoadingTree(revision, {});
    treeLoader.add(this.#collected.sort(([a], [b]) => Buffer.compare(a, b)));
    if (treeLoader.finish() === '' || treeLoader.tree === undefined)
      throw new RollcallError('CORRUPT', 'the rows in the backup do not form a valid state');
    return treeLoader.tree;
  }

  #inspect(row: CheckpointRow): void {
    const [key, value] = row;
    if (!isNodeRow({ key })) {
      this.#collect(row);
      return;
    }
    const ancestors = this.#ancestors;
    while (ancestors.length > 0 && !hasPrefix(key, ancestors.at(-1)!.row[0])) ancestors.pop();
    const isRoot = ancestors.length === 0;
    ancestors.push({ row, isCollected: false });
    if (isRoot || readNodeKindAt(value, 0) === 'ephemeral' || isInstanceOrKey(key))
      this.#collectAncestors();
  }

  #collectAncestors(): void {
    for (const ancestor of this.#ancestors) {
      if (!ancestor.isCollected) this.#collect(ancestor.row);
      ancestor.isCollected = true;
    }
  }

  /** Stores a copy of the row, so that the block it came from can be freed. */
  #collect([key, value]: CheckpointRow): void {
    this.#collected.push([key.slice(), value.slice()]);
  }
}

const UTF8_DECODER = new TextDecoder();

/** All keys count, because the rows that say which are locked come after the nodes. */
function isInstanceOrKey(key: Uint8Array): boolean {
  const path = UTF8_DECODER.decode(key.subarray(1));
  if (toClientPath(path).startsWith(`${KV_ROOT}/`)) return true;
  return path.includes(SERVICES_ROOT) && isInstanceOrCopyPath(path);
}

function hasPrefix(key: Uint8Array, prefix: Uint8Array): boolean {
  if (prefix.length > key.length) return false;
  for (let i = prefix.length - 1; i >= 0; i--) if (key[i] !== prefix[i]) return false;
  return true;
}
