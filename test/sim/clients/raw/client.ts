/**
 * A simulated client in virtual time that calls the member's service interface directly, as
 * protocol adapters do. It opens a session, writes, reads, touches and watches, fails over when a
 * member stops responding, and records what it observes. It follows the protocol, except that it
 * sends some messages late or twice.
 */

import type { ErrorCode } from '../../../../src/model/errors.js';
import type { SessionId } from '../../../../src/model/ids.js';
import type { Outcome, SessionAttached } from '../../../../src/model/outcome.js';
import type { Delivery } from '../../../../src/server/service.js';
import type { ClientRecorder, SessionRecorder } from '../../checkers/recorder.js';
import type { SimCluster, SimProgram } from '../../parts.js';
import type { SeededRandom } from '../../world.js';
import { Changes, type Claim, claimAfter } from './changes.js';
import { differencesOf } from './ending.js';
import { Link, type Reply } from './link.js';
import { Reads } from './reads.js';
import { Watches } from './watches.js';
import { Writes, type Written } from './writes.js';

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
  readonly others: () => readonly number[];
}

const SILENCE_MS = 700;
const OPEN_MAX = 20;
/**
 * One in this many busy ticks reads from another member, over a connection that stays open for
 * `SIDE_READ_MS`.
 */
const GLANCES = 20;
const GLANCE_MS = 2_500;
/**
 * One in this many busy ticks starts a sleep. `TOUCH_TRANSIT_MS` is the time that a touch and its
 * report to the leader may take beyond two session ticks.
 */
const SLEEPS = 100;
const ON_THE_WAY_MS = 60;
/** Probabilities per 400 busy ticks. Ticks are 20 to 50 ms apart. */
const CHANCES = { leave: 1, watch: 8, late: 4, twice: 10 };

export class RawClient implements SimProgram {
  readonly name: string;
  readonly options: RawClientOptions;
  readonly #recorder: ClientRecorder;
  readonly #changes: Changes;
  readonly #habits: SeededRandom;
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
  #old: Link | undefined;
  #isAttached = false;
  #attachSentMs = 0;
  /** Attach epoch of the current connection, or of the last one while detached. */
  #epoch = 0;
  #claim: Claim | undefined;
  #seen = 0;
  #touchedAtMs = 0;
  #sleepsUntilMs = 0;
  #isClosing = false;
  #isDraining = false;
  #isOver = false;
  #isDead = false;

