/**
 * Implements `rollcall tree import`: copies nodes from an NDJSON file or a live ZooKeeper into the
 * tree, and prints a summary.
 */

import { randomUUID } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { AclResult, Client, Transaction } from '../../client/index.js';
import { isServicePath } from '../../common/codec/instance.js';
import { validateServiceNode } from '../../common/codec/service-node.js';
import {
  type ErrorCode,
  ignoreErrorCodes,
  isRollcallError,
  type RollcallError,
} from '../../common/model/errors.js';
import { type AclEntry, ADMIN, CREATE, type TreeNode, WRITE } from '../../common/model/node.js';
import { childPath, isWithin, parentPath, ROOT } from '../../common/model/path.js';
import { NO_AUTH, NO_NODE } from '../../protocols/zookeeper/jute/error-codes.js';
import { GET_ACL, GET_CHILDREN, GET_DATA, SYNC } from '../../protocols/zookeeper/jute/opcodes.js';
import type { JuteReader } from '../../protocols/zookeeper/jute/reader.js';
import { EXIT, Exit, Failure, UsageError } from '../errors.js';
import { waitThroughOutages } from '../outages.js';
import { note, printLine } from '../output.js';
import {
  formatNodeLine,
  hasMaskedDigest,
  type ImportOutcome,
  ImportStats,
  MASKED_ACL_REASON,
  type NumberedNode,
  normalizeAcl,
  type PortableNode,
  parseNodeLine,
  readNodes,
  rebasePath,
  splitLines,
  validateNode,
} from './ndjson.js';
import { ZooKeeperConnection, ZooKeeperError } from './zookeeper/connection.js';
import type { ZooKeeperUrl } from './zookeeper/url.js';

export interface ImportFlags {
  readonly from?: ZooKeeperUrl;
  readonly to?: string;
  readonly overwrite?: boolean;
}

const PROGRESS_INTERVAL_MS = 5_000;

export async function runImport(
  client: Client,
  file: string | undefined,
  { from, to, overwrite = false }: ImportFlags,
): Promise<void> {
  const stats = new ImportStats();
  const timer = setInterval(() => note(`${stats.describe()} so far`), PROGRESS_INTERVAL_MS);
  const writer = new TreeWriter(client, { stats, overwrite });
  try {
    const nodes = from === undefined ? fromLines(file!, to) : fromServer(from, to, stats);
    for await (const node of nodes) await writer.add(node);
    await writer.end();
  } catch (error) {
    if (stats.changed > 0)
      note(`before the failure: ${stats.describe()}; run the import again to continue`);
    throw error;
  } finally {
    clearInterval(timer);
  }
  printLine(stats.describe());
  if (stats.skipped > 0) throw new Exit(EXIT.failure);
}

/**
 * Yields the nodes of an NDJSON file. The first line determines the root path that `--to` replaces.
 */
async function* fromLines(
  file: string,
  targetRoot: string | undefined,
): AsyncGenerator<PortableNode> {
  const lines = readNodes(file);
  const firstResult = await lines.next();
  if (firstResult.done === true) return;
  const rootPath = firstResult.value.node.path;
  const nodes = rebaseNodes(prepend(firstResult.value, lines), rootPath, targetRoot);
  yield* isCopyIntoSelf(rootPath, targetRoot) ? spoolToDisk(nodes) : nodes;
}

async function* prepend<T>(firstItem: T, remainingItems: AsyncIterable<T>): AsyncGenerator<T> {
  yield firstItem;
  yield* remainingItems;
}

async function* rebaseNodes(
  nodes: AsyncIterable<NumberedNode>,
  rootPath: string,
  targetRoot: string | undefined,
) {
  for await (const { node, line } of nodes) {
    const path = targetRoot === undefined ? node.path : rebasePath(node.path, rootPath, targetRoot);
    const rebasedNode = { ...node, path: path ?? node.path };
    const validationError =
      path === undefined ? `${node.path} is not below ${rootPath}` : validateNode(rebasedNode);
    if (validationError !== undefined)
      throw new UsageError(
        `line ${line}: ${validationError}`,
        'with --to, the first line must be the root of all imported nodes',
      );
    const serviceError = validateServiceData(rebasedNode);
    if (serviceError !== undefined)
      throw new UsageError(
        `line ${line}: ${rebasedNode.path} ${serviceError}`,
        'correct or empty its data, and use `rollcall services set` for the settings',
      );
    yield rebasedNode;
  }
}

