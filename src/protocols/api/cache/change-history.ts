/**
 * Reads a service's past changes from the member's event history. A cached view knows only the
 * changes since it was loaded, which is too late for a subscriber that comes from another member.
 */
import { type InstanceChange, translateEvents } from '../../../common/catalog/instance-changes.js';
import { servicePath } from '../../../common/codec/instance.js';
import { LOCAL_MEMBER_IDENTITY } from '../../../common/model/access.js';
import type { TreeEvent } from '../../../common/model/event.js';
import { asRevision } from '../../../common/model/id-types.js';
import { parentPath, ROOT } from '../../../common/model/path.js';
import type { CallContext } from '../fault-isolation.js';
import { type LocalClient, withLocalClient } from '../local-client.js';

export interface HistoryQuery {
  readonly namespace: string;
  readonly service: string;
  /** The range of revisions, from `after` (exclusive) to `until` (inclusive). */
  readonly after: number;
  readonly until: number;
  readonly changesMax: number;
}

/**
 * Returns the changes in the range, in order. Returns undefined if the history no longer has them
 * all, if there are more than `changesMax`, or if a node with an ACL may be among them.
 */
export function readChangeHistory(
  context: CallContext,
  { namespace, service, after, until, changesMax }: HistoryQuery,
): Promise<readonly InstanceChange[] | undefined> {
  const path = servicePath(service);
  const principal = { identities: [LOCAL_MEMBER_IDENTITY], namespace };
  return withLocalClient(context, { principal, timeoutMs: 0 }, (client) => {
    return new Promise((resolve, reject) => {
      const events: TreeEvent[] = [];
      client.observe((delivery) => {
        if (delivery.type === 'snapshot') resolve(undefined);
        if (delivery.type !== 'events' || delivery.batch.revision > until) return;
        for (const event of delivery.batch.events) {
          if (parentPath(event.path) === path) events.push(event);
          // The ACLs that protected a deleted service, such as its ancestors', are no longer known.
          else if (event.path === path && event.type === 'deleted') resolve(undefined);
        }
        if (events.length > changesMax) resolve(undefined);
      });
      const start = asRevision(after);
      const started = client.send({ type: 'watch', watch: 1, path, scope: 'subtree', start });
      // A response follows all events up to its revision (guarantee W10).
      Promise.all([started, readAtLeast(client, until)]).then(
        () =>
          resolve(events.some(({ aclId }) => aclId !== 0) ? undefined : translateEvents(events)),
        reject,
      );
    });
  });
}

/** Resolves once the member has applied `revision`, or knows that the cluster has not reached it. */
export function waitForRevision(context: CallContext, revision: number): Promise<unknown> {
  const principal = { identities: [LOCAL_MEMBER_IDENTITY] };
  return withLocalClient(context, { principal, timeoutMs: 0 }, (client) =>
    readAtLeast(client, revision),
  );
}

function readAtLeast(client: LocalClient, revision: number): Promise<unknown> {
  const query = { type: 'stat', path: ROOT } as const;
  const minRevision = asRevision(revision);
  return client.send({ type: 'read', query, consistency: 'session', minRevision });
}
