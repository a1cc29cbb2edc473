/**
 * Executes read queries against the current state with the client's permissions. `reads.ts` decides
 * when a query may run. Items that the client may not read are omitted from lists, and denied if
 * requested by name.
 */

import { suspectTimeoutOf } from '../../codec/balancing-fields.js';
import { instancePath, isInstancePath, SERVICES_ROOT, servicePath } from '../../codec/instance.js';
import { unreachable } from '../../lib/assert.js';
import { formatHostPort } from '../../lib/net/address.js';
import type { NamedRule, Verb, Verdict } from '../../model/access.js';
import type { AuditAction, AuditEntry, Departure } from '../../model/audit-records.js';
import { NO_INDEX, NO_SESSION, type Revision } from '../../model/ids.js';
import type { RememberedSuspect } from '../../model/instance.js';
import { PAGE_BYTES_MAX, PAGE_NODES_MAX, WHOLE_ANSWER_BYTES_MAX } from '../../model/limits.js';
import {
  fullName,
  fullPath,
  namespaceOf,
  rootAbove,
  shownName,
  shownPath,
  shownText,
} from '../../model/namespace.js';
import { NO_NAMES, type OverrideOf, READ, type TreeNode, WRITE } from '../../model/node.js';
import { compareNames, nameOf, parentPath, ROOT } from '../../model/path.js';
import { NO_SETTINGS } from '../../model/settings.js';
import { permits } from '../../state/acl.js';
import type { RecordedDeparture } from '../../state/departures.js';
import type { SuspectInfo } from '../../state/service-members.js';
import type { Tree } from '../../state/state-machine.js';
import type { Registrant } from '../../state/tables.js';
import type { ChangesPage, ChangesRequest } from '../../state/value-history.js';
import type { Answer, PointRead, Query } from '../query.js';
import { statFor } from '../watches/acl-filter.js';
import type { WatchHub } from '../watches/watch-hub.js';
import type { RollCounts } from './instance-counts.js';
import type { Gate } from './read-authorizer.js';
import type { RoutingIndex } from './routing-index.js';
import type { HealthReader } from './service-health.js';

interface Asker extends PointAsker {
  readonly gate: Pick<Gate, 'problem' | 'strangerProblem'>;
  readonly watches: Pick<WatchHub, 'subscribersOf'>;
  readonly counts: Pick<RollCounts, 'of'>;
  readonly routing: Pick<RoutingIndex, 'weights'>;
  readonly healthOf: HealthReader;
}

/**
 * The RBAC permission that a query requires. 'anyRole' means that the client needs some role;
 * otherwise it would mistake a filtered, empty list for the real one.
 */
type Need = readonly [Verb, string] | 'anyRole' | undefined;

/**
 * Handler for one query type. If `requiredPermission` and `aclPaths` are omitted, `execute`
 * authorizes each path itself or filters out unreadable items.
 */
interface Row<Question> {
  /**
   * Converts the query's namespace-relative paths and names to full ones. The protocol adapter may
   * not have validated them. Omitted if the query has none.
   */
  readonly place?: (query: Question, root: string) => Question;
  readonly need?: (query: Question, asker: Asker) => Need;
  /** Returns the nodes whose ACLs must grant read access. Otherwise the whole query is denied. */
  readonly lists?: (query: Question, root: string) => readonly string[];
  /** Executes the query. Paths and names in the response are relative to the client's namespace. */
  readonly answer: (tree: Tree, query: Question, asker: Asker) => Answer;
}

type Of<Type extends Query['type']> = Query & { readonly type: Type };

/**
 * Defaults for a query on a node that both the client's roles and the node's ACL must allow it to
 * read.
 */
const OF_LISTED = {
  place: withPath,
  need: ({ path }: { readonly path: string }): Need => ['read', path],
  lists: ({ path }: { readonly path: string }) => [path],
};

const OF_SERVICE = {
  place: withService,
  need: readService,
  lists: ({ service }: { readonly service: string }) => [servicePath(service)],
};

