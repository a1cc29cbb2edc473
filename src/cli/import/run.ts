/**
 * Implements `rollcall tree import`: copies nodes from an NDJSON file or a live ZooKeeper into the
 * tree, and prints a summary.
 */

import { createReadStream } from 'node:fs';
import { mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pass } from 'node:timers/promises';
import type { AclResult, Client, Transaction } from '../../client/index.js';
import { type ErrorCode, isRollcallError, type RollcallError } from '../../model/errors.js';
import { type AclEntry, ADMIN, CREATE, type TreeNode, WRITE } from '../../model/node.js';
import { childPath, isWithin, parentPath, ROOT } from '../../model/path.js';
import { NO_AUTH, NO_NODE } from '../../protocols/zookeeper/jute/codes.js';
import { GET_ACL, GET_CHILDREN, GET_DATA, SYNC } from '../../protocols/zookeeper/jute/opcodes.js';
import type { JuteReader } from '../../protocols/zookeeper/jute/reader.js';
import { EXIT, Exit, Failure, UsageError } from '../errors.js';
import { note, printLine } from '../output.js';
import {
  type Fate,
  isMasked,
  keptAcl,
  lineOf,
  MASKED,
  type MovedNode,
  movedPath,
  type NumberedNode,
  nodeOfLine,
  nodeProblem,
  readNodes,
  splitLines,
  Tally,
} from './ndjson.js';
import { Connection, Refusal } from './zookeeper/connection.js';
import type { ZooKeeperPlace } from './zookeeper/url.js';

export interface ImportFlags {
  readonly from?: ZooKeeperPlace;
  readonly to?: string;
  readonly overwrite?: boolean;
}

const PROGRESS_MS = 5_000;

export async function runImport(
  client: Client,
  file: string | undefined,
  { from, to, overwrite = false }: ImportFlags,
): Promise<void> {
  const tally = new Tally();
  const timer = setInterval(() => note(`${tally.describe()} so far`), PROGRESS_MS);
  const writer = new TreeWriter(client, { tally, overwrite });
  try {
    const nodes = from === undefined ? fromLines(file!, to) : fromServer(from, to, tally);
    for await (const node of nodes) await writer.add(node);
    await writer.end();
  } catch (error) {
    if (tally.changed > 0)
      note(`before the failure: ${tally.describe()}; run the import again to continue`);
    throw error;
  } finally {
    clearInterval(timer);
  }
  printLine(tally.describe());
  if (tally.leftOut > 0) throw new Exit(EXIT.failure);
}

/**
 * Yields the nodes of an NDJSON file. The first line determines the root path that `--to` replaces.
 */
async function* fromLines(file: string, to: string | undefined): AsyncGenerator<MovedNode> {
  const lines = readNodes(file);
  const first = await lines.next();
  if (first.done === true) return;
  const top = first.value.node.path;
  const nodes = moved(withFirst(first.value, lines), top, to);
  yield* isFedBack(top, to) ? readBefore(nodes) : nodes;
}

async function* withFirst<T>(first: T, rest: AsyncIterable<T>): AsyncGenerator<T> {
  yield first;
  yield* rest;
}

async function* moved(nodes: AsyncIterable<NumberedNode>, top: string, to: string | undefined) {
  for await (const { node, line } of nodes) {
    const path = to === undefined ? node.path : movedPath(node.path, top, to);
    const next = { ...node, path: path ?? node.path };
    const problem = path === undefined ? `${node.path} is not below ${top}` : nodeProblem(next);
    if (problem !== undefined)
      throw new UsageError(
        `line ${line}: ${problem}`,
        'with --to, the first line must be the root of all imported nodes',
      );
    yield next;
  }
}

function fromServer(from: ZooKeeperPlace, to: string | undefined, tally: Tally) {
  const nodes = fromZooKeeper(from, to, tally);
  return isFedBack(from.path, to) ? readBefore(nodes) : nodes;
}

