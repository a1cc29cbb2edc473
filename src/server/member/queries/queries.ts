/**
 * Executes read queries against the current state with the client's permissions. `read-scheduler.ts` decides
 * when a query may run. Items that the client may not read are omitted from lists, and denied if
 * requested by name.
 */

import { matchesInstance } from '../../../common/catalog/instance-search.js';
import { instancePath, SERVICES_ROOT, servicePath } from '../../../common/codec/instance.js';
import type { AuthorizationResult, NamedRule, Verb } from '../../../common/model/access.js';
import type { Departure } from '../../../common/model/audit-records.js';
import { NO_INDEX } from '../../../common/model/id-types.js';
import { PAGE_BYTES_MAX } from '../../../common/model/limits.js';
import {
  extractNamespaceRoot,
  qualifyName,
  qualifyPath,
  toClientName,
  toClientPath,
  toNamespaceName,
} from '../../../common/model/namespace.js';
import { type InstanceOverride, READ, type TreeNode, WRITE } from '../../../common/model/node.js';
import { compareNames, ROOT } from '../../../common/model/path.js';
import type { RecordedDeparture } from '../../state/departed-instances.js';
import type { Tree } from '../../state/state-machine.js';
import { PAGE_SESSIONS_MAX, PAGE_SUMMARIES_MAX } from '../limits.js';
import type { Query, QueryResult } from '../read-query-types.js';
import {
  belongsToCurrentNamespace,
  listAuditEntries,
  listDeletedNodes,
} from './history-queries.js';
import { listHosts, previewDrain } from './host-queries.js';
import { addKeyMetadata, listLockSessions, previewLock } from './lock-queries.js';
import { listManagedNodes, toDryRunSender } from './managed-queries.js';
import {
  countVisible,
  isHiddenFrom,
  readPoint,
  readPoints,
  shouldHideSuspects,
} from './node-queries.js';
import {
  deniedResponse,
  pageLimit,
  type QueryContext,
  type QueryOfType,
  withRelativePath,
} from './query-context.js';
import { listQueues } from './queue-queries.js';
import { listRegions } from './region-queries.js';
import { listServices, viewService } from './service-queries.js';
import { explainTraffic, listSuspects } from './traffic-queries.js';

/**
 * The RBAC permission that a query requires. 'anyRole' means that the client needs some role;
 * otherwise it would mistake a filtered, empty list for the real one.
 */
type RequiredPermission = readonly [Verb, string] | 'anyRole' | undefined;

/**
 * Handler for one query type. If `requiredPermission` and `aclPaths` are omitted, `execute`
 * authorizes each path itself or filters out unreadable items.
 */
interface QueryHandler<TQuery> {
  /**
   * Prefixes the query's paths and names with the client's namespace root. The input may be
   * unvalidated. Omitted if the query has no paths or names.
   */
  readonly qualify?: (query: TQuery, root: string) => TQuery;
  readonly requiredPermission?: (query: TQuery, context: QueryContext) => RequiredPermission;
  /** Returns the nodes whose ACLs must grant read access. Otherwise the whole query is denied. */
  readonly aclPaths?: (query: TQuery, root: string) => readonly string[];
  /** Executes the query. Paths and names in the response are relative to the client's namespace. */
  readonly execute: (tree: Tree, query: TQuery, context: QueryContext) => QueryResult;
}

/**
 * Defaults for a query on a node that both the client's roles and the node's ACL must allow it to
 * read.
 */
const NODE_QUERY_DEFAULTS = {
  qualify: withQualifiedPath,
  requiredPermission: ({ path }: { readonly path: string }): RequiredPermission => ['read', path],
  aclPaths: ({ path }: { readonly path: string }) => [path],
};

const SERVICE_QUERY_DEFAULTS = {
  qualify: qualifyService,
  requiredPermission: requireServiceRead,
  aclPaths: ({ service }: { readonly service: string }) => [servicePath(service)],
};

const CATALOG_QUERY_DEFAULTS = {
  requiredPermission: (): RequiredPermission => 'anyRole',
  aclPaths: (_: Query, root: string) => [qualifyPath(root, SERVICES_ROOT)],
};

