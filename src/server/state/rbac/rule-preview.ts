/** Computes what a change of the access rules would end, and what it would leave behind. */

import { SERVICES_ROOT } from '../../../common/codec/instance.js';
import type { RemoveRule, SetRule } from '../../../common/model/command.js';
import { NO_SESSION } from '../../../common/model/id-types.js';
import {
  extractNamespaceRoot,
  qualifyPath,
  toClientPath,
  toNamespaceName,
  toNamespaceRoot,
} from '../../../common/model/namespace.js';
import { lastPathSegment, ROOT } from '../../../common/model/path.js';
import { getTokenPrefix, resolveRule, resolveRuleRemoval } from '../commands/rbac-rules.js';
import { isInstance, iterateChildren, iterateInstances, type NodeRecord } from '../node-table.js';
import type { SessionRecord } from '../sessions.js';
import type { TreeState } from '../state-tables.js';
import type { RbacPolicy } from './policy.js';
import {
  BEFORE_ANY_EXPIRY,
  findRevokedResources,
  hasInvalidToken,
  isRevokedInstance,
} from './revocation.js';

/** Maximum length of each list of names in a preview. It bounds the size of the response. */
const LISTED_MAX = 100;
/** The suffix of a contender's node, in Rollcall's recipes and in those of ZooKeeper's libraries. */
const SEQUENCE_SUFFIX = /\d{10}$/;

export type RuleChange = SetRule | RemoveRule;

/** The number of instances of a service that a rule change would deregister, out of its total. */
export interface ServiceImpact {
  /**
   * The service name. Outside the default namespace it is prefixed with its namespace, as in
   * "staging/web".
   */
  readonly service: string;
  readonly instances: number;
  readonly leaving: number;
}

/** The first names of a sorted list, and its length. */
export interface NameSample {
  readonly names: readonly string[];
  readonly count: number;
}

export interface RulePreview {
  readonly losses: readonly ServiceImpact[];
  /** The locks, semaphores, elections and groups that a client is in and could no longer use. */
  readonly locks: NameSample;
  /** If the rule is a token, the static instances that it can have registered. They stay. */
  readonly staticInstances: NameSample;
}

/** Previews a rule change without applying it. */
export function previewRule(state: TreeState, root: string, change: RuleChange): RulePreview {
  const newPolicy = simulateRuleChange(state, root, change);
  return {
    losses: listDeregistrations(state, root, newPolicy),
    locks: toSample(iterateLostLocks(state, root, newPolicy)),
    staticInstances: toSample(iterateStaticInstances(state, root, change)),
  };
}

function toSample(names: Iterable<string>): NameSample {
  const sorted = [...new Set(names)].sort();
  return { names: sorted.slice(0, LISTED_MAX), count: sorted.length };
}

/**
 * A single client counts, unlike a single instance: one that can no longer release its lock or its
 * keys blocks all others.
 */
function* iterateLostLocks(state: TreeState, root: string, policy: RbacPolicy): Iterable<string> {
  if (policy.mode !== 'enforce') return;
  for (const session of state.sessions.values()) {
    if (root !== ROOT && toNamespaceRoot(session.namespace) !== root) continue;
    // A Consul session records only its owner.
    const owner = state.lockSessions.get(session.id)?.owner;
    const identities = owner ? [owner] : session.identities;
    for (const path of iterateLocks(session, state))
      if (canUseLock(identities, path, state.rbac) && !canUseLock(identities, path, policy))
        yield formatLockName(path);
  }
}

function* iterateLocks(session: SessionRecord, { keys }: TreeState): Iterable<string> {
  if (session.isLockSession) yield* keys.pathsOf(session.id);
  for (const node of session.ephemerals)
    if (!isInstance(node) && SEQUENCE_SUFFIX.test(node.path)) yield node.parent!.path;
}

function canUseLock(identities: readonly string[], path: string, policy: RbacPolicy): boolean {
  if (policy.mode !== 'enforce') return true;
  // The client of a removed token cannot connect, whatever its other identities allow.
  if (hasInvalidToken({ identities, revision: Infinity }, policy, BEFORE_ANY_EXPIRY)) return false;
  return policy.isAllowed(identities, 'read', path) && policy.isAllowed(identities, 'write', path);
}