async function* fromZooKeeper(
  { addresses, credential, path: top }: ZooKeeperPlace,
  to: string | undefined,
  tally: Tally,
): AsyncGenerator<MovedNode> {
  const connection = await Connection.open(addresses, credential);
  try {
    for await (const node of new ZooKeeperTree(connection, tally).read(top)) {
      const moved = { ...node, path: movedPath(node.path, top, to ?? top)! };
      const problem = nodeProblem(moved);
      if (problem === undefined) yield moved;
      else tally.leaveOut(node.path, problem);
    }
  } finally {
    connection.close();
  }
}

function isFedBack(top: string, to: string | undefined): boolean {
  return to !== undefined && to !== top && isWithin(to, top);
}

/**
 * Reads all nodes into an unlinked temporary file before yielding any. A copy of a tree into
 * itself, such as `/a` to `/a/b`, would otherwise read its own writes and never finish. A file is
 * used because the tree may not fit in memory.
 */
async function* readBefore(nodes: AsyncIterable<MovedNode>): AsyncGenerator<MovedNode> {
  const folder = await mkdtemp(join(tmpdir(), 'rollcall-import-'));
  const path = join(folder, 'nodes.jsonl');
  const file = await open(path, 'wx+', 0o600);
  try {
    // Unlink the open file now, so that nothing is left behind however this process exits.
    await rm(folder, { recursive: true });
    for await (const node of nodes) await file.write(`${lineOf(node)}\n`);
    const lines = createReadStream('', { fd: file, start: 0, autoClose: false });
    for await (const line of splitLines(lines)) yield nodeOfLine(Buffer.from(line!).toString());
  } finally {
    await file.close();
  }
}

/**
 * Size limits for one transaction, so that it fits in a request and does not block a member for
 * long.
 */
const BATCH_STEPS = 500;
const BATCH_BYTES = 256 * 1024;
/**
 * Maximum attempts per batch. A batch is re-read and retried after a conflict with another writer
 * or a lost response.
 */
const ATTEMPTS_MAX = 5;
/**
 * Delay before retrying after NEWER_VERSION. A new cluster needs a moment to agree on a cluster
 * version that all members support.
 */
const AGREED_MS = 1_000;
/** Error codes that concern a single node. The import skips that node and continues. */
const REFUSALS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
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
interface Step {
  readonly type: 'enter' | 'leave';
  readonly copy: NodeCopy;
}

/**
 * Writes nodes to the tree in transactions of bounded size, parents before children. Existing nodes
 * are kept, so the import is idempotent and a rerun completes an interrupted one.
 *
 * Invariant: a node's own ACL restricts reads from the moment that the node exists.
 */
export class TreeWriter {
  readonly #client: Client;
  readonly #tally: Tally;
  readonly #overwrite: boolean;
  /** The imported nodes on the path from the root to the most recent node. */
  readonly #above: NodeCopy[] = [];
  /**
   * The last missing parent that was created. Remembering one is enough, because siblings arrive
   * consecutively.
   */
  #made = ROOT;
  #steps: Step[] = [];
  #bytes = 0;

  constructor(client: Client, { tally, overwrite }: { tally: Tally; overwrite: boolean }) {
    this.#client = client;
    this.#tally = tally;
    this.#overwrite = overwrite;
  }

