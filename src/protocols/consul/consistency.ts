/** Consul's consistency modes, and the response headers that say how current a result is. */
import { LOCAL_MEMBER_IDENTITY } from '../../common/model/access.js';
import { invalidArgument } from '../../common/model/errors.js';
import { NO_INDEX } from '../../common/model/id-types.js';
import { ROOT } from '../../common/model/path.js';
import type { MemberApi } from '../../server/member/member-api.js';
import type { CompatDeps, CompatRequest, CompatRoute } from '../http-common/compat-api.js';

export function parseConsistency(query: URLSearchParams): 'stale' | 'default' | 'consistent' {
  if (query.has('stale') && query.has('consistent'))
    throw invalidArgument('Cannot specify ?stale with ?consistent, conflicting semantics.');
  if (query.has('consistent')) return 'consistent';
  return query.has('stale') ? 'stale' : 'default';
}

/**
 * Whether a KV read may skip the leader. A member that has had no leader since it started may lack
 * any number of keys, so it never does.
 */
export function allowsStaleRead(query: URLSearchParams, service: MemberApi): boolean {
  return parseConsistency(query) === 'stale' && service.leaderContact().isConfirmed;
}

export interface LeaderContact {
  readonly isKnown: boolean;
  /** The time since a leader with a quorum last confirmed this member. 0 on such a leader. */
  readonly ageMs: number;
}

export function getLeaderContact(service: MemberApi): LeaderContact {
  const { hasQuorum, leader, ageMs } = service.leaderContact();
  const isKnown = hasQuorum && leader !== undefined;
  return { isKnown, ageMs: isKnown && leader === 'self' ? 0 : Math.round(ageMs) };
}

export function toLeaderHeaders({ isKnown, ageMs }: LeaderContact): Record<string, string> {
  return { 'x-consul-knownleader': String(isKnown), 'x-consul-lastcontact': String(ageMs) };
}

/**
 * Wraps a handler that reads from the catalog cache, which needs no leader. It adds the leader
 * headers, and makes `?consistent` wait until the member has caught up with a confirmed leader.
 */
export function withConsistency(handle: CompatRoute['handle']): CompatRoute['handle'] {
  return async (request, deps) => {
    const isConsistent = parseConsistency(request.query) === 'consistent';
    if (isConsistent) await confirmLeader(deps);
    const response = await handle(isConsistent ? withLeaderWatch(request, deps) : request, deps);
    // The leader may have been lost while a blocking query waited.
    if (isConsistent && request.query.has('index')) await confirmLeader(deps);
    const leaderHeaders = toLeaderHeaders(getLeaderContact(deps.service));
    return { ...response, headers: Object.assign(leaderHeaders, response.headers) };
  };
}

/** Returns the request with a `longPoll` that also stops waiting when the member loses its leader. */
function withLeaderWatch(request: CompatRequest, { withClient }: CompatDeps): CompatRequest {
  const longPoll: CompatRequest['longPoll'] = (task) =>
    request.longPoll((signal) =>
      withClient({ identities: [LOCAL_MEMBER_IDENTITY] }, (client) => {
        const leaderLost = new AbortController();
        client.observe(({ type }) => {
          if (type === 'stale') leaderLost.abort();
        });
        return task(AbortSignal.any([signal, leaderLost.signal]));
      }),
    );
  return { ...request, longPoll };
}

/** Makes a linearizable read as a barrier. Rejects if no leader has a quorum. */
async function confirmLeader({ withClient }: CompatDeps): Promise<void> {
  const query = { type: 'stat', path: ROOT } as const;
  await withClient({ identities: [LOCAL_MEMBER_IDENTITY] }, (client) =>
    client.send({ type: 'read', query, consistency: 'linearizable', minRevision: NO_INDEX }),
  );
}
