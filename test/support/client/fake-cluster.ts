/**
 * A fake in-memory cluster for client tests. Its members share one state and follow the session
 * protocol: attach epochs, sequence numbers, and replaying the first result for a retry. A test can
 * make a member refuse connections, hang or crash.
 */

import type {
  Channel,
  ChannelStream,
  ConnectionWatcher,
  StreamHandler,
  UnaryCallOptions,
} from '../../../src/client/core/channel.js';
import type * as wire from '../../../src/common/gen/index.js';
import { EventType } from '../../../src/common/gen/index.js';
import { type ClusterEpoch, formatEpochToken } from '../../../src/common/model/cluster-epoch.js';
import { RollcallError } from '../../../src/common/model/errors.js';
import type { Method, Outgoing } from '../../../src/common/rpc/message-types.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { applyToCatalog, type FakeRegistration } from './fake-catalog.js';
import { EMPTY_STAT, errorDetail } from './fake-messages.js';
import { hangUntilTimeout } from './hung-call.js';

interface StoredSession {
  readonly id: number;
  readonly graceMs: number;
  epoch: number;
  /** The first result for each sequence number, which is returned again when the client retries. */
  readonly results: Map<number, Outcome>;
}

export type Outcome = Partial<wire.OperationResponse>;
export type Operation = Partial<wire.StreamOperation> & {
  readonly id: number;
  readonly seq: number;
};
type Frame = Partial<
  Pick<wire.StreamRequest, 'ackedSeq' | 'touch' | 'bookmarkOnTouch' | 'leaving'>
> & {
  operations?: readonly Operation[];
};
type Item = Partial<Record<keyof wire.StreamItem, unknown>>;

export class FakeCluster {
  revision = 10;
  history: ClusterEpoch | undefined;
  readonly nodes = new Map<string, { data: string; version: number; create: number }>();
  readonly sessions = new Map<string, StoredSession>();
  readonly members = new Map<string, FakeMember>();
  /** Registered instances by path. */
  readonly catalog = new Map<string, FakeRegistration>();
  /**
   * The applied writes, in order. A write that appears twice means that the client broke
   * exactly-once delivery.
   */
  readonly applied: string[] = [];

  constructor(endpoints: readonly string[]) {
    for (const endpoint of endpoints) this.members.set(endpoint, new FakeMember(this, endpoint));
  }

  member(endpoint: string): FakeMember {
    return this.members.get(endpoint)!;
  }

  readonly open = (endpoint: string): Channel => this.member(endpoint).connect();

  /** The member on which the client has open streams. */
  get activeMember(): FakeMember | undefined {
    return [...this.members.values()].find(({ streams }) => streams.size > 0);
  }

  expireSessions(): void {
    this.sessions.clear();
    this.catalog.clear();
  }

  change(path: string, data: string): number {
    this.revision++;
    const node = this.nodes.get(path);
    const version = node === undefined ? 0 : node.version + 1;
    this.nodes.set(path, { data, version, create: node?.create ?? this.revision });
    this.applied.push(`${path}=${data}`);
    for (const member of this.members.values()) member.publish(path, node === undefined);
    return this.revision;
  }

  stat(path: string): wire.Stat {
    const { version, data, create } = this.nodes.get(path)!;
    return {
      ...EMPTY_STAT,
      createRevision: create,
      modifyRevision: this.revision,
      version,
      dataLength: data.length,
    };
  }

  nodeMessage(path: string): wire.Node {
    const data = Buffer.from(this.nodes.get(path)!.data);
    return { path, data, stat: this.stat(path), nullData: false };
  }
}