  async add(node: MovedNode): Promise<void> {
    this.#leaveUntil((copy) => isWithin(node.path, copy.node.path));
    const parent = this.#above.at(-1);
    if (parent !== undefined) parent.hasChildren = true;
    const above = parentPath(node.path) ?? ROOT;
    if (parent?.node.path !== above && this.#made !== above) await this.#makeParents(above);
    const bytes = node.path.length + (node.data?.length ?? 0) + 64 * (1 + node.acl.length);
    if (this.#steps.length >= BATCH_STEPS || this.#bytes + bytes > BATCH_BYTES) await this.flush();
    const copy = newCopy(node);
    this.#steps.push({ type: 'enter', copy });
    this.#above.push(copy);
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
    if (await this.#attempt(steps)) return;
    for (const step of steps) await this.#attempt([step]);
  }

  #leaveUntil(isAbove: (copy: NodeCopy) => boolean): void {
    for (let last = this.#above.at(-1); last !== undefined; last = this.#above.at(-1)) {
      if (isAbove(last)) return;
      this.#above.pop();
      this.#steps.push({ type: 'leave', copy: last });
    }
  }

  /**
   * Creates ancestors that are not in the input, as when importing a subtree or hand-picked lines.
   */
  async #makeParents(path: string): Promise<void> {
    this.#made = path;
    if (path === ROOT) return;
    await this.flush();
    await this.#client.create(path, '', { parents: true }).catch((error: unknown) => {
      if (!isRollcallError(error, 'NODE_EXISTS')) throw error;
    });
  }

  /**
   * Applies a batch, with retries. Returns false, with nothing applied, if one of several steps is
   * rejected. If the batch is a single rejected step, that node is skipped.
   */
  async #attempt(steps: readonly Step[]): Promise<boolean> {
    for (let attempt = 1; ; attempt++) {
      try {
        await this.#write(steps);
        return true;
      } catch (error) {
        if (!isRollcallError(error)) throw error;
        if (attempt < ATTEMPTS_MAX && (await isWorthAnother(error))) continue;
        if (!REFUSALS.has(error.code)) throw error;
        if (steps.length > 1) return false;
        this.#refuse(steps[0]!, error);
        return true;
      }
    }
  }

  #refuse({ copy }: Step, { message }: RollcallError): void {
    copy.fate = undefined;
    this.#tally.leaveOut(copy.node.path, message);
  }

  async #write(steps: readonly Step[]): Promise<void> {
    const entered = steps.filter(({ type }) => type === 'enter').map(({ copy }) => copy);
    const found = await Promise.all(entered.map(({ node }) => this.#look(node.path)));
    for (const [i, copy] of entered.entries()) judge(copy, found[i], this.#overwrite);
    const changes = steps.flatMap(({ type, copy }) =>
      type === 'enter' ? entering(copy) : leaving(copy),
    );
    if (changes.length > 0) {
      await this.#client.transact((t) => {
        for (const change of changes) change(t);
      });
    }
    const unlisted = steps.filter(({ type, copy }) => type === 'leave' && copy.isUnlisted);
    const setAcl = ({ copy: { node } }: Step) => this.#client.setAcl(node.path, node.acl);
    await Promise.all(unlisted.map(setAcl));
    for (const { node, fate } of entered) this.#tally.settled(node.path, fate!);
  }

  /** Reads the existing node and its ACL. Returns undefined if the node does not exist. */
  async #look(path: string): Promise<Found | undefined> {
    const node = await this.#client.get(path).catch(unlessDenied);
    if (node === undefined) return undefined;
    const list = await this.#client.acl(path).catch(unlessDenied);
    return list === undefined ? undefined : { node, list };
  }
}

async function isWorthAnother({ code, outcome }: RollcallError): Promise<boolean> {
  if (code === 'NEWER_VERSION') await pass(AGREED_MS);
  return code === 'NEWER_VERSION' || code === 'NODE_EXISTS' || outcome === 'unknown';
}

function unlessDenied(error: unknown): null {
  if (isRollcallError(error, 'DENIED')) return null;
  throw error;
}

interface NodeCopy {
  readonly node: MovedNode;
  hasChildren: boolean;
  /** The outcome for this node. Undefined if it has not been examined yet or was rejected. */
  fate: Fate | undefined;
  /** The write that the node needs: creating it, or replacing its data. */
  task: 'create' | 'set' | undefined;
  /** Whether the node's final ACL still has to be set. */
  isUnlisted: boolean;
  /** The create count of the node that already exists in the tree. */
  createCount: number;
}

/**
 * A node that already exists in the target tree. A field is null if permission to read it was
 * denied.
 */
interface Found {
  readonly node: TreeNode | null;
  readonly list: AclResult | null;
}

type Change = (t: Transaction) => void;

/**
 * ACL entry that is appended to a node's ACL until all its descendants are imported. It allows the
 * import to write, but does not grant read access.
 */
const MEANWHILE: AclEntry = {
  scheme: 'world',
  id: 'anyone',
  permissions: WRITE | CREATE | ADMIN,
};