/** Validates a service node, because members accept invalid data there and treat it as unset. */
function validateServiceData({ path, data }: PortableNode): string | undefined {
  const error = data !== null && isServicePath(path) ? validateServiceNode(data) : undefined;
  return error && `must hold a service's { settings, release }: ${error}`;
}

function fromServer(
  zooKeeperUrl: ZooKeeperUrl,
  targetRoot: string | undefined,
  stats: ImportStats,
) {
  const nodes = fromZooKeeper(zooKeeperUrl, targetRoot, stats);
  return isCopyIntoSelf(zooKeeperUrl.path, targetRoot) ? spoolToDisk(nodes) : nodes;
}

async function* fromZooKeeper(
  { addresses, credential, path: rootPath }: ZooKeeperUrl,
  targetRoot: string | undefined,
  stats: ImportStats,
): AsyncGenerator<PortableNode> {
  const connection = await ZooKeeperConnection.open(addresses, credential);
  try {
    for await (const node of new ZooKeeperTree(connection, stats).read(rootPath)) {
      const rebasedNode = {
        ...node,
        path: rebasePath(node.path, rootPath, targetRoot ?? rootPath)!,
      };
      const validationError = validateNode(rebasedNode) ?? validateServiceData(rebasedNode);
      if (validationError === undefined) yield rebasedNode;
      else stats.recordSkipped(node.path, validationError);
    }
  } finally {
    connection.close();
  }
}

function isCopyIntoSelf(rootPath: string, targetRoot: string | undefined): boolean {
  return targetRoot !== undefined && targetRoot !== rootPath && isWithin(targetRoot, rootPath);
}

/**
 * Reads all nodes into an unlinked temporary file before yielding any. A copy of a tree into
 * itself, such as `/a` to `/a/b`, would otherwise read its own writes and never finish. A file is
 * used because the tree may not fit in memory.
 */
async function* spoolToDisk(nodes: AsyncIterable<PortableNode>): AsyncGenerator<PortableNode> {
  const path = join(tmpdir(), `rollcall-import-${randomUUID()}.jsonl`);
  const file = await open(path, 'wx+', 0o600);
  try {
    // Unlink the open file now, so that nothing is left behind however this process exits.
    await rm(path);
    for await (const node of nodes) await file.write(`${formatNodeLine(node)}\n`);
    const lines = createReadStream('', { fd: file, start: 0, autoClose: false });
    for await (const line of splitLines(lines)) yield parseNodeLine(Buffer.from(line!).toString());
  } finally {
    await file.close();
  }
}

/**
 * Size limits for one transaction, so that it fits in a request and does not block a member for
 * long.
 */
const BATCH_STEPS_MAX = 500;
const BATCH_BYTES_MAX = 256 * 1024;
/**
 * Maximum attempts per batch. A batch is re-read and retried after a conflict with another writer
 * or a lost response.
 */
const ATTEMPTS_MAX = 5;
/**
 * Delay before retrying after NEWER_VERSION. A new cluster needs a moment to agree on a cluster
 * version that all members support.
 */
const CLUSTER_VERSION_WAIT_MS = 1_000;
/** Error codes that concern a single node. The import skips that node and continues. */
const PER_NODE_ERROR_CODES: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'NO_NODE',
  'NO_PARENT',
  'NODE_EXISTS',
  'NO_CHILDREN_FOR_EPHEMERALS',
  'INVALID_ARGUMENT',
  'TOO_LARGE',
  'DENIED',
]);

/**
 * A step of the depth-first import. `enter` creates or finds the node, and `leave` follows after
 * all its descendants.
 */
interface TraversalStep {
  readonly type: 'enter' | 'leave';
  readonly copy: NodeImportState;
}

