/**
 * Builds the state from the rows of a checkpoint, slice by slice. Rows must arrive in key order.
 * Any row that fails to decode or link marks the whole state as damaged. The caller verifies that
 * the loaded state equals the saved one by comparing digests.
 */
import {
  decodeNodeSummary,
  decodeRow,
  isNodeRow,
  type NodeSummary,
  type Row,
  type SessionRow,
} from '../../common/codec/checkpoint-row.js';
import { NO_SESSION, type Revision } from '../../common/model/id-types.js';
import { extractNamespaceRoot } from '../../common/model/namespace.js';
import { parentPath, ROOT } from '../../common/model/path.js';
import type { AccessList } from './acl.js';
import type { TrackedRow } from './dirty-tracking.js';
import type { EventHistoryOptions } from './event-history.js';
import { NodeRecord } from './node-table.js';
import { SessionRecord } from './sessions.js';
import { TreeState } from './state-tables.js';

export class StateLoader {
  readonly #state: TreeState;
  #isDamaged = false;
  #hasRoot = false;
  /** The path of the last node loaded. */
  #lastPath = '';
  #lastParent: NodeRecord | undefined = undefined;

  constructor(revision: Revision, options: EventHistoryOptions) {
    this.#state = new TreeState(options, revision);
  }

  /**
   * Loads a slice of rows. The caller must omit the checkpoint writer's own rows, which are not
   * part of the state.
   */
  add(rows: Iterable<Row>): void {
    for (const row of rows) {
      if (!this.#addRow(row)) this.#isDamaged = true;
    }
    this.#state.tracker.digest.flush();
    this.#state.tracker.usage.flush();
  }

  /** Returns the loaded state, or undefined if the rows were damaged. */
  finish(): TreeState | undefined {
    if (this.#isDamaged) return undefined;
    if (!this.#hasRoot) this.#state.tracker.markCreated(this.#state.nodes.root);
    return this.#state;
  }

  #addRow(row: Row): boolean {
    if (isNodeRow(row)) return this.#addNode(row);
    const decodedRow = decodeRow(row);
    if (decodedRow === undefined || decodedRow.table === 'node') return false;
    if (decodedRow.table === 'session') return this.#addSession(decodedRow);
    const table: { load(row: never): TrackedRow } = this.#state.tables[decodedRow.table];
    const record = table.load(decodedRow as never);
    this.#state.tracker.digest.include(record, row.key, row.value);
    this.#state.tracker.usage.charge(record);
    if (decodedRow.table === 'key')
      this.#state.markAccountChanged(this.#state.nodes.get(decodedRow.path));
    return true;
  }

  #addSession(row: SessionRow): boolean {
    const session = SessionRecord.load(row);
    if (session === undefined) return false;
    this.#state.sessions.add(session);
    this.#state.tracker.digest.markChanged(session);
    this.#state.tracker.usage.charge(session);
    return true;
  }

  #addNode({ key, value }: Row): boolean {
    const summary = decodeNodeSummary({ key, value });
    const node = summary && this.#link(summary, value);
    if (node === undefined) return false;
    this.#state.tracker.digest.include(node, key, value);
    this.#state.tracker.usage.charge(node);
    return true;
  }

  /**
   * Links a node into the tree. Its encoded value is stored as is, because it has been validated
   * and every row has exactly one encoding.
   */
  #link(summary: NodeSummary, value: Uint8Array): NodeRecord | undefined {
    const { path, acl, dataLength } = summary;
    // Paths must be strictly increasing, which also rules out duplicates.
    if (path <= this.#lastPath) return undefined;
    this.#lastPath = path;
    const accessList = this.#state.access.intern(acl);
    if (path === ROOT) return this.#loadRoot(accessList, value, dataLength);
    if (path === extractNamespaceRoot(path))
      return this.#loadNamespace(path, accessList, { value, dataLength });
    const parent = this.#findParent(path);
    if (parent === undefined || !this.#hasValidOwner(summary)) return undefined;
    const node = new NodeRecord(path, accessList, parent);
    this.#state.rows.load(node, value, dataLength);
    this.#state.linkNode(node);
    return node;
  }

  #hasValidOwner({ kind, owner }: NodeSummary): boolean {
    if ((kind === 'ephemeral') !== (owner !== NO_SESSION)) return false;
    return owner === NO_SESSION || this.#state.sessions.get(owner) !== undefined;
  }

  /** Returns the parent node. The last parent is cached, because siblings arrive consecutively. */
  #findParent(path: string): NodeRecord | undefined {
    const lastParent = this.#lastParent;
    if (lastParent !== undefined && isChild(path, lastParent.path)) return lastParent;
    this.#lastParent = this.#state.nodes.get(parentPath(path)!);
    return this.#lastParent;
  }

  /** Loads the default root. Its path sorts first, so no other node is linked yet. */
  #loadRoot(access: AccessList, value: Uint8Array, dataLength: number): NodeRecord {
    const { nodes, quotas, rows } = this.#state;
    const { root } = nodes;
    this.#hasRoot = true;
    this.#state.setAccess(root, access);
    rows.load(root, value, dataLength);
    if (quotas.size > 0) quotas.charge(root, 1, dataLength);
    return root;
  }

  #loadNamespace(
    path: string,
    access: AccessList,
    { value, dataLength }: { readonly value: Uint8Array; readonly dataLength: number },
  ): NodeRecord {
    const root = new NodeRecord(path, access, undefined);
    this.#state.rows.load(root, value, dataLength);
    this.#state.addRoot(root);
    return root;
  }
}

function isChild(path: string, parent: string): boolean {
  return path.lastIndexOf('/') === parent.length && path.startsWith(parent);
}