function newCopy(node: MovedNode): NodeCopy {
  const unknown = { fate: undefined, task: undefined, isUnlisted: false, createCount: 0 };
  return { node, hasChildren: false, ...unknown };
}

/**
 * Compares a node with what already exists, and decides what to write. It runs again after an
 * attempt with an unknown outcome, and then keeps the earlier outcome so that the import's own
 * writes are not counted as pre-existing.
 */
function judge(copy: NodeCopy, found: Found | undefined, overwrite: boolean): void {
  const { node } = copy;
  if (found === undefined) {
    copy.fate = 'created';
    copy.task = 'create';
    copy.isUnlisted = copy.hasChildren && node.acl.length > 0;
    return;
  }
  const list = found.list?.acl ?? node.acl;
  const isUnfinished = node.acl.length > 0 && isSameList(list, [...node.acl, MEANWHILE]);
  const isListed = isUnfinished || isSameList(list, node.acl);
  const hasData = found.node === null || isSameData(found.node, node.data);
  copy.createCount = (found.list ?? found.node)?.stat.createCount ?? Number.POSITIVE_INFINITY;
  copy.task = hasData || !overwrite ? undefined : 'set';
  copy.isUnlisted = isUnfinished || (!isListed && overwrite);
  if (isListed && hasData) copy.fate ??= 'there';
  else copy.fate = overwrite ? 'replaced' : 'differing';
}

function entering({ node, hasChildren, task }: NodeCopy): Change[] {
  const { path, data, kind, ttlMs, version, acl } = node;
  if (task === undefined) return [];
  const createCount = hasChildren ? 0 : node.createCount;
  const isCounted = version > 0 || createCount > 0;
  const list = hasChildren && acl.length > 0 ? [...acl, MEANWHILE] : acl;
  const write: Change = (t) =>
    task === 'set' ? t.set(path, data) : t.create(path, data, { kind, ttlMs, acl: list });
  return isCounted ? [write, (t) => t.advanceCounters(path, { version, createCount })] : [write];
}

/**
 * Returns the changes to apply after a node's descendants are imported. The create count is set
 * only now, because creating the children increments it.
 */
function leaving({ node, fate, hasChildren, task, createCount: counted }: NodeCopy): Change[] {
  const { path, createCount } = node;
  const isCounted = task === 'create' ? !hasChildren : counted >= createCount;
  if (fate === undefined || isCounted || createCount === 0) return [];
  return [(t) => t.advanceCounters(path, { createCount })];
}

function isSameList(a: readonly AclEntry[], b: readonly AclEntry[]): boolean {
  const textOf = (list: readonly AclEntry[]): string =>
    JSON.stringify(list.map(({ scheme, id, permissions }) => [scheme, id, permissions]));
  return textOf(a) === textOf(b);
}

function isSameData({ data, isNull }: TreeNode, wanted: Uint8Array | null): boolean {
  if (wanted === null) return isNull === true;
  return isNull !== true && Buffer.compare(data, wanted) === 0;
}

/**
 * Number of nodes to fetch at once. Memory use stays acceptable even if each node has one megabyte
 * of data.
 */
const PAGE_NODES = 128;
/** ZooKeeper's internal subtree, which exists on every ZooKeeper server and is not imported. */
const OWN_PATH = '/zookeeper';
const FORBIDDEN = 'permission denied by ZooKeeper: pass credentials that can read it, as zk://USER:PASSWORD@…';

interface FoundThere {
  readonly node: MovedNode;
  readonly childCount: number;
}

export /**
 * Reads a tree from a live ZooKeeper, parents first, one page of siblings at a time. The result is not a consistent snapshot: each node is read
 * when the traversal reaches it. Ephemeral nodes belong to ZooKeeper sessions, so they are counted but not copied.
 */
class ZooKeeperTree {
  readonly #connection: Connection;
  readonly #tally: Tally;

  constructor(connection: Connection, tally: Tally) {
    this.#connection = connection;
    this.#tally = tally;
  }

