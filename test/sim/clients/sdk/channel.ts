/**
 * Simulated implementation of the SDK's channel to one member, in virtual time. It sends the same
 * bytes and reports the same errors as the grpc-js channel. It never reconnects.
 */

import { toCallError } from '../../../../src/client/core/call-status.js';
import type {
  Channel,
  ChannelStream,
  ConnectionWatcher,
  StreamHandler,
  UnaryCallOptions,
} from '../../../../src/client/core/channel.js';
import { EpochTracker } from '../../../../src/client/core/grpc-channel.js';
import { PING_INTERVAL_MS, TCP_KEEPALIVE_MS } from '../../../../src/client/limits.js';
import type { Time } from '../../../../src/common/lib/environment.js';
import type { ClusterEpoch } from '../../../../src/common/model/cluster-epoch.js';
import { RollcallError } from '../../../../src/common/model/errors.js';
import type { Method, Outgoing } from '../../../../src/common/rpc/message-types.js';
import type { Caller, ClientNet } from '../net/client-net.js';
import type { Link } from '../net/link.js';
import { CLOSE_TIMEOUT_MS, ClientStream } from './client-stream.js';
import type { MemberEnd } from './member-end.js';
import type { StreamTap } from './tap.js';
import { type CallResult, toClientStatus, UnaryCall } from './unary-call.js';

export interface SimChannelDeps {
  readonly net: ClientNet;
  readonly caller: Caller;
  readonly time: Time;
  readonly tap: () => StreamTap;
}

/** A call in progress on the channel. */
interface Call {
  /** Starts the call once the connection is established. */
  begin(link: Link<MemberEnd>): void;
  lost(): void;
}

export class SimChannel implements Channel {
  readonly endpoint: string;
  readonly #deps: SimChannelDeps;
  readonly #link: Link<MemberEnd>;
  readonly #calls = new Map<number, Call>();
  #watchers: ConnectionWatcher[] = [];
  #state: 'connecting' | 'connected' | 'failed' | 'closed' = 'connecting';
  #nextId = 1;
  readonly #epochTracker = new EpochTracker();
  #stopPings: () => void;

  constructor(endpoint: string, deps: SimChannelDeps) {
    this.endpoint = endpoint;
    this.#deps = deps;
    this.#link = deps.net.dial(deps.caller, endpoint, {
      connected: () => this.#onConnected(),
      lost: () => this.#onLost(),
      cut: () => this.#onCut(),
    });
    this.#stopPings = deps.caller.process.every(TCP_KEEPALIVE_MS, () => this.#link.probeHost());
  }

  get isReached(): boolean {
    return this.#link.isReached;
  }

  get isConnected(): boolean {
    return this.#state === 'connected';
  }

  get clusterEpoch(): ClusterEpoch | undefined {
    return this.#epochTracker.lastEpoch;
  }

  connect(watcher: ConnectionWatcher): void {
    this.#watchers.push(watcher);
  }

  open(handler: StreamHandler, history: string): ChannelStream {
    const id = this.#nextId++;
    const { time, tap, net } = this.#deps;
    const stream = new ClientStream({
      id,
      endpoint: this.endpoint,
      handler,
      time,
      tap: tap(),
      history,
      epochTracker: this.#epochTracker,
      reportViolation: net.cluster.problem,
      onFinished: () => this.#removeCall(id),
    });
    this.#add(id, stream);
    return stream;
  }

  callUnary<Request, Response>(
    method: Method<Request, Response>,
    request: Outgoing<Request>,
    options: UnaryCallOptions,
  ): Promise<Response> {
    const id = this.#nextId++;
    return new Promise((resolve, reject) => {
      const call = new UnaryCall(
        { id, method, request, ...options, time: this.#deps.time },
        (result) => {
          if (!this.#removeCall(id)) return;
          const headers = result.metadata ?? result.headers;
          this.#epochTracker.recordFromHeaders(headers?.toHttp2Headers() as never);
          if (result.response !== undefined) resolve(method.responseDeserialize(result.response));
          else reject(this.#toError(result));
        },
      );
      this.#add(id, call as Call);
    });
  }

  close(): void {
    if (this.#state === 'closed') return;
    this.#link.wasDialAborted = this.#state === 'connecting';
    this.#state = 'closed';
    this.#stopPings();
    for (const call of this.#calls.values()) if (call instanceof ClientStream) call.close();
    if (this.#calls.size === 0) return this.#link.closeByClient();
    this.#deps.time.after(CLOSE_TIMEOUT_MS, () => {
      for (const call of [...this.#calls.values()]) call.lost();
      this.#link.closeByClient();
    });
  }

  /**
   * Called when the client's process dies. With `exit` the member sees the connection close; with
   * `vanish` it sees nothing.
   */
  abandon(mode: 'exit' | 'vanish'): void {
    if (mode === 'vanish') return this.#link.vanish();
    this.#onCut();
    this.#link.closeByClient();
  }

  #add(id: number, call: Call): void {
    this.#calls.set(id, call);
    if (this.#state === 'connected') call.begin(this.#link);
    else if (this.#state !== 'connecting') this.#deps.time.after(0, () => call.lost());
  }

  /** Removes a finished call. Returns false if it had already finished. */
  #removeCall(id: number): boolean {
    const wasOpen = this.#calls.delete(id);
    if (this.#state === 'closed' && this.#calls.size === 0) this.#link.closeByClient();
    return wasOpen;
  }

  #onConnected(): void {
    if (this.#state !== 'connecting') return;
    this.#state = 'connected';
    this.#stopPings();
    this.#keepAlive();
    for (const call of [...this.#calls.values()]) call.begin(this.#link);
    for (const watcher of this.#watchers) watcher.onConnected();
  }

  /**
   * Notifies the streams' taps that the connection was cut. The member may notice that before the
   * client process does.
   */
  #onCut(): void {
    for (const call of this.#calls.values()) if (call instanceof ClientStream) call.cut();
  }

  #keepAlive(): void {
    const { process } = this.#deps.caller;
    this.#stopPings = process.every(PING_INTERVAL_MS, () => {
      const wasAcked = this.#link.pingMember();
      process.after(PING_INTERVAL_MS, () => {
        if (wasAcked() || this.#state !== 'connected') return;
        this.#link.closeByClient();
        this.#onLost();
      });
    });
  }

  #onLost(): void {
    const { endpoint } = this;
    const wasConnected = this.#state === 'connected';
    const wasClosed = this.#state === 'closed';
    this.#stopPings();
    if (!wasClosed) this.#state = 'failed';
    for (const call of [...this.#calls.values()]) call.lost();
    if (wasClosed) return;
    const reason = wasConnected ? 'connection lost' : 'connection refused';
    const error = new RollcallError('UNAVAILABLE', `${endpoint}: ${reason}`, { endpoint });
    for (const watcher of this.#watchers) watcher.onFailed(error);
  }

  #toError(status: CallResult): RollcallError {
    if (this.#state !== 'connecting' && this.#state !== 'failed')
      return toCallError(toClientStatus(status), this.endpoint);
    const { endpoint } = this;
    return new RollcallError('UNAVAILABLE', `${endpoint}: connection refused`, {
      endpoint,
    });
  }
}
