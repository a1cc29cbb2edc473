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
  const instances = [...(await source.getCatalog()).services.values()].flat();
  const owned: OwnedInstance[] = [];
  for (let start = 0; start < instances.length; start += PAGE_NODES_MAX) {
    const page = instances.slice(start, start + PAGE_NODES_MAX);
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
