/**
 * The table of hosts that have an agent or a drain. Rows are immutable. Invariant: an agent's
 * session is either NO_SESSION or a live session, which belongs to no other agent.
 */

import { quotaKey, UsageCounter, withinFairShare } from '../../../common/admission/fair-share.js';
import type { HostRow, StoredAgent } from '../../../common/codec/host-row.js';
import { MultiMap } from '../../../common/lib/collections/multi-map.js';
import { SortedKeys } from '../../../common/lib/collections/sorted-keys.js';
import type { AgentProblem } from '../../../common/model/agent-problems.js';
import { toHostKey } from '../../../common/model/hosts.js';
import { NO_SESSION, type SessionId } from '../../../common/model/id-types.js';
import { ROOT } from '../../../common/model/path.js';
import { type DirtyTracker, RetainedRow, type TrackedRow } from '../dirty-tracking.js';
import { HOST_DOWN_RETENTION_MS, HOSTS_MAX } from '../limits.js';

type HostRecord = RetainedRow<HostRow>;

/** A name or an address within a namespace. */
export interface HostRef {
  readonly root: string;
  readonly name: string;
}

export class HostTable {
  readonly #tracker: DirtyTracker;
  /** The records by namespace root, and then by the key of their name. */
  readonly #byRoot = new Map<string, Map<string, HostRecord>>();
  /** By namespace root, from when its hosts are first listed. */
  readonly #sortedKeys = new Map<string, SortedKeys>();
  readonly #byAddress = new MultiMap<string, HostRow>();
  readonly #bySession = new Map<SessionId, HostRow>();
  readonly #expiring = new Set<HostRow>();
  readonly #perOwner = new UsageCounter();
  #changed: HostRef[] = [];
  #size = 0;
  #drainCount = 0;
  readonly #onSessionChange: (session: SessionId) => void;

  /** `onSessionChange` is called when the result of `findBySession` may change. */
  constructor(tracker: DirtyTracker, onSessionChange: (session: SessionId) => void) {
    this.#onSessionChange = onSessionChange;
    this.#tracker = tracker;
  }

  get size(): number {
    return this.#size;
  }

  get hasDrains(): boolean {
    return this.#drainCount > 0;
  }

