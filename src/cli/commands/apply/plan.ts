/** Computes the changes that make a cluster match the files, and rejects unsafe ones. Pure. */

import type { AccessDecision, AccessRuleView } from '../../../client/index.js';
import { count } from '../../../common/format/units.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import { findIssuerName, isBuiltInRole, type Rule } from '../../../common/model/access.js';
import {
  DEFAULT_NAMESPACE,
  qualifyName,
  toNamespaceRoot,
} from '../../../common/model/namespace.js';
import { ROOT } from '../../../common/model/path.js';
import { NO_SETTINGS } from '../../../common/model/settings.js';
import { DirtyTracker } from '../../../server/state/dirty-tracking.js';
import { RbacPolicy } from '../../../server/state/rbac/policy.js';
import { Failure } from '../../errors.js';
import { type Declaration, invalidFile } from './files.js';
import {
  findCreateConflict,
  findDeleteConflict,
  findRenameConflict,
  mergeLiveFields,
  type ServiceState,
} from './ownership.js';
import {
  compareResources,
  describeResource,
  fromSettings,
  getResourceKey,
  getServiceKey,
  indexResources,
  isUnset,
  type Resource,
  type ResourcesByKey,
  toDocument,
  toRule,
} from './resources.js';

export interface ClusterState {
  /** The namespace of the command. */
  readonly scope: string;
  /** Whether the command covers only `scope`, instead of all namespaces. */
  readonly isLimited: boolean;
  readonly author: Pick<AccessDecision, 'identities' | 'mode'>;
  readonly localRegion: string;
  /** The resources that the author may read and change. */
  readonly resources: readonly Resource[];
  /**
   * All access rules by namespace, including those that files cannot hold. A namespace is missing
   * unless the author is its admin.
   */
  readonly rules: ReadonlyMap<string, readonly AccessRuleView[]>;
  /** By namespace, the sessions and nodes that are not resources. */
  readonly unmanaged: ReadonlyMap<string, Usage>;
}

export interface Usage {
  readonly sessions: number;
  readonly nodes: number;
}

export interface Change {
  readonly action: 'create' | 'update' | 'delete';
  readonly resource: Resource;
  /** What the cluster has, unless the action is `create`. */
  readonly previous?: Resource;
  /** Describes the rules, quotas and tokens that the cluster deletes with a namespace. */
  readonly dependents?: readonly string[];
}

/** A difference between the files and the cluster that `apply` leaves as it is. */
export interface SkippedChange {
  readonly resource: Resource;
  readonly reason: string;
}

export interface Plan {
  /** The changes in the order of their dependencies. */
  readonly changes: readonly Change[];
  readonly skipped: readonly SkippedChange[];
}

export interface PlanState extends ClusterState {
  /** By `getServiceKey`, the services in which an instance may be created or deleted. */
  readonly services: ReadonlyMap<string, ServiceState>;
}

const isInCatalog = ({ kind }: Resource) => kind === 'Service' || kind === 'Instance';
const serialize = (item: Resource) => JSON.stringify(toDocument(item));

export function planChanges(
  declarations: readonly Declaration[],
  state: PlanState,
  prune: boolean,
): Plan {
  checkDuplicates(declarations);
  const current = indexResources(state.resources);
  const desired = indexResources(declarations.map((it) => it.resource).sort(compareResources));
  const retained = [...current].filter(([, it]) => !prune || !isPrunable(it, state));
  const result = new Map([...retained, ...desired]);
  for (const declaration of declarations) checkReferences(declaration, result, state);
  const steps = [...desired].flatMap(([key, resource]) => {
    const previous = current.get(key);
    return previous ? planUpdate(resource, previous, state) : planCreate(resource, desired, state);
  });
  for (const [key, resource] of [...current].reverse()) {
    if (result.has(key)) continue;
    // Rules and quotas are removed with their namespace, so they stay if the cluster refuses that.
    if (!isInCatalog(resource) && !hasNamespace(result, resource.namespace, state.scope)) continue;
    if (resource.kind === 'Role') checkRoleUnused(resource, current, state);
    if (resource.kind === 'Namespace') checkNamespaceUnused(resource.name, steps, state);
    steps.push(...planDelete(resource, desired, state));
  }
  const changes = steps.filter((it) => 'action' in it).sort((a, b) => getPhase(a) - getPhase(b));
  checkLockout(changes, state);
  return { changes, skipped: steps.filter((it) => 'reason' in it) };
}

