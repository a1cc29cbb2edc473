/**
 * Builds the metadata sent with every web UI view: the user, the member serving it, and the user's
 * permissions.
 */
import { DEFAULT_NAMESPACE, fullPath, rootFor } from '../../../model/namespace.js';
import type { Frame } from '../../../model/ui-views.js';
import type { Sight } from './data-source.js';
import { leaderlessSince } from './members.js';

/** Builds a view's metadata. `subject` is the path of the node that the view shows. */
export function frameOf(sight: Sight, subject: string): Frame {
  const { service, time } = sight;
  const { cluster, history, self, accessMode } = service.status();
  const { identities, namespace } = sight.looker.party;
  const others = service
    .members()
    .map(({ status }) => status)
    .filter(({ name, httpAddress }) => name !== self.name && httpAddress !== '');
  return {
    cluster,
    clusterId: history.lineage,
    namespace: namespace || DEFAULT_NAMESPACE,
    member: self.name,
    // Protocol-relative URLs, so that they use TLS only if the current page does.
    others: others.map(({ name, httpAddress }) => ({ name, url: `//${httpAddress}/ui/` })),
    time,
    revision: self.appliedIndex,
    leaderlessSince: leaderlessSince(sight),
    who: identities.find((identity) => !identity.startsWith('ip:')) ?? '',
    may: {
      operate: mayDo(sight, 'operate', subject),
      write: mayDo(sight, 'write', subject),
      readValues: accessMode === 'enforce' || sight.looker.isHere,
    },
    isOpen: accessMode !== 'enforce',
  };
}

/**
 * Returns whether the user may perform an action on a path. Until access rules are enforced, users
 * on the member's own machine may do everything and others may only read.
 */
export function mayDo(
  { service, looker }: Sight,
  verb: 'write' | 'operate',
  path: string,
): boolean {
  const { party, isHere } = looker;
  if (service.status().accessMode !== 'enforce') return isHere;
  return (
    service.access.problem(party.identities, verb, fullPath(rootFor(party), path)) === undefined
  );
}
