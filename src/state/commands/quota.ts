/**
 * Sets and removes quotas. Existing nodes are counted once when a quota is added, and may already
 * exceed it.
 */
import type { SetQuota } from '../../model/command.js';
import { QUOTAS_MAX, SUBTREE_WALK_NODES_MAX } from '../../model/limits.js';
import type { Done, Refused } from '../../model/outcome.js';
import { DONE, refused, type Work } from '../apply-context.js';
import { countSubtree, type QuotaRecord } from '../quotas.js';

export function applySetQuota(body: SetQuota, work: Work): Done | Refused {
  const { path, limits } = body;
  const known = work.state.quotas.get(path);
  const isLifted = limits.nodes === 0 && limits.bytes === 0;
  if (known === undefined && isLifted) return DONE;
  const refusal = known === undefined ? add(body, work) : change(known, body, work);
  if (refusal !== undefined) return refusal;
  work.audit('quota', path, body);
  return DONE;
}

function change(known: QuotaRecord, { limits }: SetQuota, work: Work): undefined {
  if (limits.nodes === 0 && limits.bytes === 0) work.state.quotas.lift(known.row.path);
  else work.state.quotas.change(known, limits);
}

function add({ path, limits }: SetQuota, work: Work): Refused | undefined {
  const { quotas, nodes } = work.state;
  if (!quotas.hasRoom(work.root))
    return refused(
      'TOO_LARGE',
      `there are ${quotas.size} quotas, and ${QUOTAS_MAX} is the limit: remove some first`,
    );
  const top = nodes.get(path);
  const count = top === undefined ? { nodes: 0, bytes: 0 } : countSubtree(top, quotas);
  if (count === undefined) {
    const much = `${path} contains more than ${SUBTREE_WALK_NODES_MAX} nodes that are not under a quota`;
    return refused('TOO_LARGE', `${much}: set quotas on its subtrees first`);
  }
  quotas.add(path, limits, count);
  return undefined;
}