/**
 * Writes nodes to the tree in transactions of bounded size, parents before children. Existing nodes
 * are kept, so the import is idempotent and a rerun completes an interrupted one.
 *
 * Invariant: a node's own ACL restricts reads from the moment that the node exists.
 */
export class TreeWriter {
  readonly #client: Client;
  readonly #stats: ImportStats;
  readonly #overwrite: boolean;
  /** The imported nodes on the path from the root to the most recent node. */
  readonly #ancestors: NodeImportState[] = [];
  /**
   * The last missing parent that was created. Remembering one is enough, because siblings arrive
   * consecutively.
   */
  #lastCreatedParent = ROOT;
  #steps: TraversalStep[] = [];
  #bytes = 0;

  constructor(client: Client, { stats, overwrite }: { stats: ImportStats; overwrite: boolean }) {
    this.#client = client;
    this.#stats = stats;
    this.#overwrite = overwrite;
  }

  async add(node: PortableNode): Promise<void> {
    this.#leaveUntil((copy) => isWithin(node.path, copy.node.path));
    const parent = this.#ancestors.at(-1);
    if (parent !== undefined) parent.hasChildren = true;
    const parentNodePath = parentPath(node.path) ?? ROOT;
    if (parent?.node.path !== parentNodePath && this.#lastCreatedParent !== parentNodePath)
      await this.#createParents(parentNodePath);
    const bytes = node.path.length + (node.data?.length ?? 0) + 64 * (1 + node.acl.length);
    if (this.#steps.length >= BATCH_STEPS_MAX || this.#bytes + bytes > BATCH_BYTES_MAX)
      await this.flush();
    const copy = createImportState(node);
    this.#steps.push({ type: 'enter', copy });
    this.#ancestors.push(copy);
    this.#bytes += bytes;
  }

  async end(): Promise<void> {
    this.#leaveUntil(() => false);
    await this.flush();
  }

  async flush(): Promise<void> {
    const steps = this.#steps;
    this.#steps = [];
    this.#bytes = 0;
    if (await this.#tryBatch(steps)) return;
    for (const step of steps) await this.#tryBatch([step]);
  }

  #leaveUntil(isAncestor: (copy: NodeImportState) => boolean): void {
    for (
      let deepestAncestor = this.#ancestors.at(-1);
      deepestAncestor !== undefined;
      deepestAncestor = this.#ancestors.at(-1)
    ) {
      if (isAncestor(deepestAncestor)) return;
      this.#ancestors.pop();
      this.#steps.push({ type: 'leave', copy: deepestAncestor });
    }
  }

  /**
   * Creates ancestors that are not in the input, as when importing a subtree or hand-picked lines.
   */
  async #createParents(path: string): Promise<void> {
    this.#lastCreatedParent = path;
    if (path === ROOT) return;
    await this.flush();
    await this.#client.create(path, '', { parents: true }).catch(ignoreErrorCodes('NODE_EXISTS'));
  }

  /**
   * Applies a batch, with retries. Returns false, with nothing applied, if one of several steps is
   * rejected. If the batch is a single rejected step, that node is skipped.
   */
  async #tryBatch(steps: readonly TraversalStep[]): Promise<boolean> {
    for (let attempt = 1; ; attempt++) {
      try {
        await this.#write(steps);
        return true;
      } catch (error) {
        if (!isRollcallError(error)) throw error;
        if (attempt < ATTEMPTS_MAX && (await shouldRetry(error))) continue;
        if (!PER_NODE_ERROR_CODES.has(error.code)) throw error;
        if (steps.length > 1) return false;
        this.#skipNode(steps[0]!, error);
        return true;
      }
    }
  }

