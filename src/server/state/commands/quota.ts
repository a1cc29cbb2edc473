/**
 * Sets and removes quotas. Existing nodes are counted once when a quota is added, and may already
 * exceed it.
 */

import type { SetQuota } from '../../../common/model/command.js';
import type { DoneOutcome, RejectedOutcome } from '../../../common/model/command-outcome.js';
import {
  resolveStorageLimit,
  type SetStorageCapacity,
  type SetStorageQuota,
  type StorageQuota,
} from '../../../common/model/storage-quota.js';
import { type ApplyContext, DONE, rejected } from '../apply-context.js';
import { QUOTAS_MAX, SUBTREE_WALK_NODES_MAX } from '../limits.js';
import { countSubtree, type QuotaRecord } from '../quotas.js';

export function applySetQuota(
  body: SetQuota,
  context: ApplyContext,
): DoneOutcome | RejectedOutcome {
  const { path, limits } = body;
  const existingQuota = context.state.quotas.get(path);
  const isRemoval = limits.nodes === 0 && limits.bytes === 0;
  if (existingQuota === undefined && isRemoval) return DONE;
  const rejection =
    existingQuota === undefined
      ? addQuota(body, context)
      : updateQuota(existingQuota, body, context);
  if (rejection !== undefined) return rejection;
  context.audit('quota', path, body);
  return DONE;
}

function updateQuota(
  existingQuota: QuotaRecord,
  { limits }: SetQuota,
  context: ApplyContext,
): undefined {
  if (limits.nodes === 0 && limits.bytes === 0)
    context.state.quotas.removeAt(existingQuota.row.path);
  else context.state.quotas.updateLimits(existingQuota, limits);
}

function addQuota({ path, limits }: SetQuota, context: ApplyContext): RejectedOutcome | undefined {
  const { quotas, nodes } = context.state;
  if (!quotas.hasCapacity(context.root))
    return rejected(
      'TOO_LARGE',
      `there are ${quotas.size} quotas, and ${QUOTAS_MAX} is the limit: remove some first`,
    );
  const subtreeRoot = nodes.get(path);
  const count =
    subtreeRoot === undefined ? { nodes: 0, bytes: 0 } : countSubtree(subtreeRoot, quotas);
  if (count === undefined) {
    const message = `${path} contains more than ${SUBTREE_WALK_NODES_MAX} nodes that are not under a quota`;
    return rejected('TOO_LARGE', `${message}: set quotas on its subtrees first`);
  }
  quotas.add(path, limits, count);
  return undefined;
}

export function applySetStorageQuota(body: SetStorageQuota, context: ApplyContext): DoneOutcome {
  const { limitBytes } = body;
  const isConfigured = limitBytes > 0;
  context.audit('storageQuota', isConfigured ? `${limitBytes} bytes` : 'default', body);
  const storage = { ...context.state.storage, isConfigured, ...(isConfigured && { limitBytes }) };
  return storeQuota({ ...storage, limitBytes: resolveStorageLimit(storage) }, context);
}

/** Only a lower capacity lowers the default quota. */
export function applySetStorageCapacity(
  { capacityBytes }: SetStorageCapacity,
  context: ApplyContext,
): DoneOutcome {
  const { storage } = context.state;
  const limitBytes = Math.max(
    resolveStorageLimit({ ...storage, capacityBytes }),
    capacityBytes < storage.capacityBytes ? 0 : storage.limitBytes,
  );
  return storeQuota({ ...storage, capacityBytes, limitBytes }, context);
}

function storeQuota(
  { limitBytes, capacityBytes, isConfigured }: StorageQuota,
  { state }: ApplyContext,
): DoneOutcome {
  state.storageQuota.set({ table: 'storageQuota', limitBytes, capacityBytes, isConfigured });
  return DONE;
}
