/** The nodes and sessions from which queues are read, as far as one client may see them. */
import type { LockSessionRow } from '../../../common/codec/key-locks.js';
import type { SessionId } from '../../../common/model/id-types.js';
import type { HostTable } from '../hosts/host-table.js';
import type { KeyTable, LockSessionTable } from '../key-locks/tables.js';
import type { NodeRecord, NodeTable } from '../node-table.js';
import type { SessionTable } from '../sessions.js';

export interface QueueTables {
  readonly nodes: NodeTable;
  readonly sessions: SessionTable;
  readonly hosts: HostTable;
  readonly keys: KeyTable;
  readonly lockSessions: LockSessionTable;
}

export interface QueueAccess {
  /** Returns whether the client may read a node's data, and list its children. */
  canRead(path: string): boolean;
  /** True if the client may list sessions, and so see their labels. */
  readonly seesSessions: boolean;
}

export const FULL_ACCESS: QueueAccess = { canRead: () => true, seesSessions: true };

const DECODER = new TextDecoder();

export class QueueNodes {
  /** The number of nodes and keys that have been read, as a measure of the work. */
  itemCount = 0;
  readonly #state: QueueTables;
  readonly #access: QueueAccess;

  constructor(state: QueueTables, access: QueueAccess) {
    this.#state = state;
    this.#access = access;
  }

  /** Returns undefined for a node that is missing or hidden. */
  get(path: string): NodeRecord | undefined {
    const node = this.#state.nodes.get(path);
    return node && this.#access.canRead(path) ? node : undefined;
  }

  isHidden(path: string): boolean {
    return this.#state.nodes.get(path) !== undefined && !this.#access.canRead(path);
  }

  /** Returns the children in name order. */
  listChildren(path: string): NodeRecord[] {
    const children: NodeRecord[] = [];
    this.get(path)?.children?.appendTo(children);
    this.itemCount += children.length;
    return children;
  }

  /** Returns the ephemeral children in creation order. */
  listEphemerals(path: string): NodeRecord[] {
    const children = this.get(path)?.children?.byCreation() ?? [];
    this.itemCount += children.length;
    return children.filter(({ kind }) => kind === 'ephemeral');
  }

  /** Returns a node's data as text, which is empty if the node is missing or hidden. */
  readText(node: NodeRecord | undefined, bytesMax = Number.POSITIVE_INFINITY): string {
    if (node === undefined || !this.#access.canRead(node.path)) return '';
    const { data } = node;
    return data.length > bytesMax
      ? `${DECODER.decode(data.subarray(0, bytesMax))}…`
      : DECODER.decode(data);
  }

  getLabel(session: SessionId): string | undefined {
    return this.#access.seesSessions ? this.#state.sessions.get(session)?.label : undefined;
  }

  /**
   * Returns whether the node of a Consul session is its client's machine. A client without an agent
   * gets the name of the member that it has called, wherever it runs.
   */
  isOnClientHost({ root, host, endsWithAgent }: LockSessionRow): boolean {
    return endsWithAgent || this.#state.hosts.get(root, host) !== undefined;
  }

  /** Returns a Consul key's flags and the session that holds or delays it, if there is one. */
  findKeyLock(path: string) {
    const row = this.#state.keys.get(path);
    const session = row && this.#state.lockSessions.get(row.session);
    return session && this.#access.canRead(path) ? { flags: row.flags, session } : undefined;
  }
}
