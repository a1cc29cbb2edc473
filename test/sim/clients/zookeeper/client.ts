/**
 * Simulated client that behaves like ZooKeeper's own: it keeps one session across connections,
 * pings when idle, fails over when a member stops responding, and re-registers its watches there.
 * Requests pending on a lost connection have an unknown outcome and are never retried.
 */
import { encodeRequest, getXid, type ZkRequest } from '../../../support/zookeeper/requests.js';
import type { WireReader } from '../../../support/zookeeper/wire.js';
import type { ClientRecorder, SessionRecorder } from '../../checkers/recorder.js';
import type { LogLine, ZooKeeperLog } from '../../checkers/zookeeper/log.js';
import { WatchTable } from '../../checkers/zookeeper/watch-table.js';
import type { SimProcess } from '../../process.js';
import { type SeededRandom, shuffled } from '../../world.js';
import type { Caller, ClientNet } from '../net/client-net.js';
import { ClientConnection, type ConnectResponse } from './connection.js';

export interface ZooKeeperResponse {
  readonly code: number;
  readonly zxid: number;
  /** Reader positioned after the reply header. */
  readonly body: WireReader;
}

export interface ZooKeeperClientOptions {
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

interface PendingRequest {
  readonly xid: number;
  readonly op: ZkRequest['op'];
  /** Called with the response, or with undefined if the connection was lost. */
  readonly end: (response: ZooKeeperResponse | undefined) => void;
}

/**
 * Operations that block the connection: the member processes no later request until it has
 * responded to them.
 */
const BLOCKING_OPS: ReadonlySet<ZkRequest['op']> = new Set([
  'addWatch',
  'setWatches',
  'setWatches2',
]);

const PING_XID = -2;
const EVENT_XID = -1;
const TICK_MS = 50;
const RETRY_MS_MAX = 200;
const NO_SESSION = { session: 0, password: new Uint8Array(16) };

export class ZooKeeperClient {
  readonly #options: ZooKeeperClientOptions;
  readonly #process: SimProcess;
  /** Member endpoints, shuffled per client and tried round-robin. */
  readonly #endpoints: string[];
  readonly #logs: { client: string; history: string; session: number; lines: LogLine[] }[] = [];
  #credentials: Pick<ConnectResponse, 'session' | 'password'> = NO_SESSION;
  /** Cluster epoch of the most recent session. */
  #clusterEpoch: string | undefined;
  #record: SessionRecorder | undefined;
  #watches = new WatchTable();
  #connection: ClientConnection | undefined;
  #isConnected = false;
  #isClosing = false;
  #timeoutMs: number;
  #lastZxid = 0;
  #xid = 0;
  #pending: PendingRequest[] = [];
  #pings: number[] = [];
  #handshakeSentMs = 0;
  #lastReceivedMs = 0;
  #lastSentMs = 0;
  #retryMs = 0;
  #disconnectedAtMs: number;

  constructor(options: ZooKeeperClientOptions) {
    this.#options = options;
    this.#timeoutMs = options.timeoutMs;
    this.#process = options.caller.process;
    this.#endpoints = shuffled(options.net.endpoints, options.random);
    this.#process.every(TICK_MS / options.rate, () => this.#tick());
    this.#disconnectedAtMs = options.nowMs();
    this.#tick();
  }

  /** The session ID, or undefined while the client is disconnected or closing. */
  get session(): number | undefined {
    return this.#isConnected && !this.#isClosing ? this.#credentials.session : undefined;
  }

  get history(): string | undefined {
    return this.#clusterEpoch;
  }

  /** Time that the client has spent trying to reconnect, or 0 while connected. */
  get disconnectedMs(): number {
    return this.#isConnected ? 0 : this.#options.nowMs() - this.#disconnectedAtMs;
  }

  get pendingCount(): number {
    return this.#pending.length;
  }

