/**
 * Simulated client that behaves like ZooKeeper's own: it keeps one session across connections,
 * pings when idle, fails over when a member stops responding, and re-registers its watches there.
 * Requests pending on a lost connection have an unknown outcome and are never retried.
 */
import { encodeRequest, getXid, type ZkRequest } from '../../../support/zookeeper/asks.js';
import type { WireReader } from '../../../support/zookeeper/wire.js';
import type { ClientRecorder, SessionRecorder } from '../../checkers/recorder.js';
import type { Line, ZooKeeperLog } from '../../checkers/zookeeper/log.js';
import { WatchTable } from '../../checkers/zookeeper/watch-table.js';
import type { SimProcess } from '../../process.js';
import { type SeededRandom, shuffled } from '../../world.js';
import type { Caller, ClientNet } from '../net/client-net.js';
import { ClientConnection, type Welcome } from './connection.js';

export interface Answered {
  readonly code: number;
  readonly zxid: number;
  /** Reader positioned after the reply header. */
  readonly body: WireReader;
}

export interface ClientTerms {
  readonly net: ClientNet;
  readonly caller: Caller;
  readonly random: SeededRandom;
  readonly recorder: ClientRecorder;
  /** The run's global clock, used for recorded timestamps. */
  readonly nowMs: () => number;
  /** Rate of the client's own clock, relative to the global clock. */
  readonly rate: number;
  readonly timeoutMs: number;
  readonly note: (text: string) => void;
}

interface Open {
  readonly xid: number;
  readonly op: ZkRequest['op'];
  /** Called with the response, or with undefined if the connection was lost. */
  readonly end: (answered: Answered | undefined) => void;
}

/**
 * Operations that block the connection: the member processes no later request until it has
 * responded to them.
 */
const ALONE: ReadonlySet<ZkRequest['op']> = new Set(['addWatch', 'setWatches', 'setWatches2']);

const PING_XID = -2;
const EVENT_XID = -1;
const LOOK_MS = 50;
const RETRY_MS_MAX = 200;
const NOBODY = { session: 0, password: new Uint8Array(16) };

export class ZooKeeperClient {
  readonly #terms: ClientTerms;
  readonly #process: SimProcess;
  /** Member endpoints, shuffled per client and tried round-robin. */
  readonly #endpoints: string[];
  readonly #logs: { client: string; history: string; session: number; lines: Line[] }[] = [];
  #known: Pick<Welcome, 'session' | 'password'> = NOBODY;
  /** Cluster epoch of the most recent session. */
  #history: string | undefined;
  #record: SessionRecorder | undefined;
  #watches = new WatchTable();
  #connection: ClientConnection | undefined;
  #isLetIn = false;
  #isClosing = false;
  #timeoutMs: number;
  #lastZxid = 0;
  #xid = 0;
  #open: Open[] = [];
  #pings: number[] = [];
  #greetedMs = 0;
  #heardMs = 0;
  #saidMs = 0;
  #retryMs = 0;
  #leftMs: number;

  constructor(terms: ClientTerms) {
    this.#terms = terms;
    this.#timeoutMs = terms.timeoutMs;
    this.#process = terms.caller.process;
    this.#endpoints = shuffled(terms.net.endpoints, terms.random);
    this.#process.every(LOOK_MS / terms.rate, () => this.#look());
    this.#leftMs = terms.nowMs();
    this.#look();
  }

  /** The session ID, or undefined while the client is disconnected or closing. */
  get session(): number | undefined {
    return this.#isLetIn && !this.#isClosing ? this.#known.session : undefined;
  }

  get history(): string | undefined {
    return this.#history;
  }

  /** Time that the client has spent trying to reconnect, or 0 while connected. */
  get awayMs(): number {
    return this.#isLetIn ? 0 : this.#terms.nowMs() - this.#leftMs;
  }

  get openCount(): number {
    return this.#open.length;
  }

