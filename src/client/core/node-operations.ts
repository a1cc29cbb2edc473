/**
 * Node operations over one connection. This is the base class of both the client and its sessions.
 */
import type * as wire from '../../common/gen/index.js';
import type { OperationResponse } from '../../common/gen/index.js';
import type { Time } from '../../common/lib/environment.js';
import { check } from '../../common/model/check-options.js';
import { ignoreErrorCodes, isRollcallError } from '../../common/model/errors.js';
import type { ProtocolData } from '../../common/model/instance-extension.js';
import { type AclEntry, NULL_DATA, type TreeNode } from '../../common/model/node.js';
import { parentPath } from '../../common/model/path.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import { fromStatMessage, NODE_KINDS, toKindEnum } from '../../common/rpc/proto-conversions.js';
import { toPlainMessage } from '../../common/rpc/protobuf-schema.js';
import type * as api from '../types.js';
import type { Connection } from './connection.js';
import { createSharedDeadline } from './deadline.js';
import { sessionRequiredError } from './errors.js';
import type { OperationPlan } from './operation.js';
import { NO_ROOT, type PathPrefix } from './path-prefix.js';
import { isWellFormedString, planGet, planRead, planWrite, toReadConsistency } from './requests.js';
import { expectResult, toTreeNode } from './responses.js';
import {
  type CallName,
  checkFunction,
  checkObject,
  checkOptions,
  checkText,
  checkWatch,
} from './validate-arguments.js';
import { TreeWatch } from './watch.js';

export interface TreeCallsOptions {
  readonly root: PathPrefix;
  readonly time: Time;
  /** The timeout of the calls that have none of their own, if the application has set one. */
  readonly timeoutMs: number | undefined;
}

export class TreeCalls implements api.Tree {
  readonly #connection: Connection;
  readonly #root: PathPrefix;
  readonly #options: TreeCallsOptions;

  constructor(connection: Connection, options: TreeCallsOptions) {
    this.#connection = connection;
    this.#root = options.root;
    this.#options = options;
  }

