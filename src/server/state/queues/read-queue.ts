/**
 * Decides whether there is a lock, semaphore, election or group at a path, and who holds and waits.
 * Ephemeral nodes of unknown programs form a queue only beside a known one, or below `/locks`,
 * `/elections` or `/groups`, because elsewhere they are mostly registrations.
 */
import type { LockSessionRow } from '../../../common/codec/key-locks.js';
import { KEYS_NAME, PROBLEMS_NAME, SHARES_NAME } from '../../../common/model/group-nodes.js';
import { toClientPath } from '../../../common/model/namespace.js';
import { compareByCreation } from '../../../common/model/node.js';
import { childPath, lastPathSegment } from '../../../common/model/path.js';
import { getLastRunPath, parseRunRecord } from '../../../common/model/periodic-run.js';
import { type Contender, isHolder, type LastRun } from '../../../common/model/queues.js';
import type { QueueKind } from '../../../common/model/wait-queue.js';
import type { NodeRecord } from '../node-table.js';
import { listKeyLists } from './group-keys.js';
import { CONTENDER_VALUE_BYTES_MAX } from './limits.js';
import type { QueueNodes } from './queue-nodes.js';
import {
  CONSUL_SEMAPHORE_FLAGS,
  CONSUL_SEMAPHORE_NAME,
  CURATOR_LEASE_PATH,
  CURATOR_LEASES_NAME,
  CURATOR_LOCKS_NAME,
  findHolders,
  findRecipe,
  HASH_PATH,
  KAZOO_LOCK_SUFFIX,
} from './recipes.js';

/** A contender before its texts are read. */
export interface Place {
  readonly path: string;
  /** A Consul key may have been deleted during its lock-delay. */
  readonly node: NodeRecord | undefined;
  readonly state: Contender['state'];
  readonly consulSession?: LockSessionRow;
}

export interface StoredQueue {
  readonly kind: QueueKind;
  readonly limit: number;
  /** The holders come first. */
  readonly places: readonly Place[];
  readonly lastRun?: LastRun | undefined;
}

const HOLDER_STATES = {
  lock: 'holding',
  semaphore: 'holding',
  election: 'leading',
  group: 'joined',
} as const;
const KINDS_BY_ROOT: readonly (readonly [string, QueueKind])[] = [
  ['/locks/', 'lock'],
  ['/elections/', 'election'],
  ['/groups/', 'group'],
];
const GROUP_PART_PATH = new RegExp(`^(.+)/(?:${KEYS_NAME}|${PROBLEMS_NAME}|${SHARES_NAME}/[^/]+)$`);

export function readQueue(nodes: QueueNodes, path: string): StoredQueue | undefined {
  if (isPartOfOtherQueue(nodes, path)) return undefined;
  const queue =
    readConsulLock(nodes, path) ??
    readConsulSemaphore(nodes, path) ??
    readCuratorSemaphore(nodes, path) ??
    readKazooSemaphore(nodes, path) ??
    readWaitQueue(nodes, path);
  const places = queue?.places.toSorted((a, b) => Number(isHolder(b)) - Number(isHolder(a)));
  return queue && { ...queue, places: places! };
}

function isPartOfOtherQueue(nodes: QueueNodes, path: string): boolean {
  const group = GROUP_PART_PATH.exec(path)?.[1];
  if (group !== undefined) return readWaitQueue(nodes, group)?.kind === 'group';
  const removeSuffix = (suffix: string) => path.slice(0, -suffix.length);
  if (path.endsWith(KAZOO_LOCK_SUFFIX))
    return readKazooSemaphore(nodes, removeSuffix(KAZOO_LOCK_SUFFIX)) !== undefined;
  return [`/${CURATOR_LOCKS_NAME}`, `/${CURATOR_LEASES_NAME}`].some(
    (suffix) => path.endsWith(suffix) && readCuratorSemaphore(nodes, removeSuffix(suffix)),
  );
}

