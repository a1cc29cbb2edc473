/**
 * The gRPC implementation of `Channel`. Session streams and unary calls share one connection, so that
 * a probe tests the connection that the calls use. Only expedited calls take another.
 */
import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http2';
import type * as wire from '../../common/gen/index.js';
import type { Cancel } from '../../common/lib/environment.js';
import { realTimers, systemTime } from '../../common/lib/time/system-clock.js';
import { type ClusterEpoch, parseEpochToken } from '../../common/model/cluster-epoch.js';
import { RollcallError } from '../../common/model/errors.js';
import type { Method, Outgoing } from '../../common/rpc/message-types.js';
import {
  CLUSTER_EPOCH_HEADER,
  DELEGATED_HEADER,
  NAMESPACE_HEADER,
  services,
} from '../../common/rpc/service-definitions.js';
import { PING_INTERVAL_MS } from '../limits.js';
import {
  CANCELLED,
  type CallStatus,
  DEADLINE_EXCEEDED,
  isFromMember,
  STATUS,
  toCallError,
} from './call-status.js';
import type {
  Channel,
  ChannelFactory,
  ChannelStream,
  ConnectionWatcher,
  StreamHandler,
  UnaryCallOptions,
} from './channel.js';
import type { SecurityProvider } from './channel-security.js';
import { withOutcome } from './errors.js';
import { GrpcConnection, type GrpcConnectionOptions } from './grpc-connection.js';
import { TokenGuard, tokenHeaders } from './token.js';

/** How long to wait for the member to confirm a stream close before cancelling the call. */
const STREAM_CLOSE_TIMEOUT_MS = 500;
/** The `grpc-timeout` header has at most eight digits. */
const TIMEOUT_HEADER_MAX = 99_999_999;

/** If `namespace` is empty, the member uses the token's namespace or the default one. */
export function createGrpcChannelFactory(
  security: SecurityProvider,
  token = new TokenGuard(undefined, { isEncrypted: false }),
  { namespace = '', isDelegated = false } = {},
): ChannelFactory {
  return (endpoint) => {
    const createHeaders: HeaderFactory = (epoch) => ({
      ...(epoch !== '' && { [CLUSTER_EPOCH_HEADER]: epoch }),
      ...(namespace !== '' && { [NAMESPACE_HEADER]: namespace }),
      ...(isDelegated && { [DELEGATED_HEADER]: 'true' }),
      ...tokenHeaders(token.getTokenFor(endpoint)),
    });
    const options = { endpoint, tls: security(endpoint), pingIntervalMs: PING_INTERVAL_MS };
    return new GrpcChannel(options, createHeaders);
  };
}

/**
 * Returns the headers of a call that requires the given cluster epoch, or any if it is empty. Throws
 * UNAUTHENTICATED if a token is configured but unavailable.
 */
type HeaderFactory = (epoch: string) => OutgoingHttpHeaders;

class GrpcChannel implements Channel {
  readonly endpoint: string;
  readonly #options: GrpcConnectionOptions;
  readonly #connection: GrpcConnection;
  readonly #createHeaders: HeaderFactory;
  readonly #streams = new Set<ChannelStream>();
  readonly #epochTracker = new EpochTracker();
  /** The streams and failed unary calls that have a write which the member may not have read. */
  readonly #unanswered = new Set<object>();
  /** The second connection, which exists only while expedited calls succeed on it. */
  #expedited: GrpcChannel | undefined;
  #cancelExpeditedClose: Cancel | undefined;
  #isClosed = false;

  constructor(options: GrpcConnectionOptions, createHeaders: HeaderFactory) {
    this.endpoint = options.endpoint;
    this.#options = options;
    this.#connection = new GrpcConnection(options);
    this.#createHeaders = createHeaders;
  }

  get isReached(): boolean {
    return this.#connection.isReached;
  }

  get isConnected(): boolean {
    return this.#connection.isConnected;
  }