type Step = Change | SkippedChange;

function isPrunable({ kind, name }: Resource, { isLimited, rules }: ClusterState): boolean {
  // A namespace is deleted with its rules and tokens, which only its admins can read.
  if (kind === 'Namespace') return rules.has(name);
  // The quota of a whole namespace belongs to the cluster's operators, not to its own admins.
  return !(isLimited && kind === 'Quota' && name === ROOT);
}

function planCreate(resource: Resource, desired: ResourcesByKey, state: PlanState): Step[] {
  if (resource.kind === 'Service')
    return planUpdate(resource, fromSettings(resource, NO_SETTINGS), state).map((step) =>
      'action' in step ? { action: 'create', resource: step.resource } : step,
    );
  if (isUnset(resource)) return [];
  const reason =
    resource.kind === 'Instance' &&
    findCreateConflict(resource, state.services.get(getServiceKey(resource)), desired);
  return [reason ? { resource, reason } : { action: 'create', resource }];
}

function planUpdate(declared: Resource, previous: Resource, state: ClusterState): Step[] {
  const { resource, reason } = mergeLiveFields(declared, previous, state.localRegion);
  const steps: Step[] = reason === undefined ? [] : [{ resource, reason }];
  if (serialize(resource) === serialize(previous)) return steps;
  return [...steps, { action: 'update', resource, previous }];
}

function planDelete(resource: Resource, desired: ResourcesByKey, state: PlanState): Step[] {
  if (resource.kind === 'Service') {
    const steps = planUpdate(fromSettings(resource, NO_SETTINGS), resource, state);
    if (steps.some((step) => 'reason' in step)) return steps;
  }
  if (resource.kind === 'Instance') {
    const service = state.services.get(getServiceKey(resource))!;
    const reason =
      findDeleteConflict(resource, service.instances) ??
      findRenameConflict(resource, service, desired);
    if (reason) return [{ resource, reason }];
  }
  const dependents = resource.kind === 'Namespace' ? listDependents(resource.name, state) : [];
  return [{ action: 'delete', resource, previous: resource, dependents }];
}

/** A permission that moves to a new role or binding is granted before it is revoked. */
function getPhase({ action, resource, previous }: Change): number {
  const { kind } = resource;
  // A quota that is full would reject the other changes on every run.
  if (action === 'delete' && (kind === 'StorageQuota' || kind === 'Quota')) return -1;
  if (action === 'delete') return 3;
  if (action === 'create') return 0;
  const isRole = resource.kind === 'Role' && previous?.kind === 'Role';
  if (isRole && previous.grants.every((grant) => resource.grants.includes(grant))) return 0;
  return kind === 'Role' ? 2 : Number(kind === 'RoleBinding');
}

function checkDuplicates(declarations: readonly Declaration[]): void {
  const positions = new Map<string, string>();
  for (const { resource, position } of declarations) {
    const first = positions.get(getResourceKey(resource));
    if (first !== undefined)
      throw invalidFile(position, `${describeResource(resource)} is already defined at ${first}`);
    positions.set(getResourceKey(resource), position);
  }
}

function hasNamespace(resources: ResourcesByKey, name: string, scope: string): boolean {
  return (
    name === scope ||
    resources.has(getResourceKey({ kind: 'Namespace', namespace: DEFAULT_NAMESPACE, name }))
  );
}