const QUERY_HANDLERS: { readonly [Type in Query['type']]: QueryHandler<QueryOfType<Type>> } = {
  get: { qualify: withQualifiedPath, execute: readPoint },
  stat: { qualify: withQualifiedPath, execute: readPoint },
  names: { qualify: withQualifiedPath, execute: readPoint },
  batch: {
    qualify: (query, root) => {
      return {
        ...query,
        queries: query.queries.map((pointQuery) => withQualifiedPath(pointQuery, root)),
      };
    },
    execute: (tree, { queries }, context) => readPoints(tree, queries, context),
  },
  list: {
    ...NODE_QUERY_DEFAULTS,
    execute: (tree, { path, ...page }, context) =>
      listNodes(tree.children(path, { ...page, ...pageOptions(page, context) }), path, context),
  },
  subtree: {
    ...NODE_QUERY_DEFAULTS,
    qualify: (query, root) => {
      return {
        ...withQualifiedPath(query, root),
        after: qualifyCursor(query.after, qualifyPath, root),
      };
    },
    execute: (tree, { path, after, withData, limit }, context) => {
      if (tree.get(path) === undefined) return { type: 'nodes', nodes: undefined, more: false };
      const page = {
        ...pageOptions({ limit }, context),
        withData,
        ...(after === '' ? {} : { after }),
      };
      return listNodes(tree.subtree(path, page), path, context);
    },
  },
  keys: {
    execute: (tree, { query }, context) =>
      addKeyMetadata(tree, executeQuery(tree, query, context), context),
  },
  lockSessions: { requiredPermission: () => 'anyRole', execute: listLockSessions },
  queues: { execute: listQueues },
  previewLock: { ...NODE_QUERY_DEFAULTS, execute: previewLock },
  count: {
    ...NODE_QUERY_DEFAULTS,
    execute: (tree, { path }, context) => {
      const count = countVisible(tree, path, context);
      const isTooLarge = count === 'tooLarge';
      return { type: 'count', count: isTooLarge ? 0 : count, isTooLarge };
    },
  },
  owned: {
    qualify: (query, root) => (root === ROOT ? query : { ...query, prefix: root + query.prefix }),
    execute: (tree, { prefix }, { session }) => {
      const paths = tree.listEphemeralsWithPrefix(session, prefix);
      return {
        type: 'owned',
        paths: paths?.map(toClientPath) ?? [],
        isTooLarge: paths === undefined,
      };
    },
  },
  acl: {
    qualify: withQualifiedPath,
    requiredPermission: ({ path }) => ['read', path],
    execute: (tree, { path }, context) => {
      const acl = isHiddenFrom(context, tree, path) ? undefined : tree.getVisibleAcl(path, context);
      if (acl === 'denied') return deniedResponse(path, context);
      if (acl === undefined || !shouldHideSuspects(tree, context))
        return { type: 'acl', found: acl };
      return { type: 'acl', found: { ...acl, stat: tree.hidden.visibleStat(path, acl.stat) } };
    },
  },
  history: {
    ...NODE_QUERY_DEFAULTS,
    execute: (tree, { path }, context) => ({
      type: 'history',
      values: tree.listVisibleValues(path, context),
    }),
  },
  deletedNodes: {
    // One deletion can span subtrees, so every client may search the whole tree for its own part.
    requiredPermission: ({ path }, { root }) =>
      path === ROOT ? 'anyRole' : ['read', qualifyPath(root, path)],
    execute: listDeletedNodes,
  },
  quotas: {
    requiredPermission: () => 'anyRole',
    execute: (tree, _, { identities, root }) => {
      const quotas = tree
        .quotas()
        .filter(
          ({ path }) => extractNamespaceRoot(path) === root && tree.canRead(path, identities),
        );
      return { type: 'quotas', quotas: quotas.map(withRelativePath) };
    },
  },
  namespaces: {
    requiredPermission: () => ['operate', ROOT],
    execute: (tree) => ({ type: 'namespaces', namespaces: tree.namespaces() }),
  },
  instances: {
    ...SERVICE_QUERY_DEFAULTS,
    execute: (tree, { service, after, limit, effective }, context) => {
      const page = { withData: true, order: 'creation' as const, ...(after && { after }) };
      const path = servicePath(service);
      const children = tree.children(path, { ...page, ...pageOptions({ limit }, context) });
      const response = listNodes(children ?? { nodes: [], more: false }, path, context);
      if (effective === undefined || response.type !== 'nodes') return response;
      const weights = context.routing.weights(service, effective.filter);
      return weights === undefined ? response : { ...response, weights };
    },
  },
  ttlClaim: {
    qualify: qualifyService,
    // Require the `register` permission. Every request for a TTL registration starts with this
    // query, and the caller's identity alone proves nothing, because unauthenticated clients can
    // share one.
    requiredPermission: ({ service }) => ['register', servicePath(service)],
    execute: (tree, { service, id }) => {
      const path = instancePath(service, id);
      const session = tree.ttlSessionAt(path);
      if (session === undefined) return { type: 'ttlClaim', claim: undefined };
      const formerAddresses = tree.departures(service, id).map(({ address }) => address);
      const node = withRelativePath(tree.get(path)!);
      return { type: 'ttlClaim', claim: { node, session, formerAddresses } };
    },
  },
  services: {
    ...CATALOG_QUERY_DEFAULTS,
    execute: listServices,
  },
  service: {
    ...SERVICE_QUERY_DEFAULTS,
    execute: viewService,
  },
  overrides: {
    qualify: (query, root) => {
      const service = qualifyCursor(query.service, qualifyName, root);
      return { ...query, service, after: qualifyCursor(query.after, qualifyName, root) };
    },
    requiredPermission: (query) => (query.service === '' ? 'anyRole' : requireServiceRead(query)),
    aclPaths: ({ service }, root) => [
      service === '' ? qualifyPath(root, SERVICES_ROOT) : servicePath(service),
    ],
    execute: (tree, { service, after, limit }, { identities, root }) => {
      const isVisible = (override: InstanceOverride) =>
        extractNamespaceRoot(override.service) === root &&
        tree.canRead(servicePath(override.service), identities);
      const page = tree.overridesPage({ service, after, limit: pageLimit(limit), isVisible });
      return {
        type: 'overrides',
        overrides: page.overrides.map(withRelativeService),
        more: page.more,
      };
    },
  },
  suspects: {
    ...SERVICE_QUERY_DEFAULTS,
    execute: (tree, query, context) =>
      listSuspects(tree, { ...query, limit: pageLimit(query.limit) }, context),
  },
  traffic: {
    ...SERVICE_QUERY_DEFAULTS,
    execute: (tree, query, context) =>
      explainTraffic(tree, { ...query, limit: pageLimit(query.limit) }, context),
  },
  departures: {
    ...SERVICE_QUERY_DEFAULTS,
    aclPaths: ({ service, id }) => {
      // A deregistered instance no longer has an ACL of its own.
      const path = servicePath(service);
      return id === '' ? [path] : [path, instancePath(service, id)];
    },
    execute: (tree, { service, id }, { root }) => {
      const departures = id === '' ? tree.departures(service) : tree.departures(service, id);
      const namespaceDepartures =
        root === ROOT ? departures : departures.filter(belongsToCurrentNamespace(tree, root));
      return { type: 'departures', departures: namespaceDepartures.map(withRelativeService) };
    },
  },
  findDepartures: {
    ...CATALOG_QUERY_DEFAULTS,
    execute: (tree, { find }, context) => {
      const departures = searchDepartures(tree, find, context);
      return { type: 'departures', departures };
    },
  },
  sessions: {
    requiredPermission: requireNamespaceOperate,
    execute: (tree, { after, limit }, { root }) => {
      const request = {
        namespace: toNamespaceName(root),
        after,
        limit: pageLimit(limit, PAGE_SESSIONS_MAX),
      };
      const { sessions, more } = tree.sessionInfos(request);
      return { type: 'sessions', sessions, more };
    },
  },
  session: {
    qualify: (query, root) => ({ ...query, after: qualifyCursor(query.after, qualifyPath, root) }),
    requiredPermission: (query, context) =>
      query.session === context.session ? undefined : requireNamespaceOperate(query, context),
    execute: viewSession,
  },
  audit: { requiredPermission: requireNamespaceOperate, execute: listAuditEntries },
  rules: {
    requiredPermission: (_, { root }) => ['admin', root],
    execute: (tree, _, { root }) => ({ type: 'rules', rules: listRules(tree, root) }),
  },
  previewRegister: {
    // No permission is listed here, because the preview is authorized like the registration itself.
    execute: (tree, { body, time }, context) => {
      const sender = toDryRunSender(body, context);
      return { type: 'registration', preview: tree.previewRegister(body, sender, time) };
    },
  },
  previewManaged: {
    execute: (tree, { body, time }, context) => {
      const sender = toDryRunSender(body, context);
      return { type: 'managedPreview', preview: tree.previewManaged(body, sender, time) };
    },
  },
  managed: { requiredPermission: () => 'anyRole', execute: listManagedNodes },
  hosts: {
    ...CATALOG_QUERY_DEFAULTS,
    execute: (tree, query, context) =>
      listHosts(tree, { ...query, limit: pageLimit(query.limit, PAGE_SUMMARIES_MAX) }, context),
  },
  previewDrain: {
    // The preview of a host is authorized like its drain.
    requiredPermission: ({ service }, { root }) =>
      service === '' ? undefined : ['read', servicePath(qualifyName(root, service))],
    aclPaths: ({ service }, root) =>
      service === '' ? [] : [servicePath(qualifyName(root, service))],
    execute: previewDrain,
  },
  regions: { requiredPermission: () => 'anyRole', execute: listRegions },
  hostMaintenance: {
    requiredPermission: () => 'anyRole',
    execute: (tree, { host }, { root, identities }) => {
      return { type: 'hostMaintenance', reason: tree.hostMaintenance(root, host, identities) };
    },
  },
  preview: {
    requiredPermission: (_, { root }) => ['admin', root],
    execute: (tree, { change }, { root }) => {
      return { type: 'losses', ...tree.previewRule(root, change) };
    },
  },
  explain: {
    qualify: withQualifiedPath,
    requiredPermission: ({ identities }, { root }) =>
      identities.length === 0 ? undefined : ['admin', root],
    execute: (tree, query, context) => {
      const identities = query.identities.length > 0 ? query.identities : context.identities;
      const isHidden = query.identities.length > 0 && !tree.rbac.isAdmin(context.identities, ROOT);
      const decision = explainAccess(tree, query, { identities, isWithin: isHidden });
      return { type: 'verdict', identities, verdict: decision, mode: tree.rbac.mode };
    },
  },
};