const OF_ALL_SERVICES = {
  need: (): Need => 'anyRole',
  lists: (_: Query, root: string) => [fullPath(root, SERVICES_ROOT)],
};

const QUERIES: { readonly [Type in Query['type']]: Row<Of<Type>> } = {
  get: { place: withPath, answer: readPoint },
  stat: { place: withPath, answer: readPoint },
  names: { place: withPath, answer: readPoint },
  several: {
    place: (query, root) => {
      return { ...query, queries: query.queries.map((each) => withPath(each, root)) };
    },
    answer: (tree, { queries }, asker) => readPoints(tree, queries, asker),
  },
  list: {
    ...OF_LISTED,
    answer: (tree, { path, ...page }, asker) =>
      listNodes(tree.children(path, { ...page, ...limitsOf(page, asker) }), path, asker),
  },
  subtree: {
    ...OF_LISTED,
    place: (query, root) => {
      return { ...withPath(query, root), after: placeAfter(query.after, fullPath, root) };
    },
    answer: (tree, { path, after, withData, limit }, asker) => {
      if (tree.get(path) === undefined) return { type: 'nodes', nodes: undefined, more: false };
      const page = { ...limitsOf({ limit }, asker), withData, ...(after === '' ? {} : { after }) };
      return listNodes(tree.subtree(path, page), path, asker);
    },
  },
  count: {
    ...OF_LISTED,
    answer: (tree, { path }, asker) => {
      const count = countVisible(tree, path, asker);
      const isTooLarge = count === 'tooLarge';
      return { type: 'count', count: isTooLarge ? 0 : count, isTooLarge };
    },
  },
  owned: {
    place: (query, root) => (root === ROOT ? query : { ...query, prefix: root + query.prefix }),
    answer: (tree, { prefix }, { session }) => {
      const paths = tree.ephemeralsFrom(session, prefix);
      return { type: 'owned', paths: paths?.map(shownPath) ?? [], isTooLarge: paths === undefined };
    },
  },
  acl: {
    place: withPath,
    need: ({ path }) => ['read', path],
    answer: (tree, { path }, asker) => {
      const found = isHiddenFrom(asker, tree, path) ? undefined : tree.aclOf(path, asker);
      if (found === 'denied') return denied(path, asker);
      if (found === undefined || !mayHide(tree, asker)) return { type: 'acl', found };
      return { type: 'acl', found: { ...found, stat: tree.hidden.visibleStat(path, found.stat) } };
    },
  },
  history: {
    ...OF_LISTED,
    answer: (tree, { path }, asker) => ({ type: 'history', values: tree.valuesAt(path, asker) }),
  },
  quotas: {
    need: () => 'anyRole',
    answer: (tree, _, { identities, root }) => {
      const quotas = tree
        .quotas()
        .filter(({ path }) => rootAbove(path) === root && tree.mayRead(path, identities));
      return { type: 'quotas', quotas: quotas.map(atShownPath) };
    },
  },
  namespaces: {
    need: () => ['operate', ROOT],
    answer: (tree) => ({ type: 'namespaces', namespaces: tree.namespaces() }),
  },
  instances: {
    ...OF_SERVICE,
    answer: (tree, { service, after, limit, effective }, asker) => {
      const page = { withData: true, order: 'creation' as const, ...(after && { after }) };
      const path = servicePath(service);
      const found = tree.children(path, { ...page, ...limitsOf({ limit }, asker) });
      const answer = listNodes(found ?? { nodes: [], more: false }, path, asker);
      if (effective === undefined || answer.type !== 'nodes') return answer;
      const weights = asker.routing.weights(service, effective.filter);
      return weights === undefined ? answer : { ...answer, weights };
    },
  },
  ttlClaim: {
    place: withService,
    // Every request of a holder begins here, and clients without a credential share an identity.
    need: ({ service }) => ['register', servicePath(service)],
    answer: (tree, { service, id }) => {
      const path = instancePath(service, id);
      const session = tree.ttlSessionAt(path);
      if (session === undefined) return { type: 'ttlClaim', claim: undefined };
      const formerAddresses = tree.departures(service, id).map(({ address }) => address);
      const node = atShownPath(tree.get(path)!);
      return { type: 'ttlClaim', claim: { node, session, formerAddresses } };
    },
  },
  services: {
    ...OF_ALL_SERVICES,
    answer: listServices,
  },
  service: {
    ...OF_SERVICE,
    answer: viewService,
  },
  overrides: {
    place: (query, root) => {
      const service = placeAfter(query.service, fullName, root);
      return { ...query, service, after: placeAfter(query.after, fullName, root) };
    },
    need: (query) => (query.service === '' ? 'anyRole' : readService(query)),
    lists: ({ service }, root) => [
      service === '' ? fullPath(root, SERVICES_ROOT) : servicePath(service),
    ],
    answer: (tree, { service, after, limit }, { identities, root }) => {
      const isShown = (of: OverrideOf) =>
        rootAbove(of.service) === root && tree.mayRead(servicePath(of.service), identities);
      const page = tree.overridesPage({ service, after, limit: pageLimit(limit), isShown });
      return { type: 'overrides', overrides: page.overrides.map(ofShownService), more: page.more };
    },
  },
  suspects: { ...OF_SERVICE, answer: listSuspects },
  departures: {
    ...OF_SERVICE,
    lists: ({ service, id }) => {
      // A deregistered instance no longer has an ACL of its own.
      const path = servicePath(service);
      return id === '' ? [path] : [path, instancePath(service, id)];
    },
    answer: (tree, { service, id }, { root }) => {
      const found = id === '' ? tree.departures(service) : tree.departures(service, id);
      const own = root === ROOT ? found : found.filter(isSince(tree, root));
      return { type: 'departures', departures: own.map(ofShownService) };
    },
  },
  left: {
    ...OF_ALL_SERVICES,
    answer: (tree, { find }, asker) => {
      const departures = listLeft(tree, find, asker).map(ofShownService);
      return { type: 'departures', departures };
    },
  },
  sessions: {
    need: operateNamespace,
    answer: (tree, { after, limit }, { root }) => {
      const asked = { namespace: namespaceOf(root), after, limit: pageLimit(limit) };
      const { sessions, more } = tree.sessionInfos(asked);
      return { type: 'sessions', sessions, more };
    },
  },
  session: {
    place: (query, root) => ({ ...query, after: placeAfter(query.after, fullPath, root) }),
    need: (query, asker) =>
      query.session === asker.session ? undefined : operateNamespace(query, asker),
    answer: viewSession,
  },
  audit: { need: operateNamespace, answer: listActs },
  rules: {
    need: (_, { root }) => ['admin', root],
    answer: (tree, _, { root }) => ({ type: 'rules', rules: rulesOf(tree, root) }),
  },
  previewRegister: {
    // No permission is listed here, because the preview is authorized like the registration itself.
    answer: (tree, { body, time }, { identities, root }) => {
      const request = { kind: body.kind, session: NO_SESSION, epoch: 0, seq: 0, ackedSeq: 0 };
      const sender = { ...request, identities, namespace: namespaceOf(root) };
      return { type: 'registration', preview: tree.previewRegister(body, sender, time) };
    },
  },
  preview: {
    need: (_, { root }) => ['admin', root],
    answer: (tree, { change }, { root }) => {
      return { type: 'losses', losses: tree.previewRule(root, change) };
    },
  },
  explain: {
    place: withPath,
    need: ({ identities }, { root }) => (identities.length === 0 ? undefined : ['admin', root]),
    answer: (tree, query, asker) => {
      const identities = query.identities.length > 0 ? query.identities : asker.identities;
      const isHidden = query.identities.length > 0 && !tree.rights.isAdmin(asker.identities, ROOT);
      const verdict = verdictOf(tree, query, { identities, isWithin: isHidden });
      return { type: 'verdict', identities, verdict, mode: tree.rights.mode };
    },
  },
};

