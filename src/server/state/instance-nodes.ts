/** Joins a node or a suspect with its override and its extension. */
import type { SuspectRow } from '../../common/codec/auxiliary-table-rows.js';
import { buildInstance, decodeSpec } from '../../common/codec/instance.js';
import type { InstanceAnnotations } from '../../common/model/annotations.js';
import { NO_INDEX } from '../../common/model/id-types.js';
import type { Instance } from '../../common/model/instance.js';
import type { Override, TreeNode } from '../../common/model/node.js';
import { lastPathSegment, parentPath } from '../../common/model/path.js';
import type { ExtensionTable } from './instance-extensions.js';
import { NO_DATA } from './node-row-allocator.js';
import type { NodeRecord, NodeTable } from './node-table.js';
import type { SuspectTable } from './suspect-instances.js';

export interface InstanceTables {
  readonly nodes: NodeTable;
  readonly extensions: ExtensionTable;
  readonly suspects: SuspectTable;
  getOverride(path: string, annotations?: InstanceAnnotations): Override | undefined;
}

export function toTreeNode(node: NodeRecord, state: InstanceTables, withData = true): TreeNode {
  const data = withData ? node.data : NO_DATA;
  const override = state.getOverride(node.path);
  const treeNode = { path: node.path, data, stat: node.stat };
  const extension = state.extensions.get(node.path);
  if (override === undefined && extension === undefined) return treeNode;
  // The extension is as private as the data, which is omitted if the client may not read it.
  return {
    ...treeNode,
    ...(override && { override }),
    ...(withData && extension && { extension }),
  };
}

/** Returns a suspect as it is listed while it is served. */
export function toSuspectInstance(state: InstanceTables, row: SuspectRow): Instance {
  const { path, source, data, revision, claimRevision } = row;
  const spec = decodeSpec(lastPathSegment(parentPath(path)!), lastPathSegment(path), data)!;
  const stat = state.nodes.get(path)?.stat ?? {
    sequence: 0,
    createRevision: NO_INDEX,
    ordinal: 0,
    modifyRevision: revision,
    incarnation: claimRevision,
  };
  const marked = Object.assign(spec, { marker: source });
  return buildInstance(marked, { stat, ...readSuspectHealth(state, row) });
}

/** Uses the health saved at a session's timeout, so that listing a suspect cannot change it. */
export function readSuspectHealth(
  state: InstanceTables,
  row: SuspectRow,
): Pick<TreeNode, 'extension' | 'override'> {
  const extension = row.source === 'session' ? row.extension : state.extensions.get(row.path);
  const override = state.getOverride(row.path, extension?.health.annotations ?? {});
  return { ...(extension && { extension }), ...(override && { override }) };
}