  get clusterEpoch(): ClusterEpoch | undefined {
    return this.#epochTracker.lastEpoch;
  }

  connect(watcher: ConnectionWatcher): void {
    this.#connection.connect({
      onConnected: () => watcher.onConnected(),
      onFailed: (status) => watcher.onFailed(withOutcome(this.#toError(status), 'not-applied')),
    });
  }

  unref(): void {
    this.#connection.unref();
  }

  open(handler: StreamHandler, epoch: string): ChannelStream {
    let headers: OutgoingHttpHeaders;
    try {
      headers = this.#createHeaders(epoch);
    } catch (error) {
      return createFailedStream(error as RollcallError, handler);
    }
    const writes = new PendingWrites(this.#unanswered);
    let cancelTimer: (() => void) | undefined;
    let isOpen = true;
    const call = this.#connection.call(services.Sessions.Stream, headers, {
      onMessage: (frame) => {
        this.#epochTracker.record(frame.clusterEpoch);
        writes.onReceived(frame);
        if (isOpen) handler.onFrame(frame);
      },
      onTransfer: (ageMs) => isOpen && handler.onTransfer(ageMs),
      onDrain: () => isOpen && handler.onDrain(),
      onEnd: (status) => {
        cancelTimer?.();
        this.#streams.delete(stream);
        this.#epochTracker.recordFromHeaders(status.trailers);
        const wasOpen = isOpen;
        isOpen = false;
        if (wasOpen) handler.onEnd(this.#toError(status));
      },
    });
    const stream: ChannelStream = {
      send: (frame) => {
        writes.onSent(frame);
        return !isOpen || call.send(frame);
      },
      close: () => {
        if (!isOpen) return;
        isOpen = false;
        call.halfClose();
        cancelTimer = systemTime.after(STREAM_CLOSE_TIMEOUT_MS, () => call.end(CANCELLED));
      },
    };
    this.#streams.add(stream);
    return stream;
  }

  callUnary<Request, Response>(
    method: Method<Request, Response>,
    request: Outgoing<Request>,
    options: UnaryCallOptions,
  ): Promise<Response> {
    const { timeoutMs, signal, isWrite, isExpedited, onTransfer, clusterEpoch = '' } = options;
    if (isExpedited && !this.#isClosed) return this.#callExpedited(method, request, options);
    return new Promise((resolve, reject) => {
      const headers = this.#createHeaders(clusterEpoch);
      headers['grpc-timeout'] = formatTimeout(timeoutMs);
      let response: Response | undefined;
      const call = this.#connection.call(method, headers, {
        onHeaders: (responseHeaders) => this.#epochTracker.recordFromHeaders(responseHeaders),
        onMessage: (message) => {
          response = message;
        },
        onTransfer: (ageMs) => {
          cancelTimer();
          cancelTimer = startTimer();
          onTransfer?.(ageMs);
        },
        onEnd: (status) => {
          cancelTimer();
          signal?.removeEventListener('abort', cancel);
          this.#epochTracker.recordFromHeaders(status.trailers);
          if (status.code === STATUS.ok && response !== undefined) resolve(response);
          else reject(this.#onUnaryFailed(status, isWrite === true));
        },
      });
      const cancel = (): void => call.end(CANCELLED);
      const startTimer = () => systemTime.after(timeoutMs, () => call.end(DEADLINE_EXCEEDED));
      let cancelTimer = startTimer();
      signal?.addEventListener('abort', cancel, { once: true });
      call.send(request);
      call.halfClose();
    });
  }