  constructor(options: RawClientOptions) {
    const { name, random, cluster, port } = options;
    this.name = name;
    this.options = options;
    // This client only knows one cluster epoch, and dies when the cluster is replaced.
    const { history } = cluster;
    this.#recorder = cluster.recorder.client(name, () => history);
    this.#changes = new Changes(name, port, random);
    this.#habits = cluster.world.stream(`habits of ${name}`);
    this.#secretHash = Uint8Array.from({ length: 32 }, () => random.below(256));
    const common = {
      name,
      random,
      recorder: this.#recorder,
      versions: this.#versions,
      count: (what: string) => cluster.world.count(what),
      problem: (text: string) => cluster.problem(`${name}: ${text}`),
      nowMs: () => cluster.world.nowMs(),
      session: () => this.#session ?? 0,
      seen: () => Math.max(this.#seen, this.#watches.revision),
      shown: (revision: number) => this.#shown(revision),
    };
    this.#writes = new Writes({
      ...common,
      done: (written, outcome) => this.#done(written, outcome),
      turnedAway: (code) => this.#turnedAway(code),
    });
    this.#reads = new Reads(common);
    this.#watches = new Watches({ ...common, failed: () => this.#leave() });
  }

  get isGone(): boolean {
    return this.#isOver || this.#isDead;
  }

  get session(): number | undefined {
    return this.isGone ? undefined : this.#session;
  }

  start(): void {
    const { random, cluster } = this.options;
    cluster.world.every(20 + random.below(30), () => this.#act());
  }

  die(): void {
    this.#watches.abandonAll();
    this.#recorder.died();
    this.#record?.died();
    this.#isDead = true;
    this.#leave();
  }

  drain(): void {
    this.#isDraining = true;
  }

  problems(): readonly string[] {
    if (this.isGone) return [];
    const { name } = this;
    const found = differencesOf(this.options.cluster, this.#session, this.#watches.whole);
    const open = this.#writes.open.length;
    if (open > 0) found.push(`I21: ${open} writes received no response`);
    return found.map((text) => `${name}: ${text}`);
  }

  #nowMs(): number {
    return this.options.cluster.world.nowMs();
  }

  #chance(of: number): boolean {
    return this.options.random.below(400) < of;
  }

  #act(): void {
    if (this.isGone) return;
    const { isQuiet, timeoutMs } = this.options;
    this.#writes.tick();
    this.#reads.tick();
    if (this.#nowMs() < this.#sleepsUntilMs) return;
    const link = this.#link;
    if (this.#sleepsUntilMs > 0) return this.#wake(link);
    const silenceMs = isQuiet ? timeoutMs / 2 : SILENCE_MS;
    if (link === undefined || this.#nowMs() - link.heardAtMs > silenceMs) return this.#connect();
    if (!this.#isAttached) return;
    if (this.#isDraining) return this.#touchInTime(link, SILENCE_MS);
    if (this.#chance(CHANCES.leave)) return this.#leave();
    if (isQuiet) this.#beQuiet(link);
    else this.#work(link);
  }

  /**
   * Occasionally sends a touch and then sleeps for the session timeout, so that the next request
   * races with the session's expiry.
   */
  #sleep(link: Link): void {
    const { timeoutMs, cluster } = this.options;
    if (this.#habits.below(SLEEPS) > 0) return;
    const tickMs = link.member.tuning.sessionTickMs;
    this.#touch(link);
    this.#sleepsUntilMs =
      this.#nowMs() + timeoutMs + this.#habits.below(2 * tickMs + ON_THE_WAY_MS);
    cluster.world.count('client silent for its timeout');
  }

  #wake(link: Link | undefined): void {
    this.#sleepsUntilMs = 0;
    if (link !== undefined && this.#isAttached && !this.#isDraining) this.#pipeline(link);
  }

  #beQuiet(link: Link): void {
    if (this.options.random.below(100) === 0) this.#pipeline(link);
    this.#touchInTime(link, this.options.timeoutMs);
  }

  #work(link: Link): void {
    const { random, isSlow } = this.options;
    const chance = random.below(10);
    if (random.below(20) === 0) link.acknowledge(this.#writes.firstOpen);
    if (isSlow && random.below(20) === 0) link.stall();
    if (this.#chance(CHANCES.watch)) this.#watches.change(link, this.#session!);
    if (this.#chance(CHANCES.late)) this.#askLate();
    this.#glance();
    if (chance < 3) this.#touch(link);
    else if (chance < 6) this.#pipeline(link);
    else if (chance < 8) link.ask(this.#reads.draw());
    this.#sleep(link);
  }

  /**
   * Occasionally reads from another member over a short-lived connection, like a program with
   * several connections.
   */
  #glance(): void {
    const { cluster } = this.options;
    const random = this.#habits;
    const others = cluster.members.filter((one) => one.isServing && one !== this.#link?.member);
    if (others.length === 0 || random.below(GLANCES) > 0) return;
    const nothing = { tell: () => {}, late: () => {} };
    const link = new Link({
      world: cluster.world,
      random,
      member: random.pick(others),
      ...nothing,
    });
    link.ask(this.#reads.glance());
    cluster.world.schedule(GLANCE_MS, () => link.close());
  }

  #connect(): void {
    const { cluster, random } = this.options;
    this.#leave();
    const up = cluster.members.filter(({ isServing }) => isServing);
    if (up.length === 0) return;
    const link: Link = new Link({
      world: cluster.world,
      random,
      member: random.pick(up),
      tell: (delivery) => this.#told(delivery),
      late: (reply) => this.#checkLate(reply),
    });
    this.#link = link;
    this.#watches.detach();
    this.#askForSession(link);
    // Simulate a lost response: the session may have been opened without the client knowing.
    if (this.#session === undefined && random.below(4) === 0)
      cluster.world.schedule(random.below(60), () => {
        if (this.#link === link && !this.#isAttached) this.#leave();
      });
  }

  #askForSession(link: Link): void {
    const base = { timeoutMs: 5_000, secretHash: this.#secretHash };
    const { timeoutMs, graceMs } = this.options;
    const session = this.#session;
    this.#attachSentMs = this.#nowMs();
    const waiting = (reply: Reply | undefined) => this.#answered(link, reply);
    if (session !== undefined) link.ask([{ ...base, type: 'attachSession', session }, waiting]);
    else {
      const wanted = { requestedTimeoutMs: timeoutMs, graceMs, label: 'sim' };
      link.ask([{ ...base, ...wanted, type: 'openSession' }, waiting]);
    }
  }

  #answered(link: Link, reply: Reply | undefined): void {
    if (reply === undefined) return;
    if (reply.type !== 'outcome') return this.#leave();
    const { outcome } = reply;
    if (outcome.type === 'refused') return this.#ended(outcome.code);
    if (outcome.type === 'attached') this.#attached(link, outcome);
  }

  #attached(link: Link, { session, epoch, timeoutMs, graceMs }: SessionAttached): void {
    if (this.#record === undefined) {
      const terms = { session, timeoutMs, graceMs };
      this.#record = this.#recorder.session(terms, this.#attachSentMs);
      for (const atMs of this.#closedBeforeMs) this.#record.closed(0, atMs);
      this.#watches.begin(session);
    } else this.#record.touched(this.#attachSentMs);
    this.#session = session;
    this.#epoch = epoch;
    this.#isAttached = true;
    this.#watches.attach(link);
    if (this.#writes.nextSeq === 1) this.#begin(link, this.#changes.own(`${this.name}:1`));
    else link.ask(...this.#writes.open.map((written) => this.#writes.asked(written, link)));
  }

  /** Closes the connection, or abandons it without closing, as a crashed machine does. */
  #leave(): void {
    const link = this.#link;
    const wasAttached = this.#isAttached;
    this.#link = undefined;
    this.#isAttached = false;
    this.#touchSent.clear();
    this.#watches.leave();
    if (link === undefined) return;
    if (this.options.random.below(2) > 0) {
      this.#old = wasAttached ? link : undefined;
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

  #touchInTime(link: Link, everyMs: number): void {
    if (this.#nowMs() - this.#touchedAtMs >= everyMs / 3) this.#touch(link);
  }

  /** Pipelines a few writes and reads, all of which must be executed in order. */
  #pipeline(link: Link): void {
    const { random } = this.options;
    for (let left = 1 + random.below(4); left > 0; left--) {
      if (this.#isClosing || this.#writes.open.length > OPEN_MAX) return;
      if (random.below(10) === 0) this.#outside(link);
      else this.#begin(link, this.#draw());
      if (random.below(2) === 0) link.ask(this.#reads.draw());
    }
  }

  #draw() {
    const claim = this.#claim;
    const known = { claim, versions: this.#versions, others: this.options.others() };
    return this.#changes.draw(`${this.name}:${this.#writes.nextSeq}`, known);
  }

  #outside(link: Link): void {
    const known = { claim: undefined, versions: this.#versions, others: [] };
    const mark = `${this.name}:${this.#writes.nextSeq}-`;
    const written = this.#writes.begin(this.#changes.outside(mark, known), 0, 3_000);
    link.ask(this.#writes.asked(written, link));
  }

  #begin(link: Link, body: ReturnType<Changes['draw']>): void {
    if (body.kind === 'closeSession') {
      this.#isClosing = true;
      this.#record?.closeAsked();
    }
    const timeoutMs = this.options.random.pick([1_000, 3_000, 10_000]);
    const written = this.#writes.begin(body, this.#session!, timeoutMs);
    const asked = this.#writes.asked(written, link);
    // The same frame may arrive twice, and must be applied only once.
    if (this.#chance(CHANCES.twice)) link.ask(asked, asked);
    else link.ask(asked);
  }

  /**
   * Sends a write on the previous connection, which is no longer attached to the session (contract
   * S11).
   */
  #askLate(): void {
    this.#old?.askLate(this.#writes.late(this.#changes.own('late')));
  }

  #checkLate(reply: Reply): void {
    if (reply.type !== 'outcome' || reply.outcome.type === 'refused') return;
    const { problem } = this.options.cluster;
    problem(
      `S11: ${this.name} received the outcome ${reply.outcome.type} on a connection that it had abandoned`,
    );
  }

  #told(delivery: Delivery): void {
    if (delivery.type === 'sessionEnded') return this.#ended(delivery.cause);
    if (delivery.type !== 'touched') return this.#watches.take(delivery);
    const sentMs = this.#touchSent.get(delivery.number);
    if (sentMs !== undefined) this.#record?.touched(sentMs);
  }

  #ended(cause: string): void {
    if (cause !== 'moved') {
      this.#record?.told(cause);
      this.#isOver = true;
      this.#watches.endAll();
      this.#writes.endAll();
    }
    this.#leave();
  }

  #done({ seq, body, sentAtMs, revision }: Written, outcome: Outcome): void {
    this.#shown(revision);
    if (seq > 0) this.#record?.touched(sentAtMs);
    if (body.kind === 'closeSession' && outcome.type === 'done') this.#ended('closed');
    if (body.kind === 'set' && outcome.type === 'set')
      this.#versions.set(body.path, outcome.stat.version);
    this.#claim = claimAfter(this.#claim, body, outcome);
  }

  #turnedAway(code: ErrorCode): void {
    if (code === 'SESSION_EXPIRED') this.#ended('expired');
    else this.#leave();
  }

  #shown(revision: number): void {
    this.#seen = Math.max(this.#seen, revision);
  }
}
