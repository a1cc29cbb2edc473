/** What the cluster knows about an agent whose session ends. That agent can report nothing more. */

import type { AgentProblem } from '../../../common/model/agent-problems.js';
import type { Cause } from '../../../common/model/event.js';
import type { ApplyContext } from '../apply-context.js';
import { hasInvalidToken } from '../rbac/revocation.js';
import type { SessionRecord } from '../sessions.js';

/** Returns no problem if the agent has left, or the session is not that of an agent. */
export function diagnoseAgentLoss(
  { id, identities, lastRevision }: SessionRecord,
  cause: Cause,
  { state, time }: ApplyContext,
): AgentProblem[] {
  if (cause === 'close' || state.hosts.findBySession(id) === undefined) return [];
  const isRefused =
    cause === 'denied' || hasInvalidToken({ identities, revision: lastRevision }, state.rbac, time);
  return isRefused ? ['down', 'token_refused'] : ['down'];
}