/**
 * Authorizes and executes a query. Paths and names in the request and the response are relative to
 * the client's namespace.
 */
export function evaluate(tree: Tree, asked: Query, asker: Asker): Answer {
  const row = QUERIES[asked.type] as unknown as Row<Query>;
  const { identities, root } = asker;
  const query = row.place === undefined ? asked : row.place(asked, root);
  const problem = problemOf(query, row, asker);
  if (problem !== undefined) return denied(problem, asker);
  const closed = row
    .lists?.(query, root)
    .find((path) => !tree.isListedFor(path, identities) && !isHiddenFrom(asker, tree, path));
  return closed === undefined ? row.answer(tree, query, asker) : denied(closed, asker);
}

function problemOf(query: Query, { need }: Row<Query>, asker: Asker): string | undefined {
  const { gate, identities, root } = asker;
  if (query.type === 'namespaces' && root !== ROOT)
    return 'this request applies to the whole cluster: send it in the default namespace';
  const needed = need?.(query, asker);
  if (needed === undefined) return undefined;
  if (needed === 'anyRole') return gate.strangerProblem(identities, root);
  return gate.problem(identities, ...needed);
}

function readService({ service }: { readonly service: string }): Need {
  return ['read', servicePath(service)];
}

function operateNamespace(_: Query, { root }: Asker): Need {
  return ['operate', root];
}