  async *read(top: string): AsyncGenerator<MovedNode> {
    await this.#unlessGone(this.#connection.ask(SYNC, (writer) => writer.text(top)));
    const isThere = await this.#unlessGone(this.#ask(GET_DATA, top));
    if (isThere === undefined) {
      const hint = 'check the path at the end of the zk:// URL';
      throw new Failure(`ZooKeeper has no node ${top}`, hint);
    }
    yield* this.#readAll([top]);
  }

  /**
   * Yields the given nodes and their subtrees. Prefetches the next page while the current one is
   * being written.
   */
  async *#readAll(paths: readonly string[]): AsyncGenerator<MovedNode> {
    let coming = this.#findAll(paths.slice(0, PAGE_NODES));
    for (let end = PAGE_NODES; end < paths.length + PAGE_NODES; end += PAGE_NODES) {
      const page = await coming;
      coming = this.#findAll(paths.slice(end, end + PAGE_NODES));
      for (const found of page) {
        if (found === undefined) continue;
        yield found.node;
        if (found.childCount > 0) yield* this.#readAll(await this.#childrenOf(found.node.path));
      }
    }
  }

  #findAll(paths: readonly string[]): Promise<readonly (FoundThere | undefined)[]> {
    const found = Promise.all(paths.map((path) => this.#find(path)));
    // Avoid an unhandled rejection if the consumer stops before it awaits this prefetched page.
    found.catch(() => {});
    return found;
  }

  async #childrenOf(path: string): Promise<string[]> {
    const reader = await this.#unlessGone(this.#ask(GET_CHILDREN, path));
    const count = reader?.count() ?? 0;
    const paths = Array.from({ length: count }, () => childPath(path, reader!.text())).sort();
    return paths.filter((each) => each !== OWN_PATH);
  }

  /**
   * Fetches a node from ZooKeeper. Returns undefined if the node no longer exists or is not to be
   * imported.
   */
  async #find(path: string): Promise<FoundThere | undefined> {
    try {
      const asked = [this.#ask(GET_DATA, path), this.#askAcl(path)] as const;
      const [answer, list] = await Promise.all(asked);
      return this.#judge(path, answer, list);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      if (error.error === NO_AUTH) this.#tally.leaveOut(path, FORBIDDEN);
      else if (error.error !== NO_NODE) throw error;
      return undefined;
    }
  }

  #judge(path: string, answer: JuteReader, list: JuteReader): FoundThere | undefined {
    const data = answer.maybeBytes() ?? null;
    const { isEphemeral, childCount, ...numbers } = readStat(answer);
    if (isEphemeral) {
      this.#tally.ephemerals++;
      return undefined;
    }
    const acl = keptAcl(readAcl(list));
    const node: MovedNode = { path, data, acl, kind: 'persistent', ttlMs: 0, ...numbers };
    const problem = isMasked(acl) ? MASKED : nodeProblem(node);
    if (problem === undefined) return { node, childCount };
    this.#tally.leaveOut(path, problem);
    return undefined;
  }

  #ask(opcode: number, path: string): Promise<JuteReader> {
    return this.#connection.ask(opcode, (writer) => {
      writer.text(path);
      writer.flag(false);
    });
  }

  #askAcl(path: string): Promise<JuteReader> {
    return this.#connection.ask(GET_ACL, (writer) => writer.text(path));
  }

  async #unlessGone(answer: Promise<JuteReader>): Promise<JuteReader | undefined> {
    try {
      return await answer;
    } catch (error) {
      if (error instanceof Refusal && error.error === NO_NODE) return undefined;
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
  const changes = reader.int() >>> 0;
  reader.int();
  const isEphemeral = reader.long() !== 0;
  reader.int();
  const childCount = reader.int();
  return { version, createCount: Math.ceil((changes + childCount) / 2), childCount, isEphemeral };
}

function readAcl(reader: JuteReader): AclEntry[] {
  const count = Math.max(0, reader.count());
  const read = (): AclEntry => {
    const permissions = reader.int();
    return { permissions, scheme: reader.text(), id: reader.text() };
  };
  return Array.from({ length: count }, read);
}