export class FakeMember {
  readonly endpoint: string;
  readonly cluster: FakeCluster;
  readonly streams = new Set<FakeStream>();
  /** If true, the member refuses connections. */
  isDown = false;
  /** If true, the member accepts stream requests but never responds, as if it had no leader. */
  hasNoLeader = false;
  /** If set, opening or attaching a session fails with this error code. */
  sessionErrorCode: string | undefined;
  /** If true, a hung member's host does not complete TCP handshakes either. */
  dropsPackets = false;
  #isHung = false;
  /**
   * If set, the stream breaks after the member has processed an operation on this path. `*` matches
   * any operation.
   */
  breakStreamOnPath: string | undefined;
  /** If set, starting a watch fails with this error code. */
  watchErrorCode: string | undefined;
  /**
   * Number of writes to reject with OVERLOADED. After a rejection, all later writes are rejected
   * too until the client resends the rejected one.
   */
  writesToReject = 0;
  /**
   * If true, the member is shutting down: it rejects new requests but still sends the responses to
   * earlier ones.
   */
  isShuttingDown = false;
  /** Returns a response to send instead of the real one, after the operation was processed. */
  replaceResponse: ((operation: Operation) => Outcome | undefined) | undefined;
  connections = 0;
  /**
   * The member's cluster epoch, if it was bootstrapped again or belongs to another cluster.
   * Undefined means the epoch of its cluster.
   */
  history: ClusterEpoch | undefined;
  readonly frames: Frame[] = [];
  readonly channels = new Set<FakeChannel>();
  /** Handlers for unary calls, by method path. */
  readonly unaryHandlers = new Map<
    string,
    (request: unknown, options: UnaryCallOptions) => unknown
  >([
    [
      services.Cluster.Status.path,
      () => ({ hasQuorum: !this.hasNoLeader, disk: 'ok', corrupt: false }),
    ],
    [services.Cluster.Members.path, () => ({ members: [] })],
  ]);
  /** Method paths of the unary calls received, in order. */
  readonly unaryCalls: string[] = [];

  constructor(cluster: FakeCluster, endpoint: string) {
    this.cluster = cluster;
    this.endpoint = endpoint;
  }

  /** A hung member accepts all input without responding, and processes it when it resumes. */
  get isHung(): boolean {
    return this.#isHung;
  }

  set isHung(isHung: boolean) {
    this.#isHung = isHung;
    if (!isHung) for (const resume of this.resumeCallbacks.splice(0)) resume();
  }

  readonly resumeCallbacks: (() => void)[] = [];

  connect(): Channel {
    this.connections++;
    const channel = new FakeChannel(this);
    this.channels.add(channel);
    return channel;
  }

  /** Simulates a crash: all connections fail at once. */
  crash(): void {
    this.isDown = true;
    for (const channel of [...this.channels]) channel.fail();
  }

  publish(path: string, isNew: boolean): void {
    for (const stream of this.streams) stream.publish(path, isNew);
  }
}

class FakeChannel implements Channel {
  readonly endpoint: string;
  readonly member: FakeMember;
  #watcher: ConnectionWatcher | undefined;
  #isClosed = false;
  isReached = false;
  isConnected = false;

  constructor(member: FakeMember) {
    this.member = member;
    this.endpoint = member.endpoint;
  }