  /** After a failure the next call dials again, which a load balancer may send to another member. */
  async #callExpedited<Request, Response>(
    method: Method<Request, Response>,
    request: Outgoing<Request>,
    options: UnaryCallOptions,
  ): Promise<Response> {
    const channel = this.#expedited ?? new GrpcChannel(this.#options, this.#createHeaders);
    channel.unref();
    this.#expedited = channel;
    this.#cancelExpeditedClose?.();
    this.#cancelExpeditedClose = systemTime.after(options.timeoutMs, () => this.#closeExpedited());
    try {
      return await channel.callUnary(method, request, { ...options, isExpedited: false });
    } catch (error) {
      if (this.#expedited === channel) this.#closeExpedited();
      throw error;
    }
  }

  #closeExpedited(): void {
    this.#cancelExpeditedClose?.();
    this.#expedited?.close();
    this.#expedited = undefined;
  }

  #onUnaryFailed(status: CallStatus, isWrite: boolean): RollcallError {
    const { endpoint } = this;
    if (!this.isConnected && status.connectError === undefined)
      return new RollcallError('UNAVAILABLE', `${endpoint}: failed to connect`, { endpoint });
    if (this.isConnected && isWrite && !isFromMember(status)) {
      this.#unanswered.add(this);
      if (this.#isClosed) this.#connection.reset();
    }
    return this.#toError(status);
  }

  /**
   * After an ordinary close, the kernel would keep retransmitting, and deliver a write when a partition
   * heals, even after the process has exited (guarantee C8). A reset prevents that.
   */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#closeExpedited();
    for (const stream of [...this.#streams]) stream.close();
    if (this.#unanswered.size > 0) this.#connection.reset();
    this.#connection.close();
  }

  #toError(status: CallStatus): RollcallError {
    return toCallError(status, this.endpoint);
  }
}

/** Is in the given set while the latest write of one stream has no response. */
class PendingWrites {
  readonly #unanswered: Set<object>;
  #latestId = 0;
  #hasSessionlessWrite = false;

  constructor(unanswered: Set<object>) {
    this.#unanswered = unanswered;
  }

  onSent({ operations = [], leaving }: Outgoing<wire.StreamRequest>): void {
    for (const { id = 0, seq, proposalTimeoutMs } of operations) {
      if (proposalTimeoutMs === undefined) continue;
      this.#latestId = id;
      this.#hasSessionlessWrite ||= seq === 0;
      this.#unanswered.add(this);
    }
    // A reset would discard this frame and start the session's grace period. Attaching the session
    // elsewhere invalidates its writes instead.
    if (leaving === true && !this.#hasSessionlessWrite) this.#clear();
  }

  onReceived({ items }: wire.StreamResponse): void {
    if (this.#latestId > 0 && items.some(({ response }) => response?.id === this.#latestId))
      this.#clear();
  }

  #clear(): void {
    this.#latestId = 0;
    this.#hasSessionlessWrite = false;
    this.#unanswered.delete(this);
  }
}

function formatTimeout(timeoutMs: number): string {
  const ms = Math.max(1, Math.ceil(timeoutMs));
  if (ms <= TIMEOUT_HEADER_MAX) return `${ms}m`;
  return `${Math.min(Math.ceil(ms / 1000), TIMEOUT_HEADER_MAX)}S`;
}

/** Returns a stream that fails on the next tick with `error`, as if the member had rejected it. */
function createFailedStream(error: RollcallError, handler: StreamHandler): ChannelStream {
  let isClosed = false;
  realTimers.nextTick(() => isClosed || handler.onEnd(error));
  return {
    send: () => true,
    close: () => {
      isClosed = true;
    },
  };
}

/** Tracks the cluster epoch reported by the member at the other end of a connection. */
export class EpochTracker {
  /** Undefined until the member has sent its cluster epoch. */
  lastEpoch: ClusterEpoch | undefined;

  /** Reads the cluster epoch from response headers, or from the trailers of a failed call. */
  recordFromHeaders(headers: IncomingHttpHeaders | undefined): void {
    this.record(String(headers?.[CLUSTER_EPOCH_HEADER] ?? ''));
  }

  /** Records a cluster epoch given as a string, as in the first message of a stream. */
  record(token: string): void {
    if (token !== '') this.lastEpoch = parseEpochToken(token) ?? this.lastEpoch;
  }
}