/**
 * Authorizes and executes a query. Paths and names in the request and the response are relative to
 * the client's namespace.
 */
export function executeQuery(tree: Tree, request: Query, context: QueryContext): QueryResult {
  const handler = QUERY_HANDLERS[request.type] as unknown as QueryHandler<Query>;
  const { identities, root } = context;
  const query = handler.qualify === undefined ? request : handler.qualify(request, root);
  const denial = authorizeQuery(query, handler, context);
  if (denial !== undefined) return deniedResponse(denial, context);
  const deniedPath = handler
    .aclPaths?.(query, root)
    .find(
      (path) => !tree.isAllowedByNodeAcl(path, identities) && !isHiddenFrom(context, tree, path),
    );
  return deniedPath === undefined
    ? handler.execute(tree, query, context)
    : deniedResponse(deniedPath, context);
}

function authorizeQuery(
  query: Query,
  { requiredPermission }: QueryHandler<Query>,
  context: QueryContext,
): string | undefined {
  const { authorizer, identities, root } = context;
  if (query.type === 'namespaces' && root !== ROOT)
    return 'this request applies to the whole cluster: send it in the default namespace';
  const permission = requiredPermission?.(query, context);
  if (permission === undefined) return undefined;
  if (permission === 'anyRole') return authorizer.checkNamespaceAccess(identities, root);
  return authorizer.checkAccess(identities, ...permission);
}

