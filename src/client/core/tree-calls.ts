/**
 * Node operations over one connection. This is the base class of both the client and its sessions.
 */
import type * as wire from '../../gen/index.js';
import type { OperationResponse } from '../../gen/index.js';
import type { Time } from '../../lib/environment.js';
import { isRollcallError } from '../../model/errors.js';
import { type AclEntry, NULL_DATA, type TreeNode } from '../../model/node.js';
import { parentPath } from '../../model/path.js';
import { NODE_KINDS, statFrom } from '../../rpc/convert.js';
import type { Outgoing } from '../../rpc/message-types.js';
import { plainOf } from '../../rpc/schema.js';
import type * as api from '../types.js';
import type { Connection } from './connection.js';
import { sharedLimit } from './deadline.js';
import {
  answered,
  isText,
  lengthOf,
  NO_ROOT,
  nodeOf,
  type OperationPlan,
  plan,
  planGet,
  type Root,
  readTerms,
  unless,
} from './operation.js';
import {
  type CallName,
  check,
  checkObject,
  checkOptions,
  checkText,
  checkWatch,
  checkWork,
} from './validate.js';
import { TreeWatch } from './watch.js';

export interface TreeTerms {
  readonly root: Root;
  readonly time: Time;
  /** Default timeout for calls that do not set their own. */
  readonly timeoutMs: number;
}

export class TreeCalls implements api.Tree {
  readonly #connection: Connection;
  readonly #root: Root;
  readonly #terms: TreeTerms;

  constructor(connection: Connection, terms: TreeTerms) {
    this.#connection = connection;
    this.#root = terms.root;
    this.#terms = terms;
  }

  get(path: string, options: api.CallOptions = {}): Promise<TreeNode | undefined> {
    const make = () => planGet(this.#root.full(path), readTerms(options, this.#seen));
    const found = this.#call('get', make, options).catch(unless('NO_NODE'));
    return this.#shown(found, (node) => node && this.#root.node(node));
  }

  list(path: string, options: api.ListOptions = {}): Promise<api.Listing> {
    const root = this.#root;
    const isRecursive = options?.recursive === true;
    const make = () => {
      const { limit = 0, after = '', withData = false, recursive = false } = options;
      const page = { limit, after: isRecursive ? root.full(after) : after, withData, recursive };
      const list = { path: root.full(path), ...readTerms(options, this.#seen), ...page };
      const bytes = lengthOf(list.path) + lengthOf(page.after);
      return plan({ body: { list }, isWrite: false, bytes, read: readList });
    };
    return this.#shown(this.#call('list', make, options), ({ nodes, revision, next }) => ({
      nodes: nodes.map((node) => root.node(node)),
      revision,
      next: isRecursive && next !== undefined ? root.shown(next) : next,
    }));
  }

  create(
    path: string,
    data: api.Bytes | null = '',
    options: api.CreateOptions = {},
  ): Promise<api.CreateResult> {
    const create = (terms: api.CreateOptions): Promise<api.CreateResult> =>
      this.#call('create', () => planCreate(this.#root.full(path), data, terms), terms);
    const made = options?.parents === true ? this.#below(path, options, create) : create(options);
    return this.#shown(made, (created) => ({ ...created, path: this.#root.shown(created.path) }));
  }

  set(
    path: string,
    data: api.Bytes | null,
    options: api.VersionOptions = {},
  ): Promise<api.SetResult> {
    return this.#call('set', () => planSet(this.#root.full(path), data, options.version), options);
  }

  async put(path: string, data: api.Bytes, options: api.CallOptions = {}): Promise<api.SetResult> {
    checkOptions('put', options);
    const left = this.#shared(options);
    for (;;) {
      const replaced = await this.set(path, data, left()).catch(unless('NO_NODE'));
      if (replaced !== undefined) return replaced;
      const terms = { ...left(), parents: true };
      const created = await this.create(path, data, terms).catch(unless('NODE_EXISTS'));
      if (created !== undefined) return { stat: created.stat, revision: created.revision };
    }
  }

