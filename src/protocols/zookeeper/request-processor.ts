/**
 * Processes the requests of an accepted ZooKeeper client. Requests go to the service in batches and
 * are answered in order, with watch events interleaved at the right positions. A client with too
 * many pending requests is not read until some complete (backpressure).
 */

import { assert } from '../../lib/assert.js';
import { Fifo } from '../../lib/collections/queue.js';
import { asRevision, NO_SESSION, type Revision } from '../../model/ids.js';
import {
  SLOW_REQUEST_MS,
  ZOOKEEPER_REQUESTS_BYTES_MAX,
  ZOOKEEPER_REQUESTS_MAX,
} from '../../model/limits.js';
import type { Answer, Query } from '../../server/query.js';
import type {
  Attachment,
  Delivery,
  ReadRequest,
  Request,
  WriteRequest,
} from '../../server/service.js';
import type { Counts, ZooKeeperContext } from './context.js';
import type { AcceptedClient } from './handshake.js';
import { type Identity, REFUSED } from './identity.js';
import {
  AUTH_FAILED,
  codeOf,
  NO_AUTH,
  NO_NODE,
  NO_WATCHER,
  NOT_READ_ONLY,
  nameOf,
  OK,
  RECONFIG_DISABLED,
  UNIMPLEMENTED,
} from './jute/codes.js';
import type { RequestType, SetWatchesRequest, ZooKeeperRequest } from './jute/messages.js';
import { PING_XID } from './jute/opcodes.js';
import { decodeRequest } from './jute/requests.js';
import { askNothing, type Frame, isChange, read, translate } from './requests.js';
import { type Answered, agree, answer, type Reply, refuse } from './responses.js';
import {
  type Asked,
  KINDS_CALLED,
  kindSetBy,
  PERSISTENT,
  RECURSIVE,
  Resuming,
  Watches,
} from './watches/watches.js';

/** A request that is waiting for its response. */
interface Open {
  readonly id: number;
  readonly xid: number;
  /** The decoded request, or undefined if it could not be decoded. */
  readonly request: ZooKeeperRequest | undefined;
  readonly bytes: number;
  readonly startedMs: number;
  /**
   * The error code of a request that is already rejected and only waits for its turn to respond, or
   * OK.
   */
  readonly code: number;
  readonly watch: Asked | undefined;
}

/** Requests that must complete before any later request is read. */
const ALONE: ReadonlySet<RequestType> = new Set(['addWatch', 'setWatches', 'closeSession']);

/** Error codes after which ZooKeeper closes the connection. */
const HANGS_UP: ReadonlySet<number> = new Set([AUTH_FAILED, UNIMPLEMENTED]);

const methods = new Map<string, string>();

/** Returns the method name for metrics, such as "ZooKeeper/getData". The strings are cached. */
function methodOf(request: ZooKeeperRequest | undefined): string {
  const type = request?.type ?? 'unknown';
  const known = methods.get(type);
  if (known !== undefined) return known;
  const method = `ZooKeeper/${type}`;
  methods.set(type, method);
  return method;
}

export class Conversation {
  /**
   * Whether the connection must close, because the client closed its session or cannot be given a
   * response.
   */
  isOver = false;
  /**
   * Called when the client may continue for a reason other than a response, such as the end of a
   * backoff.
   */
  mayGoOnNow: () => void = () => {};
  readonly state: ClientState;
  readonly #context: ZooKeeperContext;
  readonly #attachment: Attachment;
  readonly #client: AcceptedClient;
  readonly #counts: Counts;
  readonly #open = new Fifo<Open>();
  #openBytes = 0;
  #lastId = 0;
  #seq: number;
  #batch: Request[] = [];
  #isAlone = false;
  #isDoubted = false;
  #zxid: Revision;
  #pings = 0;
  #pongs = 0;
  #counted = 0;