function requireServiceRead({ service }: { readonly service: string }): RequiredPermission {
  return ['read', servicePath(service)];
}

function requireNamespaceOperate(_: Query, { root }: QueryContext): RequiredPermission {
  return ['operate', root];
}

/**
 * Prefixes the query's path with the namespace root. This is a hot path, so the query is not copied
 * if the path is unchanged.
 */
function withQualifiedPath<TQuery extends { readonly path: string }>(query: TQuery, root: string) {
  const path = qualifyPath(root, query.path);
  return path === query.path ? query : { ...query, path };
}

function qualifyService<TQuery extends { readonly service: string }>(query: TQuery, root: string) {
  return { ...query, service: qualifyName(root, query.service) };
}

/**
 * Prefixes a pagination cursor with the namespace root. An empty cursor, which means "from the
 * start", stays empty.
 */
function qualifyCursor(after: string, qualifyName: typeof qualifyPath, root: string): string {
  return after === '' ? '' : qualifyName(root, after);
}

function withRelativeService<Item extends { readonly service: string }>(item: Item): Item {
  return { ...item, service: toClientName(item.service) };
}

/** Explains an access decision. Both the roles and the node's ACL must allow the access. */
function explainAccess(
  tree: Tree,
  { verb, path }: QueryOfType<'explain'>,
  { identities, isWithin }: { readonly identities: readonly string[]; readonly isWithin: boolean },
): AuthorizationResult {
  const decision = tree.rbac.authorize(identities, verb, path, isWithin);
  const permission = verb === 'read' ? READ : verb === 'write' ? WRITE : undefined;
  if (!decision.isAllowed || permission === undefined) return decision;
  if (tree.isAllowedByAclOnly(path, identities, permission)) return decision;
  if (tree.rbac.authorize(identities, 'admin', extractNamespaceRoot(path), isWithin).isAllowed)
    return decision;
  const reason = `${decision.reason}, but the ACL of ${toClientPath(path)} does not allow it`;
  return { isAllowed: false, reason };
}

