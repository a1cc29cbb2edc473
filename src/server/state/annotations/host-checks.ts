/**
 * Maintains the annotation `hostChecks` (`model/host-checks.ts`): every instance has the checks of
 * the entries of `_hosts` that belong to its host. `computeStatus` applies them for all protocols.
 * A check that the cluster times outlives its machine, so it can fail only the services that were
 * there at its latest report (`checkScope`).
 */
import { decodeLocation, isInstancePath, servicePath } from '../../../common/codec/instance.js';
import type { TreeEvent } from '../../../common/model/event.js';
import type { CheckStatus } from '../../../common/model/health-check.js';
import {
  decodeCheckScope,
  encodeCheckScope,
  encodeHostChecks,
  HOSTS_SERVICE,
  type HostCheck,
} from '../../../common/model/host-checks.js';
import { getHostName, toHostKey } from '../../../common/model/hosts.js';
import { extractNamespaceRoot, qualifyPath } from '../../../common/model/namespace.js';
import { comparePaths, lastPathSegment, parentPath } from '../../../common/model/path.js';
import type { ApplyContext } from '../apply-context.js';
import { listRelatedKeys } from '../hosts/host-table.js';
import { iterateChildren, type NodeRecord } from '../node-table.js';
import type { TreeState } from '../state-tables.js';

const HOSTS_PATH = servicePath(HOSTS_SERVICE);
const BY_SEVERITY: readonly CheckStatus[] = ['critical', 'warning', 'passing'];

interface ScopedCheck extends HostCheck {
  /** Undefined if the check applies to all instances of the host. */
  readonly scope: ReadonlySet<string> | undefined;
}

export function annotateHostChecks(context: ApplyContext): void {
  const { state } = context;
  const events = context.events.filter((event) => isRelevant(event, state));
  if (events.length === 0) return;
  state.hostIndex.onEvents(context.events);
  for (const { path } of events) if (isHostEntryPath(path)) annotateScope(path, context);
  for (const [root, group] of Map.groupBy(events, ({ path }) => extractNamespaceRoot(path))) {
    const checksByHost = new Map<string | undefined, readonly ScopedCheck[]>();
    for (const path of listAffected(state, root, group)) {
      const node = state.nodes.get(path);
      if (node === undefined || isHostEntryPath(path)) continue;
      const host = findHostKey(state, path);
      if (host !== undefined && !checksByHost.has(host))
        checksByHost.set(host, listChecks(state, root, host));
      const checks = checksByHost.get(host)?.filter((check) => appliesTo(check, node));
      context.annotate(node, 'hostChecks', checks && encodeHostChecks(checks));
    }
  }
}

function annotateScope(path: string, context: ApplyContext): void {
  const { state, revision } = context;
  const [node, extension] = [state.nodes.get(path), state.extensions.get(path)];
  const isWritten = [...(extension?.writes?.values() ?? [])].some((it) => it.revision === revision);
  if (node === undefined || !isWritten) return;
  const scope = findNewScope(state, path, node.stat.incarnation === revision);
  if (scope !== undefined) context.annotate(node, 'checkScope', scope);
}

/**
 * Returns the scope that a write of a host's check gives it, unless it has that already. An expired
 * TTL and a failed probe are not reports, because they also occur once the machine is gone.
 */
export function findNewScope(
  state: TreeState,
  path: string,
  isRegistration: boolean,
): string | undefined {
  const extension = isHostEntryPath(path) ? state.extensions.get(path) : undefined;
  const isReport = extension?.health.checks.some(({ id, status, timedOut }) => {
    const { ttlMs, probe } = extension.definitions.get(id) ?? {};
    if (probe !== undefined) return isRegistration || status !== 'critical';
    return Boolean(ttlMs) && (isRegistration || !timedOut);
  });
  const host = isReport && findHostKey(state, path);
  if (!host) return undefined;
  const keys = listCandidates(state, extractNamespaceRoot(path), host)
    .filter((other) => !isHostEntryPath(other) && findHostKey(state, other) === host)
    .map((other) => toScopeKey(state.nodes.get(other)!));
  const scope = encodeCheckScope(keys);
  return scope === extension?.health.annotations?.checkScope ? undefined : scope;
}

