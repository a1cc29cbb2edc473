/**
 * One ZooKeeper client connection, which carries either a four-letter word or a session. Each chunk
 * read from the socket becomes one batch for the service, and all output of an event-loop iteration
 * is sent as one write. Any error that ZooKeeper's protocol cannot express closes the connection,
 * and the client reconnects.
 */

import { GUARANTEED, MemoryAccount } from '../../common/admission/client-memory.js';
import { quotaKey } from '../../common/admission/fair-share.js';
import { encodeBody } from '../../common/codec/command.js';
import type { Cancel } from '../../common/lib/environment.js';
import { LOCAL_MEMBER_IDENTITY } from '../../common/model/access.js';
import { NO_SESSION } from '../../common/model/id-types.js';
import { ATTACHMENT_UNSENT_BYTES_MAX } from '../../common/model/limits.js';
import type { OmissionBatch } from '../../common/model/omission.js';
import { ROOT } from '../../common/model/path.js';
import type { Attachment, Delivery, Sink } from '../../server/member/member-api.js';
import { type OpenConnection, TrafficStats, type ZooKeeperContext } from './adapter-context.js';
import { collectStats, FourLetterWriter } from './four-letter/collect-stats.js';
import {
  formatWordResponse,
  isPublicWord,
  notWhitelistedMessage,
  parseFourLetterWord,
} from './four-letter/commands.js';
import type { ConnectionStats, WatcherStats } from './four-letter/stats.js';
import { type AcceptedClient, Handshake } from './handshake.js';
import { Identity } from './identity.js';
import { FrameDecoder } from './jute/framing.js';
import { prepareNames } from './jute/reply-writer.js';
import { decodeConnect } from './jute/request-decoder.js';
import {
  QUEUED_OMISSIONS_MAX,
  UNAUTHORIZED_FRAME_BYTES_MAX,
  ZOOKEEPER_FRAME_BYTES_MAX,
} from './limits.js';
import { RequestProcessor } from './request-processor.js';

/** A client's socket, or a substitute for one. */
export interface ZooKeeperTransport {
  /** The client's IP address, without the port. */
  readonly address: string;
  /**
   * The client's authenticated identities other than its address, in ACL format, such as
   * "x509:CN=web".
   */
  readonly authenticatedIdentities: readonly string[];
  /** The client's IP address and port. */
  readonly peer: string;
  readonly localPort: number;
  /** True if the connection uses TLS. Two writes then never share a record. */
  readonly isEncrypted?: boolean;
  write(bytes: Uint8Array): void;
  /**
   * Returns the number of bytes written but not yet accepted by the kernel, or Infinity if the next
   * message, whose size `measureNext` returns, must wait. `drained` is called when that changes.
   */
  unsentBytes(measureNext?: () => number): number;
  /** Stops receiving data until `resume` is called. */
  pause(): void;
  resume(): void;
  /** Closes the connection after the written data has been sent. */
  end(): void;
  /**
   * Marks the client as authorized, which protects its connection from eviction. Returns false if
   * the client has too many connections.
   */
  keep(identities: readonly string[]): boolean;
}

function isPrepared(delivery: Delivery): boolean {
  if (delivery.type !== 'queryResult' || delivery.result.type !== 'names') return true;
  return prepareNames(delivery.result.names);
}

/**
 * The ID for a request whose response is ignored. Client requests have positive IDs and watches
 * have negative ones.
 */
const UNUSED_ID = 0;
/** A new ZooKeeper connection is closed if it has not completed its handshake within this time. */
const HANDSHAKE_TIMEOUT_MS = 10_000;

export class ZooKeeperConnection implements OpenConnection, Sink {
  readonly #context: ZooKeeperContext;
  readonly #transport: ZooKeeperTransport;
  readonly #frames = new FrameDecoder(UNAUTHORIZED_FRAME_BYTES_MAX);
  readonly #account: MemoryAccount;
  readonly #cancelHandshakeTimeout: Cancel;
  readonly #establishedAt: number;
  #attachment: Attachment | undefined;
  #handshake: Handshake | undefined;
  #client: AcceptedClient | undefined;
  #processor: RequestProcessor | undefined;
  /** Whether the connection should close, so that nothing more is read or sent. */
  #isClosing = false;
  #isClosed = false;
  /** Whether received data is waiting to be processed. */
  #isInputBlocked = false;
  #isPaused = false;
  #isAdvanceScheduled = false;
  /**
   * Whether the client has been authorized at some point, which protects the connection from
   * eviction.
   */
  #isAuthorized = false;
  /** Responses and events that are queued behind a large response that is still being encoded. */
  #deferredDeliveries: Delivery[] = [];
  /** The batches that have not fired the watches yet. All connections share them. */
  readonly #omissions: OmissionBatch[] = [];
  #omissionCount = 0;
  /** Writes the response to a four-letter word, after which the connection closes. */
  #fourLetterWriter: FourLetterWriter | undefined;
  readonly #counts = new TrafficStats();

