/**
 * gRPC implementation of `Channel`: one dedicated HTTP/2 connection with keepalive pings, which is
 * never reconnected here. The address is used as given, ignoring proxy environment variables and
 * DNS service config.
 */
import { isIP, type Socket } from 'node:net';
import {
  type ChannelCredentials,
  type ChannelOptions,
  type Client,
  type ClientDuplexStream,
  connectivityState,
  Metadata,
  type ServiceError,
  status as statusCode,
} from '@grpc/grpc-js';
import type * as wire from '../../common/gen/index.js';
import { runOutsideContext } from '../../common/lib/async/async-context.js';
import { extractHost } from '../../common/lib/net/address.js';
import { realTimers } from '../../common/lib/time/system-clock.js';
import { type ClusterEpoch, parseEpochToken } from '../../common/model/cluster-epoch.js';
import { isRollcallError, RollcallError } from '../../common/model/errors.js';
import { cancelCall, closeClient, openClient } from '../../common/rpc/dedicated-channel.js';
import { TCP_KEEPALIVE_OPTION } from '../../common/rpc/dial-policy.js';
import { fromErrorDetail } from '../../common/rpc/error-conversion.js';
import type { Method, Outgoing } from '../../common/rpc/message-types.js';
import {
  CLUSTER_EPOCH_HEADER,
  codec,
  DELEGATED_HEADER,
  ERROR_TRAILER,
  services,
} from '../../common/rpc/service-definitions.js';
import {
  classifyMemberCertificateError,
  describeMemberTlsError,
} from '../../common/security/tls/error-messages.js';
import { TCP_KEEPALIVE_MS } from '../limits.js';
import type {
  Channel,
  ChannelFactory,
  ChannelStream,
  ConnectionWatcher,
  StreamHandler,
  UnaryCallOptions,
} from './channel.js';
import { type ChannelSecurity, HOST_MISMATCH, type SecurityProvider } from './channel-security.js';
import { connectionLostError } from './errors.js';
import { addNamespaceHeader, addTokenHeader, TokenGuard } from './token.js';

type SessionCall = ClientDuplexStream<Outgoing<wire.StreamRequest>, wire.StreamResponse>;

/** Maximum size of a received message. Snapshots arrive in chunks well below this. */
const RECEIVE_BYTES_MAX = 16 * 1024 * 1024;
/** Timeout for the probe RPC that finds out why a connection or call failed. */
const PROBE_TIMEOUT_MS = 200;
/** How long to wait for the member to confirm a stream close before cancelling the call. */
const STREAM_CLOSE_TIMEOUT_MS = 500;

const CHANNEL_OPTIONS: ChannelOptions = {
  // grpc-js sends keepalive pings even on busy connections. At a ten-second interval, pings made up
  // half of an idle client's traffic.
  'grpc.keepalive_time_ms': 30_000,
  // Unresponsive members are detected much sooner through their overdue responses. This timeout
  // only cleans up unused connections and must be generous: if the process pauses for longer, the
  // timer fires before the ping is even sent and kills a healthy connection.
  'grpc.keepalive_timeout_ms': 20_000,
  'grpc.keepalive_permit_without_calls': 1,
  [TCP_KEEPALIVE_OPTION]: TCP_KEEPALIVE_MS,
  'grpc.max_receive_message_length': RECEIVE_BYTES_MAX,
  'grpc.enable_retries': 0,
  'grpc-node.flow_control_window': 1024 * 1024,
};

export function createGrpcChannelFactory(
  security: SecurityProvider,
  token = new TokenGuard(undefined, { isEncrypted: false }),
  { namespace = '', isDelegated = false } = {},
): ChannelFactory {
  return (endpoint) => {
    const addClientHeaders = (metadata: Metadata) => {
      if (isDelegated) metadata.set(DELEGATED_HEADER, 'true');
      return addTokenHeader(addNamespaceHeader(metadata, namespace), token.getTokenFor(endpoint));
    };
    return runOutsideContext(() => new GrpcChannel(endpoint, security(endpoint), addClientHeaders));
  };
}

/**
 * Adds the client's token and namespace to a call's headers. Throws UNAUTHENTICATED if a token is
 * configured but unavailable.
 */
type HeaderDecorator = (metadata: Metadata) => Metadata;

/**
 * Returns the gRPC target for an endpoint. IP addresses get an `ipv4:` or `ipv6:` scheme; otherwise
 * grpc-js would create an unneeded DNS resolver for each connection.
 */
function toGrpcTarget(endpoint: string): string {
  const ipVersion = isIP(extractHost(endpoint));
  return ipVersion === 0 ? endpoint : `ipv${ipVersion}:${endpoint}`;
}

/**
 * Returns credentials that report the end of the TCP handshake. grpc-js has no event for it, but
 * passes the socket to the credentials at that moment.
 */
