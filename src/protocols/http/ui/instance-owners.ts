/** Reads the whole catalog with the owner of each instance, and all sessions. */

import { instancePath } from '../../../common/codec/instance.js';
import { NO_SESSION, type SessionId } from '../../../common/model/id-types.js';
import type { Instance } from '../../../common/model/instance.js';
import { PAGE_NODES_MAX } from '../../../common/model/limits.js';
import type { SessionInfo } from '../../../common/model/session.js';
import type { ViewDataSource } from './data-source.js';

export interface OwnedInstance {
  readonly instance: Instance;
  /** The owning session, or 0 for a static or managed instance. */
  readonly session: SessionId;
}

/** Returns all instances that the viewer may read, sorted by service. */
export async function listOwnedInstances(source: ViewDataSource): Promise<OwnedInstance[]> {
  const { services } = await source.getCatalog();
  const owned: OwnedInstance[] = [];
  for (const page of toPages(services.values())) {
    const queries = page.map(({ service, id }) => {
      return { type: 'stat', path: instancePath(service, id) } as const;
    });
    const { results } = await source.read({ type: 'batch', queries }, 'batch');
    // An instance without a node was deregistered after the catalog was read.
    for (const [i, result] of results.entries())
      if (result.type === 'stat' && result.stat !== undefined)
        owned.push({ instance: page[i]!, session: result.stat.owner });
  }
  return owned;
}

function* toPages(lists: Iterable<readonly Instance[]>): Iterable<Instance[]> {
  const page: Instance[] = [];
  for (const instances of lists)
    for (const instance of instances)
      if (page.push(instance) === PAGE_NODES_MAX) yield page.splice(0);
  if (page.length > 0) yield page;
}

/** Returns all sessions, oldest first, or undefined if the viewer may not list them. */
export async function listSessions(source: ViewDataSource): Promise<SessionInfo[] | undefined> {
  const sessions: SessionInfo[] = [];
  for (let after: SessionId = NO_SESSION; ; after = sessions.at(-1)!.id) {
    const page = await source.readIfAllowed({ type: 'sessions', after, limit: 0 }, 'sessions');
    if (page === undefined) return undefined;
    sessions.push(...page.sessions);
    if (!page.more) return sessions;
  }
}
