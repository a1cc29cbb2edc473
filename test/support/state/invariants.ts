/** Checks the invariants of the entire state. Tests and the simulator call this. */

import { UsageCounter } from '../../../src/common/admission/fair-share.js';
import { ByteWriter } from '../../../src/common/codec/byte-buffer.js';
import {
  decodeLocation,
  decodeSpec,
  isInServicesTree,
  isServicePath,
} from '../../../src/common/codec/instance.js';
import { assert } from '../../../src/common/lib/assert.js';
import { NO_SESSION } from '../../../src/common/model/id-types.js';
import { DEPARTURES_PER_SERVICE_MAX } from '../../../src/common/model/limits.js';
import {
  extractNamespaceRoot,
  validateQualifiedPath,
} from '../../../src/common/model/namespace.js';
import { NULL_DATA } from '../../../src/common/model/node.js';
import { isWithin, lastPathSegment } from '../../../src/common/model/path.js';
import { VALUE_HISTORY_PATH_BYTES_MAX } from '../../../src/common/model/value-history-limits.js';
import { type AccessList, measureAcl, OPEN_ACCESS } from '../../../src/server/state/acl.js';
import { decideClaims } from '../../../src/server/state/annotations/primary.js';
import { findClientAccount } from '../../../src/server/state/client-accounts.js';
import { Digest } from '../../../src/server/state/dirty-tracking.js';
import { resolveHost } from '../../../src/server/state/hosts/host-resolution.js';
import { isAgentUp } from '../../../src/server/state/hosts/host-table.js';
import {
  AUDIT_ENTRIES_MAX,
  DEPARTURES_MAX,
  VALUE_HISTORY_BYTES_MAX,
  VALUE_HISTORY_OVERHEAD_BYTES,
  VALUE_HISTORY_PER_PATH_MAX,
} from '../../../src/server/state/limits.js';
import { bytesInSlab, type Slab } from '../../../src/server/state/node-row-allocator.js';
import {
  isCopy,
  isInstance,
  type NodeRecord,
  type NodeTable,
} from '../../../src/server/state/node-table.js';
import type { QuotaRecord } from '../../../src/server/state/quotas.js';
import { ServiceCountsCache } from '../../../src/server/state/service-counts-cache.js';
import { SessionRecord } from '../../../src/server/state/sessions.js';
import type { Tree } from '../../../src/server/state/state-machine.js';
import type { TreeState } from '../../../src/server/state/state-tables.js';
import type { ValueHistory } from '../../../src/server/state/value-history.js';
import { checkRegions } from './region-invariants.js';

/** Walks the entire state, so it is expensive. */
export function checkTree(tree: Pick<Tree, 'revision'>): void {
  const { state } = tree as unknown as { state: TreeState };
  const { nodes } = state;
  let linkedCount = 1 + nodes.rootCount;
  for (const node of nodes.values()) {
    checkNode(node, state);
    linkedCount += checkChildren(node, state);
  }
  assert(linkedCount === nodes.size, 'every node except the roots must be listed by its parent');
  if (nodes.rootCount > 0) checkNamespaces(nodes);
  checkCounts(state);
  for (const session of state.sessions.values()) checkSession(session, state);
  checkSlabs(state);
  checkAccess(state);
  checkRecords(state);
  checkSuspects(state);
  checkRegions(state);
  checkServiceIndex(state);
  checkExtensions(state);
  checkHosts(state);
  checkPrimaries(state);
  checkLocks(state);
  checkDigest(state);
  checkStorageUsage(state);
}

function checkStorageUsage(state: TreeState): void {
  const { nodes, sessions, tables, storage } = state;
  const byClient = { lock: new UsageCounter(), session: new UsageCounter() };
  const writer = new ByteWriter();
  const records = Object.values(tables).map((table) => table.records());
  let bytes = 0;
  for (const rows of [nodes.values(), sessions.values(), ...records])
    for (const row of rows) {
      const [rowBytes, account] = [row.measure(writer), findClientAccount(row, state)];
      bytes += rowBytes;
      assert(account?.quotaKey === row.chargedAccount?.quotaKey, 'row charged to another client');
      if (account) byClient[account.writeClass].add(account.quotaKey, rowBytes);
    }
  for (const { quotaKey, ephemerals, registrationCount } of sessions.values()) {
    const registrations = [...ephemerals].filter(({ path }) => isInServicesTree(path));
    assert(registrations.length === registrationCount, 'registration count of a session is wrong');
    for (const writeClass of ['lock', 'session'] as const) {
      const charged = state.tracker.usage.getClientBytes({ writeClass, quotaKey });
      assert(charged === byClient[writeClass].get(quotaKey), 'usage of a client is wrong');
    }
  }
  for (const { entries } of new Set([...nodes.values()].map(({ access }) => access)))
    bytes += measureAcl(entries);
  const windowBytes = [...sessions.values()].reduce((sum, it) => sum + it.windowBytes, 0);
  assert(windowBytes === sessions.windowBytes, 'total size of the stored results is wrong');
  assert(bytes === storage.usedBytes, 'usage of the storage quota does not match the rows');
}

