/**
 * One ZooKeeper client connection, which carries either a four-letter word or a session. Each chunk
 * read from the socket becomes one batch for the service, and all output of an event-loop iteration
 * is sent as one write. Any error that ZooKeeper's protocol cannot express closes the connection,
 * and the client reconnects.
 */
import { encodeBody } from '../../codec/command.js';
import type { Cancel } from '../../lib/environment.js';
import { MEMBER_ITSELF } from '../../model/access.js';
import { NO_SESSION, type Revision } from '../../model/ids.js';
import {
  ATTACHMENT_UNSENT_BYTES_MAX,
  STRANGER_FRAME_BYTES_MAX,
  ZOOKEEPER_FRAME_BYTES_MAX,
} from '../../model/limits.js';
import { ROOT } from '../../model/path.js';
import type { Attachment, Delivery, Sink } from '../../server/service.js';
import { Counts, type OpenConnection, type ZooKeeperContext } from './context.js';
import { gather, Telling } from './four-letter/collect.js';
import { answerWord, isForAnybody, notListed, wordOf } from './four-letter/commands.js';
import type { ConnectionFacts, WatcherFacts } from './four-letter/stats.js';
import { type AcceptedClient, Handshake } from './handshake.js';
import { Identity } from './identity.js';
import { Frames } from './jute/framing.js';
import { prepareNames } from './jute/replies.js';
import { decodeConnect } from './jute/requests.js';
import { Conversation } from './request-processor.js';

/** A client's socket, or a substitute for one. */
export interface Wire {
  /** The client's IP address. `peer` is the same address with the port. */
  readonly address: string;
  /**
   * The client's authenticated identities other than its address, in ACL format, such as
   * "x509:CN=web".
   */
  readonly proven: readonly string[];
  readonly peer: string;
  readonly localPort: number;
  write(bytes: Uint8Array): void;
  /** Returns the number of bytes written but not yet accepted by the kernel. */
  unsentBytes(): number;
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
  if (delivery.type !== 'answer' || delivery.answer.type !== 'names') return true;
  return prepareNames(delivery.answer.names);
}

/**
 * The ID for a request whose response is ignored. Client requests have positive IDs and watches
 * have negative ones.
 */
const UNUSED_ID = 0;
/** A connection that has sent no request by then is closed. */
const GREETING_MS = 10_000;

export class ZooKeeperConnection implements OpenConnection, Sink {
  readonly #context: ZooKeeperContext;
  readonly #wire: Wire;
  readonly #frames = new Frames(STRANGER_FRAME_BYTES_MAX);
  readonly #greeted: Cancel;
  readonly #beganAt: number;
  #attachment: Attachment | undefined;
  #handshake: Handshake | undefined;
  #client: AcceptedClient | undefined;
  #conversation: Conversation | undefined;
  /** Whether the connection should close, so that nothing more is read or sent. */
  #isOver = false;
  #hasLeft = false;
  /** Whether received data is waiting to be processed. */
  #isHeld = false;
  #isPaused = false;
  #isDue = false;
  /**
   * Whether the client has been authorized at some point, which protects the connection from
   * eviction.
   */
  #isKept = false;
  /** Deliveries that wait behind a response that is still being encoded. */
  #unheard: Delivery[] = [];
  /** Writes the response to a four-letter word, after which the connection closes. */
  #telling: Telling | undefined;
  readonly #counts = new Counts();

  constructor(context: ZooKeeperContext, wire: Wire) {
    this.#context = context;
    this.#wire = wire;
    this.#beganAt = context.ports.wallMs();
    this.#greeted = context.ports.after(GREETING_MS, () => this.end());
    context.connections.add(this);
  }

  get owesAnswer(): boolean {
    return this.#telling !== undefined && !this.#hasLeft;
  }

  get facts(): ConnectionFacts {
    return {
      address: this.#wire.peer,
      isRead: !this.#isPaused,
      queued: this.#conversation?.openCount ?? 0,
      received: this.#counts.received,
      sent: this.#counts.sent,
      latency: this.#counts.latency,
      last: this.#counts.last,
      session: this.#client?.session ?? NO_SESSION,
      establishedAt: this.#beganAt,
      timeoutMs: this.#client?.timeoutMs ?? 0,
      lastZxid: this.#conversation?.zxid ?? 0,
    };
  }

  get watchCount(): number {
    return this.#conversation?.state.watches.count ?? 0;
  }

