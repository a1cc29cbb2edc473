/**
 * The tag history: for each service with a primary, whether the earlier registrations of its IDs had
 * the primary tag. A row outlives the reaping of its service's node, because all servers can be down
 * during a failover. Such a row is evicted when another service of its namespace needs the space.
 */
import type { PastRegistration, TagHistoryRow } from '../../common/codec/auxiliary-table-rows.js';
import type { Revision } from '../../common/model/id-types.js';
import { extractNamespaceRoot } from '../../common/model/namespace.js';
import { comparePaths } from '../../common/model/path.js';
import { type DirtyTracker, RetainedRow, type TrackedRow } from './dirty-tracking.js';
import { PRIMARY_RECORDS_MAX, TAG_HISTORY_IDS_MAX } from './limits.js';
import type { NodeTable } from './node-table.js';
import { PathTable } from './path-keyed-table.js';

/** Keyed by the path of the service. */
export class TagHistoryTable extends PathTable<RetainedRow<TagHistoryRow>> {
  readonly #nodes: NodeTable;

  constructor(tracker: DirtyTracker, nodes: NodeTable) {
    super(tracker, PRIMARY_RECORDS_MAX);
    this.#nodes = nodes;
  }

  /** Returns at most one registration for each ID: those with the tag first, each kind by age. */
  get(path: string): readonly PastRegistration[] {
    return this.byPath.get(path)?.row.registrations ?? [];
  }

  /**
   * Keeps the latest registrations with the tag and the latest without it, so that a turnover of
   * replicas cannot displace a former primary. It does nothing for a further service once the table
   * is full of existing ones.
   */
  set(path: string, all: readonly PastRegistration[], revision: Revision): void {
    const hadRow = this.removeAt(path);
    if (all.length === 0) return;
    const root = extractNamespaceRoot(path);
    if (!hadRow && !this.hasCapacity(root) && !this.#evictOldestOrphan(root)) return;
    const registrations = [true, false].flatMap((hadTag) =>
      all.filter((it) => it.hadTag === hadTag).slice(-TAG_HISTORY_IDS_MAX),
    );
    this.tracker.markCreated(this.load({ table: 'tagHistory', path, revision, registrations }));
  }

  /** Forgets the IDs that left without the tag, so that their return with it is no gain. */
  forgetUntagged(path: string, revision: Revision): void {
    const tagged = this.get(path).filter(({ hadTag }) => hadTag);
    if (tagged.length < this.get(path).length) this.set(path, tagged, revision);
  }

  load(row: TagHistoryRow): TrackedRow {
    const retainedRow = new RetainedRow(`T${row.path}`, row);
    this.byPath.set(row.path, retainedRow);
    return retainedRow;
  }

  /** Returns false if every row of the namespace belongs to an existing service. */
  #evictOldestOrphan(root: string): boolean {
    let oldest: TagHistoryRow | undefined;
    for (const { row } of this.byPath.values()) {
      // The order of the map differs between members, so the path breaks a tie.
      if (oldest && (row.revision - oldest.revision || comparePaths(row.path, oldest.path)) > 0)
        continue;
      if (extractNamespaceRoot(row.path) === root && this.#nodes.get(row.path) === undefined)
        oldest = row;
    }
    return oldest !== undefined && this.removeAt(oldest.path);
  }
}