function checkLocks({ keys, lockSessions, nodes, sessions }: TreeState): void {
  for (const { row } of lockSessions.records()) {
    assert(sessions.get(row.id) !== undefined, 'lock session without a session');
    if (row.hasEnded || row.agentSession === NO_SESSION) continue;
    assert(sessions.get(row.agentSession) !== undefined, 'lock session outlives its agent');
  }
  for (const { row } of keys.records()) {
    const session = lockSessions.get(row.session);
    assert(row.session === NO_SESSION || session !== undefined, 'key held by an unknown session');
    const hasValue = (nodes.get(row.path)?.data ?? NULL_DATA) !== NULL_DATA;
    assert(hasValue || session?.hasEnded === true, 'metadata of a deleted key');
  }
}

function checkNamespaces(nodes: NodeTable): void {
  const counts = new Map<string, number>();
  for (const { path } of nodes.values()) {
    const root = extractNamespaceRoot(path);
    assert(nodes.get(root) !== undefined, 'node belongs to a removed namespace');
    counts.set(root, (counts.get(root) ?? 0) + 1);
  }
  for (const [root, count] of counts)
    assert(nodes.countIn(root) === count, 'namespace node count is wrong');
}

function checkCounts({ nodes, dataBytes, ephemeralCount }: TreeState): void {
  let [bytes, ownedCount] = [0, 0];
  for (const node of nodes.values()) {
    if (node.parent !== undefined) bytes += node.path.length + node.dataLength;
    if (node.owner !== NO_SESSION) ownedCount++;
  }
  assert(bytes === dataBytes, 'tracked size of paths and data is wrong');
  assert(ownedCount === ephemeralCount, 'tracked ephemeral node count is wrong');
}

function checkNode(node: NodeRecord, state: TreeState): void {
  assert(state.nodes.get(node.path) === node, 'node is indexed under a different path');
  assert(validateQualifiedPath(node.path) === undefined, 'node has an invalid path');
  assert(!node.isRemoved, 'removed node in the table');
  const { kind, owner, createRevision, modifyRevision, incarnation, ttlMs } = node.stat;
  assert(modifyRevision <= state.revision, 'node revision exceeds the state revision');
  assert(createRevision <= modifyRevision, 'node was modified before it was created');
  assert(incarnation <= modifyRevision, 'node incarnation exceeds its modify revision');
  assert((kind === 'ephemeral') === (owner !== NO_SESSION), 'owner and kind disagree');
  assert((kind === 'ttl') === ttlMs > 0, 'ttl and kind disagree');
  const isReapableKind = kind === 'container' || kind === 'ttl';
  assert(
    state.reapCandidates.has(node) === isReapableKind,
    'reapable node set must contain exactly the container and TTL nodes',
  );
  if (owner === NO_SESSION) return;
  assert(node.childCount === 0, 'ephemeral node with children');
  const session = state.sessions.get(owner);
  assert(session !== undefined, 'ephemeral node belongs to an ended session');
  assert(session.ephemerals.has(node), 'ephemeral node not known to its session');
}

/** Checks a node's child list and returns the number of children. */
function checkChildren(node: NodeRecord, state: TreeState): number {
  if (node.children === undefined) return 0;
  const cursor = node.children.cursor();
  let previousPath = '';
  let count = 0;
  for (let child = cursor.next(); child !== undefined; child = cursor.next()) {
    assert(child.path > previousPath, 'children out of order');
    assert(state.nodes.get(child.path) === child, 'listed child is not in the table');
    assert(child.parent === node, 'listed child has a different parent');
    assert(
      child.stat.sequence < node.createCount,
      'child sequence is not below the create count of its parent',
    );
    previousPath = child.path;
    count++;
  }
  assert(count === node.children.size && count > 0, 'count of children is wrong');
  assert(count <= node.createCount, 'more children than were ever created');
  return count;
}