  get watcher(): WatcherFacts {
    const session = this.#client?.session ?? NO_SESSION;
    return { session, paths: this.#conversation?.state.watches.paths() ?? [] };
  }

  resetCounts(): void {
    this.#counts.reset();
  }

  shownAnew(paths: readonly string[], revision: Revision): void {
    this.#conversation?.state.watches.shownAnew(paths, revision);
    this.deliver([]);
  }

  receive(chunk: Uint8Array): void {
    if (this.#isOver) return;
    this.#frames.add(chunk);
    this.#advance();
  }

  drained(): void {
    this.#telling?.drained();
    this.#attachment?.drained();
    this.#advance();
  }

  closed(): void {
    this.#isOver = true;
    this.#leave('peerClosed');
  }

  /** Closes the connection from the server side, so that the client moves to another member. */
  end(): void {
    this.#isOver = true;
    this.#settle();
  }

  deliver(batch: readonly Delivery[]): void {
    if (this.#unheard.length > 0) for (const delivery of batch) this.#unheard.push(delivery);
    else this.#hearAll(batch);
  }

  unsentBytes(): number {
    return this.#unheard.length > 0 ? Number.POSITIVE_INFINITY : this.#wire.unsentBytes();
  }

  #hearAll(batch: readonly Delivery[]): void {
    if (this.#isOver) return;
    const nowMs = this.#context.ports.nowMs();
    try {
      for (let i = 0; i < batch.length && !this.#isOver; i++) {
        if (!isPrepared(batch[i]!)) {
          this.#hearLater(batch.slice(i));
          break;
        }
        this.#hear(batch[i]!, nowMs);
      }
      this.#conversation?.tellEvents();
    } catch (error) {
      this.#fail(error);
    }
    this.#settle();
  }

  /**
   * Defers the remaining deliveries. A long child list takes several event-loop iterations to
   * encode, and later deliveries must wait behind it.
   */
  #hearLater(rest: Delivery[]): void {
    this.#unheard = rest;
    this.#context.ports.defer(() => {
      this.#unheard = [];
      this.#hearAll(rest);
      if (this.#unheard.length === 0) this.#attachment?.drained();
    });
  }

  #hear(delivery: Delivery, nowMs: number): void {
    const isReader = this.#client?.isReadOnly === true;
    switch (delivery.type) {
      case 'stale':
        if (!isReader) this.#context.doubts.add(this);
        return;
      case 'live':
        this.#context.doubts.delete(this);
        this.#isOver = isReader;
        return;
      case 'sessionEnded':
        // If the client closed the session itself, the response to that request closes the
        // connection.
        this.#isOver = delivery.cause !== 'closed';
        return;
      case 'snapshot':
        // The client fell behind the event history. When it reconnects, it reports the last zxid it
        // saw.
        this.#isOver = true;
        return;
      case 'bookmark':
      case 'progress':
        return;
      default:
        if (this.#conversation === undefined) return this.#hearGreeting(delivery);
        this.#conversation.hear(delivery, nowMs);
        this.#isOver = this.#conversation.isOver;
    }
  }

  #hearGreeting(delivery: Delivery): void {
    const client = this.#handshake!.answered(delivery);
    if (client !== 'ending') this.#letIn(client);
  }

  /** Processes received frames for as long as the client is allowed to continue. */
  #advance(): void {
    if (this.#isOver) return;
    try {
      if (this.#conversation !== undefined) this.#listen(this.#conversation);
      else if (this.#handshake === undefined && this.#telling === undefined) this.#greet();
    } catch (error) {
      this.#fail(error);
    }
    this.#settle();
  }

  #listen(conversation: Conversation): void {
    const nowMs = this.#context.ports.nowMs();
    while (conversation.mayGoOn) {
      if (!this.#isKept) this.#keepIfKnown();
      if (this.#isOver) return;
      const frame = this.#frames.next();
      if (frame === undefined) break;
      this.#count();
      conversation.take(frame, nowMs);
    }
    this.#isHeld = !conversation.mayGoOn;
    conversation.submit();
    this.#isOver = conversation.isOver || this.#frames.refusedLength !== undefined;
  }

  #count(): void {
    this.#counts.received++;
    this.#context.counts.received++;
  }

  #greet(): void {
    const frame = this.#frames.next();
    const { refusedLength } = this.#frames;
    if (refusedLength !== undefined) return this.#answerWord(wordOf(refusedLength));
    if (frame === undefined) return;
    this.#count();
    const connect = decodeConnect(frame);
    this.#isOver = connect === undefined;
    if (connect === undefined) return;
    this.#isHeld = true;
    const identity = new Identity(this.#wire);
    // ZooKeeper clients authenticate only after they have a session, so the member opens it under
    // its own identity.
    const identities = [MEMBER_ITSELF, ...identity.names];
    const greeter = { identities, ordered: true, hidesSuspects: true };
    this.#attachment = this.#context.service.attach(greeter, this);
    this.#handshake = new Handshake(this.#context, connect, identity);
    const reader = this.#handshake.begin(this.#attachment);
    if (reader !== undefined) this.#letIn(reader);
  }

  #letIn(client: AcceptedClient | undefined): void {
    this.#isOver = client === undefined;
    if (client === undefined) return;
    this.#greeted();
    this.#attachment!.identify(client.identity.names);
    this.#client = client;
    this.#conversation = new Conversation(this.#context, this.#attachment!, client, this.#counts);
    this.#conversation.mayGoOnNow = () => this.#advance();
  }

  /**
   * Protects the connection from eviction once its client has a role. Every client has one while
   * access rules are not enforced.
   */
  #keepIfKnown(): void {
    if (this.#isStranger(this.#client!)) return;
    if (!this.#wire.keep(this.#client!.identity.names)) {
      // ZooKeeper's protocol has no error for too many connections, so just close. The client tries
      // another member.
      this.#isOver = true;
      return;
    }
    this.#isKept = true;
    this.#frames.allow(ZOOKEEPER_FRAME_BYTES_MAX);
  }

  /** Returns whether access rules are enforced and the client has no role, or none yet. */
  #isStranger({ identity }: AcceptedClient): boolean {
    return this.#context.service.access.isStranger(identity.names);
  }