  /**
   * Returns how many request timeouts may elapse in series before the next request completes: one,
   * plus one per blocking operation ahead of it.
   */
  countSerialWaits(earlierRequests: readonly ZkRequest[]): number {
    return (
      1 + [...this.#pending, ...earlierRequests].filter(({ op }) => BLOCKING_OPS.has(op)).length
    );
  }

  get logs(): readonly ZooKeeperLog[] {
    return this.#logs.map((log) => ({ ...log, isListening: log.session === this.session }));
  }

  /** Sends the requests in a single socket write. */
  send(requests: readonly (readonly [request: ZkRequest, end: PendingRequest['end']])[]): void {
    const messages = requests.map(([request, end]) => {
      const xid = getXid(request, this.#xid + 1);
      if (xid > 0) this.#xid = xid;
      if (request.op === 'closeSession') this.#markClosing();
      this.#pending.push({ xid, op: request.op, end });
      this.#appendToLog({ type: 'request', xid, request });
      return encodeRequest(request, xid, BigInt(this.#lastZxid));
    });
    this.#send(messages);
  }

  die(mode: 'exit' | 'vanish'): void {
    this.#connection?.close(mode);
    this.#isConnected = false;
    this.#record?.died();
  }

  /**
   * Returns true if the member is in the client's connect string. The client does not discover
   * other members.
   */
  knowsMember(member: string): boolean {
    return this.#endpoints.includes(`${member}:1`);
  }

  // ---- Timers ----

  #tick(): void {
    const nowMs = this.#nowMs();
    if (this.#connection === undefined) {
      if (nowMs >= this.#retryMs) this.#connect();
      return;
    }
    const readTimeoutMs = this.#isConnected ? (this.#timeoutMs * 2) / 3 : this.#timeoutMs / 3;
    if (nowMs - this.#lastReceivedMs > readTimeoutMs) {
      this.#connection.close();
      this.#onConnectionLost();
    } else if (this.#isConnected && nowMs - this.#lastSentMs > this.#timeoutMs / 3) this.#ping();
  }

  #nowMs(): number {
    return this.#options.nowMs() * this.#options.rate;
  }

  #ping(): void {
    this.#pings.push(this.#options.nowMs());
    this.#send([encodeRequest({ op: 'ping' }, PING_XID, 0n)]);
  }

  #send(messages: readonly Uint8Array[]): void {
    this.#lastSentMs = this.#nowMs();
    this.#connection!.send(messages);
  }

  // ---- Connections ----

  #connect(): void {
    const { net, caller, random, timeoutMs } = this.#options;
    const endpoint = this.#endpoints.shift()!;
    this.#endpoints.push(endpoint);
    this.#connection = new ClientConnection({
      net,
      caller,
      random,
      endpoint,
      connectRequest: { ...this.#credentials, timeoutMs, lastZxid: this.#lastZxid },
      listener: {
        connected: () => {
          this.#handshakeSentMs = this.#options.nowMs();
        },
        onConnectResponse: (response) => this.#onConnectResponse(response),
        onFrame: (frame) => this.#onFrame(frame),
        lost: () => this.#onConnectionLost(),
      },
    });
    this.#lastReceivedMs = this.#nowMs();
  }

  #onConnectionLost(): void {
    const pending = this.#pending;
    if (this.#isConnected) this.#disconnectedAtMs = this.#options.nowMs();
    this.#connection = undefined;
    this.#isConnected = false;
    this.#pending = [];
    this.#pings = [];
    this.#retryMs = this.#nowMs() + this.#options.random.below(RETRY_MS_MAX);
    for (const { end } of pending) end(undefined);
    if (this.#isClosing) this.#resetSession();
  }

  #onConnectResponse({ session, timeoutMs, password, history }: ConnectResponse): void {
    this.#lastReceivedMs = this.#nowMs();
    this.#options.note(`connected with ${session}`);
    if (timeoutMs === 0) return this.#onSessionExpired();
    this.#isConnected = true;
    this.#timeoutMs = timeoutMs;
    if (this.#credentials.session === session) this.#record?.touched(this.#handshakeSentMs);
    else this.#begin(session, timeoutMs, history);
    this.#credentials = { session, password };
    this.#appendToLog({ type: 'connected' });
    this.#restoreWatches();
  }

  #begin(session: number, timeoutMs: number, history: string): void {
    const { recorder } = this.#options;
    this.#clusterEpoch = history;
    this.#record = recorder.session({ session, timeoutMs, graceMs: 0 }, this.#handshakeSentMs);
    this.#logs.push({ client: recorder.name, history, session, lines: [] });
  }

  #restoreWatches(): void {
    if (this.#watches.isEmpty) return;
    const paths = (list: Parameters<WatchTable['pathsOf']>[0]) => this.#watches.pathsOf(list);
    const lists = { data: paths('data'), exist: paths('exist'), child: paths('child') };
    const persistentLists = { persistent: paths('persistent'), recursive: paths('recursive') };
    const hasPersistent = persistentLists.persistent.length + persistentLists.recursive.length > 0;
    const op = hasPersistent ? 'setWatches2' : 'setWatches';
    this.send([[{ op, seen: 'everything', ...lists, ...persistentLists }, () => {}]]);
  }

  /**
   * Handles session expiry: discards all session state and starts over. The reconnect time restarts
   * too, because the client may try every unreachable member again.
   */
  #onSessionExpired(): void {
    if (this.#credentials !== NO_SESSION) this.#disconnectedAtMs = this.#options.nowMs();
    this.#record?.recordEndNotification('expired');
    this.#connection?.close();
    this.#onConnectionLost();
    this.#resetSession();
  }

  #markClosing(): void {
    this.#isClosing = true;
    this.#record?.recordCloseRequest();
  }

  #resetSession(): void {
    this.#credentials = NO_SESSION;
    this.#record = undefined;
    this.#watches = new WatchTable();
    this.#lastZxid = 0;
    this.#isClosing = false;
  }

  // ---- Incoming frames ----

  #onFrame(frame: WireReader): void {
    this.#lastReceivedMs = this.#nowMs();
    const [xid, zxid, code] = [frame.int(), Number(frame.long()), frame.int()];
    if (xid === PING_XID) return this.#record?.touched(this.#pings.shift()!);
    if (xid === EVENT_XID) {
      const kind = frame.int();
      frame.int();
      return this.#appendToLog({ type: 'notification', kind, path: frame.text()!, zxid });
    }
    this.#appendToLog({ type: 'response', xid, zxid, code });
    if (zxid > 0) this.#lastZxid = zxid;
    this.#pending.shift()?.end({ code, zxid, body: frame });
  }

  #appendToLog(line: LogLine): void {
    this.#logs.at(-1)!.lines.push(line);
    this.#watches.applyLine(line);
    if (line.type === 'notification')
      this.#options.note(`notified ${line.kind} ${line.path} ${line.zxid}`);
  }
}
