/**
 * One client's connection, from its first byte to its last: a word for operators, or a session. A chunk of the
 * socket makes one batch for the service, and all that a turn has for the client leaves as one write. Whatever
 * ZooKeeper has no answer for ends the connection: its client comes back.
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

/** The socket, or what stands for one. */
export interface Wire {
  /** Of the machine on the other side, and with its port. */
  readonly address: string;
  /** What else the client has proven to be, as access lists have it: "x509:CN=web". */
  readonly proven: readonly string[];
  readonly peer: string;
  readonly localPort: number;
  write(bytes: Uint8Array): void;
  /** Written, and not yet taken by the kernel. */
  unsentBytes(): number;
  /** Nothing is received until `resume`. */
  pause(): void;
  resume(): void;
  /** Closes it when what was written has left. */
  end(): void;
  /** Its client may do something here: it stays when others want its place. False: he has too many. */
  keep(identities: readonly string[]): boolean;
}

function isPrepared(delivery: Delivery): boolean {
  if (delivery.type !== 'answer' || delivery.answer.type !== 'names') return true;
  return prepareNames(delivery.answer.names);
}

/** Of a request that nobody waits for; those of clients are above 0, those of watches below. */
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
  /** Nothing more is to be heard or said. */
  #isOver = false;
  #hasLeft = false;
  /** Not all that was received is taken. */
  #isHeld = false;
  #isPaused = false;
  #isDue = false;
  /** Its client could do something here, at some time: it stays when others want its place. */
  #isKept = false;
  /** They wait for an answer before them. */
  #unheard: Delivery[] = [];
  /** To a word; then it ends. */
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

  /** The member's own doing: its client goes elsewhere. */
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

  /** A long list takes several turns to write; whatever comes behind it waits. */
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
        // By its own word: the answer to that ends the connection.
        this.#isOver = delivery.cause !== 'closed';
        return;
      case 'snapshot':
        // It was too slow for the history. When it comes back it says what it has seen.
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

  /** Takes what was received, as far as the client may go on. */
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
    // These clients say who they are once they have a session, so the door opens it for them.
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

  /** He may do something here, as everybody may where no rules are enforced. */
  #keepIfKnown(): void {
    if (this.#isStranger(this.#client!)) return;
    if (!this.#wire.keep(this.#client!.identity.names)) {
      // Its protocol has no word for that: its client tries another member.
      this.#isOver = true;
      return;
    }
    this.#isKept = true;
    this.#frames.allow(ZOOKEEPER_FRAME_BYTES_MAX);
  }

  /** Rules are enforced, and he has no role, or none yet. */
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

  /** Most tell of other clients, and of what they watch. */
  #mayAsk(word: string): boolean {
    if (isForAnybody(word)) return true;
    const { names } = new Identity(this.#wire);
    return this.#context.service.access.problem(names, 'operate', ROOT) === undefined;
  }

  /** In a turn of its own: the service must not be called from its own deliveries. */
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

  /** Says what there is to say, and listens on as long as that is heard. */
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

  /** What was written last may be half a frame. */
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
   * Anybody may open a session here, to say who he is. That of a client who never did is closed. One that was at work before
   * rules were enforced stays: its client comes back, and services depend on it.
   */
  #endUnused(): void {
    const client = this.#client;
    if (client?.isNew !== true || this.#isKept || !this.#isStranger(client)) return;
    const end = { kind: 'closeSession' } as const;
    const frame = { id: UNUSED_ID, seq: this.#conversation!.lastSeq + 1, timeoutMs: 0 };
    this.#attachment!.submit([{ type: 'write', ...frame, ...end, body: encodeBody(end) }]);
  }
}
