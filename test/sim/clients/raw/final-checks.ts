/**
 * Checks a client's state at the end of a run, after healing: its session must exist, and its
 * watches must have delivered every change.
 */
import type { SessionId } from '../../../../src/common/model/id-types.js';
import type { SimCluster } from '../../interfaces.js';
import type { RawWatch } from './watch.js';

export function checkFinalState(
  { activeMembers }: Pick<SimCluster, 'activeMembers'>,
  session: SessionId | undefined,
  watches: readonly RawWatch[],
): string[] {
  const tree = activeMembers.find(({ member }) => member !== undefined)?.member?.core.tree;
  if (tree === undefined) return [];
  if (session === undefined || tree.session(session) === undefined)
    return ['I21: the client has no session, but was not notified that it ended'];
  const violations: string[] = [];
  for (const { target, nodes } of watches) {
    if (target.scope !== 'children') continue;
    const noLimits = { limit: Number.POSITIVE_INFINITY, bytesMax: Number.POSITIVE_INFINITY };
    const actualNodes = tree.children(target.path, { ...noLimits, withData: false })?.nodes ?? [];
    const missed = actualNodes.find(
      ({ path, stat }) => nodes.get(path)?.stat.modifyRevision !== stat.modifyRevision,
    );
    if (missed !== undefined)
      violations.push(
        `I21: the client was never notified of ${missed.path} at revision ${missed.stat.modifyRevision}`,
      );
    if (nodes.size > actualNodes.length)
      violations.push(`I21: the client was not notified of a child deleted under ${target.path}`);
  }
  return violations;
}
