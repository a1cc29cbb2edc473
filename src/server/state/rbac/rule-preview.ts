/** Computes what a change of the access rules would end, and what it would leave behind. */

import { SERVICES_ROOT } from '../../../common/codec/instance.js';
import type { RemoveRule, SetRule } from '../../../common/model/command.js';
import { GROUP_PART_NAMES } from '../../../common/model/group-nodes.js';
import { NO_SESSION } from '../../../common/model/id-types.js';
import {
  extractNamespaceRoot,
  qualifyPath,
  toClientPath,
  toNamespaceName,
  toNamespaceRoot,
} from '../../../common/model/namespace.js';
import { lastPathSegment, ROOT } from '../../../common/model/path.js';
import {
  getTokenPrefix,
  parseLocalTokenName,
  resolveRule,
  resolveRuleRemoval,
} from '../commands/rbac-rules.js';
import {
  isInstance,
  isVacant,
  iterateChildren,
  iterateInstances,
  type NodeRecord,
} from '../node-table.js';
import { HASH_PATH } from '../queues/recipes.js';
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
  /** The static instances that a token, or its old secret, could change until now. They stay. */
  readonly staticInstances: NameSample;
}

/** Previews a rule change without applying it. */
export function previewRule(state: TreeState, root: string, change: RuleChange): RulePreview {
  const newPolicy = simulateRuleChange(state, root, change);
  return {
    losses: listDeregistrations(state, root, newPolicy),
    locks: toSample(iterateLostLocks(state, root, newPolicy)),
    staticInstances: toSample(iterateStaticInstances(state, root, { change, newPolicy })),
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
  const narrowedByRoot = new Map<string, readonly string[]>();
  for (const session of state.sessions.values()) {
    const sessionRoot = toNamespaceRoot(session.namespace);
    if (root !== ROOT && sessionRoot !== root) continue;
    const identities = listKnownIdentities(session, state);
    for (const path of iterateLocks(session, state)) {
      const isLost = (candidate: readonly string[]) =>
        canUseLock(candidate, path, state.rbac) && !canUseLock(candidate, path, policy);
      if (!session.isLockSession || canUseLock(identities, path, state.rbac)) {
        if (isLost(identities)) yield formatLockName(path);
        continue;
      }
      // The client has the lock through an identity that is not recorded, so it may be any.
      const subjects = narrowedByRoot.getOrInsertComputed(sessionRoot, () =>
        listNarrowedSubjects(state.rbac, policy, sessionRoot),
      );
      const losesToken = !isRevoked(identities, state.rbac) && isRevoked(identities, policy);
      if (losesToken || subjects.some((subject) => isLost([...identities, subject])))
        yield formatLockName(path);
    }
  }
}

/** A Consul session records only one identity of its client, and none of the groups of a JWT. */
function listKnownIdentities(session: SessionRecord, state: TreeState): readonly string[] {
  if (!session.isLockSession) return session.identities;
  return [state.lockSessions.get(session.id)?.owner || session.quotaKey].filter(Boolean);
}

/** Returns the subjects of the role bindings that have a grant before a change, but not after it. */
function listNarrowedSubjects(before: RbacPolicy, after: RbacPolicy, root: string): string[] {
  const listGrants = (policy: RbacPolicy, subject: string) =>
    new Set(policy.listGrants([subject], root).map(({ text }) => text));
  return before
    .rules(root)
    .flatMap(({ name, rule }) => (rule.kind === 'holder' ? name : []))
    .filter((subject) => !listGrants(before, subject).isSubsetOf(listGrants(after, subject)));
}

function* iterateLocks(session: SessionRecord, state: TreeState): Iterable<string> {
  if (session.isLockSession) yield* state.keys.pathsOf(session.id);
  for (const node of session.ephemerals)
    if (!isInstance(node) && isContenderPath(node.path) && !isGroupPart(node, state))
      yield node.parent!.path;
}

/** A group counts once, for the node of its participant, and not for its keys, lists and problems. */
function isGroupPart({ parent }: NodeRecord, { queues }: TreeState): boolean {
  return [parent, parent?.parent].some(
    (part) =>
      part?.parent !== undefined &&
      GROUP_PART_NAMES.includes(lastPathSegment(part.path)) &&
      queues.groups.has(part.parent.path),
  );
}

/** The permits of kazoo's semaphore are the only contenders without a sequence number. */
function isContenderPath(path: string): boolean {
  return SEQUENCE_SUFFIX.test(path) || HASH_PATH.test(path);
}

function canUseLock(identities: readonly string[], path: string, policy: RbacPolicy): boolean {
  if (policy.mode !== 'enforce') return true;
  // The client of a removed token cannot connect, whatever its other identities allow.
  if (isRevoked(identities, policy)) return false;
  return policy.isAllowed(identities, 'read', path) && policy.isAllowed(identities, 'write', path);
}

function isRevoked(identities: readonly string[], policy: RbacPolicy): boolean {
  return hasInvalidToken({ identities, revision: Infinity }, policy, BEFORE_ANY_EXPIRY);
}

function formatLockName(path: string): string {
  const root = extractNamespaceRoot(path);
  return root === ROOT ? path : `${toClientPath(path)} in ${toNamespaceName(root)}`;
}

/**
 * A static instance records no author, and any operator of its service can change its address. So all
 * those count that a token's secret may change now, and no longer after the change.
 */
function* iterateStaticInstances(
  state: TreeState,
  root: string,
  { change, newPolicy }: { readonly change: RuleChange; readonly newPolicy: RbacPolicy },
): Iterable<string> {
  const token = findChangedToken(change, root);
  if (token === undefined) return;
  const identities = [`${getTokenPrefix(root)}${token}`];
  const keepsSecret = change.kind === 'setRule' && change.rule.kind === 'holder';
  const { nodes, rbac, extensions } = state;
  const mayChange = (policy: RbacPolicy, path: string) =>
    policy.isAllowed(identities, 'operate', path) || policy.isAllowed(identities, 'write', path);
  for (const other of listAffectedRoots(state, root))
    for (const service of iterateChildren(nodes.get(qualifyPath(other, SERVICES_ROOT))))
      for (const node of iterateInstances(service)) {
        const { path, owner } = node;
        if (owner !== NO_SESSION || extensions.get(path)?.owner || isVacant(node)) continue;
        if (mayChange(rbac, path) && !(keepsSecret && mayChange(newPolicy, path)))
          yield `${formatServiceName(service)}/${lastPathSegment(path)}`;
      }
}

/** Returns the name of the token whose secret or roles a change replaces or removes. */
function findChangedToken(change: RuleChange, root: string): string | undefined {
  const kind = change.kind === 'removeRule' ? change.ruleKind : change.rule.kind;
  if (kind === 'token') return change.name;
  return kind === 'holder' ? parseLocalTokenName(change.name, root) : undefined;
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
