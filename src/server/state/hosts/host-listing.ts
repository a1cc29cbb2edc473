/**
 * Lists hosts and the nodes of their instances, in pages. It decodes no instance, so that the
 * reader can reuse those of an earlier read.
 */

import type { HostRow } from '../../../common/codec/host-row.js';
import { AGENT_PROBLEMS, isKnownProblem } from '../../../common/model/agent-problems.js';
import { estimateHealthBytes } from '../../../common/model/health-check.js';
import {
  getHostName,
  type Host,
  type HostAgent,
  listAgentProblems,
  toHostKey,
} from '../../../common/model/hosts.js';
import { PAGE_BYTES_MAX, PAGE_NODES_MAX } from '../../../common/model/limits.js';
import { qualifyPath, toClientPath } from '../../../common/model/namespace.js';
import type { TreeNode } from '../../../common/model/node.js';
import { comparePaths } from '../../../common/model/path.js';
import { toTreeNode } from '../instance-nodes.js';
import type { TreeState } from '../state-tables.js';
import { findHostRow, listReachedInstances, listRelatedInstances } from './host-resolution.js';
import { isAgentUp } from './host-table.js';

/** The key of the last host on a page, and the client's path of its last instance there, if any. */
export type HostCursor = readonly [key: string, path: string];

export interface HostsQuery {
  /**
   * If not empty, only this host is listed, also with other instances at its addresses. Otherwise
   * each instance is listed once, under its own host.
   */
  readonly name: string;
  /** If true, only the hosts that have a record are listed, without their instances. */
  readonly recordsOnly: boolean;
  /** If set, only the hosts whose agent reports a refused registration of this service are listed. */
  readonly refusedService?: string | undefined;
  readonly after: HostCursor | undefined;
  /** Maximum number of hosts and instances together. */
  readonly limit: number;
}

export interface HostsRequest extends HostsQuery {
  readonly root: string;
  /** If false, a host is listed only if the client may read one of its instances or refusals. */
  readonly seesAllHosts: boolean;
  isVisible(path: string): boolean;
  isServiceVisible(service: string): boolean;
}

export interface ListedHost extends Omit<Host, 'instances'> {
  /** The node of each instance. */
  readonly nodes: readonly TreeNode[];
}

export interface HostsPage {
  /** Sorted by name. The last host may continue on the next page. Any page may be empty. */
  readonly hosts: readonly ListedHost[];
  /** Undefined on the last page. */
  readonly next: HostCursor | undefined;
}

export function listHosts(state: TreeState, request: HostsRequest): HostsPage {
  const { root, after, limit, recordsOnly, seesAllHosts } = request;
  const hosts: ListedHost[] = [];
  let [count, bytes, skipped] = [0, 0, 0];
  let next: HostCursor | undefined;
  const isFull = () => count >= limit || bytes >= PAGE_BYTES_MAX;
  for (const key of listKeys(state, request)) {
    const isContinued = key === after?.[0];
    if (isContinued && after[1] === '') continue;
    const row = state.hosts.get(root, key);
    const agents = listAgents(row, (service) => request.isServiceVisible(service));
    const refused = agents.flatMap(({ refusals }) => refusals.map(({ service }) => service));
    if (request.refusedService && !refused.includes(request.refusedService)) continue;
    const seesRow = row !== undefined && (seesAllHosts || refused.length > 0);
    const skippedBefore = skipped;
    const start = isContinued ? after[1] : '';
    const entries = readInstances(state, [key, start], request, () => skipped++);
    let entry = recordsOnly && seesAllHosts ? undefined : entries.next().value;
    if (entry === undefined && (isContinued || !seesRow)) {
      // The addresses of agents may be keys too, and follow each other by the thousand. The
      // cursor reveals its key, so that must be one of a visible instance.
      const isKeyVisible = row === undefined && skipped > skippedBefore;
      if (isKeyVisible && skipped >= PAGE_NODES_MAX) return { hosts, next: [key, ''] };
      continue;
    }
    if (isFull()) return { hosts, next };
    const nodes: TreeNode[] = [];
    const isOwn = entry !== undefined && toHostKey(entry.hostName) === key;
    hosts.push(toHost(row?.name ?? (isOwn ? entry!.hostName : key), row, { agents, nodes }));
    count++;
    bytes += row === undefined ? 0 : JSON.stringify(row).length;
    for (; entry !== undefined && !recordsOnly; entry = entries.next().value) {
      if (nodes.length > 0 && isFull()) return { hosts, next };
      const { node } = entry;
      nodes.push(node);
      count++;
      bytes += node.data.length + estimateHealthBytes(node.extension?.health);
      next = [key, toClientPath(node.path)];
    }
    next = [key, ''];
  }
  return { hosts, next: undefined };
}

