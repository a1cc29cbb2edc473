/**
 * Decides which values the value history retains, for the state machine and for the warnings of the
 * CLI and the web UI.
 */
import { isInServicesTree } from '../codec/instance.js';
import type { NodeStat, TreeNode } from '../model/node.js';
import {
  VALUE_HISTORY_CHANGE_BYTES_MAX,
  VALUE_HISTORY_PATH_BYTES_MAX,
} from '../model/value-history-limits.js';
import { formatName } from '../model/wait-queue.js';

/** An allowance for what an entry holds besides the value: its author, reason, ACL and overhead. */
const METADATA_BYTES = 4 * 1024;

interface NodeTraits {
  readonly path: string;
  readonly kind: NodeStat['kind'];
  readonly isSequential?: boolean;
}

type NodeWithStat = Pick<TreeNode, 'path' | 'stat'>;

/**
 * Returns whether the cluster keeps a node's previous values. It does not for ephemeral, TTL and
 * sequential nodes, which are transient, or for instances and service settings, whose changes are
 * recorded in the deregistration history and the audit log.
 */
export function hasValueHistory({ kind, isSequential, path }: NodeTraits): boolean {
  return (
    (kind === 'persistent' || kind === 'container') && !isSequential && !isInServicesTree(path)
  );
}

/**
 * Returns why an operator's change that replaces or deletes these nodes loses a value for good, or
 * undefined if the history keeps all of them. It errs towards a loss.
 */
export function explainValueLoss(nodes: readonly NodeWithStat[]): string | undefined {
  const nodesWithValues = nodes.filter(({ stat }) => stat.dataLength > 0);
  if (!nodesWithValues.map(toTraits).every(hasValueHistory))
    return 'the value history keeps nothing of ephemeral, sequential and TTL nodes, or of services';
  const sizes = nodesWithValues.map(({ stat }) => stat.dataLength + METADATA_BYTES);
  if (sizes.some((bytes) => bytes > VALUE_HISTORY_PATH_BYTES_MAX))
    return `the value history keeps at most ${VALUE_HISTORY_PATH_BYTES_MAX / 1024} KiB for a node`;
  if (sizes.reduce((sum, bytes) => sum + bytes, 0) <= VALUE_HISTORY_CHANGE_BYTES_MAX)
    return undefined;
  return `the value history keeps at most ${VALUE_HISTORY_CHANGE_BYTES_MAX / 2 ** 20} MiB from one deletion`;
}

/** A stat does not say whether a node is sequential, but its name then ends with its sequence. */
function toTraits({ path, stat: { kind, sequence } }: NodeWithStat): NodeTraits {
  return { path, kind, isSequential: path.endsWith(formatName('', sequence)) };
}
