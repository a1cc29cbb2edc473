/**
 * Creates the nodes of a service on demand, with its first instance or its first settings, and
 * applies settings changes.
 */

import { parseRollout } from '../../../common/catalog/rollout.js';
import {
  describeSettingsChanges,
  listVersionChanges,
} from '../../../common/catalog/settings-changes.js';
import { parseSplit } from '../../../common/catalog/traffic-split.js';
import { isServicesRoot, servicePath } from '../../../common/codec/instance.js';
import { decodeSettings } from '../../../common/codec/service-settings.js';
import { NO_AUTHOR } from '../../../common/model/audit-records.js';
import {
  ANY_VERSION,
  type SetSettings,
  type UpdateVersions,
} from '../../../common/model/command.js';
import type {
  DoneOutcome,
  RejectedOutcome,
  SetDataOutcome,
} from '../../../common/model/command-outcome.js';
import { NO_SESSION } from '../../../common/model/id-types.js';
import { extractNamespaceRoot } from '../../../common/model/namespace.js';
import { CREATE, READ, WRITE } from '../../../common/model/node.js';
import { parentPath } from '../../../common/model/path.js';
import { NO_SETTINGS, type ServiceSettings } from '../../../common/model/settings.js';
import { isAllowedByAcl } from '../acl.js';
import { type ApplyContext, DONE, NO_INCARNATION, rejected } from '../apply-context.js';
import { NO_DATA } from '../node-row-allocator.js';
import type { NodeRecord } from '../node-table.js';
import { checkCreateQuota, checkUpdateQuota } from '../quota-checks.js';
import { checkFailoverSettings } from '../regions/client-writes.js';

/**
 * Returns a rejection if the missing nodes among `paths` cannot be created. Call it before creating
 * any of them.
 */
export function checkCreatePath(
  paths: readonly string[],
  bytes: number,
  context: ApplyContext,
): RejectedOutcome | undefined {
  const { nodes } = context.state;
  const missingPaths = paths.slice(
    paths.findLastIndex((path) => nodes.get(path) !== undefined) + 1,
  );
  const nearestAncestor = nodes.get(
    paths[paths.length - missingPaths.length - 1] ?? extractNamespaceRoot(paths[0]!),
  )!;
  return checkCreateUnder(nearestAncestor, missingPaths, bytes, context);
}

/** Like `checkCreatePath`, for a caller that knows which nodes are missing. */
export function checkCreateUnder(
  nearestAncestor: NodeRecord,
  missingPaths: readonly string[],
  bytes: number,
  context: ApplyContext,
): RejectedOutcome | undefined {
  if (nearestAncestor.kind === 'ephemeral')
    return rejected('NO_CHILDREN_FOR_EPHEMERALS', nearestAncestor.path);
  if (!context.hasPermission(CREATE, nearestAncestor))
    return rejected('DENIED', nearestAncestor.path);
  return checkCreateQuota(context, missingPaths, bytes);
}

/**
 * Returns the service's node, creating it if needed. It is a container, so it is reaped after its
 * last instance is gone unless it has settings.
 */
export function ensureService(service: string, context: ApplyContext): NodeRecord {
  const path = servicePath(service);
  const existing = context.state.nodes.get(path);
  if (existing !== undefined) return existing;
  const servicesPath = parentPath(path)!;
  const root = context.state.nodes.get(parentPath(servicesPath)!)!;
  return ensureNode(path, ensureNode(servicesPath, root, context), context);
}

function ensureNode(path: string, parent: NodeRecord, context: ApplyContext): NodeRecord {
  const { nodes } = context.state;
  if (nodes.get(path) === undefined) {
    context.create(parent, {
      path,
      data: NO_DATA,
      kind: isServicesRoot(path) ? 'persistent' : 'container',
      owner: NO_SESSION,
      ttlMs: 0,
      acl: [],
      incarnation: NO_INCARNATION,
    });
  }
  return nodes.get(path)!;
}

/** Replaces a service's settings, which are the data of its node, by compare-and-set. */
export function applySettings(
  body: SetSettings,
  context: ApplyContext,
): SetDataOutcome | RejectedOutcome {
  const path = servicePath(body.service);
  const node = context.state.nodes.get(path);
  const rejection =
    node === undefined
      ? checkNewServiceSettings(body, path, context)
      : checkSettingsUpdate(body, node, context);
  if (rejection !== undefined) return rejection;
  const settings = [toSettings(node?.data), toSettings(body.data)] as const;
  const regionRejection = checkFailoverSettings(body.service, settings, context);
  if (regionRejection !== undefined) return regionRejection;
  context.audit('settings', body.service, body, describeChanges(node, body.data));
  // The first settings also get version 1, because a compare-and-set with 0 expects none.
  return { type: 'set', stat: context.setData(ensureService(body.service, context), body.data) };
}

/** Applies a decision of the leader. No ACL or quota applies, because neither may stop a rollback. */
export function applyUpdateVersions(body: UpdateVersions, context: ApplyContext): DoneOutcome {
  const node = context.state.nodes.get(servicePath(body.service));
  if (node?.stat.modifyRevision !== body.revision) return DONE;
  if (listVersionChanges(toSettings(node.data), toSettings(body.data)).length > 0)
    context.audit('settings', body.service, NO_AUTHOR, describeChanges(node, body.data));
  context.setData(node, body.data);
  return DONE;
}

function toSettings(data: Uint8Array = NO_DATA): ServiceSettings {
  return decodeSettings(data) ?? NO_SETTINGS;
}

/** Values that an ACL protects are not recorded, because the audit entry outlives that ACL. */
function describeChanges(node: NodeRecord | undefined, data: Uint8Array): string {
  if (node !== undefined && !isAllowedByAcl(node.access, READ, [])) return '';
  return describeSettingsChanges(toSettings(node?.data), toSettings(data));
}

function checkNewServiceSettings(
  { version, data }: SetSettings,
  path: string,
  context: ApplyContext,
): RejectedOutcome | undefined {
  if (version > 0) return rejected('BAD_VERSION', path);
  return checkCreatePath([parentPath(path)!, path], data.length, context);
}

function checkSettingsUpdate(
  { version, data }: SetSettings,
  node: NodeRecord,
  context: ApplyContext,
): RejectedOutcome | undefined {
  const { path } = node;
  if (!context.hasPermission(WRITE, node)) return rejected('DENIED', path);
  if (version !== ANY_VERSION && version !== node.version) return rejected('BAD_VERSION', path);
  if (version === ANY_VERSION && dropsRolloutState(toSettings(node.data), toSettings(data))) {
    const text = `the service at ${path} has the split of a rollout, which this write would end: read the settings, and write them with their version`;
    return rejected('BAD_VERSION', text);
  }
  return checkUpdateQuota(context, node, data);
}

/** A tool that applies settings from a file must not give a rolled-back version traffic. */
function dropsRolloutState(stored: ServiceSettings, next: ServiceSettings): boolean {
  const hasRolloutSplit = (it: ServiceSettings) => Boolean(parseRollout(it) && parseSplit(it));
  return hasRolloutSplit(stored) && !hasRolloutSplit(next);
}
