/**
 * One HTTP/2 connection of a gRPC client. It starts the connection's calls and sends keepalive
 * pings when the client is idle. Until the client is authorized, the connection may use few
 * resources.
 */
import {
  constants,
  type IncomingHttpHeaders,
  performServerHandshake,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import type { Socket } from 'node:net';
import {
  CLIENT_BYTES,
  type ClientMemory,
  GUARANTEED,
  MemoryAccount,
} from '../../common/admission/client-memory.js';
import { quotaKey, type SharedBudget } from '../../common/admission/fair-share.js';
import type { ConnectionFence } from '../../common/model/command.js';
import { READ_BYTES_MIN, UNAUTHORIZED_CALLS_MAX } from '../../common/model/limits.js';
import { ReceiveWindow } from '../../common/rpc/receive-window.js';
import { isFromThisMachine } from '../client-listener.js';
import { RequestScheduler } from '../request-scheduler.js';
import { getSendBudget } from '../send-budget.js';
import { GRPC_RESET_LIMIT, RESET_SESSION_OPTIONS, StreamResetLimiter } from '../stream-resets.js';
import { UNFINISHED_REQUESTS_BYTES_MAX } from './limits.js';
import {
  type CallConnection,
  type CallOptions,
  type Route,
  ServerCall,
  type WireHandler,
  type WireMethod,
} from './server-call.js';

/** The default keepalive. Idle gRPC clients of all languages tolerate it. */
export const KEEPALIVE = { everyMs: 10_000, timeoutMs: 5_000 };
/** How many times a connection's activity is checked in each keepalive interval. */
const CHECKS_PER_KEEPALIVE = 4;
/**
 * Multiplier of the keepalive interval for an authorized connection with no open calls. Such a
 * connection can be pinged less often, because no session or watch depends on it and the SDK pings
 * its connection itself.
 */
const IDLE_KEEPALIVE_FACTOR = 4;
/**
 * Number of consecutive timers that make up the keepalive ping timeout, so that a pause of this
 * process uses up only one of them.
 */
const PING_TIMEOUT_STEPS = 4;

export interface ConnectionOptions extends CallOptions {
  /**
   * The keepalive interval. A connection that is idle for this long is pinged, and closed if it
   * does not respond.
   */
  readonly everyMs: number;
  readonly timeoutMs: number;
  readonly memory: ClientMemory;
  readonly sendBufferBudget: SharedBudget;
  /** Returns whether a client with only these identities has no role on this cluster. */
  isUnauthorized(caller: {
    getPeer(): string;
    readonly authenticatedIdentities: readonly string[];
  }): boolean;
}

/** State shared by all connections of a server. */
interface SharedServerState {
  readonly routes: ReadonlyMap<string, Route>;
  readonly scheduler: RequestScheduler;
  /**
   * Open calls and buffered bytes of incomplete requests, summed over connections whose client is
   * not yet authorized.
   */
  readonly unauthorizedUsage: { calls: number; bytes: number };
}

/** The client behind a connection. */
export interface Caller {
  /** The client's authenticated identities other than its address, in ACL format. */
  readonly authenticatedIdentities: readonly string[];
  /**
   * Marks the connection as authorized, which protects it from eviction. Returns false if the
   * client has too many connections.
   */
  readonly keep: (identities: readonly string[]) => boolean;
  /** Absent on a server without sessions. */
  readonly fence?: ConnectionFence;
}

interface Client extends Caller {
  readonly session: ServerHttp2Session;
  readonly socket: Socket;
}

export class Connection implements CallConnection {
  readonly peer: string;
  readonly authenticatedIdentities: readonly string[];
  readonly isLocal: boolean;
  readonly fence: ConnectionFence | undefined;
  readonly options: ConnectionOptions;
  readonly #shared: SharedServerState;
  readonly #session: ServerHttp2Session;
  readonly #socket: Socket;
  readonly #resets: StreamResetLimiter;
  /** Created for the first large request, which most connections never send. */
  #window: ReceiveWindow | undefined;
  /** Set while a keepalive ping is waiting for its response. */
  #pingTimer: NodeJS.Timeout | undefined;
  #pingsFrequently = false;
  isPingOverdue = false;
  #bytesRead = 0;
  #bytesWritten = 0;
  /** Whether the connection had unsent data at the last check. */
  #hadUnsentData = false;
  /** The number of consecutive checks in which nothing was received. */
  #idleChecks = 0;
  #isAbortedLocally = false;
  #unfinishedBytes = 0;
  #calls = 0;
  /** Open HTTP/2 streams. One also takes memory before its call starts, and after it has ended. */
  #streams = 0;
  readonly #account: MemoryAccount;
  #isAuthorized = false;
  /**
   * The key under which the connection counts against quotas: its address until the client is
   * authorized, then its identity.
   */
  #quotaKey: string;
  /**
   * The quota key of the fair queue in which this connection's calls wait to start, and the number
   * of waiting calls. The key changes only while no calls are waiting, so that calls keep their
   * order when the client becomes authorized.
   */
  readonly #queueState = { quotaKey: '', calls: 0 };
  readonly #retainConnection: Caller['keep'];

  constructor(
    { session, socket, authenticatedIdentities, keep, fence }: Client,
    serverState: SharedServerState,
    options: ConnectionOptions,
  ) {
    const { remoteAddress, remotePort } = socket;
    this.isLocal = isFromThisMachine(socket);
    this.peer = `${remoteAddress}:${remotePort}`;
    this.authenticatedIdentities = authenticatedIdentities;
    this.#quotaKey = quotaKey([`ip:${remoteAddress}`]);
    this.#retainConnection = keep;
    this.fence = fence;
    this.options = options;
    this.#account = new MemoryAccount(options.memory);
    const sendBudget = getSendBudget(this, options.sendBufferBudget);
    this.#shared = serverState;
    this.#session = session;
    this.#socket = socket;
    this.#resets = new StreamResetLimiter(session, options.time, GRPC_RESET_LIMIT);
    session.on('stream', (stream, headers) => this.#onStream(stream, headers));
    session.on('close', () => {
      clearTimeout(this.#pingTimer);
      sendBudget.close();
    });
  }

  get isAbortedLocally(): boolean {
    return this.#isAbortedLocally;
  }

  get isLost(): boolean {
    return this.#socket.destroyed || this.#session.destroyed;
  }

  get isAuthorized(): boolean {
    return this.#isAuthorized;
  }

  markAuthorized(identities: readonly string[]): boolean {
    if (this.#isAuthorized) return true;
    if (!this.#retainConnection(identities)) return false;
    this.#isAuthorized = true;
    this.#quotaKey = quotaKey(identities);
    getSendBudget(this).assignQuotaKey(this.#quotaKey);
    this.#updateAccount();
    this.#shared.unauthorizedUsage.calls -= this.#calls;
    this.#shared.unauthorizedUsage.bytes -= this.#unfinishedBytes;
    return true;
  }

  onCallEnded(): void {
    this.#calls--;
    if (!this.#isAuthorized) this.#shared.unauthorizedUsage.calls--;
  }

  onStreamReset(): void {
    this.#resets.onReset();
  }

  reserveRequestBytes(bytes: number): boolean {
    this.#unfinishedBytes += bytes;
    if (!this.#isAuthorized) this.#shared.unauthorizedUsage.bytes += bytes;
    this.#updateAccount();
    if (bytes < 0 || this.#unfinishedBytes < GUARANTEED.requestBytes) return true;
    if (!this.options.memory.admits(this.#accountKey)) return false;
    return this.#unfinishedBytes <= UNFINISHED_REQUESTS_BYTES_MAX && !this.#isBufferingTooMuch();
  }

  /** Only an authorized client gets a larger window, because a queued call buffers that much. */
  onTransfer(bytes: number): void {
    if (!this.#isAuthorized) return;
    this.#window ??= new ReceiveWindow(this.#session);
    this.#window.record(bytes, this.options.time.nowMs());
  }

  /** All unauthorized connections count as one client, because an address costs nothing. */
  get #accountKey(): string {
    return this.#isAuthorized ? this.#quotaKey : '';
  }

  #updateAccount(): void {
    this.#account.set(this.#streams * CLIENT_BYTES.call + this.#unfinishedBytes, this.#accountKey);
  }

  /** Closes the connection gracefully, after its open calls have ended. */
  close(): void {
    this.#session.close();
  }

  abort(): void {
    this.#isAbortedLocally = true;
    this.#session.destroy();
  }

  #onStream(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
    // Ignore stream errors, because an error also closes the stream and the 'close' handler ends
    // the call.
    stream.on('error', () => {});
    if (this.#streams >= GUARANTEED.calls && !this.options.memory.admits(this.#accountKey))
      return stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    this.#streams++;
    this.#updateAccount();
    stream.on('close', () => this.#onStreamClosed(stream));
    if (!headers['content-type']?.startsWith('application/grpc'))
      return stream.respond({ ':status': 415 }, { endStream: true });
    const { routes, scheduler, unauthorizedUsage } = this.#shared;
    if (this.#queueState.calls++ === 0) this.#queueState.quotaKey = this.#quotaKey;
    scheduler.add(this.#queueState.quotaKey, () => {
      this.#queueState.calls--;
      // Skip a call that the client cancelled while it was queued. Its 'close' event has already
      // fired, so the call would never be cleaned up.
      if (stream.closed || stream.destroyed) return;
      if (this.#hasTooManyCalls()) return stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
      this.#calls++;
      if (!this.#isAuthorized) unauthorizedUsage.calls++;
      new ServerCall(this, routes.get(headers[':path']!), { stream, headers }).begin();
    });
  }

  #onStreamClosed(stream: ServerHttp2Stream): void {
    this.#streams--;
    this.#updateAccount();
    this.#resets.onStreamClosed(stream);
  }

  /**
   * Returns whether an unauthorized client has too many calls. While such clients together hold too
   * many open, each is limited to a few, enough to authenticate.
   */
  #hasTooManyCalls(): boolean {
    if (this.#isAuthorized || this.#calls < GUARANTEED.calls) return false;
    return this.#shared.unauthorizedUsage.calls >= UNAUTHORIZED_CALLS_MAX && this.#isUnauthorized();
  }

  /**
   * Returns whether an unauthorized client has too many bytes of incomplete requests buffered,
   * while all such clients together are over the limit.
   */
  #isBufferingTooMuch(): boolean {
    if (this.#isAuthorized) return false;
    return (
      this.#shared.unauthorizedUsage.bytes >= UNFINISHED_REQUESTS_BYTES_MAX &&
      this.#isUnauthorized()
    );
  }

  #isUnauthorized(): boolean {
    return this.options.isUnauthorized({
      getPeer: () => this.peer,
      authenticatedIdentities: this.authenticatedIdentities,
    });
  }

  /**
   * Checks for slow and idle clients. Only idle connections are pinged: a client with a session
   * sends heartbeats anyway, and pings would double the cost of an idle session.
   */
  checkActivity(): void {
    if (this.#pingTimer !== undefined) return;
    // Other connections wait for this memory, so evict one that reads almost nothing.
    const { queuedCount } = this.options.sendBufferBudget;
    if (this.#isSlowClient() && (queuedCount > 0 || getSendBudget(this).isOverShare))
      return this.abort();
    const { bytesRead } = this.#socket;
    this.#idleChecks = bytesRead === this.#bytesRead ? this.#idleChecks + 1 : 0;
    this.#bytesRead = bytesRead;
    const isUnused = this.#isAuthorized && this.#calls === 0;
    const idleChecksMax = (isUnused ? IDLE_KEEPALIVE_FACTOR : 1) * CHECKS_PER_KEEPALIVE - 1;
    if (this.#idleChecks >= idleChecksMax || (this.#pingsFrequently && !isUnused)) this.#sendPing();
  }

  pingFrequently(): void {
    this.#pingsFrequently = true;
  }

  /**
   * Returns whether data has been waiting for the client since the last check while almost nothing
   * was sent.
   */
  #isSlowClient(): boolean {
    const hasWaited = this.#hadUnsentData;
    this.#hadUnsentData = !getSendBudget(this).isEmpty;
    if (!this.#hadUnsentData) return false;
    const { bytesWritten } = this.#socket;
    const hasClientRead = bytesWritten - this.#bytesWritten >= READ_BYTES_MIN;
    this.#bytesWritten = bytesWritten;
    return hasWaited && !hasClientRead;
  }

  #sendPing(): void {
    if (this.#session.destroyed) return;
    this.#awaitPingAck(PING_TIMEOUT_STEPS);
    const onAck = (error: Error | null): void => {
      // A ping error means that the connection was closed in the meantime, so there is nothing left
      // to monitor.
      if (error !== null) return;
      clearTimeout(this.#pingTimer);
      this.#pingTimer = undefined;
      this.isPingOverdue = false;
    };
    // Node.js sends no ping after a GOAWAY of either side, although the open calls continue.
    // SETTINGS must be acknowledged too.
    if (this.#session.closed) this.#session.settings({}, onAck);
    else this.#session.ping(onAck);
  }

  /**
   * Waits for the ping response in several steps, so that a pause of this member uses up only one
   * step and leaves time to receive the response. On a slow link the ping or its response may wait
   * behind a large message, so any data from the client restarts the wait.
   */
  #awaitPingAck(steps: number): void {
    const { bytesRead } = this.#socket;
    this.isPingOverdue = steps < PING_TIMEOUT_STEPS;
    const onStepElapsed = (): void => {
      if (this.#socket.bytesRead > bytesRead) this.#awaitPingAck(PING_TIMEOUT_STEPS);
      else if (steps > 1) this.#awaitPingAck(steps - 1);
      else this.abort();
    };
    this.#pingTimer = setTimeout(
      onStepElapsed,
      this.options.timeoutMs / PING_TIMEOUT_STEPS,
    ).unref();
  }
}

export interface WireServerOptions extends ConnectionOptions {
  readonly streamsMax: number;
  /** Maximum HTTP/2 session memory per connection, in megabytes. */
  readonly sessionMegabytes: number;
}

/**
 * A minimal gRPC server built directly on Node.js HTTP/2, because per-call overhead is most of the
 * cost of a small request. It only transports calls; their handling and authorization are defined
 * elsewhere.
 */
export class WireServer {
  readonly #options: WireServerOptions;
  readonly #routes = new Map<string, Route>();
  readonly #shared: SharedServerState;
  readonly #connections = new Set<Connection>();
  /**
   * Checks the activity of all connections, while there are any. A timer for each connection would
   * wake the process almost as often as its heartbeats do.
   */
  #activityTimer: NodeJS.Timeout | undefined;
  #onEmpty: () => void = () => {};

  constructor(options: WireServerOptions) {
    this.#options = options;
    this.#shared = {
      routes: this.#routes,
      unauthorizedUsage: { calls: 0, bytes: 0 },
      scheduler: new RequestScheduler(options.time),
    };
  }

  /** Registers a service. Each method in `definition` is served by the handler of the same name. */
  add(definition: object, handlers: object): void {
    const handlersByName = new Map<string, WireHandler>(Object.entries(handlers));
    for (const [name, method] of Object.entries(definition) as [string, WireMethod][])
      this.#routes.set(method.path, { method, handler: handlersByName.get(name)! });
  }

  accept(socket: Socket, client: Caller): Connection {
    const { streamsMax, sessionMegabytes } = this.#options;
    const session = performServerHandshake(socket, {
      ...RESET_SESSION_OPTIONS,
      maxSessionMemory: sessionMegabytes,
      settings: { maxConcurrentStreams: streamsMax },
    });
    // Ignore HTTP/2 session errors, because an error also closes the session and the 'close'
    // handler cleans up.
    session.on('error', () => {});
    const connection = new Connection({ session, socket, ...client }, this.#shared, this.#options);
    this.#connections.add(connection);
    this.#activityTimer ??= setInterval(
      this.#checkActivity,
      this.#options.everyMs / CHECKS_PER_KEEPALIVE,
    ).unref();
    session.on('close', () => this.#remove(connection));
    return connection;
  }

  readonly #checkActivity = (): void => {
    for (const connection of this.#connections) connection.checkActivity();
    // Other protocols release memory without waking anyone.
    this.#options.sendBufferBudget.wakeWaiters();
  };

  #remove(connection: Connection): void {
    this.#connections.delete(connection);
    if (this.#connections.size > 0) return;
    clearInterval(this.#activityTimer);
    this.#activityTimer = undefined;
    this.#onEmpty();
  }

  /**
   * Waits up to `withinMs` for open calls to end, then aborts the connections. It does not wait for
   * a hung client to close its side.
   */
  close(withinMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => {
        for (const connection of this.#connections) connection.abort();
        resolve();
      }, withinMs);
      this.#onEmpty = () => {
        clearTimeout(timer);
        resolve();
      };
      if (this.#connections.size === 0) this.#onEmpty();
      for (const connection of this.#connections) connection.close();
    });
  }
}