function withTcpListener(
  credentials: ChannelCredentials,
  onReached: (socket: Socket) => void,
): ChannelCredentials {
  const wrapper: ChannelCredentials = Object.create(credentials);
  wrapper._createSecureConnector = (...args) => {
    const connector = credentials._createSecureConnector(...args);
    const connect = connector.connect.bind(connector);
    connector.connect = (socket) => {
      onReached(socket);
      return connect(socket);
    };
    return connector;
  };
  return wrapper;
}

class GrpcChannel implements Channel {
  readonly endpoint: string;
  readonly #client: Client;
  readonly #addClientHeaders: HeaderDecorator;
  readonly #streams = new Set<ChannelStream>();
  readonly #epochTracker = new EpochTracker();
  /** The TCP socket, once its handshake has completed. */
  #socket: Socket | undefined;
  /** Number of failed unary writes, and of streams, with a write that the member may not have read. */
  #unansweredWrites = 0;
  isConnected = false;
  #isClosed = false;

  constructor(
    endpoint: string,
    { credentials, options }: ChannelSecurity,
    addClientHeaders: HeaderDecorator,
  ) {
    this.endpoint = endpoint;
    this.#addClientHeaders = addClientHeaders;
    const observedCredentials = withTcpListener(credentials, (socket) => {
      this.#socket = socket;
    });
    this.#client = openClient(toGrpcTarget(endpoint), observedCredentials, {
      ...CHANNEL_OPTIONS,
      ...options,
    });
  }

  get isReached(): boolean {
    return this.#socket !== undefined;
  }

  get clusterEpoch(): ClusterEpoch | undefined {
    return this.#epochTracker.lastEpoch;
  }

  connect(watcher: ConnectionWatcher): void {
    const channel = this.#client.getChannel();
    const checkState = (): void => {
      if (this.#isClosed) return;
      // Request a connection only until the first one succeeds. Otherwise grpc-js would reconnect,
      // which is the caller's decision.
      const state = channel.getConnectivityState(!this.isConnected);
      if (state === connectivityState.READY && !this.isConnected) {
        this.isConnected = true;
        watcher.onConnected();
        if (this.#isClosed) return;
      }
      // A connection that was ready and no longer is counts as failed. The caller creates a new
      // channel if it needs one.
      const isLost = this.isConnected && state !== connectivityState.READY;
      if (isLost || state === connectivityState.TRANSIENT_FAILURE)
        void this.#diagnoseFailure().then((error) => watcher.onFailed(error));
      else channel.watchConnectivityState(state, Number.POSITIVE_INFINITY, checkState);
    };
    // The connection is shared, so it must not capture the async context of the request that opens
    // it.
    runOutsideContext(checkState);
  }

  open(handler: StreamHandler, epoch: string): ChannelStream {
    const { path, requestSerialize, responseDeserialize } = services.Sessions.Stream;
    let headers: Metadata;
    try {
      headers = this.#addClientHeaders(createEpochMetadata(epoch));
    } catch (error) {
      return createFailedStream(error as RollcallError, handler);
    }
    const call: SessionCall = withoutStackTraces(() =>
      this.#client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, headers, {}),
    );
    // Register these before the stream's own listeners, so that the cluster epoch is recorded
    // before the frame or error is delivered.
    call.once('data', (frame: wire.StreamResponse) =>
      this.#epochTracker.record(frame.clusterEpoch),
    );
    call.once('error', ({ metadata }: ServiceError) =>
      this.#epochTracker.recordFromMetadata(metadata),
    );
    const stream = this.#trackWrites(call, wrapStream(call, this.endpoint, handler));
    this.#streams.add(stream);
    call.on('close', () => this.#streams.delete(stream));
    return stream;
  }

  callUnary<Request, Response>(
    method: Method<Request, Response>,
    request: Outgoing<Request>,
    callOptions: UnaryCallOptions,
  ): Promise<Response> {
    return this.#sendUnary(method, request, callOptions).catch(
      (error: ServiceError | RollcallError) => {
        // A RollcallError here means that no token was available and the request was never sent.
        if (isRollcallError(error)) throw error;
        if (!this.isConnected) throw this.#createUnreachableError(error);
        if (callOptions.isWrite === true && !error.metadata?.get(ERROR_TRAILER).length) {
          this.#unansweredWrites++;
          if (this.#isClosed) this.#reset();
        }
        throw toStreamError(error, this.endpoint);
      },
    );
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const stream of [...this.#streams]) stream.close();
    // A member can discard a connection that was reset in its accept queue without any handshake.
    if (!this.isConnected || this.#unansweredWrites > 0) this.#reset();
    closeClient(this.#client);
  }

  /**
   * Resets the TCP connection. After an ordinary close, the kernel would keep retransmitting, and
   * deliver a write when a partition heals, even after the process has exited (guarantee C8).
   */
  #reset(): void {
    if (this.#socket?.readyState === 'open') this.#socket.resetAndDestroy();
  }

  /** Counts the stream in `#unansweredWrites` while its latest write has no response. */
  #trackWrites(call: SessionCall, stream: ChannelStream): ChannelStream {
    let pendingId = 0;
    let hasSessionlessWrite = false;
    const setPending = (id: number): void => {
      this.#unansweredWrites += Math.sign(id) - Math.sign(pendingId);
      pendingId = id;
      hasSessionlessWrite &&= id > 0;
    };
    call.prependListener('data', ({ items }: wire.StreamResponse) => {
      if (pendingId > 0 && items.some(({ response }) => response?.id === pendingId)) setPending(0);
    });
    const send: ChannelStream['send'] = (frame) => {
      for (const { id = 0, seq, proposalTimeoutMs } of frame.operations ?? []) {
        if (proposalTimeoutMs === undefined) continue;
        setPending(id);
        hasSessionlessWrite ||= seq === 0;
      }
      // A reset would discard this frame and start the session's grace period. Attaching the
      // session elsewhere invalidates its writes instead.
      if (frame.leaving === true && !hasSessionlessWrite) setPending(0);
      return stream.send(frame);
    };
    return { ...stream, send };
  }

  async #diagnoseFailure(): Promise<RollcallError> {
    const { endpoint } = this;
    if (this.isConnected) {
      const text = `${endpoint}: connection lost`;
      return withoutStackTraces(() => new RollcallError('UNAVAILABLE', text, { endpoint }));
    }
    // grpc-js reports the cause of a connection failure only to calls, so send one. It fails
    // immediately on a broken channel.
    const callOptions = { timeoutMs: PROBE_TIMEOUT_MS };
    const probeError = await this.#sendUnary(
      services.Cluster.Status,
      {},
      callOptions,
      createEpochMetadata(''),
    ).then(
      () => undefined,
      (error: ServiceError) => error,
    );
    return this.#createUnreachableError(probeError);
  }

  /** Creates the error for a channel that never connected, where no request can have been sent. */
  #createUnreachableError(cause: ServiceError | undefined): RollcallError {
    const { endpoint } = this;
    const details = cause?.details ?? '';
    const text = `${endpoint}: ${describeConnectError(details)}`;
    return new RollcallError('UNAVAILABLE', text, {
      endpoint,
      cause,
      reason: classifyMemberCertificateError(details),
    });
  }

  async #sendUnary<Request, Response>(
    { path, requestSerialize, responseDeserialize }: Method<Request, Response>,
    request: Outgoing<Request>,
    { timeoutMs, signal, clusterEpoch = '' }: UnaryCallOptions,
    headers = this.#addClientHeaders(createEpochMetadata(clusterEpoch)),
  ): Promise<Response> {
    return new Promise((resolve, reject) => {
      const cancel = (): void => cancelCall(call);
      const onResponse = (error: ServiceError | null, response?: Response): void => {
        signal?.removeEventListener('abort', cancel);
        this.#epochTracker.recordFromMetadata(error?.metadata);
        if (error !== null) reject(error);
        else resolve(response as Response);
      };
      const call = withoutStackTraces(() =>
        this.#client.makeUnaryRequest(
          path,
          requestSerialize as (message: Outgoing<Request>) => Buffer,
          responseDeserialize,
          request,
          headers,
          { deadline: Date.now() + timeoutMs },
          onResponse,
        ),
      );
      call.once('metadata', (headers: Metadata) => this.#epochTracker.recordFromMetadata(headers));
      signal?.addEventListener('abort', cancel, { once: true });
    });
  }
}