  get(path: string, options: api.CallOptions = {}): Promise<TreeNode | undefined> {
    const buildPlan = () =>
      planGet(this.#root.toFullPath(path), toReadConsistency(options, this.#connection.seen));
    const pendingNode = this.#call('get', buildPlan, options).catch(ignoreErrorCodes('NO_NODE'));
    return this.#stripRootPrefix(pendingNode, (node) => node && this.#root.toClientNode(node));
  }

  getProtocolData(path: string, options: api.CallOptions = {}): Promise<ProtocolData | undefined> {
    const buildPlan = () => {
      const get = { ...this.#toReadRequest(path, options), withProtocolData: true };
      return planRead({ get }, parseProtocolData);
    };
    return this.#call('get', buildPlan, options).catch(ignoreErrorCodes('NO_NODE'));
  }

  list(path: string, options: api.ListOptions = {}): Promise<api.Listing> {
    const root = this.#root;
    const isRecursive = options?.recursive === true;
    const buildPlan = () => {
      const { limit = 0, after = '', withData = false, recursive = false } = options;
      const cursor = isRecursive ? root.toFullPath(after) : after;
      const page = { limit, after: cursor, withData, recursive };
      const list = { ...this.#toReadRequest(path, options), ...page };
      return planRead({ list }, parseListResponse);
    };
    return this.#stripRootPrefix(
      this.#call('list', buildPlan, options),
      ({ nodes, revision, next }) => ({
        nodes: nodes.map((node) => root.toClientNode(node)),
        revision,
        next: isRecursive && next !== undefined ? root.toClientPath(next) : next,
      }),
    );
  }

  create(
    path: string,
    data: api.Bytes | null = '',
    options: api.CreateOptions = {},
  ): Promise<api.CreateResult> {
    const create = (createOptions: api.CreateOptions): Promise<api.CreateResult> =>
      this.#call(
        'create',
        () => planCreate(this.#root.toFullPath(path), data, createOptions),
        createOptions,
      );
    const pendingResult =
      options?.parents === true ? this.#createWithParents(path, options, create) : create(options);
    return this.#stripRootPrefix(pendingResult, (createResult) => ({
      ...createResult,
      path: this.#root.toClientPath(createResult.path),
    }));
  }

  set(
    path: string,
    data: api.Bytes | null,
    options: api.VersionOptions = {},
  ): Promise<api.SetResult> {
    return this.#call(
      'set',
      () => planSet(this.#root.toFullPath(path), data, options.version),
      options,
    );
  }

  async put(path: string, data: api.Bytes, options: api.CallOptions = {}): Promise<api.SetResult> {
    checkOptions('put', options);
    const nextCallOptions = this.#shareDeadline(options);
    const kind = this.#connection.sessionManager.config.isLazy ? 'persistent' : 'ephemeral';
    const buildPlan = () => planSet(this.#root.toFullPath(path), data, undefined, kind);
    for (;;) {
      const setResult = await this.#call('put', buildPlan, nextCallOptions()).catch(
        ignoreErrorCodes('NO_NODE'),
      );
      if (setResult !== undefined) return setResult;
      // Before cluster version 15, a set creates nothing.
      const createOptions = { ...nextCallOptions(), parents: true };
      const createResult = await this.create(path, data, createOptions).catch(
        ignoreErrorCodes('NODE_EXISTS'),
      );
      if (createResult !== undefined)
        return { stat: createResult.stat, revision: createResult.revision };
    }
  }

  delete(path: string, options: api.DeleteOptions = {}): Promise<api.TreeDeleteResult> {
    const buildPlan = () => {
      const { version, recursive = false, actor, reason } = options;
      const body = {
        delete: { path: this.#root.toFullPath(path), version, recursive, actor, reason },
      };
      const parseResponse = (response: OperationResponse) =>
        parseDeleteResponse(response, recursive);
      return planWrite(body, parseResponse);
    };
    return this.#call('delete', buildPlan, options);
  }

  acl(path: string, options: api.CallOptions = {}): Promise<api.AclResult | undefined> {
    const buildPlan = () => {
      const getAcl = this.#toReadRequest(path, options);
      return planRead({ getAcl }, parseGetAclResponse);
    };
    return this.#call('acl', buildPlan, options).catch(ignoreErrorCodes('NO_NODE'));
  }

  history(path: string, options: api.CallOptions = {}): Promise<readonly api.NodeVersion[]> {
    const buildPlan = () => {
      const history = this.#toReadRequest(path, options);
      return planRead({ history }, parseHistoryResponse);
    };
    return this.#call('history', buildPlan, options);
  }

  setAcl(
    path: string,
    acl: readonly AclEntry[],
    options: api.VersionOptions = {},
  ): Promise<api.SetResult> {
    const buildPlan = () => {
      const setAcl = { path: this.#root.toFullPath(path), acl, version: options.version };
      return planWrite({ setAcl }, parseSetResponse);
    };
    return this.#call('setAcl', buildPlan, options);
  }

  transact(
    build: (t: api.SessionTransaction) => void,
    options: api.TransactOptions = {},
  ): Promise<api.TransactionResult> {
    const buildPlan = (): OperationPlan<api.TransactionResult> => {
      checkFunction('build', build);
      const builder = new TransactionBuilder(
        this.#root,
        !this.#connection.sessionManager.config.isLazy,
      );
      checkNotAsync(build(builder));
      return builder.toPlan(options);
    };
    return this.#call('transact', buildPlan, options);
  }

  watch(path: string, options: api.WatchOptions = {}): api.Watch {
    checkWatch(path, options);
    return new TreeWatch(this.#connection.watches, path, { ...options, root: this.#root });
  }

  #toReadRequest(path: string, options: api.CallOptions) {
    const consistency = toReadConsistency(options, this.#connection.seen);
    return { path: this.#root.toFullPath(path), ...consistency };
  }

  #stripRootPrefix<T>(call: Promise<T>, transform: (value: T) => T): Promise<T> {
    return this.#root.isEmpty ? call : call.then(transform);
  }

  /**
   * Creates a node and its missing parents. It tries the node first and creates parents only on
   * NO_PARENT, because they usually exist.
   */
  async #createWithParents(
    path: string,
    options: api.CreateOptions,
    create: (createOptions: api.CreateOptions) => Promise<api.CreateResult>,
  ): Promise<api.CreateResult> {
    const nextCallOptions = this.#shareDeadline(options);
    const createParent = (parent: string): Promise<unknown> =>
      this.#connection.call(planCreate(parent, '', {}), nextCallOptions());
    for (;;) {
      const createResult = await create({ ...options, ...nextCallOptions() }).catch(
        ignoreErrorCodes('NO_PARENT'),
      );
      if (createResult !== undefined) return createResult;
      await createRecursively(createParent, parentPath(this.#root.toFullPath(path))!);
    }
  }

  /**
   * Returns a function that gives the call options for each step, so that all steps share one
   * deadline.
   */
  #shareDeadline({
    timeoutMs = this.#options.timeoutMs,
    signal,
  }: api.CallOptions): () => api.CallOptions {
    const { nextTimeoutMs } = createSharedDeadline(timeoutMs, () => this.#options.time.nowMs());
    return () => ({ signal, timeoutMs: nextTimeoutMs() });
  }

  /**
   * Validates and sends a call. Validation errors reject the promise instead of throwing
   * synchronously.
   */
  #call<T>(
    name: CallName,
    buildPlan: () => OperationPlan<T>,
    options: api.CallOptions,
  ): Promise<T> {
    try {
      checkOptions(name, options);
      return this.#connection.call(buildPlan(), options);
    } catch (error) {
      return Promise.reject(error);
    }
  }
}

/**
 * Throws if the transaction callback returned a promise, because operations that an async callback
 * added later would be silently dropped.
 */
function checkNotAsync(buildResult: unknown): void {
  const isPromise = buildResult instanceof Promise;
  if (isPromise) buildResult.catch(() => undefined);
  check('build', !isPromise, 'a synchronous function');
}

/**
 * Creates a node and its missing ancestors, walking up until one exists and then back down.
 * `create` creates a single node. A node created concurrently by another client counts as success.
 */
async function createRecursively(
  create: (path: string) => Promise<unknown>,
  path: string,
): Promise<void> {
  try {
    await create(path);
  } catch (error) {
    if (isRollcallError(error, 'NODE_EXISTS')) return;
    const parent = parentPath(path);
    if (!isRollcallError(error, 'NO_PARENT') || parent === undefined) throw error;
    await createRecursively(create, parent);
    await createRecursively(create, path);
  }
}

function planCreate(
  path: string,
  data: api.Bytes | null,
  options: api.CreateOptions,
): OperationPlan<api.CreateResult> {
  const create = createMessage(path, data, options);
  return planWrite({ create }, parseCreateResponse);
}

function planSet(
  path: string,
  data: api.Bytes | null,
  version: number | undefined,
  createAs?: 'persistent' | 'ephemeral',
): OperationPlan<api.SetResult> {
  const set = { path, ...toDataFields(data), version, createAs: createAs && toKindEnum(createAs) };
  const isValidVersion = version === undefined || (Number.isSafeInteger(version) && version >= 0);
  const isValidated = isValidVersion && isWellFormedString(path);
  return planWrite({ set }, parseSetResponse, isValidated);
}

type NodeOptions = Pick<api.CreateOptions, 'kind' | 'sequential' | 'ttlMs' | 'acl'>;
type VersionCondition = Pick<api.VersionOptions, 'version'>;

function createMessage(
  path: string,
  data: api.Bytes | null,
  { kind = 'persistent', sequential = false, ttlMs = 0, acl = [] }: NodeOptions,
): Outgoing<wire.CreateRequest> & { readonly path: string; readonly data: Uint8Array } {
  check('create.kind', NODE_KINDS.includes(kind), NODE_KINDS.join(', '));
  const nodeOptions = { kind: toKindEnum(kind), sequential, ttlMs, acl };
  return { path, ...toDataFields(data), ...nodeOptions };
}

/** Returns the data fields of a request. `null` means null data, as opposed to empty data. */
function toDataFields(data: api.Bytes | null): { data: Uint8Array; nullData: boolean } {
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

function parseProtocolData(response: OperationResponse): ProtocolData | undefined {
  const { protocolData: data } = expectResult(response, response.get);
  return data && ({ protocol: data.protocol, json: data.json } as ProtocolData);
}

function parseListResponse(response: OperationResponse): api.Listing {
  const { nodes, revision, nextAfter } = expectResult(response, response.list);
  return { nodes: nodes.map((node) => toTreeNode(node)), revision, next: nextAfter || undefined };
}

function parseCreateResponse(response: OperationResponse): api.CreateResult {
  const { path, stat, revision } = expectResult(response, response.create);
  return { path, stat: fromStatMessage(stat), revision };
}

function parseSetResponse(response: OperationResponse): api.SetResult {
  const { stat, revision } = expectResult(response, response.set);
  return { stat: fromStatMessage(stat), revision };
}

function parseDeleteResponse(
  response: OperationResponse,
  recursive: boolean,
): api.TreeDeleteResult {
  const revision = expectResult(response, response.delete?.revision ?? response.done);
  return { revision, nodes: recursive ? (response.delete?.nodes ?? 0) : 1 };
}

function parseHistoryResponse(response: OperationResponse): readonly api.NodeVersion[] {
  const { values } = toPlainMessage(expectResult(response, response.history));
  return values.map((value) => ({ ...value, data: Buffer.from(value.data) }));
}

function parseGetAclResponse(response: OperationResponse): api.AclResult {
  const { acl, stat, revision } = toPlainMessage(expectResult(response, response.getAcl));
  return { acl, stat: fromStatMessage(stat), revision };
}

/** Collects the guards and operations of one transaction and parses its results. */
export class TransactionBuilder implements api.SessionTransaction {
  readonly #root: PathPrefix;
  readonly #hasSession: boolean;
  readonly #guards: Outgoing<wire.Guard>[] = [];
  readonly #operations: Outgoing<wire.Operation>[] = [];

  constructor(root = NO_ROOT, hasSession = false) {
    this.#hasSession = hasSession;
    this.#root = root;
  }

  check(path: string, guard: api.GuardConditions): this {
    checkObject('conditions', guard);
    const { data, ...conditions } = guard;
    const bytes = data === undefined ? undefined : toBytes(data);
    this.#guards.push({ ...conditions, path: this.#root.toFullPath(path), data: bytes });
    return this;
  }

  create(path: string, data: api.Bytes | null = '', options: NodeOptions = {}): this {
    const create = createMessage(this.#root.toFullPath(path), data, options);
    return this.#add({ create });
  }

  createEphemeral(path: string, data: api.Bytes | null = '', options: NodeOptions = {}): this {
    if (!this.#hasSession) throw sessionRequiredError();
    return this.create(path, data, { ...options, kind: 'ephemeral' });
  }

  set(path: string, data: api.Bytes | null, { version }: VersionCondition = {}): this {
    const set = { path: this.#root.toFullPath(path), ...toDataFields(data), version };
    return this.#add({ set });
  }

  delete(path: string, { version }: VersionCondition = {}): this {
    return this.#add({ delete: { path: this.#root.toFullPath(path), version } });
  }

  advanceCounters(path: string, { version = 0, createCount = 0 }: api.NodeCounters): this {
    const advanceCounters = { path: this.#root.toFullPath(path), version, createCount };
    return this.#add({ advanceCounters });
  }

  toPlan({ actor, reason }: api.AuditInfo = {}): OperationPlan<api.TransactionResult> {
    const [guards, operations] = [this.#guards, this.#operations];
    const body = { transact: { guards, operations, actor, reason } };
    const parseResponse = (response: OperationResponse) =>
      parseTransactResponse(response, this.#root);
    return planWrite(body, parseResponse);
  }

  #add(operation: Outgoing<wire.Operation>): this {
    this.#operations.push(operation);
    return this;
  }
}

function parseTransactResponse(
  response: OperationResponse,
  root: PathPrefix,
): api.TransactionResult {
  const { results, revision } = expectResult(response, response.transact);
  return { results: results.map((result) => toTransactionStep(result, root)), revision };
}

function toTransactionStep(
  { create, set }: wire.OperationResult,
  root: PathPrefix,
): api.TransactionStep {
  if (create !== undefined) {
    const path = root.toClientPath(create.path);
    return { type: 'create', path, stat: fromStatMessage(create.stat) };
  }
  if (set !== undefined) return { type: 'set', stat: fromStatMessage(set.stat) };
  return { type: 'delete' };
}
