/**
 * Reads resources through the client API, with one client for each namespace. Invariant: the state
 * has only resources that the author may change, so `--prune` deletes no others.
 */

import type { AccessRuleView, Client, TreeNode } from '../../../client/index.js';
import {
  decodeInstance,
  hasRollcallFields,
  isInstancePath,
  isServicePath,
  SERVICES_ROOT,
  servicePath,
} from '../../../common/codec/instance.js';
import { decodeServiceNode } from '../../../common/codec/service-node.js';
import { ignoreErrorCodes } from '../../../common/model/errors.js';
import { HOSTS_SERVICE } from '../../../common/model/host-checks.js';
import { DEFAULT_NAMESPACE } from '../../../common/model/namespace.js';
import { lastPathSegment, ROOT } from '../../../common/model/path.js';
import { hasPrimaryTag } from '../../../common/model/primary.js';
import { LOCAL_ONLY } from '../../../common/model/regions.js';
import { resolveNamespace } from '../../command-helpers.js';
import { note } from '../../output.js';
import { readInBatches } from './batches.js';
import { validateExport } from './files.js';
import type { ServiceState } from './ownership.js';
import { findDenial, findOperateDenial, type GetClient } from './permissions.js';
import type { ClusterState, Usage } from './plan.js';
import {
  compareResources,
  describeResource,
  fromInstance,
  fromSettings,
  getResourceKey,
  getServiceKey,
  indexResources,
  isUnset,
  type Resource,
  STORAGE_QUOTA_NAME,
  toInstanceFields,
  validateBindingName,
} from './resources.js';

export async function readClusterState(
  client: Client,
  getClient: GetClient,
): Promise<ClusterState> {
  const author = await client.admin.access.explain({ verb: 'operate', path: ROOT });
  const isOperator = author.isAllowed || author.mode !== 'enforce';
  const scope = resolveNamespace(author.identities);
  const isLimited =
    !isOperator || scope !== DEFAULT_NAMESPACE || Boolean(process.env.ROLLCALL_NAMESPACE);
  const { local: localRegion } = await client.admin.regions();
  const namespaces = isLimited
    ? [{ name: scope, nodes: 0, sessions: 0 }]
    : await client.admin.namespaces();
  const resources: Resource[] = [];
  const rules = new Map<string, readonly AccessRuleView[]>();
  const unmanaged = new Map<string, Usage>();
  for (const { name: namespace, nodes, sessions } of namespaces) {
    if (namespace !== scope)
      resources.push({ kind: 'Namespace', namespace: scope, name: namespace });
    const contents = await readNamespace(await getClient(namespace), namespace);
    for (const resource of contents.resources) resources.push(resource);
    if (contents.rules !== undefined) rules.set(namespace, contents.rules);
    unmanaged.set(namespace, { sessions, nodes: nodes - contents.managedNodes });
  }
  const storage = isOperator ? (await client.status()).storage : undefined;
  if (storage?.isConfigured)
    resources.push({
      kind: 'StorageQuota',
      namespace: scope,
      name: STORAGE_QUOTA_NAME,
      bytes: storage.limitBytes,
    });
  resources.sort(compareResources);
  return { scope, isLimited, author, localRegion, rules, unmanaged, resources };
}

/** The result has `rules` only for an admin of the namespace. */
async function readNamespace(client: Client, namespace: string) {
  const isAdmin = (await findDenial(client, 'admin', ROOT)) === undefined;
  const rules = isAdmin ? await client.admin.access.rules() : undefined;
  const resources = rules?.flatMap((rule) => fromRule(namespace, rule) ?? []) ?? [];
  // This is denied only if the author has no role in the namespace.
  const quotas = await client.admin
    .quotas()
    .catch(isAdmin ? undefined : ignoreErrorCodes('DENIED'));
  if (quotas === undefined) return { resources, rules, managedNodes: 0 };
  for (const { path: name, maxNodes: nodes, maxBytes: bytes } of quotas)
    if (isAdmin || (await findOperateDenial(client, name)) === undefined)
      resources.push({ kind: 'Quota', namespace, name, nodes, bytes });
  const nodes = isAdmin ? listSubtree(client, SERVICES_ROOT) : listOperatedServices(client);
  const catalog = await readCatalog(client, namespace, nodes);
  const rootNodes = Number(isAdmin && (await client.get(SERVICES_ROOT)) !== undefined);
  const managedNodes = rootNodes + catalog.managedNodes;
  return { resources: resources.concat(catalog.resources), rules, managedNodes };
}

async function* listOperatedServices(client: Client): AsyncIterable<TreeNode> {
  const names = (await client.services()).map(({ service }) => service);
  for (const path of [...names, HOSTS_SERVICE].map(servicePath))
    if ((await findOperateDenial(client, path)) === undefined) yield* listSubtree(client, path);
}

