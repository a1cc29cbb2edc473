/**
 * Checks a client's state at the end of a run, after healing: its session must exist, and its
 * watches must have delivered every change.
 */
import type { SessionId } from '../../../../src/model/ids.js';
import type { SimCluster } from '../../parts.js';
import type { RawWatch } from './watch.js';

export function differencesOf(
  { standing }: Pick<SimCluster, 'standing'>,
  session: SessionId | undefined,
  watches: readonly RawWatch[],
): string[] {
  const tree = standing.find(({ member }) => member !== undefined)?.member?.core.tree;
  if (tree === undefined) return [];
  if (session === undefined || tree.session(session) === undefined)
    return ['I21: the client has no session, but was not notified that it ended'];
  const found: string[] = [];
  for (const { place, nodes } of watches) {
    if (place.scope !== 'children') continue;
    const all = { limit: Number.POSITIVE_INFINITY, bytesMax: Number.POSITIVE_INFINITY };
    const there = tree.children(place.path, { ...all, withData: false })?.nodes ?? [];
    const missed = there.find(
      ({ path, stat }) => nodes.get(path)?.stat.modifyRevision !== stat.modifyRevision,
    );
    if (missed !== undefined)
      found.push(`I21: the client was never notified of ${missed.path} at revision ${missed.stat.modifyRevision}`);
    if (nodes.size > there.length) found.push(`I21: the client was not notified of a child deleted under ${place.path}`);
  }
  return found;
}
