/** Decides whether a write fits the quotas of its subtrees and the cluster's storage quota. */

import { quotaKey } from '../../common/admission/fair-share.js';
import {
  decodeSpec,
  encodeInstance,
  isInServicesTree,
  isServicePath,
} from '../../common/codec/instance.js';
import { ANONYMOUS_IDENTITY } from '../../common/model/access.js';
import type { TransactOperation } from '../../common/model/command.js';
import type { RejectedOutcome } from '../../common/model/command-outcome.js';
import { FAIR_SHARE_FACTOR } from '../../common/model/limits.js';
import type { NodeKind } from '../../common/model/node.js';
import {
  describeThreshold,
  getMemoryBudget,
  STORAGE_THRESHOLDS,
  STORAGE_WARNING_THRESHOLD,
  type WriteClass,
} from '../../common/model/storage-quota.js';
import { type ApplyContext, rejected } from './apply-context.js';
import { isInstance, type NodeRecord } from './node-table.js';
import { type ClientAccount, OVERHEAD_BYTES } from './storage-usage.js';

/** Maximum data of an ephemeral node or a lock that may use the reserve. A larger one is a value. */
const RESERVED_DATA_BYTES_MAX = 4 * 1024;
/** The flags with which Consul's clients mark the keys of a semaphore, one of which is not locked. */
const SEMAPHORE_FLAGS = String(0xe0f6_9a2b_aa41_4de0n);

/**
 * A client's account may be `factor` times the space that is left to its class. Sessions share their
 * space with registrations, so one client gets at most half of it.
 */
const FAIR_SHARES = {
  lock: { factor: FAIR_SHARE_FACTOR, name: 'locks and lock sessions' },
  session: { factor: 1, name: 'sessions without instances' },
} as const;

/**
 * Returns a rejection if `addedBytes` do not fit the storage quota. The operations of a transaction
 * always pass, because it is checked as a whole, with `usedBytes` from its start.
 */
export function checkStorage(
  context: ApplyContext,
  writeClass: WriteClass,
  addedBytes: number,
  usedBytes?: number,
): RejectedOutcome | undefined {
  if (addedBytes <= 0 || (context.isInTransaction && usedBytes === undefined)) return undefined;
  const { storage } = context.state;
  const limitBytes = writeClass === 'update' ? getMemoryBudget(storage) : storage.limitBytes;
  const bytesMax = limitBytes * STORAGE_THRESHOLDS[writeClass];
  if (bytesMax === 0) return undefined;
  const startBytes = usedBytes ?? storage.usedBytes;
  if (startBytes + addedBytes <= bytesMax)
    return writeClass === 'lock' || writeClass === 'session'
      ? checkFairShare(context, writeClass, startBytes)
      : undefined;
  const quota = `the cluster's storage quota of ${Number((limitBytes / 2 ** 20).toPrecision(4))} MiB, counting this write`;
  const hint =
    'delete data that `rollcall doctor` names, add memory to the members, or raise the quota with `rollcall quota set`';
  return rejected('QUOTA_EXCEEDED', `${describeThreshold(writeClass)} of ${quota}: ${hint}`);
}

/**
 * Returns a rejection if the sender has used up its fair share. Shares apply from the warning
 * threshold, which is below the threshold for values, so that other clients can still write.
 */
function checkFairShare(
  { state, session, envelope }: ApplyContext,
  writeClass: ClientAccount['writeClass'],
  startBytes: number,
): RejectedOutcome | undefined {
  const { limitBytes, usedBytes } = state.storage;
  const { factor, name } = FAIR_SHARES[writeClass];
  if (startBytes < limitBytes * STORAGE_WARNING_THRESHOLD) return undefined;
  const key = session?.quotaKey ?? quotaKey(envelope.identities);
  const bytes = state.tracker.usage.getClientBytes({ writeClass, quotaKey: key });
  const freeBytes = limitBytes * STORAGE_THRESHOLDS[writeClass] - usedBytes;
  if (bytes <= freeBytes * factor) return undefined;
  return rejected(
    'QUOTA_EXCEEDED',
    `the cluster's storage quota is nearly used, and ${key || ANONYMOUS_IDENTITY} has ${Math.ceil(bytes / 1024)} KiB of ${name}, which exceeds its fair share: close some, or raise the quota with \`rollcall quota set\``,
  );
}