/** Yields the sorted keys that may be those of hosts, from the cursor on. */
function* listKeys(
  state: TreeState,
  { root, name, after, recordsOnly, refusedService }: HostsRequest,
): Iterable<string> {
  if (name !== '') return yield toHostKey(findHostRow(state, { root, name }).name);
  const sources = recordsOnly || refusedService ? [state.hosts] : [state.hosts, state.hostIndex];
  const findNext = (key: string) =>
    sources.map((source) => source.findNextKey(root, key)).sort()[0];
  for (let key = after?.[0] ?? findNext(''); key !== undefined; key = findNext(key)) yield key;
}

/**
 * Yields the visible instances of a host that follow the cursor, in path order. It calls `onSkip`
 * for each that is listed under another host.
 */
function* readInstances(
  state: TreeState,
  [key, after]: HostCursor,
  { root, name, isVisible }: HostsRequest,
  onSkip: () => void,
): Generator<{ readonly node: TreeNode; readonly hostName: string }, undefined> {
  const cursor = after === '' ? undefined : qualifyPath(root, after);
  const isCandidate = (path: string) =>
    (cursor === undefined || comparePaths(path, cursor) > 0) && isVisible(path);
  const hostRef = { root, name: key };
  const records =
    name === ''
      ? listRelatedInstances(state, hostRef, isCandidate)
      : listReachedInstances(state, hostRef, { isCandidate, withAddress: true });
  for (const record of records) {
    const node = toTreeNode(record, state);
    const { host, address } = state.hostIndex.getLocation(root, node.path);
    const annotations = node.extension?.health.annotations ?? {};
    const hostName = getHostName({ annotations, host, address });
    if (name !== '' || toHostKey(hostName) === key) yield { node, hostName };
    else onSkip();
  }
}

function listAgents(
  row: HostRow | undefined,
  isVisible: (service: string) => boolean,
): HostAgent[] {
  return (row?.agents ?? []).map((agent) => {
    const { address, since, problems } = agent;
    const refusals = agent.refusals.filter(({ service }) => isVisible(service));
    return { address, isUp: isAgentUp(agent), since, problems, refusals };
  });
}

/**
 * Counts the hosts of all namespaces by their agents' problems. Unknown reasons count as `other`.
 * The agent of a drained host is expected to go down, and is then not counted. It yields before
 * each host.
 */
export function* countAgentProblems(
  state: TreeState,
): Generator<undefined, Record<string, number>> {
  const counts = Object.fromEntries(
    [...Object.keys(AGENT_PROBLEMS), 'other'].map((key) => [key, 0]),
  );
  for (const { row } of [...state.hosts.records()]) {
    yield;
    if (row.drain !== undefined && !row.agents.some(isAgentUp)) continue;
    const problems = listAgentProblems({ agents: listAgents(row, () => false) });
    for (const reason of new Set(problems.map((name) => (isKnownProblem(name) ? name : 'other'))))
      counts[reason]!++;
  }
  return counts;
}

function toHost(
  name: string,
  row: HostRow | undefined,
  { agents, nodes }: Pick<ListedHost, 'agents' | 'nodes'>,
): ListedHost {
  if (row?.drain === undefined) return { name, agents, nodes };
  const { identities: _, addresses: __, agentIds: ___, ...drain } = row.drain;
  return { name, agents, drain, nodes };
}