  connect(watcher: ConnectionWatcher): void {
    this.#watcher = watcher;
    queueMicrotask(() => {
      if (this.#isClosed) return;
      this.isReached = !this.member.isDown && !this.member.dropsPackets;
      if (this.member.isHung) this.member.resumeCallbacks.push(() => this.connect(watcher));
      else if (this.member.isDown) this.fail();
      else {
        this.isConnected = true;
        watcher.onConnected();
      }
    });
  }

  get clusterEpoch(): ClusterEpoch | undefined {
    return this.member.history ?? this.member.cluster.history;
  }

  open(handler: StreamHandler, expectedEpoch: string): ChannelStream {
    const stream = new FakeStream(this.member, handler);
    if (
      expectedEpoch !== '' &&
      this.clusterEpoch &&
      formatEpochToken(this.clusterEpoch) !== expectedEpoch
    )
      stream.rejectWrongCluster();
    return stream;
  }

  fail(): void {
    if (this.#isClosed) return;
    this.isConnected = false;
    this.#watcher?.onFailed(new RollcallError('UNAVAILABLE', `${this.endpoint} is gone`));
  }

  async callUnary<Request, Response>(
    { path }: Method<Request, Response>,
    request: Outgoing<Request>,
    options: UnaryCallOptions,
  ): Promise<Response> {
    const { member } = this;
    if (member.isDown) throw new RollcallError('UNAVAILABLE', `${this.endpoint} is gone`);
    member.unaryCalls.push(path);
    if (member.isHung) return hangUntilTimeout(options);
    const handler = member.unaryHandlers.get(path);
    if (handler === undefined)
      throw new RollcallError('UNIMPLEMENTED', 'not implemented by the fake cluster');
    return (await handler(request, options)) as Response;
  }

  close(): void {
    this.#isClosed = true;
    this.member.channels.delete(this);
  }
}

class FakeStream implements ChannelStream {
  readonly #member: FakeMember;
  readonly #handler: StreamHandler;
  readonly #watches = new Map<number, string>();
  #session: StoredSession | undefined;
  #epoch = 0;
  #blockedAtSeq: number | undefined;
  #isClosed = false;

  constructor(member: FakeMember, handler: StreamHandler) {
    this.#member = member;
    this.#handler = handler;
    member.streams.add(this);
  }

  send(frame: unknown): boolean {
    if (this.#member.isDown) return true;
    this.#member.frames.push(frame as Frame);
    if (this.#member.isHung) this.#member.resumeCallbacks.push(() => this.#receive(frame));
    else this.#receive(frame);
    return true;
  }

  #receive = (frame: unknown): void => {
    if (this.#isClosed || this.#member.isDown || this.#member.hasNoLeader) return;
    const { operations = [], touch = 0 } = structuredClone(frame) as Frame;
    const items: Item[] = operations.flatMap((operation) => {
      const realItems = this.#handleOperation(operation);
      const response = this.#member.replaceResponse?.(operation);
      return response ? [{ response: { id: operation.id, ...response } }] : realItems;
    });
    if (touch > 0 && this.#session !== undefined) items.push({ touched: touch });
    if (operations.some((operation) => this.#shouldBreakStream(operation)))
      queueMicrotask(() => this.break());
    else queueMicrotask(() => this.deliver(items));
  };

  /** Ends the stream with an error, by default as if the client had received an invalid message. */
  break(error = new RollcallError('PROTOCOL', 'no message', { outcome: 'unknown' })): void {
    if (this.#isClosed) return;
    this.close();
    this.#handler.onEnd(error);
  }

  /** Ends the stream with WRONG_CLUSTER, because the client expected another cluster epoch. */
  rejectWrongCluster(): void {
    const error = new RollcallError('WRONG_CLUSTER', 'meant for another');
    this.#member.streams.delete(this);
    this.#receive = () => undefined;
    queueMicrotask(() => this.#isClosed || this.#handler.onEnd(error));
  }

  #shouldBreakStream({ set, create, delete: deletion, get, watch }: Operation): boolean {
    const { breakStreamOnPath } = this.#member;
    if (breakStreamOnPath === undefined) return false;
    return (
      breakStreamOnPath === '*' ||
      (set ?? create ?? deletion ?? get ?? watch)?.path === breakStreamOnPath
    );
  }

  close(): void {
    this.#isClosed = true;
    this.#member.streams.delete(this);
  }

  /** Delivers a part of a message that has been arriving for `ageMs`, even if the member hangs. */
  deliverPart(ageMs: number): void {
    this.#handler.onTransfer(ageMs);
  }

  /** Reports the progress of the client's upload, even if the member hangs. */
  reportUpload(receivingMs: number): void {
    this.#handler.onFrame({ items: [{ receivingMs }] } as unknown as wire.StreamResponse);
  }

  deliver(items: readonly Item[]): void {
    if (this.#isClosed || items.length === 0) return;
    if (this.#member.isHung) {
      this.#member.resumeCallbacks.push(() => this.deliver(items));
      return;
    }
    this.#handler.onFrame({ items } as unknown as wire.StreamResponse);
  }

  publish(path: string, isNew: boolean): void {
    const { cluster } = this.#member;
    for (const [id, parent] of this.#watches) {
      if (path.slice(0, path.lastIndexOf('/')) !== parent) continue;
      const type = isNew ? EventType.CREATED : EventType.CHANGED;
      const event = { type, node: cluster.nodeMessage(path), cause: 'client' };
      const events = { revision: cluster.revision, events: [event] };
      this.deliver([{ watch: { id, response: { events } } }]);
    }
  }

  #handleOperation(operation: Operation): Item[] {
    const { id, open, attach, watch, get } = operation;
    if (this.#member.isShuttingDown)
      return [{ response: { id, error: errorDetail('UNAVAILABLE') } }];
    if (open !== undefined) return [this.#handleOpen(id, open)];
    if (attach !== undefined) return [this.#handleAttach(id, attach)];
    if (watch !== undefined) return this.#watch(id, watch);
    if (operation.unwatch !== undefined) {
      this.#watches.delete(operation.unwatch);
      return [];
    }
    if (get !== undefined) return [{ response: { id, get: this.#get(get.path) } }];
    if (operation.services !== undefined) return [{ response: { id, services: {} } }];
    return [{ response: { id, ...this.#write(operation) } }];
  }

  #handleOpen(id: number, request: wire.OpenSessionRequest): Item {
    const secret = Buffer.from(request.secret).toString('hex');
    const { sessions } = this.#member.cluster;
    const { sessionErrorCode } = this.#member;
    if (sessionErrorCode !== undefined)
      return { response: { id, error: errorDetail(sessionErrorCode) } };
    const existingSession = sessions.get(secret);
    const session = existingSession ?? {
      id: ++this.#member.cluster.revision,
      graceMs: request.graceMs,
      epoch: 0,
      results: new Map(),
    };
    sessions.set(secret, session);
    const { register } = request;
    const { cluster } = this.#member;
    const isInUse = cluster.catalog.has(`/services/${register?.service}/${register?.id}`);
    if (register === undefined || existingSession !== undefined || isInUse)
      return this.#bind(id, session);
    const outcome = applyToCatalog(cluster, session.id, { id, seq: 1, register });
    if (outcome.register !== undefined) session.results.set(1, outcome);
    return this.#bind(id, session, outcome.register);
  }

  #handleAttach(id: number, attach: wire.AttachRequest): Item {
    const { sessionErrorCode } = this.#member;
    if (sessionErrorCode !== undefined)
      return { response: { id, error: errorDetail(sessionErrorCode) } };
    const session = this.#member.cluster.sessions.get(Buffer.from(attach.secret).toString('hex'));
    if (session?.id !== attach.session)
      return { response: { id, error: errorDetail('SESSION_EXPIRED') } };
    return this.#bind(id, session);
  }

  #bind(id: number, session: StoredSession, register?: wire.RegisterResponse): Item {
    this.#session = session;
    this.#epoch = ++session.epoch;
    const open = {
      session: session.id,
      timeoutMs: 10_000,
      graceMs: session.graceMs,
      epoch: this.#epoch,
      lastSeq: session.results.size,
      register,
    };
    return { response: { id, open } };
  }

  #watch(id: number, { path, afterRevision }: wire.WatchRequest): Item[] {
    const { cluster, watchErrorCode } = this.#member;
    if (watchErrorCode !== undefined)
      return [{ response: { id, error: errorDetail(watchErrorCode) } }];
    this.#watches.set(id, path);
    const started = { response: { id, done: cluster.revision } };
    if (afterRevision === cluster.revision) return [started];
    const childPaths = [...cluster.nodes.keys()].filter((childPath) =>
      childPath.startsWith(`${path}/`),
    );
    const nodes = childPaths.map((childPath) => ({ node: cluster.nodeMessage(childPath) }));
    const marked = afterRevision !== undefined;
    const snapshot = { nodes, revision: cluster.revision, complete: true, resync: marked };
    return [started, { watch: { id, response: { snapshot } } }];
  }

  #get(path: string): Partial<wire.GetResponse> {
    const { cluster } = this.#member;
    const node = cluster.nodes.has(path) ? { node: cluster.nodeMessage(path) } : {};
    return { ...node, revision: cluster.revision };
  }

  #write(operation: Operation): Outcome {
    if (operation.seq === 0)
      return this.#shouldRejectWrite(0)
        ? { error: errorDetail('OVERLOADED') }
        : this.#apply(operation);
    const session = this.#session;
    if (session === undefined) return { error: errorDetail('NO_SESSION') };
    if (![...this.#member.cluster.sessions.values()].includes(session))
      return { error: errorDetail('SESSION_EXPIRED') };
    if (this.#epoch !== session.epoch) return { error: errorDetail('MOVED') };
    if (this.#shouldRejectWrite(operation.seq)) return { error: errorDetail('OVERLOADED') };
    const firstResult = session.results.get(operation.seq);
    if (firstResult !== undefined) return firstResult;
    if (operation.seq !== session.results.size + 1) return { error: errorDetail('SEQ_GAP') };
    const outcome = this.#apply(operation);
    session.results.set(operation.seq, outcome);
    return outcome;
  }

  #shouldRejectWrite(seq: number): boolean {
    if (this.#blockedAtSeq !== undefined && seq > this.#blockedAtSeq) return true;
    this.#blockedAtSeq = undefined;
    if (this.#member.writesToReject === 0) return false;
    this.#member.writesToReject--;
    if (seq > 0) this.#blockedAtSeq = seq;
    return true;
  }

  #apply(operation: Operation): Outcome {
    const { set, create, delete: deletion, close, skip } = operation;
    const { cluster } = this.#member;
    if (skip === true || close !== undefined) return { done: cluster.revision };
    const change = set ?? create;
    if (change === undefined && deletion === undefined)
      return applyToCatalog(cluster, this.#session?.id ?? 0, operation);
    if (change === undefined) return { done: cluster.revision };
    const { path, data } = change;
    const revision = cluster.change(path, Buffer.from(data).toString());
    const stat = cluster.stat(path);
    return set === undefined
      ? { create: { path, stat, revision } }
      : { set: { stat, revision, drainWaitMs: 0 } };
  }
}