  *records(): Iterable<HostRecord> {
    for (const records of this.#byRoot.values()) yield* records.values();
  }

  hasRows(root: string): boolean {
    return this.#byRoot.has(root);
  }

  /** Returns the key of the first host of a namespace that follows `key`. */
  findNextKey(root: string, key: string): string | undefined {
    const records = this.#byRoot.get(root);
    if (records === undefined) return undefined;
    if (!this.#sortedKeys.has(root)) this.#sortedKeys.set(root, new SortedKeys(records.keys()));
    return this.#sortedKeys.get(root)!.findNext(key);
  }

  get(root: string, name: string): HostRow | undefined {
    return this.#byRoot.get(root)?.get(toHostKey(name))?.row;
  }

  findBySession(session: SessionId): HostRow | undefined {
    return this.#bySession.get(session);
  }

  /**
   * Returns the host that has an address. If several advertise it, a running agent beats one that is
   * down. Of running agents, the first to advertise it wins, and of the others, the last to go down.
   * No host can take the name of another agent's host as its address. Only eligible hosts count.
   */
  findByAddress(
    root: string,
    address: string,
    isEligible: (row: HostRow) => boolean = () => true,
  ): HostRow | undefined {
    const rows = this.#byAddress.get(toAddressKey(root, address));
    if (rows.size === 0) return undefined;
    const named = this.get(root, address);
    if (named?.agents.length && isEligible(named)) return undefined;
    const claims = [...rows]
      .filter(isEligible)
      .flatMap((row) => findAgents(row, address).map((agent) => ({ row, agent })));
    return claims.sort((a, b) => compareClaims(a.agent, b.agent))[0]?.row;
  }

  /** Returns the hosts that advertise an address or did so at their drain, sorted by name. */
  listByAddress(root: string, address: string): HostRow[] {
    const rows = [...this.#byAddress.get(toAddressKey(root, address))];
    return rows.sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** The rows of which something expires at `getExpiry`, in unspecified order. */
  expiring(): Iterable<HostRow> {
    return this.#expiring;
  }

  /**
   * Returns whether a new row fits within the limit and its owner's fair share. Part of the limit is
   * reserved for drains in the default namespace.
   */
  hasCapacity(row: HostRow): boolean {
    const usedByClient = this.#perOwner.get(toOwnerKey(row));
    const usage = { limit: HOSTS_MAX, used: this.#size, usedByClient };
    return withinFairShare(usage, () => row.root === ROOT && row.drain !== undefined);
  }

  /** Stores a row, or removes it if it has neither an agent nor a drain. */
  set(row: HostRow): void {
    const previous = this.get(row.root, row.name);
    if (previous !== undefined) this.#remove(previous);
    const isUnchanged = previous !== undefined && this.#hasSameEffect(previous, row);
    if (row.agents.length > 0 || row.drain !== undefined) this.#tracker.markCreated(this.load(row));
    if (isUnchanged) return;
    const keys = [previous ?? row, row].flatMap(listRelatedKeys);
    for (const name of new Set(keys)) this.#changed.push({ root: row.root, name });
  }

  /** Marks the agent of a session as down, if the session has one. */
  endSession(session: SessionId, time: number, problems: readonly AgentProblem[]): void {
    const row = this.#bySession.get(session);
    if (row === undefined) return;
    const agents = row.agents.map((agent) =>
      agent.session === session
        ? { ...agent, session: NO_SESSION, since: time, problems, refusals: [] }
        : agent,
    );
    this.set({ ...row, agents });
  }

  /** Removes the hosts of a namespace that has no instances. */
  removeWithin(root: string): void {
    for (const { row } of [...(this.#byRoot.get(root)?.values() ?? [])]) this.#remove(row);
  }

  /** Returns and forgets the names and addresses whose instances may need other annotations. */
  takeChanged(): readonly HostRef[] {
    const changed = this.#changed;
    if (changed.length > 0) this.#changed = [];
    return changed;
  }

  load(row: HostRow): TrackedRow {
    const record = new RetainedRow(`h${row.root} ${row.name}`, row);
    const records = this.#byRoot.get(row.root) ?? new Map();
    this.#byRoot.set(row.root, records.set(toHostKey(row.name), record));
    for (const address of listAddresses(row))
      this.#byAddress.add(toAddressKey(row.root, address), row);
    for (const { session } of row.agents.filter(isAgentUp)) {
      this.#bySession.set(session, row);
      this.#onSessionChange(session);
    }
    if (Number.isFinite(getExpiry(row))) this.#expiring.add(row);
    this.#perOwner.add(toOwnerKey(row), 1);
    this.#sortedKeys.get(row.root)?.add(toHostKey(row.name));
    this.#size++;
    if (row.drain !== undefined) this.#drainCount++;
    return record;
  }

  #remove(row: HostRow): void {
    const records = this.#byRoot.get(row.root)!;
    this.#tracker.markRemoved(records.get(toHostKey(row.name))!);
    records.delete(toHostKey(row.name));
    this.#sortedKeys.get(row.root)?.delete(toHostKey(row.name));
    if (records.size === 0) {
      this.#byRoot.delete(row.root);
      this.#sortedKeys.delete(row.root);
    }
    for (const address of listAddresses(row))
      this.#byAddress.delete(toAddressKey(row.root, address), row);
    for (const { session } of row.agents) {
      this.#bySession.delete(session);
      this.#onSessionChange(session);
    }
    this.#expiring.delete(row);
    this.#perOwner.add(toOwnerKey(row), -1);
    this.#size--;
    if (row.drain !== undefined) this.#drainCount--;
  }

  /**
   * Returns whether only the sessions of the agents differ, and no other host advertises their
   * addresses. The restart of an agent then visits no instance. `previous` must have been removed.
   */
  #hasSameEffect(previous: HostRow, row: HostRow): boolean {
    return (
      previous.name === row.name &&
      previous.drain === row.drain &&
      previous.identities.join('\n') === row.identities.join('\n') &&
      previous.agents.length === row.agents.length &&
      row.agents.every(
        ({ address }, i) =>
          address === previous.agents[i]!.address &&
          this.#byAddress.get(toAddressKey(row.root, address)).size === 0,
      )
    );
  }
}

export function isAgentUp({ session }: StoredAgent): boolean {
  return session !== NO_SESSION;
}

/** Returns the agents of a host that advertise an address. */
export function findAgents(row: HostRow | undefined, address: string): readonly StoredAgent[] {
  const key = toHostKey(address);
  return row?.agents.filter((agent) => toHostKey(agent.address) === key) ?? [];
}

/** Returns when an agent of a host without a drain is removed, or Infinity if it is running. */
export function getAgentExpiry(agent: StoredAgent): number {
  return isAgentUp(agent) ? Number.POSITIVE_INFINITY : agent.since + HOST_DOWN_RETENTION_MS;
}

/**
 * Returns whether a new machine has the name of a drained host. An agent that starts beside the
 * drained one does not count, because that machine must stay drained.
 */
export function isReplaced({ drain, agents }: HostRow): boolean {
  const running = agents.filter(isAgentUp);
  return running.length > 0 && running.every(({ id }) => drain?.agentIds.includes(id) === false);
}

/** Returns when the drain expires or, without one, the first agent. It is Infinity for never. */
export function getExpiry(row: HostRow): number {
  const { drain, agents } = row;
  if (isReplaced(row)) return 0;
  if (drain !== undefined) return drain.until || Number.POSITIVE_INFINITY;
  return Math.min(...agents.map(getAgentExpiry));
}

/** Sorts the strongest claim first. Claims of different hosts have different revisions. */
function compareClaims(a: StoredAgent, b: StoredAgent): number {
  if (isAgentUp(a) !== isAgentUp(b)) return isAgentUp(a) ? -1 : 1;
  return (isAgentUp(a) ? 0 : b.since - a.since) || a.revision - b.revision;
}

/** Returns the host names and addresses of all instances that a row may affect. */
export function listRelatedKeys(row: HostRow): string[] {
  return [row.name, ...listAddresses(row)];
}

function listAddresses({ agents, drain }: HostRow): string[] {
  return [...agents.map(({ address }) => address), ...(drain?.addresses ?? [])];
}

function toAddressKey(root: string, address: string): string {
  return `${root} ${toHostKey(address)}`;
}

/** A namespace counts as one owner, because its admin can create any number of identities. */
function toOwnerKey({ root, agents, identities, drain }: HostRow): string {
  return root === ROOT ? quotaKey(agents.length > 0 ? identities : drain!.identities) : root;
}