function checkSession(session: SessionRecord, state: TreeState): void {
  assert(state.sessions.get(session.id) === session, 'session is indexed under a different id');
  assert(
    state.sessions.findBySecret(session.secretHash) === session,
    'session is missing from the secret index',
  );
  assert(session.epoch >= 1, 'session never attached');
  assert(session.windowCount <= session.lastSeq, 'more outcomes than requests');
  for (const node of session.ephemerals) {
    assert(state.nodes.get(node.path) === node, 'session owns a deleted node');
    assert(node.owner === session.id, 'session lists a node that another session owns');
  }
  const { window } = session.asRow();
  for (let i = 0; i < window.length; i++) {
    const expectedSeq = session.lastSeq - window.length + 1 + i;
    assert(window[i]!.seq === expectedSeq, 'gap in the session deduplication window');
  }
}

/** Checks that each slab's live byte count equals the size of the rows stored in it. */
function checkSlabs(state: TreeState): void {
  const liveBytesBySlab = new Map<Slab, number>();
  for (const node of state.nodes.values()) {
    liveBytesBySlab.set(node.slab, (liveBytesBySlab.get(node.slab) ?? 0) + bytesInSlab(node));
  }
  for (const [slab, bytes] of liveBytesBySlab)
    assert(slab.live === bytes, 'slab live byte count is wrong');
}

/** Checks that each ACL's reference count equals the number of nodes that use it. */
function checkAccess({ nodes, access }: TreeState): void {
  const refCounts = new Map<AccessList, number>();
  for (const node of nodes.values()) {
    assert(access.get(node.access.id) === node.access, 'node refers to an unknown ACL');
    if (node.access !== OPEN_ACCESS)
      refCounts.set(node.access, (refCounts.get(node.access) ?? 0) + 1);
  }
  for (const [list, count] of refCounts)
    assert(list.refCount === count, 'ACL reference count is wrong');
}

function checkRecords(state: TreeState): void {
  for (const node of state.reapCandidates) {
    assert(state.nodes.get(node.path) === node, 'reapable node set contains a deleted node');
  }
  for (const quota of state.quotas.records()) checkQuota(quota, state);
  let departures = 0;
  for (const count of state.departures.counts()) {
    assert(
      count > 0 && count <= DEPARTURES_PER_SERVICE_MAX,
      'departure count of a service is out of bounds',
    );
    departures += count;
  }
  assert(departures === state.departures.size, 'tracked departure count is wrong');
  assert(departures <= DEPARTURES_MAX, 'departure count exceeds the limit');
  assert(state.audit.size <= AUDIT_ENTRIES_MAX, 'audit log exceeds the limit');
  checkValueHistory(state.valueHistory);
}

function checkSuspects(state: TreeState): void {
  const { nodes, suspects, sessions } = state;
  for (const { row } of suspects.records()) {
    const node = nodes.get(row.path);
    const isPlaceholder = node !== undefined && state.ownerOf(node)?.placeholderKind === 'loss';
    if (row.source === 'probe')
      assert(node !== undefined && !isPlaceholder, 'probe suspect has no registered node');
    else
      assert(
        node === undefined || isPlaceholder,
        'session suspect still exists after its instance registered again',
      );
  }
  for (const { placeholderKind, ephemerals } of sessions.placeholders)
    for (const { path } of placeholderKind === 'loss' ? ephemerals : [])
      assert(suspects.get(path) !== undefined, 'listed suspect without a row');
}

function checkHosts(state: TreeState): void {
  const { hosts, sessions, nodes, extensions } = state;
  for (const { row } of hosts.records())
    for (const { session } of row.agents.filter(isAgentUp)) {
      const owner = sessions.get(session);
      assert(owner !== undefined && !owner.placeholderKind, 'running agent without a session');
    }
  for (const node of nodes.values()) {
    const stored = extensions.get(node.path)?.health.annotations;
    if (!isInstance(node) || (hosts.size === 0 && stored === undefined)) continue;
    const { host } = resolveHost(state, node.path, decodeLocation(node.data));
    assert(stored?.host === host, 'instance is annotated with another host');
    const hasDrain =
      stored?.drainedHost === undefined || state.getOverride(node.path) !== undefined;
    assert(hasDrain, 'instance is annotated with a drain that has ended');
  }
}

function checkExtensions({ extensions, nodes, suspects, revision }: TreeState): void {
  for (const { row } of extensions.records()) {
    const { health, definitions, writes, owner } = row.extension;
    const node = nodes.get(row.path);
    assert(
      node !== undefined && (isInstance(node) || isCopy(node)),
      'extension without an instance node',
    );
    assert(health.revision <= revision, 'extension revision exceeds the state revision');
    const ids = new Set(health.checks.map(({ id }) => id));
    assert(ids.size === health.checks.length, 'two checks of an instance have the same id');
    assert(ids.size === (writes?.size ?? 0), 'checks and their last writes disagree');
    for (const id of definitions.keys())
      assert(ids.has(id) && owner !== undefined, 'definition without a managed check');
    if (owner === undefined) continue;
    assert(
      node.kind === 'persistent' && node.childCount === 0,
      'managed instance is not a persistent leaf',
    );
    assert(
      decodeSpec('', '', node.data)?.marker !== 'probe' || suspects.get(row.path) !== undefined,
      'managed instance is marked as a suspect without a row',
    );
    const filter = { host: owner.host, id: lastPathSegment(row.path) };
    const indexed = extensions.findManaged(extractNamespaceRoot(row.path), filter);
    assert(indexed.includes(row.path), 'managed instance is missing from the index');
  }
}