  constructor(
    context: ZooKeeperContext,
    attachment: Attachment,
    client: AcceptedClient,
    counts: Counts,
  ) {
    this.#counts = counts;
    this.#context = context;
    this.#attachment = attachment;
    this.#client = client;
    this.state = new ClientState(context, client.identity);
    this.#seq = client.lastSeq;
    this.#zxid = client.lastZxidSeen;
  }

  /** The last sequence number assigned to a write of this session. */
  get lastSeq(): number {
    return this.#seq;
  }

  get openCount(): number {
    return this.#open.length;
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

  get mayGoOn(): boolean {
    if (this.isOver || this.#isAlone || this.#isDoubted) return false;
    return (
      this.#open.length < ZOOKEEPER_REQUESTS_MAX && this.#openBytes < ZOOKEEPER_REQUESTS_BYTES_MAX
    );
  }

  /** Decodes a request and queues it for the next `submit`. */
  take(frame: Uint8Array, startedMs: number): void {
    const asked = decodeRequest(frame);
    if (asked === undefined) {
      this.isOver = true;
      return;
    }
    const request = 'request' in asked ? asked.request : undefined;
    if (request?.type === 'ping' && !this.#client.isReadOnly) {
      this.#batch.push({ type: 'touch', number: ++this.#pings });
      return;
    }
    const id = ++this.#lastId;
    const place = { id, seq: this.#seq + 1, floor: this.#client.lastZxidSeen };
    const wanted = 'request' in asked ? this.#translate(asked.request, place) : asked.code;
    const isRefused = typeof wanted === 'number';
    const watch = isRefused ? undefined : this.state.beginWatch(request!, this.#batch);
    this.#send(isRefused ? askNothing(place) : wanted);
    const bytes = frame.length;
    const code = isRefused ? wanted : OK;
    this.#open.push({ id, xid: asked.xid, request, bytes, startedMs, code, watch });
    this.#openBytes += bytes;
    this.#isAlone = request !== undefined && ALONE.has(request.type);
  }

  /** Discards all pending requests. */
  end(): void {
    this.#open.clear();
    this.#countOpen();
  }

  /**
   * Submits the queued requests. They are never retried, so their results are acknowledged at once
   * and need not be retained.
   */
  submit(): void {
    this.state.watches.endLoose(this.#batch);
    if (this.#batch.length === 0) return;
    this.#countOpen();
    const batch = this.#batch;
    this.#batch = [];
    this.#attachment.acknowledge(this.#seq);
    this.#attachment.submit(batch);
  }

  hear(delivery: Delivery, nowMs: number): void {
    switch (delivery.type) {
      case 'events':
        return this.state.watches.heard(delivery.watch, delivery.batch);
      case 'touched':
        return this.#pong(delivery.number);
      case 'dismissed':
        this.isOver = true;
        return;
      case 'outcome':
      case 'answer':
      case 'failure':
        return delivery.id < 0 ? this.#watchBegun(delivery) : this.#answered(delivery, nowMs);
      default:
    }
  }

  /**
   * Writes the watch events that are due. Called at the end of a batch of deliveries and before
   * each response.
   */
  tellEvents(): void {
    const { writer } = this.#context;
    for (const event of this.state.watches.takeNotices()) writer.event(event);
  }

  #countOpen(): void {
    const now = this.#open.length;
    if (now !== this.#counted) this.#context.metrics.inFlight(now - this.#counted);
    this.#counted = now;
  }

  #send(request: WriteRequest | ReadRequest): void {
    if (request.type === 'write') this.#seq++;
    this.#batch.push(request);
  }

  #translate(request: ZooKeeperRequest, place: Frame): WriteRequest | ReadRequest | number {
    switch (request.type) {
      case 'auth':
        return this.#authenticate(request) ?? askNothing(place);
      case 'setWatches':
        return read(this.state.resume(this.#known(request), this.#batch), place);
      case 'reconfig':
        return RECONFIG_DISABLED;
      case 'sasl':
        return AUTH_FAILED;
      default:
    }
    if (!this.#client.isReadOnly) return translate(request, place);
    if (request.type === 'closeSession') return askNothing(place);
    return isChange(request) ? NOT_READ_ONLY : translate(request, place);
  }

  /**
   * Caps the client's last seen zxid at the newest one it was sent here. Anything higher is from
   * another cluster.
   */
  #known(request: SetWatchesRequest): SetWatchesRequest {
    return { ...request, relativeZxid: Math.min(request.relativeZxid, this.#zxid) };
  }

  /**
   * Handles an auth request. Earlier requests are submitted first, so that they run under the
   * client's previous identities.
   */
  #authenticate(request: Extract<ZooKeeperRequest, { readonly type: 'auth' }>): number | undefined {
    const { identity } = this.state;
    const proven = identity.prove(request);
    if (proven === REFUSED) return AUTH_FAILED;
    this.submit();
    this.#attachment.identify(identity.names);
    if (proven !== undefined) this.#doubt(proven);
    return undefined;
  }

  /**
   * Pauses a client that is trying different passwords, because its next request would reveal
   * whether it guessed right.
   */
  #doubt(proven: string): void {
    const { passwords, ports } = this.#context;
    const waitMs = passwords.shown(proven, this.state.identity.address, ports.nowMs());
    if (waitMs === 0) return;
    this.#isDoubted = true;
    ports.after(waitMs, () => {
      this.#isDoubted = false;
      this.mayGoOnNow();
    });
  }

  #pong(number: number): void {
    const { writer } = this.#context;
    for (; this.#pongs < number; this.#pongs++) {
      writer.reply(PING_XID, this.#zxid);
      writer.end();
    }
  }

  #watchBegun(delivery: Answered): void {
    if (delivery.type !== 'failure') return;
    const isRefused = delivery.code === 'DENIED' || delivery.code === 'INVALID_ARGUMENT';
    if (isRefused) this.state.watches.refused(-delivery.id);
    else this.isOver = true;
  }

  #answered(delivery: Answered, nowMs: number): void {
    const open = this.#open.shift();
    assert(open?.id === delivery.id, 'responses must arrive in request order');
    this.tellEvents();
    if (delivery.type !== 'failure') this.#zxid = delivery.revision;
    const { request, bytes, startedMs } = open;
    if (request?.type === 'setWatches' && this.#resumesOn(open, delivery)) return;
    this.#openBytes -= bytes;
    if (this.#open.length === 0) this.#isAlone = false;
    const code = this.#reply(open, delivery);
    this.isOver ||= code === undefined || HANGS_UP.has(code) || request?.type === 'closeSession';
    if (code === undefined) return;
    const tookMs = nowMs - startedMs;
    this.#context.counts.answered(tookMs);
    this.#counts.answered(tookMs);
    this.#counts.last = { type: request?.type, xid: open.xid, atMs: nowMs, tookMs };
    const { metrics } = this.#context;
    const answered = { method: methodOf(request), code: nameOf(code) };
    metrics.request(answered.method, answered.code, tookMs / 1000);
    if (tookMs < SLOW_REQUEST_MS) return;
    metrics.slow({ ...answered, ms: tookMs, request, from: this.#client.identity.address });
  }

  /**
   * Continues a setWatches request, which is processed in chunks. Returns true if another chunk was
   * queued.
   */
  #resumesOn(open: Open, delivery: Answered): boolean {
    const next = this.state.resumed(delivery, this.#batch);
    if (next === undefined) return false;
    const id = ++this.#lastId;
    this.#open.push({ ...open, id });
    this.#batch.push(read(next, { id, floor: this.#zxid }));
    return true;
  }

  #shown(request: ZooKeeperRequest, delivery: Answered): Answered {
    if (delivery.type !== 'answer') return delivery;
    const { enabled } = this.#context;
    const show = (path: string, found: Answer) => enabled.shown(path, found, this.#client.session);
    const { answer: found } = delivery;
    if (request.type === 'exists' || request.type === 'getData')
      return { ...delivery, answer: show(request.path, found) };
    if (request.type !== 'multiRead' || found.type !== 'several') return delivery;
    const answers = found.answers.map((one, i) => show(request.operations[i]!.path, one));
    return { ...delivery, answer: { ...found, answers } };
  }

  #reply(open: Open, delivery: Answered): number | undefined {
    const { xid, request, watch } = open;
    const reply = { writer: this.#context.writer, xid, zxid: this.#zxid };
    if (delivery.type === 'failure') return refuse(reply, codeOf(delivery.code));
    if (open.code !== OK || request === undefined) return refuse(reply, open.code);
    const shown = this.#shown(request, delivery);
    const code = this.state.answer(reply, request, watch) ?? answer(reply, request, shown);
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
  readonly watches = new Watches();
  readonly #context: ZooKeeperContext;
  #resuming: Resuming | undefined;

  constructor(context: ZooKeeperContext, identity: Identity) {
    this.#context = context;
    this.identity = identity;
  }

  /** Starts the watch that a request would set, if any. */
  beginWatch(request: ZooKeeperRequest, requests: Request[]): Asked | undefined {
    const kind = kindSetBy(request);
    if (kind === 0 || !('path' in request) || request.path === undefined) return undefined;
    return this.watches.ask(request.path, kind, requests);
  }

  /** Sets or discards a pending watch, depending on its request's result code. */
  settleWatch(asked: Asked, { type }: ZooKeeperRequest, code: number, revision: Revision): void {
    const isSet = code === OK || (code === NO_NODE && type === 'exists');
    this.watches.answered(asked, isSet && !asked.isRefused, revision);
  }

  /**
   * Restores the watches of a reconnecting client. Persistent watches replay missed events if the
   * event history reaches back far enough. Returns the query for the first chunk of one-shot
   * watches.
   */
  resume(request: SetWatchesRequest, requests: Request[]): Query {
    const { persistent, recursive, relativeZxid } = request;
    const isKnown = relativeZxid >= this.#context.service.status().compactRevision;
    const start = isKnown ? asRevision(relativeZxid) : 'now';
    for (const path of persistent) this.watches.resume(path, PERSISTENT, start, requests);
    for (const path of recursive) this.watches.resume(path, RECURSIVE, start, requests);
    this.#resuming = new Resuming(request, this.watches, start);
    return this.#resuming.next(requests);
  }

  /**
   * Writes the events for changes to the paths in one chunk, and returns the query for the next
   * chunk, if any.
   */
  resumed(delivery: Answered, requests: Request[]): Query | undefined {
    const resuming = this.#resuming!;
    if (delivery.type !== 'answer' || delivery.answer.type !== 'several') return undefined;
    const { answers } = delivery.answer;
    const events = resuming.judge(answers, delivery.revision, (path, found) => {
      return this.#context.enabled.shown(path, found, NO_SESSION);
    });
    for (const event of events) this.#context.writer.event(event);
    if (!resuming.isDone) return resuming.next(requests);
    this.#resuming = undefined;
    return undefined;
  }

  /**
   * Responds to a request about the adapter's own state, and returns the result code. Returns
   * undefined for any other request.
   */
  answer(reply: Reply, request: ZooKeeperRequest, watch: Asked | undefined): number | undefined {
    switch (request.type) {
      case 'whoAmI':
        return this.#tellIdentity(reply);
      case 'checkWatches':
      case 'removeWatches': {
        const kinds = this.watches.kindsAt(request.path) & KINDS_CALLED[request.watcher];
        if (kinds === 0) return refuse(reply, NO_WATCHER);
        if (request.type === 'removeWatches') this.watches.remove(request.path, kinds);
        return agree(reply);
      }
      case 'addWatch':
        return watch?.isRefused ? refuse(reply, NO_AUTH) : undefined;
      default:
        return undefined;
    }
  }

  #tellIdentity({ writer, xid, zxid }: Reply): number {
    const shown = this.identity.shown();
    writer.reply(xid, zxid);
    writer.int(shown.length);
    for (const { scheme, user } of shown) {
      writer.text(scheme);
      writer.text(user);
    }
    writer.end();
    return OK;
  }
}
