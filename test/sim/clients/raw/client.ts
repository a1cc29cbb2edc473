/**
 * A simulated client in virtual time that calls the member's service interface directly, as
 * protocol adapters do. It opens a session, writes, reads, touches and watches, fails over when a
 * member stops responding, and records what it observes. It follows the protocol, except that it
 * sends some messages late or twice.
 */

import type { Outcome, SessionAttached } from '../../../../src/common/model/command-outcome.js';
import type { ErrorCode } from '../../../../src/common/model/errors.js';
import type { SessionId } from '../../../../src/common/model/id-types.js';
import type { Delivery } from '../../../../src/server/member/member-api.js';
import type { ClientRecorder, SessionRecorder } from '../../checkers/recorder.js';
import type { SimCluster, SimProgram } from '../../interfaces.js';
import type { SeededRandom } from '../../world.js';
import { type Claim, CommandGenerator, claimAfter } from './changes.js';
import { checkFinalState } from './final-checks.js';
import { Link, type Reply } from './link.js';
import { Reads } from './reads.js';
import { Watches } from './watches.js';
import { type TrackedWrite, Writes } from './writes.js';

export interface RawClientOptions {
  readonly name: string;
  readonly cluster: SimCluster;
  /** Random stream that only this client uses. */
  readonly random: SeededRandom;
  readonly timeoutMs: number;
  readonly graceMs: number;
  /** If true, the client sends only the necessary touches and rarely does anything else. */
  readonly isQuiet: boolean;
  /** If true, the client sometimes stops reading, which causes backpressure. */
  readonly isSlow: boolean;
  /** Port of the client's instance. A restarted server reuses its port. */
  readonly port: number;
  /** Returns the session IDs of the other clients. */
  readonly otherSessions: () => readonly number[];
}

const MEMBER_TIMEOUT_MS = 700;
const PENDING_WRITES_MAX = 20;
/**
 * One in this many busy ticks reads from another member, over a connection that stays open for
 * `SIDE_READ_MS`.
 */
const SIDE_READ_ONE_IN = 20;
const SIDE_READ_MS = 2_500;
/**
 * One in this many busy ticks starts a sleep. `TOUCH_TRANSIT_MS` is the time that a touch and its
 * report to the leader may take beyond two session ticks.
 */
const SLEEP_ONE_IN = 100;
const TOUCH_TRANSIT_MS = 60;
/** Probabilities per 400 busy ticks. Ticks are 20 to 50 ms apart. */
const CHANCES = { leave: 1, watch: 8, onLateReply: 4, twice: 10 };

export class RawClient implements SimProgram {
  readonly name: string;
  readonly options: RawClientOptions;
  readonly #recorder: ClientRecorder;
  readonly #changes: CommandGenerator;
  readonly #behaviorRandom: SeededRandom;
  readonly #writes: Writes;
  readonly #reads: Reads;
  readonly #watches: Watches;
  readonly #versions = new Map<string, number>();
  readonly #secretHash: Uint8Array;
  readonly #touchSent = new Map<number, number>();
  #session: SessionId | undefined;
  #record: SessionRecorder | undefined;
  /**
   * Times at which the client closed a connection before learning its session ID. The open request
   * sent on it may still be applied.
   */
  readonly #closedBeforeMs: number[] = [];
  #link: Link | undefined;
  /** The previous connection, which the member may not know to be abandoned. */
  #previousLink: Link | undefined;
  #isAttached = false;
  #attachSentMs = 0;
  /** Attach epoch of the current connection, or of the last one while detached. */
  #epoch = 0;
  #claim: Claim | undefined;
  #highestSeenRevision = 0;
  #touchedAtMs = 0;
  #sleepsUntilMs = 0;
  #isClosing = false;
  #isDraining = false;
  #isSessionEnded = false;
  #isDead = false;