/**
 * Returns a rejection if these nodes cannot be created. Each path is a child of the previous one,
 * and the last node holds `bytes` bytes.
 */
export function checkCreateQuota(
  context: ApplyContext,
  paths: readonly string[],
  bytes: number,
  kind: NodeKind = 'persistent',
): RejectedOutcome | undefined {
  const writeClass = classifyNode(paths.at(-1)!, kind, bytes);
  return (
    checkSubtreeQuota(context, paths, true, bytes) ??
    checkStorage(context, writeClass, paths.length * OVERHEAD_BYTES.node + bytes)
  );
}

/** Returns a rejection if the node's data cannot be replaced. An instance may always change its state. */
export function checkUpdateQuota(
  context: ApplyContext,
  node: NodeRecord,
  data: Uint8Array,
): RejectedOutcome | undefined {
  const bytes = data.length - node.dataLength;
  if (bytes <= 0) return undefined;
  const rejection =
    checkSubtreeQuota(context, [node.path], false, bytes) ??
    checkStorage(context, classifyUpdate(node, data.length), bytes);
  if (rejection === undefined || !isInstance(node)) return rejection;
  return bytes > measureState(data) - measureState(node.data) ? rejection : undefined;
}

/** Returns by how many bytes an instance's state makes its data longer than UP does. */
function measureState(data: Uint8Array): number {
  const spec = decodeSpec('', '', data);
  return spec ? encodeInstance(spec).length - encodeInstance({ ...spec, state: 'UP' }).length : 0;
}

export function checkSubtreeQuota(
  { state: { quotas } }: ApplyContext,
  paths: readonly string[],
  isNew: boolean,
  bytes: number,
): RejectedOutcome | undefined {
  const exceeded = quotas.size === 0 ? undefined : quotas.findExceeded(paths, isNew, bytes);
  if (exceeded === undefined) return undefined;
  const { path, limits } = exceeded.row;
  const usage = `${path} contains ${exceeded.nodes} nodes and ${exceeded.bytes} bytes`;
  const quota = `its quota is ${limits.nodes || 'unlimited'} nodes and ${limits.bytes || 'unlimited'} bytes`;
  const hint = 'delete nodes there, or raise the quota with `rollcall tree quota set`';
  return rejected('QUOTA_EXCEEDED', `${paths.at(-1)}: ${usage}, ${quota}: ${hint}`);
}

/** ZooKeeper's clients lock with ephemeral nodes, whose parents are empty containers. */
function classifyNode(path: string, kind: NodeKind, bytes: number): WriteClass {
  if (isInServicesTree(path)) return 'registration';
  const isLock =
    kind === 'ephemeral' ? bytes <= RESERVED_DATA_BYTES_MAX : kind === 'container' && bytes === 0;
  return isLock ? 'lock' : 'value';
}

export function classifyUpdate(node: NodeRecord, bytes = node.dataLength): WriteClass {
  return isInstance(node) || isServicePath(node.path)
    ? 'update'
    : classifyNode(node.path, node.kind, bytes);
}

/**
 * Classifies a transaction that has been applied. It may use the reserve if it registers or locks,
 * and stores no value besides empty nodes, such as the parents of a lock.
 */
export function classifyTransaction(
  { state: { nodes, keys } }: ApplyContext,
  operations: readonly TransactOperation[],
): WriteClass {
  let writeClass: WriteClass = 'value';
  for (const operation of operations) {
    if (!('data' in operation)) continue;
    const { path, data } = operation;
    const kind = operation.kind === 'create' ? operation.nodeKind : nodes.get(path)?.kind;
    const isLock =
      operation.kind === 'setKey' &&
      data.length <= RESERVED_DATA_BYTES_MAX &&
      (Boolean(keys.getMetadata(path)?.holder || operation.lock?.lockIndex) ||
        operation.flags === SEMAPHORE_FLAGS);
    const isRelease =
      isLock && operation.lock?.holder === '' && (nodes.get(path)?.version ?? 0) > 0;
    if (isRelease && operations.length === 1) return 'update';
    const nodeClass = isLock ? 'lock' : classifyNode(path, kind ?? 'persistent', data.length);
    if (nodeClass === 'value' && data.length > 0) return 'value';
    if (nodeClass !== 'value' && writeClass !== 'lock') writeClass = nodeClass;
  }
  return writeClass;
}