  constructor(context: ZooKeeperContext, transport: ZooKeeperTransport) {
    this.#context = context;
    this.#transport = transport;
    this.#account = new MemoryAccount(context.service.connections.memory);
    this.#establishedAt = context.deps.wallMs();
    this.#cancelHandshakeTimeout = context.deps.after(HANDSHAKE_TIMEOUT_MS, () => this.end());
    context.connections.add(this);
  }

  get hasPendingFourLetterResponse(): boolean {
    return this.#fourLetterWriter !== undefined && !this.#isClosed;
  }

  get stats(): ConnectionStats {
    return {
      address: this.#transport.peer,
      isReading: !this.#isPaused,
      queued: this.#processor?.pendingCount ?? 0,
      received: this.#counts.received,
      sent: this.#counts.sent,
      latency: this.#counts.latency,
      last: this.#counts.last,
      session: this.#client?.session ?? NO_SESSION,
      establishedAt: this.#establishedAt,
      timeoutMs: this.#client?.timeoutMs ?? 0,
      lastZxid: this.#processor?.zxid ?? 0,
    };
  }

  get watchCount(): number {
    return this.#processor?.state.watches.count ?? 0;
  }

  get watcher(): WatcherStats {
    const session = this.#client?.session ?? NO_SESSION;
    return { session, paths: this.#processor?.state.watches.paths() ?? [] };
  }

  resetCounts(): void {
    this.#counts.reset();
  }

  queueOmissions(batch: OmissionBatch): boolean {
    if (this.#isClosing || !this.#processor?.state.watches.isAffectedBy(batch)) return false;
    this.#omissions.push(batch);
    this.#omissionCount += batch.changes.size;
    return true;
  }

  sendOmissions(): void {
    if (this.#omissions.length === 0) return;
    if (this.unsentBytes() <= ATTACHMENT_UNSENT_BYTES_MAX) this.deliver([]);
    else if (this.#omissionCount > QUEUED_OMISSIONS_MAX) this.end();
  }

  receive(chunk: Uint8Array): void {
    if (this.#isClosing) return;
    this.#frames.add(chunk);
    this.#advance();
  }

  drained(): void {
    this.#fourLetterWriter?.drained();
    this.#attachment?.drained();
    this.sendOmissions();
    this.#advance();
  }

  closed(): void {
    this.#isClosing = true;
    this.#close('peerClosed');
  }

  /** Closes the connection from the server side, so that the client moves to another member. */
  end(): void {
    this.#isClosing = true;
    this.#flush();
  }

  deliver(batch: readonly Delivery[]): void {
    if (this.#deferredDeliveries.length > 0)
      for (const delivery of batch) this.#deferredDeliveries.push(delivery);
    else this.#handleDeliveries(batch);
  }

  unsentBytes(measureNext?: () => number): number {
    return this.#deferredDeliveries.length > 0
      ? Number.POSITIVE_INFINITY
      : this.#transport.unsentBytes(measureNext);
  }

  #handleDeliveries(batch: readonly Delivery[]): void {
    if (this.#isClosing) return;
    const nowMs = this.#context.deps.nowMs();
    try {
      this.#applyOmissions();
      for (let i = 0; i < batch.length && !this.#isClosing; i++) {
        if (!isPrepared(batch[i]!)) {
          this.#deferDeliveries(batch.slice(i));
          break;
        }
        this.#handleDelivery(batch[i]!, nowMs);
      }
      this.#processor?.writeWatchEvents();
    } catch (error) {
      this.#fail(error);
    }
    this.#flush();
  }

  /** Must precede every delivery, because a client gets an event before a response that shows it. */
  #applyOmissions(): void {
    if (this.#omissions.length === 0) return;
    for (const batch of this.#omissions.splice(0))
      this.#processor!.state.watches.onOmissionsChanged(batch);
    this.#omissionCount = 0;
  }

  /**
   * Postpones the remaining responses and events to the next event-loop iteration. A long child
   * list takes several iterations to encode, and everything after it must wait to preserve the
   * order.
   */
  #deferDeliveries(remainingDeliveries: Delivery[]): void {
    this.#deferredDeliveries = remainingDeliveries;
    this.#context.deps.defer(() => {
      this.#deferredDeliveries = [];
      this.#handleDeliveries(remainingDeliveries);
      if (this.#deferredDeliveries.length === 0) this.#attachment?.drained();
    });
  }

  #handleDelivery(delivery: Delivery, nowMs: number): void {
    const isReadOnly = this.#client?.isReadOnly === true;
    switch (delivery.type) {
      case 'stale':
        if (!isReadOnly) this.#context.staleConnections.add(this);
        return;
      case 'live':
        this.#context.staleConnections.delete(this);
        this.#isClosing = isReadOnly;
        return;
      case 'sessionEnded':
        // If the client closed the session itself, the response to that request closes the
        // connection.
        this.#isClosing = delivery.cause !== 'closed';
        return;
      case 'snapshot':
        // A watch snapshot means that the client fell behind the event history, which ZooKeeper's
        // protocol cannot express. Close the connection; the client reconnects with the last zxid
        // it saw.
        this.#isClosing = true;
        return;
      case 'bookmark':
      case 'progress':
      case 'penalties':
      case 'ping':
      case 'moveTo':
        return;
      default:
        if (this.#processor === undefined) return this.#handleHandshakeResult(delivery);
        this.#processor.handleDelivery(delivery, nowMs);
        this.#isClosing = this.#processor.shouldClose;
    }
  }

  #handleHandshakeResult(delivery: Delivery): void {
    const client = this.#handshake!.handleResult(delivery);
    if (client !== 'ending') this.#acceptClient(client);
  }

  /** Processes the received frames until none are left or backpressure stops the connection. */
  #advance(): void {
    if (this.#isClosing) return;
    try {
      if (this.#processor !== undefined) this.#processRequests(this.#processor);
      else if (this.#handshake === undefined && this.#fourLetterWriter === undefined)
        this.#startHandshake();
      this.#chargePartialFrame();
    } catch (error) {
      this.#fail(error);
    }
    this.#flush();
  }

  /** Disconnects a client that is over its share, because the protocol has no error for that. */
  #chargePartialFrame(): void {
    const { bufferedBytes } = this.#frames;
    if (bufferedBytes <= GUARANTEED.requestBytes || this.#isClosing) return this.#account.set(0);
    const key = this.#isAuthorized ? quotaKey(this.#client!.identity.names) : '';
    this.#account.set(bufferedBytes, key);
    this.#isClosing = !this.#context.service.connections.memory.admits(key);
  }

  #processRequests(processor: RequestProcessor): void {
    const nowMs = this.#context.deps.nowMs();
    while (processor.canAcceptRequests) {
      if (!this.#isAuthorized) this.#retainIfAuthorized();
      if (this.#isClosing) return;
      const frame = this.#frames.next();
      if (frame === undefined) break;
      this.#countReceived();
      processor.handleFrame(frame, nowMs);
    }
    this.#isInputBlocked = !processor.canAcceptRequests;
    processor.submit();
    this.#isClosing = processor.shouldClose || this.#frames.rejectedLength !== undefined;
  }

  #countReceived(): void {
    this.#counts.received++;
    this.#context.counts.received++;
  }

  #startHandshake(): void {
    const frame = this.#frames.next();
    const { rejectedLength } = this.#frames;
    if (rejectedLength !== undefined)
      return this.#handleFourLetterWord(parseFourLetterWord(rejectedLength));
    if (frame === undefined) return;
    this.#countReceived();
    const connectRequest = decodeConnect(frame);
    this.#isClosing = connectRequest === undefined;
    if (connectRequest === undefined) return;
    this.#isInputBlocked = true;
    const identity = new Identity(this.#transport);
    // ZooKeeper clients authenticate only after they have a session, so the member opens it under
    // its own identity.
    const identities = [LOCAL_MEMBER_IDENTITY, ...identity.names];
    const attachOptions = {
      identities,
      ordered: true,
      hidesSuspects: true,
      protocol: 'zookeeper',
    } as const;
    this.#attachment = this.#context.service.attach(attachOptions, this);
    this.#handshake = new Handshake(this.#context, connectRequest, identity);
    const readOnlyClient = this.#handshake.begin(this.#attachment);
    if (readOnlyClient !== undefined) this.#acceptClient(readOnlyClient);
  }

  #acceptClient(client: AcceptedClient | undefined): void {
    this.#isClosing = client === undefined;
    if (client === undefined) return;
    this.#cancelHandshakeTimeout();
    this.#attachment!.identify(client.identity.names);
    this.#client = client;
    this.#processor = new RequestProcessor(this.#context, this.#attachment!, client, this.#counts);
    this.#processor.onUnblocked = () => this.#advance();
    this.#processor.onEventsDue = () => this.deliver([]);
  }

  /**
   * Protects the connection from eviction once its client has a role. Every client has one while
   * access rules are not enforced.
   */
  #retainIfAuthorized(): void {
    if (this.#isUnauthorized(this.#client!)) return;
    if (!this.#transport.keep(this.#client!.identity.names)) {
      // ZooKeeper's protocol has no error for too many connections, so just close. The client tries
      // another member.
      this.#isClosing = true;
      return;
    }
    this.#isAuthorized = true;
    this.#frames.setMaxFrameBytes(ZOOKEEPER_FRAME_BYTES_MAX);
  }

  /** Returns whether access rules are enforced and the client has no role, or none yet. */
  #isUnauthorized({ identity }: AcceptedClient): boolean {
    return this.#context.service.access.hasNoRole(identity.names);
  }

  #handleFourLetterWord(word: string | undefined): void {
    this.#isClosing = word === undefined;
    this.#isInputBlocked = true;
    if (word === undefined) return;
    this.#cancelHandshakeTimeout();
    const responseWriter = new FourLetterWriter(this.#transport, this.#context.deps);
    this.#fourLetterWriter = responseWriter;
    const lines = this.#isWordAllowed(word)
      ? this.#runFourLetterWord(word)
      : Promise.resolve([notWhitelistedMessage(word)]);
    lines
      .then((responseLines) => responseWriter.writeLines(responseLines))
      .catch(this.#context.onFault)
      .finally(() => this.end());
  }

  async #runFourLetterWord(word: string): Promise<Iterable<string>> {
    if (word === 'srst') this.#context.counts.reset();
    if (word === 'crst')
      for (const connection of this.#context.connections) connection.resetCounts();
    const { localPort: port } = this.#transport;
    return formatWordResponse(word, await collectStats(this.#context, { word, port })) ?? [];
  }

  /**
   * Returns whether the client may run a four-letter word. Most need the `operate` permission,
   * because they reveal other clients and their watches.
   */
  #isWordAllowed(word: string): boolean {
    if (isPublicWord(word)) return true;
    const { names } = new Identity(this.#transport);
    return this.#context.service.access.checkAccess(names, 'operate', ROOT) === undefined;
  }

  /**
   * Schedules further request processing for a later event-loop iteration, because the member's API
   * must not be called from inside one of its own callbacks.
   */
  #scheduleAdvance(): void {
    const processor = this.#processor;
    if (this.#isClosing || this.#isAdvanceScheduled || processor === undefined) return;
    if (!processor.hasUnsent && !(this.#isInputBlocked && processor.canAcceptRequests)) return;
    this.#isAdvanceScheduled = true;
    this.#context.deps.defer(() => {
      this.#isAdvanceScheduled = false;
      this.#advance();
    });
  }

  /**
   * Writes pending output, then closes the connection or continues reading, subject to
   * backpressure.
   */
  #flush(): void {
    const { writer, counts } = this.#context;
    this.#counts.sent += writer.frameCount;
    counts.sent += writer.frameCount;
    const chunks = this.#transport.isEncrypted ? writer.takeAllForTls() : writer.takeAll();
    for (const chunk of chunks) this.#transport.write(chunk);
    if (this.#isClosing) return this.#close('local');
    this.#applyBackpressure();
    this.#scheduleAdvance();
  }

  #applyBackpressure(): void {
    const isPaused =
      this.#isInputBlocked || this.#transport.unsentBytes() > ATTACHMENT_UNSENT_BYTES_MAX;
    if (isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    if (isPaused) this.#transport.pause();
    else this.#transport.resume();
  }

  /**
   * Handles an internal error. Pending output is discarded, because it may end in a partial frame.
   */
  #fail(error: unknown): void {
    this.#context.writer.takeAll();
    this.#context.onFault(error);
    this.#isClosing = true;
  }

  #close(reason: 'peerClosed' | 'local'): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#account.set(0);
    this.#cancelHandshakeTimeout();
    this.#context.staleConnections.delete(this);
    this.#context.connections.delete(this);
    this.#fourLetterWriter?.end();
    this.#processor?.end();
    this.#transport.end();
    this.#context.deps.defer(() => {
      this.#closeUnusedSession();
      this.#attachment?.close(reason);
    });
  }

  /**
   * Closes a newly opened session whose client never gained a role. Any client may open a session,
   * because ZooKeeper clients authenticate afterwards. An existing session is kept, because it may
   * predate the enforcement of access rules and still own registrations.
   */
  #closeUnusedSession(): void {
    const client = this.#client;
    if (client?.isNew !== true || this.#isAuthorized || !this.#isUnauthorized(client)) return;
    const closeCommand = { kind: 'closeSession' } as const;
    const header = { id: UNUSED_ID, seq: this.#processor!.lastSeq + 1, timeoutMs: 0 };
    this.#attachment!.submit([
      { type: 'write', ...header, ...closeCommand, body: encodeBody(closeCommand) },
    ]);
  }
}