const toPlace = (node: NodeRecord, state: Place['state']): Place => {
  return { path: node.path, node, state };
};

function readWaitQueue(nodes: QueueNodes, path: string): StoredQueue | undefined {
  const children = nodes.listEphemerals(path);
  const lastRun = readLastRun(nodes, path, children);
  const recipe = children
    .values()
    .map((node) => findRecipe(node.path))
    .find(Boolean);
  const hasLists = listKeyLists(nodes, path).length > 0;
  const rootKind = KINDS_BY_ROOT.find(([root]) => toClientPath(path).startsWith(root))?.[1];
  const kind = recipe?.kind ?? (hasLists ? 'group' : lastRun ? 'lock' : rootKind);
  if (kind === undefined || (children.length === 0 && !hasLists && !lastRun)) return undefined;
  const limit = recipe?.limit ?? (kind === 'group' ? Number.POSITIVE_INFINITY : 1);
  const holders = findHolders(
    children.map((node) => node.path),
    limit,
  );
  const places = children.map((node, i) =>
    toPlace(node, holders[i] ? HOLDER_STATES[kind] : 'waiting'),
  );
  return { kind, limit: kind === 'semaphore' ? limit : 0, places, lastRun };
}

function readLastRun(
  nodes: QueueNodes,
  path: string,
  contenders: readonly NodeRecord[],
): LastRun | undefined {
  const node = nodes.get(getLastRunPath(path));
  const record = node && parseRunRecord(node.data);
  if (node === undefined || record === undefined) return undefined;
  const { modifyTime } = node.stat;
  const { result, fencingToken, startedAt = modifyTime } = record;
  const [client = '', error = ''] = [record.client, record.error].map((text) =>
    text?.slice(0, CONTENDER_VALUE_BYTES_MAX).toWellFormed(),
  );
  const run = { host: findHost(client), client, startedAt, error };
  if (result === 'succeeded' || result === 'failed' || result === 'interrupted')
    return { ...run, state: result, endedAt: modifyTime };
  const isRunning = contenders.some(({ createRevision }) => createRevision === fencingToken);
  return { ...run, state: isRunning ? 'running' : 'interrupted', endedAt: 0 };
}

/** The holder of the inner lock creates its lease, and only then waits for a free permit. */
function readCuratorSemaphore(nodes: QueueNodes, path: string): StoredQueue | undefined {
  const leases = nodes
    .listEphemerals(childPath(path, CURATOR_LEASES_NAME))
    .filter((node) => CURATOR_LEASE_PATH.test(node.path));
  if (leases.length === 0) return undefined;
  const waiters = nodes.listEphemerals(childPath(path, CURATOR_LOCKS_NAME));
  const [first, newest] = [waiters[0], leases.at(-1)!];
  const isNewestWaiting = first?.owner === newest.owner && compareByCreation(first, newest) < 0;
  return toSemaphore(isNewestWaiting ? leases.slice(0, -1) : leases, waiters, 0);
}

/** The node of kazoo's semaphore has the number of permits. */
function readKazooSemaphore(nodes: QueueNodes, path: string): StoredQueue | undefined {
  const limit = nodes.readText(nodes.get(path), 10);
  if (!/^\d{1,9}$/.test(limit) || nodes.get(path + KAZOO_LOCK_SUFFIX) === undefined)
    return undefined;
  const leases = nodes.listEphemerals(path).filter((node) => HASH_PATH.test(node.path));
  if (leases.length === 0) return undefined;
  return toSemaphore(leases, nodes.listEphemerals(path + KAZOO_LOCK_SUFFIX), Number(limit));
}

function toSemaphore(holders: NodeRecord[], waiters: NodeRecord[], limit: number): StoredQueue {
  const places = [
    ...holders.map((node) => toPlace(node, 'holding')),
    ...waiters.map((node) => toPlace(node, 'waiting')),
  ];
  return { kind: 'semaphore', limit, places };
}