  delete(path: string, options: api.DeleteOptions = {}): Promise<api.TreeDeleteResult> {
    const make = () => {
      const { version, recursive = false, actor, reason } = options;
      const body = { delete: { path: this.#root.full(path), version, recursive, actor, reason } };
      const read = (response: OperationResponse) => readDelete(response, recursive);
      return plan({ body, isWrite: true, bytes: lengthOf(body.delete.path), read });
    };
    return this.#call('delete', make, options);
  }

  acl(path: string, options: api.CallOptions = {}): Promise<api.AclResult | undefined> {
    const make = () => {
      const getAcl = { path: this.#root.full(path), ...readTerms(options, this.#seen) };
      return plan({
        body: { getAcl },
        isWrite: false,
        bytes: lengthOf(getAcl.path),
        read: readGetAcl,
      });
    };
    return this.#call('acl', make, options).catch(unless('NO_NODE'));
  }

  history(path: string, options: api.CallOptions = {}): Promise<readonly api.NodeVersion[]> {
    const make = () => {
      const history = { path: this.#root.full(path), ...readTerms(options, this.#seen) };
      return plan({
        body: { history },
        isWrite: false,
        bytes: lengthOf(history.path),
        read: readHistory,
      });
    };
    return this.#call('history', make, options);
  }

  setAcl(
    path: string,
    acl: readonly AclEntry[],
    options: api.VersionOptions = {},
  ): Promise<api.SetResult> {
    const make = () => {
      const setAcl = { path: this.#root.full(path), acl, version: options.version };
      const bytes = lengthOf(setAcl.path) + aclBytes(acl);
      return plan({ body: { setAcl }, isWrite: true, bytes, read: readSet });
    };
    return this.#call('setAcl', make, options);
  }

  transact(
    build: (t: api.Transaction) => void,
    options: api.TransactOptions = {},
  ): Promise<api.TransactionResult> {
    const make = (): OperationPlan<api.TransactionResult> => {
      checkWork('build', build);
      const builder = new TransactionBuilder(this.#root);
      checkBuilt(build(builder));
      return builder.plan(options);
    };
    return this.#call('transact', make, options);
  }

  watch(path: string, options: api.WatchOptions = {}): api.Watch {
    checkWatch(path, options);
    return new TreeWatch(this.#connection.watches, path, { ...options, root: this.#root });
  }

  get #seen() {
    return this.#connection.seen;
  }

  #shown<T>(call: Promise<T>, show: (value: T) => T): Promise<T> {
    return this.#root.isNone ? call : call.then(show);
  }

  /**
   * Creates a node and its missing parents. It tries the node first and creates parents only on
   * NO_PARENT, because they usually exist.
   */
  async #below(
    path: string,
    options: api.CreateOptions,
    create: (terms: api.CreateOptions) => Promise<api.CreateResult>,
  ): Promise<api.CreateResult> {
    const left = this.#shared(options);
    const createParent = (at: string): Promise<unknown> =>
      this.#connection.call(planCreate(at, '', {}), left());
    for (;;) {
      const created = await create({ ...options, ...left() }).catch(unless('NO_PARENT'));
      if (created !== undefined) return created;
      await createAll(createParent, parentPath(this.#root.full(path))!);
    }
  }

  /**
   * Returns a function that gives the call options for each step, so that all steps share one
   * deadline.
   */
  #shared({ timeoutMs = this.#terms.timeoutMs, signal }: api.CallOptions): () => api.CallOptions {
    const { takeMs } = sharedLimit(timeoutMs, () => this.#terms.time.nowMs());
    return () => ({ signal, timeoutMs: takeMs() });
  }

  /**
   * Validates and sends a call. Validation errors reject the promise instead of throwing
   * synchronously.
   */
  #call<T>(name: CallName, make: () => OperationPlan<T>, options: api.CallOptions): Promise<T> {
    try {
      checkOptions(name, options);
      return this.#connection.call(make(), options);
    } catch (error) {
      return Promise.reject(error);
    }
  }
}

/**
 * Rejects an async transaction callback, because operations that it added after an `await` would be
 * silently dropped.
 */
function checkBuilt(built: unknown): void {
  const isLater = built instanceof Promise;
  if (isLater) built.catch(() => undefined);
  check('build', !isLater, 'a synchronous function');
}

/**
 * Creates a node and its missing ancestors, walking up until one exists and then back down.
 * `create` creates a single node. A node created concurrently by another client counts as success.
 */
async function createAll(create: (path: string) => Promise<unknown>, path: string): Promise<void> {
  try {
    await create(path);
  } catch (error) {
    if (isRollcallError(error, 'NODE_EXISTS')) return;
    const above = parentPath(path);
    if (!isRollcallError(error, 'NO_PARENT') || above === undefined) throw error;
    await createAll(create, above);
    await createAll(create, path);
  }
}

function planCreate(
  path: string,
  data: api.Bytes | null,
  options: api.CreateOptions,
): OperationPlan<api.CreateResult> {
  const create = createMessage(path, data, options);
  return plan({ body: { create }, isWrite: true, bytes: bytesOf(create), read: readCreate });
}

function planSet(
  path: string,
  data: api.Bytes | null,
  version: number | undefined,
): OperationPlan<api.SetResult> {
  const set = { path, ...dataFields(data), version };
  const isFit = version === undefined || (Number.isSafeInteger(version) && version >= 0);
  const isSound = isFit && isText(path);
  return plan({ body: { set }, isWrite: true, bytes: bytesOf(set), read: readSet, isSound });
}

type NodeTerms = Pick<api.CreateOptions, 'kind' | 'sequential' | 'ttlMs' | 'acl'>;
type Versioned = Pick<api.VersionOptions, 'version'>;

function createMessage(
  path: string,
  data: api.Bytes | null,
  { kind = 'persistent', sequential = false, ttlMs = 0, acl = [] }: NodeTerms,
): Outgoing<wire.CreateRequest> & { readonly path: string; readonly data: Uint8Array } {
  const rest = { kind: NODE_KINDS.indexOf(kind), sequential, ttlMs, acl };
  return { path, ...dataFields(data), ...rest };
}

/** Returns the data fields of a request. `null` means null data, as opposed to empty data. */
function dataFields(data: api.Bytes | null): { data: Uint8Array; nullData: boolean } {
  const bytes = data === null ? NULL_DATA : toBytes(data);
  return { data: bytes, nullData: bytes === NULL_DATA };
}

function toBytes(data: api.Bytes): Uint8Array {
  if (typeof data === 'string') {
    // Reject lone surrogates, which the UTF-8 encoder would silently replace.
    checkText('data', data);
    return Buffer.from(data, 'utf8');
  }
  check('data', data instanceof Uint8Array, 'a string or Uint8Array');
  return data;
}

function bytesOf(message: { readonly path: string; readonly data: Uint8Array }): number {
  return lengthOf(message.path) + message.data.length;
}

function aclBytes(acl: readonly AclEntry[]): number {
  if (!Array.isArray(acl)) return 0;
  const lengths = acl.map((entry) => lengthOf(entry?.scheme) + lengthOf(entry?.id) + 16);
  return lengths.reduce((sum, length) => sum + length, 0);
}

function readList(response: OperationResponse): api.Listing {
  const { nodes, revision, nextAfter } = answered(response, response.list);
  return { nodes: nodes.map((node) => nodeOf(node)), revision, next: nextAfter || undefined };
}

function readCreate(response: OperationResponse): api.CreateResult {
  const { path, stat, revision } = answered(response, response.create);
  return { path, stat: statFrom(stat), revision };
}

function readSet(response: OperationResponse): api.SetResult {
  const { stat, revision } = answered(response, response.set);
  return { stat: statFrom(stat), revision };
}

function readDelete(response: OperationResponse, recursive: boolean): api.TreeDeleteResult {
  const revision = answered(response, response.delete?.revision ?? response.done);
  return { revision, nodes: recursive ? (response.delete?.nodes ?? 0) : 1 };
}

function readHistory(response: OperationResponse): readonly api.NodeVersion[] {
  const { values } = plainOf(answered(response, response.history));
  return values.map((value) => ({ ...value, data: Buffer.from(value.data) }));
}

function readGetAcl(response: OperationResponse): api.AclResult {
  const { acl, stat, revision } = plainOf(answered(response, response.getAcl));
  return { acl, stat: statFrom(stat), revision };
}

/** Collects the guards and operations of one transaction and parses its results. */
export class TransactionBuilder implements api.Transaction {
  readonly #root: Root;
  readonly #guards: Outgoing<wire.Guard>[] = [];
  readonly #operations: Outgoing<wire.Operation>[] = [];
  #bytes = 0;

  constructor(root = NO_ROOT) {
    this.#root = root;
  }

  check(path: string, guard: api.GuardConditions): this {
    checkObject('conditions', guard);
    const { data, ...conditions } = guard;
    const bytes = data === undefined ? undefined : toBytes(data);
    this.#guards.push({ ...conditions, path: this.#root.full(path), data: bytes });
    this.#bytes += lengthOf(path) + (bytes?.length ?? 0) + 32;
    return this;
  }

  create(path: string, data: api.Bytes | null = '', options: NodeTerms = {}): this {
    const create = createMessage(this.#root.full(path), data, options);
    return this.#add({ create }, bytesOf(create));
  }

  set(path: string, data: api.Bytes | null, { version }: Versioned = {}): this {
    const set = { path: this.#root.full(path), ...dataFields(data), version };
    return this.#add({ set }, bytesOf(set));
  }

  delete(path: string, { version }: Versioned = {}): this {
    return this.#add({ delete: { path: this.#root.full(path), version } }, lengthOf(path));
  }

  advanceCounters(path: string, { version = 0, createCount = 0 }: api.NodeCounters): this {
    const advanceCounters = { path: this.#root.full(path), version, createCount };
    return this.#add({ advanceCounters }, lengthOf(path));
  }

  plan({ actor, reason }: api.AuditInfo = {}): OperationPlan<api.TransactionResult> {
    const [guards, operations] = [this.#guards, this.#operations];
    const body = { transact: { guards, operations, actor, reason } };
    const read = (response: OperationResponse) => readTransaction(response, this.#root);
    return plan({ body, isWrite: true, bytes: this.#bytes, read });
  }

  #add(operation: Outgoing<wire.Operation>, bytes: number): this {
    this.#operations.push(operation);
    this.#bytes += bytes + 16;
    return this;
  }
}

function readTransaction(response: OperationResponse, root: Root): api.TransactionResult {
  const { results, revision } = answered(response, response.transact);
  return { results: results.map((result) => stepOf(result, root)), revision };
}

function stepOf({ create, set }: wire.OperationResult, root: Root): api.TransactionStep {
  if (create !== undefined) {
    const path = root.shown(create.path);
    return { type: 'create', path, stat: statFrom(create.stat) };
  }
  if (set !== undefined) return { type: 'set', stat: statFrom(set.stat) };
  return { type: 'delete' };
}