function formatLockName(path: string): string {
  const root = extractNamespaceRoot(path);
  return root === ROOT ? path : `${toClientPath(path)} in ${toNamespaceName(root)}`;
}

/**
 * A static instance has no owner, and any operator of its service can change its address. So all
 * those count that the token may change.
 */
function* iterateStaticInstances(
  state: TreeState,
  root: string,
  change: RuleChange,
): Iterable<string> {
  const { ruleKind, name } =
    change.kind === 'removeRule'
      ? resolveRuleRemoval(change, root)
      : { ruleKind: change.rule.kind, name: change.name };
  if (ruleKind !== 'token') return;
  const identities = [`${getTokenPrefix(root)}${name}`];
  const { nodes, rbac, extensions } = state;
  const mayChange = ({ path }: NodeRecord) =>
    rbac.isAllowed(identities, 'operate', path) || rbac.isAllowed(identities, 'write', path);
  for (const other of listAffectedRoots(state, root))
    for (const service of iterateChildren(nodes.get(qualifyPath(other, SERVICES_ROOT))))
      for (const node of iterateInstances(service)) {
        const isStatic = node.owner === NO_SESSION && !extensions.get(node.path)?.owner;
        if (isStatic && mayChange(node))
          yield `${formatServiceName(service)}/${lastPathSegment(node.path)}`;
      }
}

function listAffectedRoots({ nodes }: TreeState, root: string): string[] {
  return root === ROOT ? [ROOT, ...nodes.roots.map(({ path }) => path)] : [root];
}

function listDeregistrations(
  state: TreeState,
  root: string,
  newPolicy: RbacPolicy,
): ServiceImpact[] {
  const newState = { hosts: state.hosts, version: state.version, rbac: newPolicy };
  const revokedCounts = new Map<NodeRecord, number>();
  for (const session of state.sessions.values()) {
    // Skip the sessions of other namespaces. This namespace's rules cannot affect them, and
    // scanning them would make previews, which are not rate limited, expensive.
    if (root !== ROOT && toNamespaceRoot(session.namespace) !== root) continue;
    const { nodes } = findRevokedResources(session, newState, BEFORE_ANY_EXPIRY);
    if (nodes.length === 0) continue;
    // Exclude instances that are revoked regardless of this change.
    const alreadyRevoked = new Set(findRevokedResources(session, state, BEFORE_ANY_EXPIRY).nodes);
    for (const node of nodes)
      if (isInstance(node) && !alreadyRevoked.has(node))
        revokedCounts.set(node.parent!, (revokedCounts.get(node.parent!) ?? 0) + 1);
  }
  const time = BEFORE_ANY_EXPIRY;
  const roots = listAffectedRoots(state, root);
  for (const path of roots.flatMap((other) => state.extensions.findManaged(other, {}))) {
    if (!isRevokedInstance(path, state, { policy: newPolicy, time })) continue;
    if (isRevokedInstance(path, state, { policy: state.rbac, time })) continue;
    const service = state.nodes.get(path)!.parent!;
    revokedCounts.set(service, (revokedCounts.get(service) ?? 0) + 1);
  }
  return [...revokedCounts]
    .map(([service, count]) => {
      return {
        service: formatServiceName(service),
        instances: state.regions.countLocal(service.path),
        leaving: count,
      };
    })
    .sort((a, b) => (a.service < b.service ? -1 : 1));
}

function simulateRuleChange(state: TreeState, root: string, change: RuleChange): RbacPolicy {
  if (change.kind === 'removeRule') {
    const { ruleKind, name } = resolveRuleRemoval(change, root);
    return state.rbac.withRuleChanged(root, ruleKind, name);
  }
  const resolvedRule = resolveRule(change, { root, state });
  // The change would be rejected and have no effect.
  if ('type' in resolvedRule) return state.rbac;
  return state.rbac.withRuleChanged(
    root,
    resolvedRule.rule.kind,
    resolvedRule.name,
    resolvedRule.rule,
  );
}

function formatServiceName({ path }: NodeRecord): string {
  const root = extractNamespaceRoot(path);
  return root === ROOT
    ? lastPathSegment(path)
    : `${toNamespaceName(root)}/${lastPathSegment(path)}`;
}
