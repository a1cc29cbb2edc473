/**
 * Processes the requests of an accepted ZooKeeper client. Requests go to the service in batches and
 * are answered in order, with watch events interleaved at the right positions. A client with too
 * many pending requests is not read until some complete (backpressure).
 */

import { isServicePath } from '../../common/codec/instance.js';
import { assert } from '../../common/lib/assert.js';
import { Fifo } from '../../common/lib/collections/queue.js';
import { asRevision, type Revision } from '../../common/model/id-types.js';
import { SLOW_REQUEST_MS } from '../../common/model/limits.js';
import { isOmittedFor } from '../../common/model/omission.js';
import { lastPathSegment, ROOT } from '../../common/model/path.js';
import type {
  Attachment,
  Delivery,
  ReadRequest,
  Request,
  WriteRequest,
} from '../../server/member/member-api.js';
import type { Query } from '../../server/member/read-query-types.js';
import type { TrafficStats, ZooKeeperContext } from './adapter-context.js';
import type { AcceptedClient } from './handshake.js';
import { type Identity, REFUSED } from './identity.js';
import {
  AUTH_FAILED,
  getCodeName,
  NO_AUTH,
  NO_NODE,
  NO_WATCHER,
  NOT_READ_ONLY,
  OK,
  RECONFIG_DISABLED,
  toZooKeeperCode,
  UNIMPLEMENTED,
} from './jute/error-codes.js';
import type { RequestType, SetWatchesRequest, ZooKeeperRequest } from './jute/messages.js';
import { PING_XID } from './jute/opcodes.js';
import { decodeRequest } from './jute/request-decoder.js';
import { ZOOKEEPER_REQUESTS_BYTES_MAX, ZOOKEEPER_REQUESTS_MAX } from './limits.js';
import { OmittedReads } from './omitted-reads.js';
import {
  createNoOpRead,
  createRead,
  isWrite,
  type RequestPosition,
  translateRequest,
} from './request-translator.js';
import {
  type ReplyContext,
  type RequestResult,
  writeEmptyResponse,
  writeError,
  writeResponse,
} from './response-encoder.js';
import {
  getWatchKind,
  KINDS_BY_WATCHER_TYPE,
  PERSISTENT,
  type PendingWatch,
  RECURSIVE,
  Watches,
  WatchRestorer,
} from './watches/watches.js';

/** A request that is waiting for its response. */
interface PendingRequest {
  readonly id: number;
  readonly xid: number;
  /** The decoded request, or undefined if it could not be decoded. */
  readonly request: ZooKeeperRequest | undefined;
  readonly bytes: number;
  readonly startedMs: number;
  /**
   * OK, or the ZooKeeper error code if the request was rejected on arrival. A rejected request
   * stays queued so that responses keep their order.
   */
  readonly code: number;
  readonly watch: PendingWatch | undefined;
}

/** Requests that must complete before any later request is read. */
const EXCLUSIVE_REQUESTS: ReadonlySet<RequestType> = new Set([
  'addWatch',
  'setWatches',
  'closeSession',
]);

/** Error codes after which ZooKeeper closes the connection. */
const DISCONNECT_CODES: ReadonlySet<number> = new Set([AUTH_FAILED, UNIMPLEMENTED]);

const methodNames = new Map<string, string>();

/** Returns the method name for metrics, such as "ZooKeeper/getData". The strings are cached. */
function getMethodName(request: ZooKeeperRequest | undefined): string {
  const type = request?.type ?? 'unknown';
  return methodNames.getOrInsertComputed(type, () => `ZooKeeper/${type}`);
}