  /**
   * Returns how many request timeouts may elapse in series before the next request completes: one,
   * plus one per blocking operation ahead of it.
   */
  turnsOf(before: readonly ZkRequest[]): number {
    return 1 + [...this.#open, ...before].filter(({ op }) => ALONE.has(op)).length;
  }

  get logs(): readonly ZooKeeperLog[] {
    return this.#logs.map((log) => ({ ...log, isListening: log.session === this.session }));
  }

  /** Sends the requests in a single socket write. */
  ask(asks: readonly (readonly [ask: ZkRequest, end: Open['end']])[]): void {
    const messages = asks.map(([ask, end]) => {
      const xid = getXid(ask, this.#xid + 1);
      if (xid > 0) this.#xid = xid;
      if (ask.op === 'closeSession') this.#closes();
      this.#open.push({ xid, op: ask.op, end });
      this.#write({ type: 'asked', xid, ask });
      return encodeRequest(ask, xid, BigInt(this.#lastZxid));
    });
    this.#say(messages);
  }

  die(how: 'exit' | 'vanish'): void {
    this.#connection?.close(how);
    this.#isLetIn = false;
    this.#record?.died();
  }

  /**
   * Returns true if the member is in the client's connect string. The client does not discover
   * other members.
   */
  knows(member: string): boolean {
    return this.#endpoints.includes(`${member}:1`);
  }

  // ---- Timers ----

  #look(): void {
    const nowMs = this.#nowMs();
    if (this.#connection === undefined) {
      if (nowMs >= this.#retryMs) this.#connect();
      return;
    }
    const patienceMs = this.#isLetIn ? (this.#timeoutMs * 2) / 3 : this.#timeoutMs / 3;
    if (nowMs - this.#heardMs > patienceMs) {
      this.#connection.close();
      this.#lost();
    } else if (this.#isLetIn && nowMs - this.#saidMs > this.#timeoutMs / 3) this.#ping();
  }

  #nowMs(): number {
    return this.#terms.nowMs() * this.#terms.rate;
  }

  #ping(): void {
    this.#pings.push(this.#terms.nowMs());
    this.#say([encodeRequest({ op: 'ping' }, PING_XID, 0n)]);
  }

  #say(messages: readonly Uint8Array[]): void {
    this.#saidMs = this.#nowMs();
    this.#connection!.send(messages);
  }

  // ---- Connections ----

  #connect(): void {
    const { net, caller, random, timeoutMs } = this.#terms;
    const endpoint = this.#endpoints.shift()!;
    this.#endpoints.push(endpoint);
    this.#connection = new ClientConnection({
      net,
      caller,
      random,
      endpoint,
      greeting: { ...this.#known, timeoutMs, lastZxid: this.#lastZxid },
      ear: {
        connected: () => {
          this.#greetedMs = this.#terms.nowMs();
        },
        welcomed: (welcome) => this.#welcomed(welcome),
        heard: (frame) => this.#heard(frame),
        lost: () => this.#lost(),
      },
    });
    this.#heardMs = this.#nowMs();
  }

  #lost(): void {
    const open = this.#open;
    if (this.#isLetIn) this.#leftMs = this.#terms.nowMs();
    this.#connection = undefined;
    this.#isLetIn = false;
    this.#open = [];
    this.#pings = [];
    this.#retryMs = this.#nowMs() + this.#terms.random.below(RETRY_MS_MAX);
    for (const { end } of open) end(undefined);
    if (this.#isClosing) this.#forget();
  }

  #welcomed({ session, timeoutMs, password, history }: Welcome): void {
    this.#heardMs = this.#nowMs();
    this.#terms.note(`is let in with ${session}`);
    if (timeoutMs === 0) return this.#expired();
    this.#isLetIn = true;
    this.#timeoutMs = timeoutMs;
    if (this.#known.session === session) this.#record?.touched(this.#greetedMs);
    else this.#begin(session, timeoutMs, history);
    this.#known = { session, password };
    this.#write({ type: 'connected' });
    this.#watchAgain();
  }

  #begin(session: number, timeoutMs: number, history: string): void {
    const { recorder } = this.#terms;
    this.#history = history;
    this.#record = recorder.session({ session, timeoutMs, graceMs: 0 }, this.#greetedMs);
    this.#logs.push({ client: recorder.name, history, session, lines: [] });
  }

  #watchAgain(): void {
    if (this.#watches.isEmpty) return;
    const paths = (list: Parameters<WatchTable['pathsOf']>[0]) => this.#watches.pathsOf(list);
    const lists = { data: paths('data'), exist: paths('exist'), child: paths('child') };
    const lasting = { persistent: paths('persistent'), recursive: paths('recursive') };
    const isLasting = lasting.persistent.length + lasting.recursive.length > 0;
    const op = isLasting ? 'setWatches2' : 'setWatches';
    this.ask([[{ op, seen: 'everything', ...lists, ...lasting }, () => {}]]);
  }

  /**
   * Handles session expiry: discards all session state and starts over. The reconnect time restarts
   * too, because the client may try every unreachable member again.
   */
  #expired(): void {
    if (this.#known !== NOBODY) this.#leftMs = this.#terms.nowMs();
    this.#record?.told('expired');
    this.#connection?.close();
    this.#lost();
    this.#forget();
  }

  #closes(): void {
    this.#isClosing = true;
    this.#record?.closeAsked();
  }

  #forget(): void {
    this.#known = NOBODY;
    this.#record = undefined;
    this.#watches = new WatchTable();
    this.#lastZxid = 0;
    this.#isClosing = false;
  }

  // ---- Incoming frames ----

  #heard(frame: WireReader): void {
    this.#heardMs = this.#nowMs();
    const [xid, zxid, code] = [frame.int(), Number(frame.long()), frame.int()];
    if (xid === PING_XID) return this.#record?.touched(this.#pings.shift()!);
    if (xid === EVENT_XID) {
      const kind = frame.int();
      frame.int();
      return this.#write({ type: 'told', kind, path: frame.text()!, zxid });
    }
    this.#write({ type: 'answered', xid, zxid, code });
    if (zxid > 0) this.#lastZxid = zxid;
    this.#open.shift()?.end({ code, zxid, body: frame });
  }

  #write(line: Line): void {
    this.#logs.at(-1)!.lines.push(line);
    this.#watches.take(line);
    if (line.type === 'told') this.#terms.note(`notified ${line.kind} ${line.path} ${line.zxid}`);
  }
}