/**
 * Converts the query's path to a full path. This is the hot path, so the query is not copied if the
 * path is unchanged.
 */
function withPath<Question extends { readonly path: string }>(query: Question, root: string) {
  const path = fullPath(root, query.path);
  return path === query.path ? query : { ...query, path };
}

function withService<Question extends { readonly service: string }>(query: Question, root: string) {
  return { ...query, service: fullName(root, query.service) };
}

/** Converts a pagination cursor to its full form. An empty cursor means "from the start". */
function placeAfter(after: string, full: typeof fullPath, root: string): string {
  return after === '' ? '' : full(root, after);
}

function ofShownService<Item extends { readonly service: string }>(item: Item): Item {
  return { ...item, service: shownName(item.service) };
}

/** Explains an access decision. Both the roles and the node's ACL must allow the access. */
function verdictOf(
  tree: Tree,
  { verb, path }: Of<'explain'>,
  { identities, isWithin }: { readonly identities: readonly string[]; readonly isWithin: boolean },
): Verdict {
  const verdict = tree.rights.judge(identities, verb, path, isWithin);
  const permission = verb === 'read' ? READ : verb === 'write' ? WRITE : undefined;
  if (!verdict.isAllowed || permission === undefined) return verdict;
  if (tree.isListedAlone(path, identities, permission)) return verdict;
  if (tree.rights.judge(identities, 'admin', rootAbove(path), isWithin).isAllowed) return verdict;
  const reason = `${verdict.reason}, but the ACL of ${shownPath(path)} does not allow it`;
  return { isAllowed: false, reason };
}

function limitsOf({ limit }: { readonly limit: number }, { identities }: Asker) {
  return { limit: pageLimit(limit), bytesMax: PAGE_BYTES_MAX, identities };
}

type Page = { readonly nodes: readonly TreeNode[]; readonly more: boolean };

/**
 * Builds the response for a page of nodes. `page` is undefined if the parent node does not exist.
 */
function listNodes(page: Page | 'denied' | undefined, path: string, asker: Asker): Answer {
  if (page === 'denied') return denied(path, asker);
  return { type: 'nodes', nodes: page?.nodes.map(atShownPath), more: page?.more ?? false };
}

/**
 * Returns a predicate that excludes records from an earlier, deleted namespace with the same name.
 */
function isSince(tree: Tree, root: string): (record: { readonly revision: Revision }) => boolean {
  const since = tree.stat(root)?.createRevision ?? NO_INDEX;
  return ({ revision }) => revision > since;
}

/**
 * Searches the most recent departures by instance ID or address. Older ones are skipped, because
 * each record must be decoded to get its address.
 */