export class RequestProcessor {
  /**
   * Whether the connection must close, because the client closed its session or cannot be given a
   * response.
   */
  shouldClose = false;
  /**
   * Called when the client may continue for a reason other than a response, such as the end of a
   * backoff.
   */
  onUnblocked: () => void = () => {};
  /** Called when watch events are due for a reason other than a delivery. */
  onEventsDue: () => void = () => {};
  readonly state: ClientState;
  readonly #context: ZooKeeperContext;
  readonly #attachment: Attachment;
  readonly #client: AcceptedClient;
  readonly #counts: TrafficStats;
  readonly #pending = new Fifo<PendingRequest>();
  #pendingBytes = 0;
  #lastId = 0;
  #seq: number;
  #batch: Request[] = [];
  #isExclusivePending = false;
  #isThrottled = false;
  #zxid: Revision;
  #pings = 0;
  #pongs = 0;
  #reportedInFlight = 0;

  constructor(
    context: ZooKeeperContext,
    attachment: Attachment,
    client: AcceptedClient,
    counts: TrafficStats,
  ) {
    this.#counts = counts;
    this.#context = context;
    this.#attachment = attachment;
    this.#client = client;
    this.state = new ClientState(context, client, () => this.onEventsDue());
    this.#seq = client.lastSeq;
    this.#zxid = client.lastZxidSeen;
  }

  /** The last sequence number assigned to a write of this session. */
  get lastSeq(): number {
    return this.#seq;
  }

  get pendingCount(): number {
    return this.#pending.length;
  }

  /** The newest revision that the client has been sent. */
  get zxid(): Revision {
    return this.#zxid;
  }

  get isReadOnly(): boolean {
    return this.#client.isReadOnly;
  }

  /** Whether requests are waiting for `submit`, such as the next chunk of a setWatches. */
  get hasUnsent(): boolean {
    return this.#batch.length > 0;
  }