  #answerWord(word: string | undefined): void {
    this.#isOver = word === undefined;
    this.#isHeld = true;
    if (word === undefined) return;
    this.#greeted();
    const telling = new Telling(this.#wire, this.#context.ports);
    this.#telling = telling;
    const lines = this.#mayAsk(word) ? this.#answerTo(word) : Promise.resolve([notListed(word)]);
    lines
      .then((said) => telling.tell(said))
      .catch(this.#context.fault)
      .finally(() => this.end());
  }

  async #answerTo(word: string): Promise<Iterable<string>> {
    if (word === 'srst') this.#context.counts.reset();
    if (word === 'crst') for (const one of this.#context.connections) one.resetCounts();
    const { localPort: port } = this.#wire;
    return answerWord(word, await gather(this.#context, { word, port })) ?? [];
  }

  /**
   * Returns whether the client may run a four-letter word. Most need the `operate` permission,
   * because they reveal other clients and their watches.
   */
  #mayAsk(word: string): boolean {
    if (isForAnybody(word)) return true;
    const { names } = new Identity(this.#wire);
    return this.#context.service.access.problem(names, 'operate', ROOT) === undefined;
  }

  /**
   * Schedules further processing in a later event-loop iteration, because the service must not be
   * called from its own deliveries.
   */
  #goOn(): void {
    const conversation = this.#conversation;
    if (this.#isOver || this.#isDue || conversation === undefined) return;
    if (!conversation.hasUnsent && !(this.#isHeld && conversation.mayGoOn)) return;
    this.#isDue = true;
    this.#context.ports.defer(() => {
      this.#isDue = false;
      this.#advance();
    });
  }

  /**
   * Writes pending output, then closes the connection or continues reading, subject to
   * backpressure.
   */
  #settle(): void {
    const { writer, counts } = this.#context;
    this.#counts.sent += writer.frames;
    counts.sent += writer.frames;
    for (const said of writer.takeAll()) this.#wire.write(said);
    if (this.#isOver) return this.#leave('local');
    this.#regulate();
    this.#goOn();
  }

  #regulate(): void {
    const isPaused = this.#isHeld || this.#wire.unsentBytes() > ATTACHMENT_UNSENT_BYTES_MAX;
    if (isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    if (isPaused) this.#wire.pause();
    else this.#wire.resume();
  }

  /**
   * Handles an internal error. Pending output is discarded, because it may end in a partial frame.
   */
  #fail(error: unknown): void {
    this.#context.writer.takeAll();
    this.#context.fault(error);
    this.#isOver = true;
  }

  #leave(reason: 'peerClosed' | 'local'): void {
    if (this.#hasLeft) return;
    this.#hasLeft = true;
    this.#greeted();
    this.#context.doubts.delete(this);
    this.#context.connections.delete(this);
    this.#telling?.end();
    this.#conversation?.end();
    this.#wire.end();
    this.#context.ports.defer(() => {
      this.#endUnused();
      this.#attachment?.close(reason);
    });
  }

  /**
   * Closes a new session whose client never authenticated, since anyone may open one in order to
   * authenticate. A session that was in use before access rules were enforced is kept: its client
   * reconnects, and services depend on it.
   */
  #endUnused(): void {
    const client = this.#client;
    if (client?.isNew !== true || this.#isKept || !this.#isStranger(client)) return;
    const end = { kind: 'closeSession' } as const;
    const frame = { id: UNUSED_ID, seq: this.#conversation!.lastSeq + 1, timeoutMs: 0 };
    this.#attachment!.submit([{ type: 'write', ...frame, ...end, body: encodeBody(end) }]);
  }
}