function listLeft(tree: Tree, find: string, { identities, root }: Asker): Departure[] {
  const isNews = root === ROOT ? () => true : isSince(tree, root);
  const isShown = ({ facts }: RecordedDeparture) =>
    rootAbove(facts.service) === root &&
    isNews(facts) &&
    tree.mayRead(servicePath(facts.service), identities);
  const text = find.toLowerCase();
  const all = [...tree.departuresSince(NO_INDEX)].filter(isShown);
  return all
    .slice(-PAGE_NODES_MAX)
    .reverse()
    .map((record) => record.departure())
    .filter(({ id, address, port }) =>
      `${id} ${formatHostPort(address, port)}`.toLowerCase().includes(text),
    );
}

/** Returns the access rules of a namespace, plus the enforcement mode, which is cluster-wide. */
function rulesOf({ rights }: Tree, root: string): readonly NamedRule[] {
  const own = rights.rules(root);
  if (root === ROOT) return own;
  const mode = rights.rules().filter(({ rule }) => rule.kind === 'mode');
  return [...own, ...mode].sort((a, b) => compareNames(a.rule.kind, b.rule.kind));
}

function listServices(
  tree: Tree,
  { after, limit }: Of<'services'>,
  { identities, root, counts, healthOf }: Asker,
): Answer {
  const isShown = (name: string) => tree.mayRead(servicePath(fullName(root, name)), identities);
  const { services, more } = tree.services({ root, after, limit: pageLimit(limit), isShown });
  const shown = services.map(({ name, count, expected }) => {
    const full = fullName(root, name);
    return { name, instances: count, expected, counts: counts.of(full), health: healthOf(full) };
  });
  return { type: 'services', services: shown, more };
}

function listSuspects(
  tree: Tree,
  { service, after, limit }: Of<'suspects'>,
  { identities }: Asker,
): Answer {
  // An unlisted suspect has no node, so its row stores the node's ACL.
  const isReadable = ({ path, row }: SuspectInfo) =>
    tree.mayRead(path, identities) &&
    (permits(row.acl, READ, identities) || tree.rights.isAdmin(identities, path));
  const remaining = tree.members
    .suspects(servicePath(service))
    .map((suspect) => ({ id: nameOf(suspect.path), suspect }))
    .filter(({ id }) => compareNames(id, after) > 0)
    .sort((a, b) => compareNames(a.id, b.id));
  const rememberMs = suspectTimeoutOf(tree.settings(service)?.settings.fields ?? {});
  const suspects: RememberedSuspect[] = [];
  let bytes = 0;
  for (const { suspect } of remaining) {
    if (!isReadable(suspect)) continue;
    const { row, isListed: served, timedOutAt } = suspect;
    bytes += row.data.length;
    if (suspects.length === pageLimit(limit) || (bytes > PAGE_BYTES_MAX && suspects.length > 0))
      return { type: 'suspects', suspects, more: true };
    const { source, timeoutMs } = row;
    const [instance, expiresAt] = [tree.members.instanceOf(row), timedOutAt + rememberMs];
    suspects.push({ instance, source, served, timedOutAt, timeoutMs, expiresAt });
  }
  return { type: 'suspects', suspects, more: false };
}

function viewService(
  tree: Tree,
  { service }: Of<'service'>,
  { watches, counts, healthOf }: Asker,
): Answer {
  const node = tree.get(servicePath(service));
  const known = tree.settings(service);
  const view = {
    service: shownName(service),
    exists: node !== undefined,
    settings: known?.settings ?? NO_SETTINGS,
    version: known?.version ?? 0,
    settingsRevision: known?.revision ?? NO_INDEX,
    instances: node?.stat.childCount ?? 0,
    counts: counts.of(service),
    health: healthOf(service),
    subscribers: watches.subscribersOf(service),
  };
  return { type: 'service', service: view };
}

function viewSession(
  tree: Tree,
  { session, after, limit }: Of<'session'>,
  { identities, root }: Asker,
): Answer {
  const isShown = (path: string) => rootAbove(path) === root && tree.mayFind(path, identities);
  const page = tree.ephemeralsPage(session, { after, limit: pageLimit(limit), isShown });
  const info = tree.sessionInfo(session, namespaceOf(root));
  return { type: 'session', session: info, paths: page.paths.map(shownPath), more: page.more };
}