  get canAcceptRequests(): boolean {
    if (this.shouldClose || this.#isExclusivePending || this.#isThrottled) return false;
    return (
      this.#pending.length < ZOOKEEPER_REQUESTS_MAX &&
      this.#pendingBytes < ZOOKEEPER_REQUESTS_BYTES_MAX
    );
  }

  /** Decodes a request and queues it for the next `submit`. */
  handleFrame(frame: Uint8Array, startedMs: number): void {
    const packet = decodeRequest(frame);
    if (packet === undefined) {
      this.shouldClose = true;
      return;
    }
    const request = 'request' in packet ? packet.request : undefined;
    if (request?.type === 'ping' && !this.#client.isReadOnly) {
      this.#batch.push({ type: 'touch', number: ++this.#pings });
      return;
    }
    const id = ++this.#lastId;
    const position = { id, seq: this.#seq + 1, floor: this.#client.lastZxidSeen };
    const translatedRequest =
      'request' in packet ? this.#translate(packet.request, position) : packet.code;
    const isRefused = typeof translatedRequest === 'number';
    const watch = isRefused ? undefined : this.state.beginWatch(request!, this.#batch);
    this.#enqueue(isRefused ? createNoOpRead(position) : translatedRequest);
    const bytes = frame.length;
    const code = isRefused ? translatedRequest : OK;
    this.#pending.push({ id, xid: packet.xid, request, bytes, startedMs, code, watch });
    this.#pendingBytes += bytes;
    this.#isExclusivePending = request !== undefined && EXCLUSIVE_REQUESTS.has(request.type);
  }

  /** Discards all pending requests. */
  end(): void {
    this.#pending.clear();
    this.state.watches.deletions.close();
    this.#reportInFlight();
  }

  /**
   * Submits the queued requests to the member. ZooKeeper requests are never retried, so their
   * results are acknowledged immediately and the session does not retain them for deduplication.
   */
  submit(): void {
    this.state.watches.stopUnusedFeeds(this.#batch);
    if (this.#batch.length === 0) return;
    this.#reportInFlight();
    const batch = this.#batch;
    this.#batch = [];
    this.#attachment.acknowledge(this.#seq);
    this.#attachment.submit(batch);
  }

  handleDelivery(delivery: Delivery, nowMs: number): void {
    switch (delivery.type) {
      case 'events':
        return this.state.watches.onEvents(delivery.watch, delivery.batch);
      case 'touched':
        return this.#pong(delivery.number);
      case 'evicted':
        this.shouldClose = true;
        return;
      case 'outcome':
      case 'queryResult':
      case 'failure':
        return delivery.id < 0 ? this.#onWatchStarted(delivery) : this.#onResponse(delivery, nowMs);
      default:
    }
  }

  /**
   * Writes the watch events that are due. Called at the end of a batch of deliveries and before
   * each response.
   */
  writeWatchEvents(): void {
    const { writer } = this.#context;
    for (const event of this.state.watches.takeEvents()) writer.event(event);
  }

  #reportInFlight(): void {
    const pendingCount = this.#pending.length;
    if (pendingCount !== this.#reportedInFlight)
      this.#context.metrics.inFlight(pendingCount - this.#reportedInFlight);
    this.#reportedInFlight = pendingCount;
  }

  #enqueue(request: WriteRequest | ReadRequest): void {
    if (request.type === 'write') this.#seq++;
    this.#batch.push(request);
  }

  #translate(
    request: ZooKeeperRequest,
    position: RequestPosition,
  ): WriteRequest | ReadRequest | number {
    switch (request.type) {
      case 'auth':
        return this.#authenticate(request) ?? createNoOpRead(position);
      case 'setWatches':
        return createRead(
          this.state.restoreWatches(this.#clampRelativeZxid(request), this.#batch),
          position,
        );
      case 'reconfig':
        return RECONFIG_DISABLED;
      case 'sasl':
        return AUTH_FAILED;
      default:
    }
    if (!this.#client.isReadOnly) return translateRequest(request, position);
    if (request.type === 'closeSession') return createNoOpRead(position);
    return isWrite(request) ? NOT_READ_ONLY : translateRequest(request, position);
  }

  /**
   * Caps the client's last seen zxid at the newest one it was sent here. Anything higher is from
   * another cluster.
   */
  #clampRelativeZxid(request: SetWatchesRequest): SetWatchesRequest {
    return { ...request, relativeZxid: Math.min(request.relativeZxid, this.#zxid) };
  }

  /**
   * Handles an auth request. Earlier requests are submitted first, so that they run under the
   * client's previous identities.
   */
  #authenticate(request: Extract<ZooKeeperRequest, { readonly type: 'auth' }>): number | undefined {
    const { identity } = this.state;
    const newIdentity = identity.authenticate(request);
    if (newIdentity === REFUSED) return AUTH_FAILED;
    this.submit();
    this.#attachment.identify(identity.names);
    if (newIdentity !== undefined) this.#throttleIfGuessing(newIdentity);
    return undefined;
  }

  /**
   * Pauses a client that is trying different passwords, because its next request would reveal
   * whether it guessed right.
   */
  #throttleIfGuessing(newIdentity: string): void {
    const { passwords, deps } = this.#context;
    const waitMs = passwords.recordAttempt(newIdentity, this.state.identity.address, deps.nowMs());
    if (waitMs === 0) return;
    this.#isThrottled = true;
    deps.after(waitMs, () => {
      this.#isThrottled = false;
      this.onUnblocked();
    });
  }

  #pong(confirmedPingCount: number): void {
    const { writer } = this.#context;
    for (; this.#pongs < confirmedPingCount; this.#pongs++) {
      writer.reply(PING_XID, this.#zxid);
      writer.end();
    }
  }

  #onWatchStarted(delivery: RequestResult): void {
    if (delivery.type !== 'failure') return;
    const isRefused = delivery.code === 'DENIED' || delivery.code === 'INVALID_ARGUMENT';
    if (isRefused) this.state.watches.onFeedRejected(-delivery.id);
    else this.shouldClose = true;
  }

  #onResponse(delivery: RequestResult, nowMs: number): void {
    const pendingRequest = this.#pending.shift();
    assert(pendingRequest?.id === delivery.id, 'responses must arrive in request order');
    const { request, bytes, startedMs } = pendingRequest;
    const { deletions } = this.state.watches;
    if (request !== undefined && 'path' in request && request.path !== undefined)
      deletions.beforeResponse(request.path);
    this.writeWatchEvents();
    if (delivery.type !== 'failure') this.#zxid = delivery.revision;
    if (request?.type === 'setWatches' && this.#continueSetWatches(pendingRequest, delivery))
      return;
    this.#pendingBytes -= bytes;
    if (this.#pending.length === 0) this.#isExclusivePending = false;
    const code = this.#reply(pendingRequest, delivery);
    if (code === OK && request?.type === 'getData') deletions.afterRead(request.path);
    this.shouldClose ||=
      code === undefined || DISCONNECT_CODES.has(code) || request?.type === 'closeSession';
    if (code === undefined) return;
    const latencyMs = nowMs - startedMs;
    this.#context.counts.recordResponse(latencyMs);
    this.#counts.recordResponse(latencyMs);
    this.#counts.last = { type: request?.type, xid: pendingRequest.xid, atMs: nowMs, latencyMs };
    const { metrics } = this.#context;
    const labels = { method: getMethodName(request), code: getCodeName(code) };
    metrics.request(labels.method, labels.code, latencyMs / 1000);
    if (latencyMs < SLOW_REQUEST_MS) return;
    metrics.slow({ ...labels, ms: latencyMs, request, from: this.#client.identity.address });
  }

  /**
   * Continues a setWatches request, which is processed in chunks. Returns true if another chunk was
   * queued.
   */
  #continueSetWatches(pendingRequest: PendingRequest, delivery: RequestResult): boolean {
    const nextQuery = this.state.continueRestore(delivery, this.#batch);
    if (nextQuery === undefined) return false;
    const id = ++this.#lastId;
    this.#pending.push({ ...pendingRequest, id });
    this.#batch.push(createRead(nextQuery, { id, floor: this.#zxid }));
    return true;
  }

  #applyOmissions(request: ZooKeeperRequest, delivery: RequestResult): RequestResult {
    if (delivery.type !== 'queryResult') return delivery;
    const result = this.state.reads.apply(request, delivery.result, this.state.watches);
    return result === delivery.result ? delivery : { ...delivery, result };
  }

  #reply(pendingRequest: PendingRequest, delivery: RequestResult): number | undefined {
    const { xid, request, watch } = pendingRequest;
    const reply = { writer: this.#context.writer, xid, zxid: this.#zxid };
    if (delivery.type === 'failure') return writeError(reply, toZooKeeperCode(delivery.code));
    if (pendingRequest.code !== OK || request === undefined)
      return writeError(reply, pendingRequest.code);
    const code =
      this.state.respondLocally(reply, request, watch) ??
      writeResponse(reply, request, this.#applyOmissions(request, delivery));
    if (code !== OK) this.state.reads.onRejected(request, code);
    else if (request.type === 'getChildren' && !request.watch) this.state.recordPoll(request.path);
    if (watch !== undefined && code !== undefined)
      this.state.settleWatch(watch, request, code, this.#zxid);
    return code;
  }
}

/**
 * The adapter's own state for a client: its identities and watches. Requests about these are
 * answered locally, in order with the other requests.
 */
class ClientState {
  readonly identity: Identity;
  readonly watches: Watches;
  readonly reads: OmittedReads;
  readonly #context: ZooKeeperContext;
  #restorer: WatchRestorer | undefined;

  constructor(
    context: ZooKeeperContext,
    { identity, session }: AcceptedClient,
    onEventsDue: () => void,
  ) {
    this.#context = context;
    this.identity = identity;
    const { omissions, access } = context.service;
    const isOmitted = (path: string) => isOmittedFor(omissions.get(ROOT, path), session);
    const canRead = (path: string) =>
      access.allows(identity.names, 'read', path) && access.isVisibleByAcl(identity.names, path);
    this.reads = new OmittedReads(isOmitted);
    const isHidden = (path: string) => this.reads.isHiddenFromWatches(path);
    this.watches = new Watches(
      { session, isOmitted: isHidden, canRead },
      context.deps,
      onEventsDue,
    );
  }

  /** Makes draining servers wait for a client that lists them without a watch, as Spring does. */
  recordPoll(path: string): void {
    if (!isServicePath(path)) return;
    this.#context.service.drainWaits.record({
      root: ROOT,
      service: lastPathSegment(path),
      identities: this.identity.names,
      freshness: { type: 'poll', protocol: 'ZooKeeper', connection: this },
    });
  }

  /** Starts the watch that a request would set, if any. */
  beginWatch(request: ZooKeeperRequest, requests: Request[]): PendingWatch | undefined {
    const kind = getWatchKind(request);
    if (kind === 0 || !('path' in request) || request.path === undefined) return undefined;
    return this.watches.addPending(request.path, kind, requests);
  }

  /** Sets or discards a pending watch, depending on its request's result code. */
  settleWatch(
    pendingWatch: PendingWatch,
    { type }: ZooKeeperRequest,
    code: number,
    revision: Revision,
  ): void {
    const isSet = code === OK || (code === NO_NODE && type === 'exists');
    this.watches.settlePending(pendingWatch, isSet && !pendingWatch.isDenied, revision);
  }

  /**
   * Restores the watches of a reconnecting client. Persistent watches replay missed events if the
   * event history reaches back far enough. Returns the query for the first chunk of one-shot
   * watches.
   */
  restoreWatches(request: SetWatchesRequest, requests: Request[]): Query {
    const { persistent, recursive, relativeZxid } = request;
    const isInHistory = relativeZxid >= this.#context.service.status().compactRevision;
    const start = isInHistory ? asRevision(relativeZxid) : 'now';
    this.watches.replayRevision = Number.POSITIVE_INFINITY;
    for (const path of persistent) this.watches.resume(path, PERSISTENT, start, requests);
    for (const path of recursive) this.watches.resume(path, RECURSIVE, start, requests);
    this.#restorer = new WatchRestorer(request, this.watches);
    return this.#restorer.next(requests);
  }

  /**
   * Continues restoring a reconnecting client's watches: writes the events that it missed for one
   * chunk of paths, and returns the query for the next chunk, if any.
   */
  continueRestore(delivery: RequestResult, requests: Request[]): Query | undefined {
    const restorer = this.#restorer!;
    if (delivery.type !== 'failure') this.watches.replayRevision = delivery.revision;
    if (delivery.type !== 'queryResult' || delivery.result.type !== 'batch') return undefined;
    const { results } = delivery.result;
    const events = restorer.evaluateChunk(results, delivery.revision);
    for (const event of events) this.#context.writer.event(event);
    if (!restorer.isDone) return restorer.next(requests);
    this.#restorer = undefined;
    return undefined;
  }

  /**
   * Responds to a request about the client's identities or watches, which the adapter handles
   * itself, and returns the result code. Returns undefined for any other request.
   */
  respondLocally(
    reply: ReplyContext,
    request: ZooKeeperRequest,
    watch: PendingWatch | undefined,
  ): number | undefined {
    switch (request.type) {
      case 'whoAmI':
        return this.#writeWhoAmI(reply);
      case 'checkWatches':
      case 'removeWatches': {
        const kinds = this.watches.kindsAt(request.path) & KINDS_BY_WATCHER_TYPE[request.watcher];
        if (kinds === 0) return writeError(reply, NO_WATCHER);
        if (request.type === 'removeWatches') this.watches.remove(request.path, kinds);
        return writeEmptyResponse(reply);
      }
      case 'addWatch':
        return watch?.isDenied ? writeError(reply, NO_AUTH) : undefined;
      default:
        return undefined;
    }
  }

  #writeWhoAmI({ writer, xid, zxid }: ReplyContext): number {
    const identities = this.identity.toWhoAmI();
    writer.reply(xid, zxid);
    writer.int(identities.length);
    for (const { scheme, user } of identities) {
      writer.text(scheme);
      writer.text(user);
    }
    writer.end();
    return OK;
  }
}