function checkReferences(
  { resource, position }: Declaration,
  result: ResourcesByKey,
  { scope, isLimited }: ClusterState,
): void {
  const { namespace } = resource;
  const outside = [namespace, ...(resource.kind === 'Namespace' ? [resource.name] : [])].find(
    (it) => it !== scope,
  );
  if (isLimited && outside !== undefined)
    throw invalidFile(
      position,
      `this command is limited to the namespace ${scope}, and cannot change ${outside}`,
    );
  if (!hasNamespace(result, namespace, scope))
    throw invalidFile(position, `the namespace "${namespace}" is not defined: add a Namespace`);
  for (const name of resource.kind === 'RoleBinding' ? resource.roles : [])
    if (!isBuiltInRole(name) && !result.has(getResourceKey({ kind: 'Role', namespace, name })))
      throw invalidFile(position, `the role "${name}" is not defined: add a Role`);
}

/** Throws if the namespace is in use, before its clients lose its static instances. */
function checkNamespaceUnused(name: string, steps: readonly Step[], state: ClusterState): void {
  const { sessions, nodes: otherNodes } = state.unmanaged.get(name)!;
  const skipped = steps.filter((step) => 'reason' in step && step.resource.namespace === name);
  const nodes = Math.max(0, otherNodes) + skipped.length;
  if (sessions === 0 && nodes === 0) return;
  const usage =
    sessions > 0 ? count(sessions, 'session') : `${count(nodes, 'node')} that files do not own`;
  throw new Failure(
    `cannot delete Namespace ${name}: it has ${usage}`,
    `nothing was changed; keep it in the files, or stop its clients and run ${inlineCommand`rollcall namespaces remove ${name} --recursive`}`,
  );
}

function listDependents(namespace: string, { resources, rules }: ClusterState): string[] {
  return [
    ...resources.filter((it) => it.namespace === namespace && !isInCatalog(it)),
    ...rules.get(namespace)!.filter(({ kind }) => kind === 'token'),
  ].map(({ kind, name }) => `${kind} ${name}`);
}

/** Throws if a token, or a binding that files cannot hold, would lose the role. */
function checkRoleUnused(role: Resource, current: ResourcesByKey, { rules }: ClusterState): void {
  if (isBuiltInRole(role.name)) return;
  for (const { kind, name, roles } of rules.get(role.namespace)!) {
    const isManaged =
      kind === 'holder' && current.has(getResourceKey({ ...role, kind: 'RoleBinding', name }));
    if (isManaged || !roles.includes(role.name)) continue;
    const user = kind === 'token' ? `the token ${name}` : name.split(':', 2).join(':');
    throw new Failure(
      `cannot delete ${describeResource(role)}: ${user} has it`,
      'nothing was changed; keep the role in the files, or revoke it first',
    );
  }
}

/** Evaluates the members' policy after every step, because an interrupted run must be repeatable. */
function checkLockout(changes: readonly Change[], { scope, author, rules }: ClusterState): void {
  if (author.mode !== 'enforce') return;
  const root = toNamespaceRoot(scope);
  let policy = new RbacPolicy(new DirtyTracker());
  for (const rule of rules.get(scope) ?? [])
    policy.load({ table: 'rule', name: qualifyName(root, rule.name), rule: rule as Rule });
  let { identities } = author;
  // An admin of the whole cluster does not depend on the rules of another namespace, and an author
  // who is not an admin changes no rules.
  if (!policy.isAllowed(identities, 'admin', root)) return;
  for (const { action, resource } of changes) {
    const rule = toRule(resource);
    if (rule === undefined || resource.namespace !== scope) continue;
    // A JWT is named after the first issuer that matches it, so a second one can rename its holder.
    for (const [name, { issuer, audience }] of policy.issuers) {
      const isAffected =
        rule.kind === 'issuer' &&
        (name === resource.name ||
          (action !== 'delete' && issuer === rule.issuer && audience === rule.audience));
      if (isAffected) identities = identities.filter((it) => findIssuerName(it) !== name);
    }
    policy = policy.withRuleChanged(
      root,
      rule.kind,
      resource.name,
      action === 'delete' ? undefined : rule,
    );
    if (policy.isAllowed(identities, 'admin', root)) continue;
    throw new Failure(
      `cannot ${action} ${describeResource(resource)}: that could lock out ${author.identities.at(-1)}, which runs this command`,
      'nothing was changed; apply the files as another admin',
    );
  }
}