  #skipNode({ copy }: TraversalStep, { message }: RollcallError): void {
    copy.outcome = undefined;
    this.#stats.recordSkipped(copy.node.path, message);
  }

  async #write(steps: readonly TraversalStep[]): Promise<void> {
    const enteredNodes = steps.filter(({ type }) => type === 'enter').map(({ copy }) => copy);
    const existingNodes = await Promise.all(
      enteredNodes.map(({ node }) => this.#readExisting(node.path)),
    );
    if (enteredNodes.length > 0) waitThroughOutages(this.#client);
    for (const [i, copy] of enteredNodes.entries())
      planNodeImport(copy, existingNodes[i], this.#overwrite);
    const changes = steps.flatMap(({ type, copy }) =>
      type === 'enter' ? getEnterChanges(copy) : getLeaveChanges(copy),
    );
    if (changes.length > 0) {
      await this.#client.transact((transaction) => {
        for (const change of changes) change(transaction);
      });
    }
    const aclUpdates = steps.filter(({ type, copy }) => type === 'leave' && copy.needsAclUpdate);
    const setAcl = ({ copy: { node } }: TraversalStep) => this.#client.setAcl(node.path, node.acl);
    await Promise.all(aclUpdates.map(setAcl));
    for (const { node, outcome } of enteredNodes) this.#stats.recordOutcome(node.path, outcome!);
  }

  /** Reads the existing node and its ACL. Returns undefined if the node does not exist. */
  async #readExisting(path: string): Promise<ExistingNode | undefined> {
    const node = await this.#client.get(path).catch(nullIfDenied);
    if (node === undefined) return undefined;
    const aclResult = await this.#client.acl(path).catch(nullIfDenied);
    return aclResult === undefined ? undefined : { node, list: aclResult };
  }
}

async function shouldRetry({ code, outcome }: RollcallError): Promise<boolean> {
  if (code === 'NEWER_VERSION') await sleep(CLUSTER_VERSION_WAIT_MS);
  return code === 'NEWER_VERSION' || code === 'NODE_EXISTS' || outcome === 'unknown';
}

function nullIfDenied(error: unknown): null {
  if (isRollcallError(error, 'DENIED')) return null;
  throw error;
}

interface NodeImportState {
  readonly node: PortableNode;
  hasChildren: boolean;
  /** The outcome for this node. Undefined if it has not been examined yet or was rejected. */
  outcome: ImportOutcome | undefined;
  /** The write that the node needs: creating it, or replacing its data. */
  task: 'create' | 'set' | undefined;
  /** Whether the node's final ACL still has to be set. */
  needsAclUpdate: boolean;
  /** The number of children ever created under the node that already exists in the target tree. */
  createCount: number;
}

/**
 * A node that already exists in the target tree. A field is null if permission to read it was
 * denied.
 */
interface ExistingNode {
  readonly node: TreeNode | null;
  readonly list: AclResult | null;
}

type TransactionStep = (transaction: Transaction) => void;

/**
 * ACL entry that is appended to a node's ACL until all its descendants are imported. It allows the
 * import to write, but does not grant read access.
 */
const TEMPORARY_ACL_ENTRY: AclEntry = {
  scheme: 'world',
  id: 'anyone',
  permissions: WRITE | CREATE | ADMIN,
};

function createImportState(node: PortableNode): NodeImportState {
  const initialState = {
    outcome: undefined,
    task: undefined,
    needsAclUpdate: false,
    createCount: 0,
  };
  return { node, hasChildren: false, ...initialState };
}

/**
 * Compares an imported node with the existing one, and decides what to write. When a batch is
 * retried, the node keeps its first outcome, so that a node that the import itself created is not
 * counted as already present.
 */
function planNodeImport(
  copy: NodeImportState,
  existingNode: ExistingNode | undefined,
  overwrite: boolean,
): void {
  const { node } = copy;
  if (existingNode === undefined) {
    copy.outcome = 'created';
    copy.task = 'create';
    copy.needsAclUpdate = copy.hasChildren && node.acl.length > 0;
    return;
  }
  const existingAcl = existingNode.list?.acl ?? node.acl;
  const hasTemporaryAcl =
    node.acl.length > 0 && isSameAcl(existingAcl, [...node.acl, TEMPORARY_ACL_ENTRY]);
  const hasSameAcl = hasTemporaryAcl || isSameAcl(existingAcl, node.acl);
  const hasSameData = existingNode.node === null || isSameData(existingNode.node, node.data);
  copy.createCount =
    (existingNode.list ?? existingNode.node)?.stat.createCount ?? Number.POSITIVE_INFINITY;
  copy.task = hasSameData || !overwrite ? undefined : 'set';
  copy.needsAclUpdate = hasTemporaryAcl || (!hasSameAcl && overwrite);
  if (hasSameAcl && hasSameData) copy.outcome ??= 'unchanged';
  else copy.outcome = overwrite ? 'replaced' : 'differing';
}