/** The clients that wait for a Consul lock leave no trace in the state. */
function readConsulLock(nodes: QueueNodes, path: string): StoredQueue | undefined {
  const { flags, session } = nodes.findKeyLock(path) ?? {};
  if (session === undefined || flags === CONSUL_SEMAPHORE_FLAGS) return undefined;
  // The key of a semaphore's contender is named after its session, and loses its flags with it.
  if (session.hasEnded && lastPathSegment(path) === session.uuid) return undefined;
  const state = session.hasEnded ? 'delayed' : 'holding';
  const place = { path, node: nodes.get(path), state, consulSession: session } as const;
  return { kind: 'lock', limit: 0, places: [place] };
}

/** Every contender of Consul's semaphore locks a key of its own, and one more lists the holders. */
function readConsulSemaphore(nodes: QueueNodes, path: string): StoredQueue | undefined {
  const record = nodes.get(childPath(path, CONSUL_SEMAPHORE_NAME));
  if (record === undefined) return undefined;
  const { Limit, Holders } = parseObject(nodes.readText(record));
  const holders = new Set(Array.isArray(Holders) ? Holders : Object.keys(Holders ?? {}));
  const children = nodes.listChildren(path).sort(compareByCreation);
  const places = children.flatMap((node): Place[] => {
    const { flags, session } = nodes.findKeyLock(node.path) ?? {};
    if (flags !== CONSUL_SEMAPHORE_FLAGS || session!.hasEnded) return [];
    const state = holders.has(session!.uuid) ? 'holding' : 'waiting';
    return [{ ...toPlace(node, state), consulSession: session! }];
  });
  if (places.length === 0) return undefined;
  return { kind: 'semaphore', limit: toLimit(Limit), places };
}

/** Reads the texts of a contender. `group-keys.ts` adds the keys of a participant. */
export function toContender(nodes: QueueNodes, place: Place): Contender {
  const { path, node, state, consulSession } = place;
  const recipe = consulSession ? undefined : findRecipe(path);
  const text = nodes.readText(node, CONTENDER_VALUE_BYTES_MAX);
  const contender = {
    node: toClientPath(path),
    createRevision: node?.stat.createRevision ?? 0,
    state,
    isShared: recipe?.isShared === true,
    limit: recipe?.kind === 'semaphore' ? toLimit(recipe.limit) : 0,
    keyCount: 0,
    stuckKeys: [],
    failingKeys: [],
  };
  if (consulSession !== undefined) {
    const { id: session, uuid, protocolData } = consulSession;
    const host = nodes.isOnClientHost(consulSession) ? consulSession.host : '';
    const client = `Consul session ${parseObject(protocolData).Name || uuid}`;
    const since = node?.stat.modifyTime ?? 0;
    return { ...contender, session, host, client, value: text, since };
  }
  // A node's data is its client's label, unless a candidate or a participant has set a value.
  const isLabel = !!recipe && !recipe.waitsFor && HOLDER_STATES[recipe.kind] === 'holding';
  const { owner: session, createTime: since } = node!.stat;
  const client = nodes.getLabel(session) ?? (isLabel || findHost(text) !== '' ? text : '');
  const value = isLabel ? '' : text;
  return { ...contender, session, host: findHost(client), client, value, since };
}

/** Returns the host in the default label of an SDK, or the address in that of a ZooKeeper client. */
function findHost(label: string): string {
  return /(?: pid \d+ on|^zookeeper) (\S+)$/.exec(label)?.[1] ?? '';
}

/** Any client can write a limit, and a response has 32 bits for it. */
function toLimit(value: unknown): number {
  return typeof value === 'number' && value >>> 0 === value ? value : 0;
}

function parseObject(text: string): Record<string, unknown> {
  try {
    return Object(JSON.parse(text));
  } catch {
    return {};
  }
}