/** Audit actions whose subject is a path rather than a name. */
const PATH_ACTIONS: ReadonlySet<AuditAction> = new Set(['quota', 'forget']);

function listActs(tree: Tree, { before, limit, withValues }: Of<'audit'>, asker: Asker): Answer {
  const { root } = asker;
  const asked = { before, limit: pageLimit(limit) };
  const isNews = root === ROOT ? () => true : isSince(tree, root);
  const isShown = (entry: AuditEntry) => rootAbove(entry.subject) === root && isNews(entry);
  const page = tree.audit({ ...asked, isShown });
  const entries = page.entries.map((entry) => {
    const shown = PATH_ACTIONS.has(entry.action) ? shownPath : shownName;
    return { ...entry, subject: shown(entry.subject) };
  });
  const acts = { entries, more: page.more };
  const all = withValues ? latestOf([acts, listChanges(tree, asked, asker)], asked.limit) : acts;
  return { type: 'audit', ...all };
}

/**
 * Lists changes to node values that the client may read, or could read if the nodes still existed.
 */
function listChanges(
  tree: Tree,
  asked: Pick<ChangesRequest, 'before' | 'limit'>,
  { root, identities }: Asker,
): ChangesPage {
  const isShown = (path: string) => rootAbove(path) === root && tree.mayRead(path, identities);
  const { entries, more } = tree.changes({ ...asked, isShown });
  const shown = entries.map((entry) => ({ ...entry, subject: shownPath(entry.subject) }));
  return { entries: shown, more };
}

/**
 * Merges pages into one of at most `limit` entries, newest first. All entries must have distinct
 * revisions.
 */
function latestOf(pages: readonly ChangesPage[], limit: number): ChangesPage {
  // Stop where a truncated page ends: its next entries may be newer than the remaining entries of
  // the other page.
  const ends = pages.map(({ entries, more }) => (more ? entries.at(-1)!.revision : 0));
  const reached = Math.max(...ends);
  const all = pages.flatMap(({ entries }) => entries).sort((a, b) => b.revision - a.revision);
  const entries = all.filter(({ revision }) => revision >= reached).slice(0, limit);
  return { entries, more: entries.length < all.length || reached > 0 };
}

function pageLimit(wanted: number): number {
  return wanted > 0 && wanted < PAGE_NODES_MAX ? wanted : PAGE_NODES_MAX;
}

/**
 * Context for point reads, which concern a single path and are cheap enough to batch. In a batch,
 * each read is authorized and answered independently.
 */
interface PointAsker extends Registrant {
  readonly gate: Pick<Gate, 'problem'>;
  /** Root path of the client's namespace. */
  readonly root: string;
  readonly hidesSuspects?: boolean;
}

function mayHide(tree: Tree, { hidesSuspects }: PointAsker): boolean {
  return hidesSuspects === true && tree.hidden.mayExist;
}

function isHiddenFrom(asker: PointAsker, tree: Tree, path: string): boolean {
  return mayHide(tree, asker) && tree.hidden.has(path);
}

function countVisible(tree: Tree, path: string, asker: PointAsker) {
  if (isHiddenFrom(asker, tree, path)) return undefined;
  const count = tree.countBelow(path, asker);
  if (typeof count !== 'number' || !mayHide(tree, asker)) return count;
  return count - tree.hidden.countBelow(path, (step) => tree.isListedFor(step, asker.identities));
}

/**
 * Builds a denial response. `subject` is the unreadable path or a description of the missing
 * permission.
 */
function denied(what: string, { root }: Pick<PointAsker, 'root'>): Answer {
  return { type: 'denied', what: shownText(root, what) };
}

/** Returns the item with its path relative to the client's namespace. */
export function atShownPath<Item extends { readonly path: string }>(item: Item): Item {
  const path = shownPath(item.path);
  return path === item.path ? item : { ...item, path };
}