  constructor(options: RawClientOptions) {
    const { name, random, cluster, port } = options;
    this.name = name;
    this.options = options;
    // This client only knows one cluster epoch, and dies when the cluster is replaced.
    const { history } = cluster;
    this.#recorder = cluster.recorder.client(name, () => history);
    this.#changes = new CommandGenerator(name, port, random);
    this.#behaviorRandom = cluster.world.stream(`habits of ${name}`);
    this.#secretHash = Uint8Array.from({ length: 32 }, () => random.below(256));
    const common = {
      name,
      random,
      recorder: this.#recorder,
      versions: this.#versions,
      count: (counter: string) => cluster.world.count(counter),
      reportViolation: (text: string) => cluster.problem(`${name}: ${text}`),
      nowMs: () => cluster.world.nowMs(),
      session: () => this.#session ?? 0,
      getSeenRevision: () => Math.max(this.#highestSeenRevision, this.#watches.revision),
      observeRevision: (revision: number) => this.#observeRevision(revision),
    };
    this.#writes = new Writes({
      ...common,
      onApplied: (write, outcome) => this.#onWriteDone(write, outcome),
      onRejected: (code) => this.#onRejected(code),
    });
    this.#reads = new Reads(common);
    this.#watches = new Watches({ ...common, onFailure: () => this.#disconnect() });
  }

  get isGone(): boolean {
    return this.#isSessionEnded || this.#isDead;
  }

  get session(): number | undefined {
    return this.isGone ? undefined : this.#session;
  }

  start(): void {
    const { random, cluster } = this.options;
    cluster.world.every(20 + random.below(30), () => this.#tick());
  }

  die(): void {
    this.#watches.abandonAll();
    this.#recorder.died();
    this.#record?.died();
    this.#isDead = true;
    this.#disconnect();
  }

  drain(): void {
    this.#isDraining = true;
  }

  problems(): readonly string[] {
    if (this.isGone) return [];
    const { name } = this;
    const violations = checkFinalState(
      this.options.cluster,
      this.#session,
      this.#watches.snapshotWatches,
    );
    const open = this.#writes.unacknowledged.length;
    if (open > 0) violations.push(`I21: ${open} writes received no response`);
    return violations.map((text) => `${name}: ${text}`);
  }

  #nowMs(): number {
    return this.options.cluster.world.nowMs();
  }

  #hasChance(weight: number): boolean {
    return this.options.random.below(400) < weight;
  }

  #tick(): void {
    if (this.isGone) return;
    const { isQuiet, timeoutMs } = this.options;
    this.#writes.tick();
    this.#reads.tick();
    if (this.#nowMs() < this.#sleepsUntilMs) return;
    const link = this.#link;
    if (this.#sleepsUntilMs > 0) return this.#wake(link);
    const silenceMs = isQuiet ? timeoutMs / 2 : MEMBER_TIMEOUT_MS;
    if (link === undefined || this.#nowMs() - link.lastReceivedAtMs > silenceMs)
      return this.#connect();
    if (!this.#isAttached) return;
    if (this.#isDraining) return this.#touchIfDue(link, MEMBER_TIMEOUT_MS);
    if (this.#hasChance(CHANCES.leave)) return this.#disconnect();
    if (isQuiet) this.#runQuietTick(link);
    else this.#runBusyTick(link);
  }

  /**
   * Occasionally sends a touch and then sleeps for the session timeout, so that the next request
   * races with the session's expiry.
   */
  #sleep(link: Link): void {
    const { timeoutMs, cluster } = this.options;
    if (this.#behaviorRandom.below(SLEEP_ONE_IN) > 0) return;
    const tickMs = link.member.tuning.sessionTickMs;
    this.#touch(link);
    this.#sleepsUntilMs =
      this.#nowMs() + timeoutMs + this.#behaviorRandom.below(2 * tickMs + TOUCH_TRANSIT_MS);
    cluster.world.count('client silent for its timeout');
  }

  #wake(link: Link | undefined): void {
    this.#sleepsUntilMs = 0;
    if (link !== undefined && this.#isAttached && !this.#isDraining) this.#pipeline(link);
  }

  #runQuietTick(link: Link): void {
    if (this.options.random.below(100) === 0) this.#pipeline(link);
    this.#touchIfDue(link, this.options.timeoutMs);
  }

  #runBusyTick(link: Link): void {
    const { random, isSlow } = this.options;
    const dice = random.below(10);
    if (random.below(20) === 0) link.acknowledge(this.#writes.firstUnacknowledgedSeq);
    if (isSlow && random.below(20) === 0) link.stall();
    if (this.#hasChance(CHANCES.watch)) this.#watches.addOrRemoveRandomWatch(link, this.#session!);
    if (this.#hasChance(CHANCES.onLateReply)) this.#sendOnStaleConnection();
    this.#readFromOtherMember();
    if (dice < 3) this.#touch(link);
    else if (dice < 6) this.#pipeline(link);
    else if (dice < 8) link.send(this.#reads.draw());
    this.#sleep(link);
  }

  /**
   * Occasionally reads from another member over a short-lived connection, like a program with
   * several connections.
   */
  #readFromOtherMember(): void {
    const { cluster } = this.options;
    const random = this.#behaviorRandom;
    const otherMembers = cluster.members.filter(
      (member) => member.isServing && member !== this.#link?.member,
    );
    if (otherMembers.length === 0 || random.below(SIDE_READ_ONE_IN) > 0) return;
    const noopHandlers = { onDelivery: () => {}, onLateReply: () => {} };
    const link = new Link({
      world: cluster.world,
      random,
      member: random.pick(otherMembers),
      ...noopHandlers,
    });
    link.send(this.#reads.drawSideRead());
    cluster.world.schedule(SIDE_READ_MS, () => link.close());
  }

  #connect(): void {
    const { cluster, random } = this.options;
    this.#disconnect();
    const servingMembers = cluster.members.filter(({ isServing }) => isServing);
    if (servingMembers.length === 0) return;
    const link: Link = new Link({
      world: cluster.world,
      random,
      member: random.pick(servingMembers),
      onDelivery: (delivery) => this.#onDelivery(delivery),
      onLateReply: (reply) => this.#checkLate(reply),
    });
    this.#link = link;
    this.#watches.detach();
    this.#requestSession(link);
    // Simulate a lost response: the session may have been opened without the client knowing.
    if (this.#session === undefined && random.below(4) === 0)
      cluster.world.schedule(random.below(60), () => {
        if (this.#link === link && !this.#isAttached) this.#disconnect();
      });
  }

  #requestSession(link: Link): void {
    const base = { timeoutMs: 5_000, secretHash: this.#secretHash };
    const { timeoutMs, graceMs } = this.options;
    const session = this.#session;
    this.#attachSentMs = this.#nowMs();
    const onReply = (reply: Reply | undefined) => this.#onSessionReply(link, reply);
    if (session !== undefined) link.send([{ ...base, type: 'attachSession', session }, onReply]);
    else {
      const sessionOptions = { requestedTimeoutMs: timeoutMs, graceMs, label: 'sim' };
      link.send([{ ...base, ...sessionOptions, type: 'openSession' }, onReply]);
    }
  }

  #onSessionReply(link: Link, reply: Reply | undefined): void {
    if (reply === undefined) return;
    if (reply.type !== 'outcome') return this.#disconnect();
    const { outcome } = reply;
    if (outcome.type === 'refused') return this.#onSessionEnded(outcome.code);
    if (outcome.type === 'attached') this.#onAttached(link, outcome);
  }

  #onAttached(link: Link, { session, epoch, timeoutMs, graceMs }: SessionAttached): void {
    if (this.#record === undefined) {
      const sessionParams = { session, timeoutMs, graceMs };
      this.#record = this.#recorder.session(sessionParams, this.#attachSentMs);
      for (const atMs of this.#closedBeforeMs) this.#record.closed(0, atMs);
      this.#watches.startPermanentWatches(session);
    } else this.#record.touched(this.#attachSentMs);
    this.#session = session;
    this.#epoch = epoch;
    this.#isAttached = true;
    this.#watches.attach(link);
    if (this.#writes.nextSeq === 1)
      this.#begin(link, this.#changes.createOwnNode(`${this.name}:1`));
    else
      link.send(
        ...this.#writes.unacknowledged.map((write) => this.#writes.createRequest(write, link)),
      );
  }

  /** Closes the connection, or abandons it without closing, as a crashed machine does. */
  #disconnect(): void {
    const link = this.#link;
    const wasAttached = this.#isAttached;
    this.#link = undefined;
    this.#isAttached = false;
    this.#touchSent.clear();
    this.#watches.leave();
    if (link === undefined) return;
    if (this.options.random.below(2) > 0) {
      this.#previousLink = wasAttached ? link : undefined;
      return link.vanish();
    }
    if (this.#record === undefined) this.#closedBeforeMs.push(this.#nowMs());
    else this.#record.closed(wasAttached ? this.#epoch : 0);
    link.close();
  }

  #touch(link: Link): void {
    const number = this.#touchSent.size + 1;
    this.#touchedAtMs = this.#nowMs();
    this.#touchSent.set(number, this.#touchedAtMs);
    link.submit({ type: 'touch', number });
  }

  #touchIfDue(link: Link, everyMs: number): void {
    if (this.#nowMs() - this.#touchedAtMs >= everyMs / 3) this.#touch(link);
  }

  /** Pipelines a few writes and reads, all of which must be executed in order. */
  #pipeline(link: Link): void {
    const { random } = this.options;
    for (let remaining = 1 + random.below(4); remaining > 0; remaining--) {
      if (this.#isClosing || this.#writes.unacknowledged.length > PENDING_WRITES_MAX) return;
      if (random.below(10) === 0) this.#writeWithoutSession(link);
      else this.#begin(link, this.#draw());
      if (random.below(2) === 0) link.send(this.#reads.draw());
    }
  }

  #draw() {
    const claim = this.#claim;
    const knowledge = {
      claim,
      versions: this.#versions,
      otherSessions: this.options.otherSessions(),
    };
    return this.#changes.draw(`${this.name}:${this.#writes.nextSeq}`, knowledge);
  }

  #writeWithoutSession(link: Link): void {
    const knowledge = { claim: undefined, versions: this.#versions, otherSessions: [] };
    const marker = `${this.name}:${this.#writes.nextSeq}-`;
    const write = this.#writes.begin(this.#changes.drawSessionless(marker, knowledge), 0, 3_000);
    link.send(this.#writes.createRequest(write, link));
  }

  #begin(link: Link, body: ReturnType<CommandGenerator['draw']>): void {
    if (body.kind === 'closeSession') {
      this.#isClosing = true;
      this.#record?.recordCloseRequest();
    }
    const timeoutMs = this.options.random.pick([1_000, 3_000, 10_000]);
    const write = this.#writes.begin(body, this.#session!, timeoutMs);
    const request = this.#writes.createRequest(write, link);
    // The same frame may arrive twice, and must be applied only once.
    if (this.#hasChance(CHANCES.twice)) link.send(request, request);
    else link.send(request);
  }

  /**
   * Sends a write on the previous connection, which is no longer attached to the session (contract
   * S11).
   */
  #sendOnStaleConnection(): void {
    this.#previousLink?.sendLate(
      this.#writes.createDelayedRequest(this.#changes.createOwnNode('late')),
    );
  }

  #checkLate(reply: Reply): void {
    if (reply.type !== 'outcome' || reply.outcome.type === 'refused') return;
    const { problem } = this.options.cluster;
    problem(
      `S11: ${this.name} received the outcome ${reply.outcome.type} on a connection that it had abandoned`,
    );
  }

  #onDelivery(delivery: Delivery): void {
    if (delivery.type === 'sessionEnded') return this.#onSessionEnded(delivery.cause);
    if (delivery.type !== 'touched') return this.#watches.handleDelivery(delivery);
    const sentMs = this.#touchSent.get(delivery.number);
    if (sentMs !== undefined) this.#record?.touched(sentMs);
  }

  #onSessionEnded(cause: string): void {
    if (cause !== 'moved') {
      this.#record?.recordEndNotification(cause);
      this.#isSessionEnded = true;
      this.#watches.endAll();
      this.#writes.endAll();
    }
    this.#disconnect();
  }

  #onWriteDone({ seq, body, sentAtMs, revision }: TrackedWrite, outcome: Outcome): void {
    this.#observeRevision(revision);
    if (seq > 0) this.#record?.touched(sentAtMs);
    if (body.kind === 'closeSession' && outcome.type === 'done') this.#onSessionEnded('closed');
    if (body.kind === 'set' && outcome.type === 'set')
      this.#versions.set(body.path, outcome.stat.version);
    this.#claim = claimAfter(this.#claim, body, outcome);
  }

  #onRejected(code: ErrorCode): void {
    if (code === 'SESSION_EXPIRED') this.#onSessionEnded('expired');
    else this.#disconnect();
  }

  #observeRevision(revision: number): void {
    this.#highestSeenRevision = Math.max(this.#highestSeenRevision, revision);
  }
}