function wrapStream(call: SessionCall, endpoint: string, handler: StreamHandler): ChannelStream {
  let isClosed = false;
  const endStream = (createError: () => RollcallError): void => {
    if (isClosed) return;
    isClosed = true;
    handler.onEnd(withoutStackTraces(createError));
  };
  call.on('data', (frame: wire.StreamResponse) => {
    if (!isClosed) handler.onFrame(frame);
  });
  call.on('drain', () => {
    if (!isClosed) handler.onDrain();
  });
  call.on('error', (error: ServiceError) => endStream(() => toStreamError(error, endpoint)));
  call.on('end', () => endStream(() => streamEndedError(endpoint)));
  return {
    send: (frame) => isClosed || call.write(frame),
    close() {
      if (isClosed) return;
      isClosed = true;
      call.end();
      const cancelTimer = realTimers
        .setTimeout(() => call.cancel(), STREAM_CLOSE_TIMEOUT_MS)
        .unref();
      call.once('close', () => realTimers.clearTimeout(cancelTimer));
    },
  };
}

/**
 * Runs `fn` with stack trace capture disabled. grpc-js creates an Error for each call, whose trace
 * would show only library internals. Capturing those traces took one seventh of the cost of failing
 * over to another member.
 */
function withoutStackTraces<Result>(fn: () => Result): Result {
  const { stackTraceLimit } = Error;
  // Use Reflect.set, because an assignment throws if the application has frozen `Error`.
  Reflect.set(Error, 'stackTraceLimit', 0);
  try {
    return fn();
  } finally {
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  }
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

export function streamEndedError(endpoint: string): RollcallError {
  return connectionLostError(endpoint, 'ended the stream');
}

/**
 * gRPC status codes for a message that one side could not process. A retry on another member may
 * fail in the same way.
 */
const PROTOCOL_ERROR_CODES: ReadonlySet<number> = new Set([
  statusCode.INTERNAL,
  statusCode.RESOURCE_EXHAUSTED,
]);

export function toStreamError(error: ServiceError, endpoint: string): RollcallError {
  const failure = toRollcallError(error, endpoint);
  if (failure.code === 'UNAVAILABLE' && error.code === statusCode.UNIMPLEMENTED) {
    // Every member implements the session stream, so this endpoint is not a member. The request is
    // not at fault, and another endpoint may work.
    const explanation =
      'the server does not implement the Rollcall client API; check that this is the client port (8655)';
    return new RollcallError('UNAVAILABLE', `${endpoint}: ${explanation}`, {
      endpoint,
      cause: error,
    });
  }
  if (failure.code !== 'UNAVAILABLE' || !PROTOCOL_ERROR_CODES.has(error.code)) return failure;
  const text = `${endpoint}: ${error.details}`;
  return new RollcallError('PROTOCOL', text, { outcome: 'unknown', endpoint, cause: error });
}

function formatErrorDetails(details: string): string {
  if (/^(No connection established|Name resolution failed)/.test(details))
    return describeConnectError(details);
  return details === 'Connection dropped' ? 'connection lost' : details;
}

/** Maps fragments of grpc-js connection errors to user-facing explanations. */
const CONNECT_ERROR_HINTS: readonly (readonly [string, string])[] = [
  ['ECONNREFUSED', 'connection refused'],
  ['Name resolution failed', 'host name lookup failed'],
  ['Protocol error', 'the server does not support gRPC; check that this is the client port (8655)'],
  [
    'Failed to connect',
    'the server closed the connection; check whether it expects TLS or another protocol',
  ],
];

/** Converts a grpc-js connection error to a user-facing explanation, without library internals. */
function describeConnectError(details: string): string {
  const matchedHint = CONNECT_ERROR_HINTS.find(([fragment]) => details.includes(fragment));
  const explanation = matchedHint?.[1] ?? describeMemberTlsError(details, 'this member');
  if (explanation !== undefined) return explanation;
  const [, lastError] =
    /Last error: (?:Error: )?(.*?)\.? ?(?:Resolution note: .*)?$/s.exec(details) ?? [];
  return lastError === undefined || lastError === ''
    ? 'failed to connect'
    : lastError.replace(HOST_MISMATCH, '');
}

/**
 * Converts a gRPC error. Errors from a member carry an ErrorDetail trailer; an error without one is
 * a network failure.
 */
function toRollcallError(error: ServiceError, endpoint: string): RollcallError {
  const [trailer] = error.metadata?.get(ERROR_TRAILER) ?? [];
  if (Buffer.isBuffer(trailer))
    return fromErrorDetail(codec('ErrorDetail').decode(trailer), endpoint);
  const code = error.code === statusCode.DEADLINE_EXCEEDED ? 'TIMEOUT' : 'UNAVAILABLE';
  const text = `${endpoint}: ${formatErrorDetails(error.details)}`;
  const reason = classifyMemberCertificateError(error.details);
  return new RollcallError(code, text, { outcome: 'unknown', endpoint, cause: error, reason });
}

/** Creates call headers that require the given cluster epoch. An empty `epoch` accepts any. */
export function createEpochMetadata(epoch: string): Metadata {
  const metadata = new Metadata();
  if (epoch !== '') metadata.set(CLUSTER_EPOCH_HEADER, epoch);
  return metadata;
}

/** Tracks the cluster epoch reported by the member at the other end of a connection. */
export class EpochTracker {
  /** Undefined until the member has sent its cluster epoch. */
  lastEpoch: ClusterEpoch | undefined;

  /** Reads the cluster epoch from response headers, or from the trailers of a failed call. */
  recordFromMetadata(metadata: Metadata | undefined): void {
    this.record(String(metadata?.get(CLUSTER_EPOCH_HEADER)[0] ?? ''));
  }

  /** Records a cluster epoch given as a string, as in the first message of a stream. */
  record(token: string): void {
    if (token !== '') this.lastEpoch = parseEpochToken(token) ?? this.lastEpoch;
  }
}