function getEnterChanges({ node, hasChildren, task }: NodeImportState): TransactionStep[] {
  const { path, data, kind, ttlMs, version, acl } = node;
  if (task === undefined) return [];
  const createCount = hasChildren ? 0 : node.createCount;
  const hasCounters = version > 0 || createCount > 0;
  const initialAcl = hasChildren && acl.length > 0 ? [...acl, TEMPORARY_ACL_ENTRY] : acl;
  const write: TransactionStep = (transaction) =>
    task === 'set'
      ? transaction.set(path, data)
      : transaction.create(path, data, { kind, ttlMs, acl: initialAcl });
  return hasCounters
    ? [write, (transaction) => transaction.advanceCounters(path, { version, createCount })]
    : [write];
}

/**
 * Returns the changes to apply after a node's descendants are imported. The create count is set
 * only now, because creating the children increments it.
 */
function getLeaveChanges({
  node,
  outcome,
  hasChildren,
  task,
  createCount: existingCreateCount,
}: NodeImportState): TransactionStep[] {
  const { path, createCount } = node;
  const isCountCurrent = task === 'create' ? !hasChildren : existingCreateCount >= createCount;
  if (outcome === undefined || isCountCurrent || createCount === 0) return [];
  return [(transaction) => transaction.advanceCounters(path, { createCount })];
}

function isSameAcl(a: readonly AclEntry[], b: readonly AclEntry[]): boolean {
  const serialize = (acl: readonly AclEntry[]): string =>
    JSON.stringify(acl.map(({ scheme, id, permissions }) => [scheme, id, permissions]));
  return serialize(a) === serialize(b);
}

function isSameData({ data, isNull }: TreeNode, expected: Uint8Array | null): boolean {
  if (expected === null) return isNull === true;
  return isNull !== true && Buffer.compare(data, expected) === 0;
}

/**
 * Number of nodes to fetch at once. Memory use stays acceptable even if each node has one megabyte
 * of data.
 */
const PAGE_SIZE = 128;
/** ZooKeeper's internal subtree, which exists on every ZooKeeper server and is not imported. */
const ZOOKEEPER_INTERNAL_PATH = '/zookeeper';
const NO_AUTH_REASON =
  'permission denied by ZooKeeper: pass credentials that can read it, as zk://USER:PASSWORD@…';

interface SourceNode {
  readonly node: PortableNode;
  readonly childCount: number;
}

export /**
 * Reads a tree from a live ZooKeeper, parents first, one page of siblings at a time. The result is not a consistent snapshot: each node is read
 * when the traversal reaches it. Ephemeral nodes belong to ZooKeeper sessions, so they are counted but not copied.
 */
class ZooKeeperTree {
  readonly #connection: ZooKeeperConnection;
  readonly #stats: ImportStats;

  constructor(connection: ZooKeeperConnection, stats: ImportStats) {
    this.#connection = connection;
    this.#stats = stats;
  }

  async *read(rootPath: string): AsyncGenerator<PortableNode> {
    await this.#ignoreNoNode(this.#connection.request(SYNC, (writer) => writer.text(rootPath)));
    const rootResponse = await this.#ignoreNoNode(this.#requestPath(GET_DATA, rootPath));
    if (rootResponse === undefined) {
      const hint = 'check the path at the end of the zk:// URL';
      throw new Failure(`ZooKeeper has no node ${rootPath}`, hint);
    }
    yield* this.#readAll([rootPath]);
  }