function pageOptions({ limit }: { readonly limit: number }, { identities }: QueryContext) {
  return { limit: pageLimit(limit), bytesMax: PAGE_BYTES_MAX, identities };
}

type Page = { readonly nodes: readonly TreeNode[]; readonly more: boolean };

/**
 * Builds the response for a page of nodes. `page` is undefined if the parent node does not exist.
 */
function listNodes(
  page: Page | 'denied' | undefined,
  path: string,
  context: QueryContext,
): QueryResult {
  if (page === 'denied') return deniedResponse(path, context);
  return { type: 'nodes', nodes: page?.nodes.map(withRelativePath), more: page?.more ?? false };
}

/** Returns the departures that match a search, newest first. */
function searchDepartures(
  tree: Tree,
  find: string,
  { identities, root }: QueryContext,
): Departure[] {
  const isCurrent = root === ROOT ? () => true : belongsToCurrentNamespace(tree, root);
  const isVisible = ({ details }: RecordedDeparture) =>
    extractNamespaceRoot(details.service) === root &&
    isCurrent(details) &&
    tree.canRead(servicePath(details.service), identities);
  const text = find.toLowerCase();
  return [...tree.departuresSince(NO_INDEX)]
    .reverse()
    .filter(isVisible)
    .map((record) => withRelativeService(record.departure()))
    .filter((departure) => matchesInstance(departure, text));
}

/** Returns the access rules of a namespace, plus the enforcement mode, which is cluster-wide. */
function listRules({ rbac }: Tree, root: string): readonly NamedRule[] {
  const namespaceRules = rbac.rules(root);
  if (root === ROOT) return namespaceRules;
  const modeRules = rbac.rules().filter(({ rule }) => rule.kind === 'mode');
  return [...namespaceRules, ...modeRules].sort((a, b) => compareNames(a.rule.kind, b.rule.kind));
}

function viewSession(
  tree: Tree,
  { session, after, limit }: QueryOfType<'session'>,
  { identities, root }: QueryContext,
): QueryResult {
  const isVisible = (path: string) =>
    extractNamespaceRoot(path) === root && tree.canDiscover(path, identities);
  const page = tree.ephemeralsPage(session, { after, limit: pageLimit(limit), isVisible });
  const info = tree.sessionInfo(session, toNamespaceName(root));
  return { type: 'session', session: info, paths: page.paths.map(toClientPath), more: page.more };
}