/** Reads services and static instances, and counts the nodes that hold nothing else. */
async function readCatalog(client: Client, namespace: string, nodes: AsyncIterable<TreeNode>) {
  const resources: Resource[] = [];
  let managedNodes = 0;
  const listed: TreeNode[] = [];
  for await (const node of nodes)
    if (isServicePath(node.path) || node.stat.kind === 'persistent') listed.push(node);
  const decoded = await readInBatches(listed, (node) => fromNode(client, namespace, node));
  for (const [index, node] of listed.entries()) {
    const resource = decoded[index];
    if (resource === undefined) continue;
    if (!isUnset(resource)) {
      // Clients can write catalog nodes directly, without validation.
      const error = validateExport(resource);
      if (error !== undefined) {
        note(`skipped ${describeResource(resource)}: ${error}`);
        continue;
      }
      resources.push(resource);
    }
    if (resource.kind === 'Instance' || !hasSplit(node)) managedNodes++;
  }
  return { resources, managedNodes };
}

interface Comparison {
  readonly declared: readonly Resource[];
  readonly state: ClusterState;
  readonly prune: boolean;
}

/** Reads the services in which the command may create or delete an instance. */
export async function readServiceStates(
  getClient: GetClient,
  { declared, state, prune }: Comparison,
): Promise<Map<string, ServiceState>> {
  const [desired, current] = [indexResources(declared), indexResources(state.resources)];
  const candidates = [
    ...declared.filter((it) => !current.has(getResourceKey(it))),
    ...state.resources.filter((it) => prune && !desired.has(getResourceKey(it))),
  ];
  const instances = candidates.flatMap((it) =>
    it.kind === 'Instance' && state.unmanaged.has(it.namespace) ? it : [],
  );
  const services = new Map<string, ServiceState>();
  for (const [namespace, items] of Map.groupBy(instances, (it) => it.namespace)) {
    const client = await getClient(namespace);
    const hosts = prune ? await client.admin.hosts({ recordsOnly: true }) : [];
    // An author who may not list all overrides reads those of each service.
    const allOverrides = await client.admin.overrides().catch(ignoreErrorCodes('DENIED'));
    const overridesByService = allOverrides && Map.groupBy(allOverrides, (it) => it.service);
    await readInBatches([...Map.groupBy(items, getServiceKey)], async ([key, resources]) => {
      const { service } = toInstanceFields(resources[0]!);
      const known = {
        ...(overridesByService && { overrides: overridesByService.get(service) ?? [] }),
        // Departures matter only to a claim to the primary role.
        ...(!resources.some(({ tags }) => hasPrimaryTag(tags)) && { departures: [] }),
      };
      services.set(key, { ...(await readServiceState(client, service, known)), hosts });
    });
  }
  return services;
}

/** Reads the parts of a service's state that are not `known`. */
export async function readServiceState(
  client: Client,
  service: string,
  known: Partial<ServiceState> = {},
): Promise<ServiceState> {
  const [{ instances }, overrides, departures] = await Promise.all([
    client.instances(service, LOCAL_ONLY),
    known.overrides ?? client.admin.overrides({ service }),
    known.departures ?? client.admin.departures(service),
  ]);
  return { instances, overrides, departures };
}

export function hasSplit(service: TreeNode): boolean {
  return decodeServiceNode(service.data).release.split !== undefined;
}

export function fromRule(namespace: string, rule: AccessRuleView): Resource | undefined {
  const { kind, name } = rule;
  if (kind === 'role') return { kind: 'Role', namespace, name, grants: [...rule.grants] };
  if (kind === 'issuer')
    return {
      kind: 'Issuer',
      namespace,
      name,
      issuer: rule.issuer,
      audience: rule.audience,
      keys: rule.keys,
      'username-claim': rule.usernameClaim,
      'groups-claim': rule.groupsClaim,
      'sign-in-scopes': rule.signInScopes,
      'sign-in-prompt': rule.signInPrompt,
    };
  if (kind !== 'holder' || validateBindingName(namespace, name) !== undefined) return undefined;
  return { kind: 'RoleBinding', namespace, name, roles: [...rule.roles] };
}

export async function* listSubtree(client: Client, path: string): AsyncIterable<TreeNode> {
  let after: string | undefined;
  do {
    const page = await client
      .list(path, { recursive: true, withData: true, after })
      .catch(ignoreErrorCodes('NO_NODE'));
    yield* page?.nodes ?? [];
    after = page?.next;
  } while (after !== undefined);
}

async function fromNode(
  client: Client,
  namespace: string,
  node: TreeNode,
): Promise<Resource | undefined> {
  if (isServicePath(node.path))
    return fromSettings(
      { namespace, name: lastPathSegment(node.path) },
      decodeServiceNode(node.data),
    );
  if (!isInstancePath(node.path) || !(await isStatic(client, node))) return undefined;
  const instance = decodeInstance(node);
  return instance === undefined || instance.suspect ? undefined : fromInstance(namespace, instance);
}

/** Returns whether an instance is static. ZooKeeper, Consul and Eureka clients also write persistent nodes. */
export async function isStatic(client: Client, { path, stat, data }: TreeNode): Promise<boolean> {
  return (
    stat.kind === 'persistent' && hasRollcallFields(data) && !(await client.getProtocolData(path))
  );
}