  /**
   * Yields the given nodes and their subtrees. Prefetches the next page while the current one is
   * being written.
   */
  async *#readAll(paths: readonly string[]): AsyncGenerator<PortableNode> {
    let nextPage = this.#fetchPage(paths.slice(0, PAGE_SIZE));
    for (let pageEnd = PAGE_SIZE; pageEnd < paths.length + PAGE_SIZE; pageEnd += PAGE_SIZE) {
      const page = await nextPage;
      nextPage = this.#fetchPage(paths.slice(pageEnd, pageEnd + PAGE_SIZE));
      for (const sourceNode of page) {
        if (sourceNode === undefined) continue;
        yield sourceNode.node;
        if (sourceNode.childCount > 0)
          yield* this.#readAll(await this.#listChildren(sourceNode.node.path));
      }
    }
  }

  #fetchPage(paths: readonly string[]): Promise<readonly (SourceNode | undefined)[]> {
    const pagePromise = Promise.all(paths.map((path) => this.#fetchNode(path)));
    // Avoid an unhandled rejection if the consumer stops before it awaits this prefetched page.
    pagePromise.catch(() => {});
    return pagePromise;
  }

  async #listChildren(path: string): Promise<string[]> {
    const reader = await this.#ignoreNoNode(this.#requestPath(GET_CHILDREN, path));
    const count = reader?.count() ?? 0;
    const paths = Array.from({ length: count }, () => childPath(path, reader!.text())).sort();
    return paths.filter((childNodePath) => childNodePath !== ZOOKEEPER_INTERNAL_PATH);
  }

  /**
   * Fetches a node from ZooKeeper. Returns undefined if the node no longer exists or is not to be
   * imported.
   */
  async #fetchNode(path: string): Promise<SourceNode | undefined> {
    try {
      const requests = [this.#requestPath(GET_DATA, path), this.#requestAcl(path)] as const;
      const [response, aclResponse] = await Promise.all(requests);
      return this.#parseNode(path, response, aclResponse);
    } catch (error) {
      if (!(error instanceof ZooKeeperError)) throw error;
      if (error.error === NO_AUTH) this.#stats.recordSkipped(path, NO_AUTH_REASON);
      else if (error.error !== NO_NODE) throw error;
      return undefined;
    }
  }

  #parseNode(path: string, response: JuteReader, aclResponse: JuteReader): SourceNode | undefined {
    const data = response.maybeBytes() ?? null;
    const { isEphemeral, childCount, ...counters } = readStat(response);
    if (isEphemeral) {
      this.#stats.ephemerals++;
      return undefined;
    }
    const acl = normalizeAcl(readAcl(aclResponse));
    const node: PortableNode = { path, data, acl, kind: 'persistent', ttlMs: 0, ...counters };
    const validationError = hasMaskedDigest(acl) ? MASKED_ACL_REASON : validateNode(node);
    if (validationError === undefined) return { node, childCount };
    this.#stats.recordSkipped(path, validationError);
    return undefined;
  }

  #requestPath(opcode: number, path: string): Promise<JuteReader> {
    return this.#connection.request(opcode, (writer) => {
      writer.text(path);
      writer.flag(false);
    });
  }

  #requestAcl(path: string): Promise<JuteReader> {
    return this.#connection.request(GET_ACL, (writer) => writer.text(path));
  }

  async #ignoreNoNode(response: Promise<JuteReader>): Promise<JuteReader | undefined> {
    try {
      return await response;
    } catch (error) {
      if (error instanceof ZooKeeperError && error.error === NO_NODE) return undefined;
      throw error;
    }
  }
}

/**
 * Decodes a ZooKeeper Stat. Its cversion counts both creates and deletes of children, so the number
 * of creates is (cversion + numChildren) / 2.
 */
function readStat(reader: JuteReader) {
  for (let times = 4; times > 0; times--) reader.long();
  const version = Math.max(0, reader.int());
  const childVersion = reader.int() >>> 0;
  reader.int();
  const isEphemeral = reader.long() !== 0;
  reader.int();
  const childCount = reader.int();
  return {
    version,
    createCount: Math.ceil((childVersion + childCount) / 2),
    childCount,
    isEphemeral,
  };
}

function readAcl(reader: JuteReader): AclEntry[] {
  const count = Math.max(0, reader.count());
  const readEntry = (): AclEntry => {
    const permissions = reader.int();
    return { permissions, scheme: reader.text(), id: reader.text() };
  };
  return Array.from({ length: count }, readEntry);
}