function checkPrimaries(state: TreeState): void {
  const { nodes, extensions, primaries } = state;
  for (const path of primaries.listServices())
    assert(nodes.get(extractNamespaceRoot(path)) !== undefined, 'record of a removed namespace');
  for (const { row } of state.formerPrimaries.records())
    assert(nodes.get(row.path) !== undefined, 'former primaries of a removed service');
  for (const { row } of state.tagHistory.records()) {
    assert(nodes.get(extractNamespaceRoot(row.path)) !== undefined, 'tags of a removed namespace');
    const ids = row.registrations.map(({ id }) => id);
    assert(new Set(ids).size === ids.length, 'ID occurs twice in a tag history');
  }
  const instances = [...nodes.values()].filter(isInstance);
  for (const [service, members] of Map.groupBy(instances, (node) => node.parent!.path)) {
    const statuses = decideClaims(service, members, state);
    assert(extensions.hasClaims(service) === statuses.size > 0, 'count of claims is outdated');
    for (const node of members)
      assert(
        extensions.get(node.path)?.health.annotations?.primary === statuses.get(node),
        'primary annotation is outdated',
      );
  }
}

function checkValueHistory(valueHistory: ValueHistory): void {
  const sizes = new Map<string, { values: number; bytes: number }>();
  for (const { path, size } of valueHistory.records()) {
    const sum = sizes.get(path) ?? { values: 0, bytes: 0 };
    sizes.set(path, { values: sum.values + 1, bytes: sum.bytes + size });
  }
  let bytes = 0;
  for (const [path, sum] of sizes) {
    assert(
      valueHistory.listForPath(path).length === sum.values,
      'value history entry is missing from the path index',
    );
    assert(
      sum.values <= VALUE_HISTORY_PER_PATH_MAX,
      'value history of a path has too many entries',
    );
    assert(
      sum.bytes <= VALUE_HISTORY_PATH_BYTES_MAX,
      'value history of a path exceeds the size limit',
    );
    bytes += sum.bytes + VALUE_HISTORY_OVERHEAD_BYTES + path.length;
  }
  assert(bytes === valueHistory.bytes, 'tracked value history size is wrong');
  assert(bytes <= VALUE_HISTORY_BYTES_MAX, 'value history exceeds the total size limit');
}

function checkQuota(quota: QuotaRecord, state: TreeState): void {
  let nodes = 0;
  let bytes = 0;
  for (const node of state.nodes.values()) {
    if (!isWithin(node.path, quota.row.path) || isCopy(node)) continue;
    nodes++;
    bytes += node.dataLength;
  }
  assert(quota.nodes === nodes && quota.bytes === bytes, 'quota usage does not match its subtree');
}

/** Checks that the incremental digest equals one recomputed from scratch. */
function checkDigest(state: TreeState): void {
  const recomputedDigest = new Digest();
  for (const node of state.nodes.values()) recomputedDigest.recount(node);
  for (const session of state.sessions.values()) {
    const copy = SessionRecord.load(session.asRow());
    assert(copy !== undefined, 'session deduplication window cannot be loaded');
    recomputedDigest.recount(copy);
  }
  for (const table of Object.values(state.tables))
    for (const row of table.records()) recomputedDigest.recount(row);
  assert(
    recomputedDigest.toHex() === state.tracker.digest.toHex(),
    'digest does not match the rows',
  );
}

function checkServiceIndex(state: TreeState): void {
  assert(state.suspects.takeChanged().length === 0, 'change of a suspect was not counted');
  for (const service of state.nodes.values()) {
    if (!isServicePath(service.path)) continue;
    const [actual, rebuilt] = [state.services, new ServiceCountsCache(state)].map((index) => {
      const policy = index.getPolicy(service);
      const groups =
        policy.failOpen || policy.failover ? index.getCounts(service).listGroups() : [];
      const entries = groups.flatMap(({ key, instances }) =>
        [...instances.keys()].map((path) => path + JSON.stringify(key)),
      );
      return JSON.stringify([policy, entries.sort()]);
    });
    assert(actual === rebuilt, 'counts of a service differ from rebuilt ones');
  }
}