const ABSENT: Readonly<Record<PointRead['type'], Answer>> = {
  get: { type: 'node', node: undefined },
  stat: { type: 'stat', stat: undefined },
  names: { type: 'names', stat: undefined, names: NO_NAMES },
};

function readPoint(tree: Tree, query: PointRead, asker: PointAsker): Answer {
  const { identities, session, gate } = asker;
  const { path } = query;
  const isRegistrants = mayLookAsRegistrant(tree, query, { identities, session });
  const isBare = isRegistrants && !tree.rights.may(identities, 'read', path);
  const problem = isRegistrants ? undefined : gate.problem(identities, 'read', path);
  if (problem !== undefined) return denied(problem, asker);
  if (isHiddenFrom(asker, tree, path)) return ABSENT[query.type];
  if (!mayLook(tree, query, identities)) return denied(path, asker);
  const hidden = mayHide(tree, asker) ? tree.hidden : undefined;
  const stat = query.type === 'get' ? undefined : tree.stat(path);
  const visible = stat && hidden ? hidden.visibleStat(path, stat) : stat;
  switch (query.type) {
    case 'get': {
      const node = tree.get(path);
      const shown = node && hidden ? { ...node, stat: hidden.visibleStat(path, node.stat) } : node;
      return { type: 'node', node: shown && atShownPath(shown) };
    }
    case 'stat': {
      const isRedacted = isBare && tree.rights.mode === 'enforce';
      return { type: 'stat', stat: visible && isRedacted ? statFor(session, visible) : visible };
    }
    case 'names':
      return {
        type: 'names',
        stat: visible,
        names: hidden?.visibleNames(path) ?? tree.names(path),
      };
    default:
      return unreachable(query);
  }
}

function readPoints(tree: Tree, queries: readonly PointRead[], asker: PointAsker): Answer {
  const answers: Answer[] = [];
  let bytes = 0;
  for (const query of queries) {
    const answer = readPoint(tree, query, asker);
    bytes += bytesOf(answer);
    if (bytes > WHOLE_ANSWER_BYTES_MAX) return { type: 'several', answers: [], isTooLarge: true };
    answers.push(answer);
  }
  return { type: 'several', answers, isTooLarge: false };
}

/**
 * A client with the `register` permission may read its own instance without `read`, and may check
 * whether the parent nodes exist. ZooKeeper clients do this check before they create the node.
 */
function mayLookAsRegistrant(tree: Tree, { type, path }: PointRead, asker: Registrant): boolean {
  if (tree.rights.mode === 'open' || type === 'names') return false;
  if (tree.isOwnInstance(path, asker)) return true;
  if (type !== 'stat') return false;
  return isInstancePath(path)
    ? tree.rights.may(asker.identities, 'register', path)
    : tree.rights.mayRegisterBelow(asker.identities, path);
}

/**
 * Checks the ACLs for a point read. A client that may list the parent may also read the node's
 * stat.
 */
function mayLook(tree: Tree, { type, path }: PointRead, identities: readonly string[]): boolean {
  if (tree.isListedFor(path, identities)) return true;
  const parent = parentPath(path);
  return type === 'stat' && parent !== undefined && tree.isListedFor(parent, identities);
}

/**
 * Estimates the wire size of a response, for the per-connection send limits. Only responses that
 * carry node data or many names are counted.
 */
export function bytesOf(answer: Answer): number {
  switch (answer.type) {
    case 'node':
      return answer.node?.data.length ?? 0;
    case 'nodes':
      return sum(answer.nodes ?? [], ({ path, data }) => path.length + data.length);
    case 'names':
      return answer.names.bytes;
    case 'owned':
      return sum(answer.paths, ({ length }) => length);
    case 'several':
      return sum(answer.answers, bytesOf);
    default:
      return 0;
  }
}

function sum<Item>(items: readonly Item[], measure: (item: Item) => number): number {
  let bytes = 0;
  for (const item of items) bytes += measure(item);
  return bytes;
}