function toScopeKey({ path, data }: NodeRecord): string {
  return `${lastPathSegment(parentPath(path)!)}/${toHostKey(decodeLocation(data)?.host ?? '')}`;
}

/** Returns whether the path is that of an entry of `_hosts`. */
export function isHostEntryPath(path: string): boolean {
  return path.includes(HOSTS_PATH) && parentPath(path) === getHostsPath(path);
}

function getHostsPath(path: string): string {
  return qualifyPath(extractNamespaceRoot(path), HOSTS_PATH);
}

/** A suspect that is listed again has the annotations that it had when it timed out. */
function isRelevant({ type, path, extension }: TreeEvent, { nodes }: TreeState): boolean {
  if (isHostEntryPath(path)) return true;
  if (type === 'deleted') return false;
  if (extension?.health.annotations?.hostChecks !== undefined) return true;
  return nodes.get(getHostsPath(path)) !== undefined && isInstancePath(path);
}

/** Returns the instances of the events, and those of the hosts that changed entries have or had. */
function listAffected(state: TreeState, root: string, events: readonly TreeEvent[]): string[] {
  const paths = events.map(({ path }) => path);
  const rootNode = state.nodes.get(root);
  const entries = paths.filter(isHostEntryPath);
  if (entries.length === 0 || rootNode === undefined) return [...new Set(paths)].sort(comparePaths);
  const hosts = new Set<string>();
  const cached = state.hostIndex.hostsByEntry.get(rootNode);
  const hostByEntry = cached ?? new Map<string, string>();
  if (cached === undefined) {
    state.hostIndex.hostsByEntry.set(rootNode, hostByEntry);
    for (const key of state.hostIndex.keys(root)) hosts.add(key);
    for (const { path } of iterateChildren(state.nodes.get(getHostsPath(root)))) entries.push(path);
  }
  for (const path of entries) {
    const host = findHostKey(state, path);
    for (const key of [hostByEntry.get(path), host]) if (key !== undefined) hosts.add(key);
    if (host === undefined) hostByEntry.delete(path);
    else hostByEntry.set(path, host);
  }
  const others = [...hosts].flatMap((host) => listCandidates(state, root, host));
  return [...new Set([...paths, ...others])].sort(comparePaths);
}

/** Returns the paths of all instances of a host, and possibly of some others. */
function listCandidates({ hosts, hostIndex }: TreeState, root: string, host: string): string[] {
  const row = hosts.get(root, host);
  const keys = row === undefined ? [host] : listRelatedKeys(row);
  return keys.flatMap((key) => [...hostIndex.find(root, key)]);
}

function findHostKey({ nodes, extensions }: TreeState, path: string): string | undefined {
  const node = nodes.get(path);
  const location = node && decodeLocation(node.data);
  const annotations = extensions.get(path)?.health.annotations ?? {};
  return location && toHostKey(getHostName({ ...location, annotations }));
}

/** Returns the checks of a host, the most severe first. */
function listChecks(state: TreeState, root: string, host: string): ScopedCheck[] {
  return [...new Set(listCandidates(state, root, host).filter(isHostEntryPath))]
    .filter((path) => findHostKey(state, path) === host)
    .sort(comparePaths)
    .flatMap((path) => {
      const { checks = [], annotations } = state.extensions.get(path)?.health ?? {};
      const scope = decodeCheckScope(annotations?.checkScope);
      return checks.map(({ id, status }) => ({ id, status, scope }));
    })
    .sort((a, b) => BY_SEVERITY.indexOf(a.status) - BY_SEVERITY.indexOf(b.status));
}

function appliesTo({ status, scope }: ScopedCheck, node: NodeRecord): boolean {
  return status === 'passing' || scope === undefined || scope.has(toScopeKey(node));
}
