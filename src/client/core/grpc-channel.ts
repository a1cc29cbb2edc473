/**
 * gRPC implementation of `Channel`: one dedicated HTTP/2 connection with keepalive pings, which is
 * never reconnected here. The address is used as given, ignoring proxy environment variables and
 * DNS service config.
 */
import { isIP } from 'node:net';
import {
  type ChannelOptions,
  type Client,
  type ClientDuplexStream,
  connectivityState,
  Metadata,
  type ServiceError,
  status as statusCode,
} from '@grpc/grpc-js';
import type * as wire from '../../gen/index.js';
import { hostOf } from '../../lib/net/address.js';
import { ownTimers } from '../../lib/time/system-clock.js';
import { type History, parseHistory } from '../../model/cluster-epoch.js';
import { isRollcallError, RollcallError } from '../../model/errors.js';
import { closeClient, openClient } from '../../rpc/dedicated-channel.js';
import { codec, ERROR_TRAILER, HISTORY_HEADER, services } from '../../rpc/definitions.js';
import { errorFrom } from '../../rpc/failure.js';
import type { Method, Outgoing } from '../../rpc/message-types.js';
import { memberProblem, memberReason } from '../../security/tls/error-messages.js';
import type {
  AskTerms,
  Channel,
  ChannelFactory,
  ChannelStream,
  ConnectionWatcher,
  StreamHandler,
} from './channel.js';
import { outside } from './context.js';
import { lost } from './operation.js';
import { HOST_MISMATCH, type Security, type SecurityOf } from './security.js';
import { inNamespace, ShownToken, showToken } from './token.js';

type SessionCall = ClientDuplexStream<Outgoing<wire.StreamRequest>, wire.StreamResponse>;

/** Maximum size of a received message. Snapshots arrive in chunks well below this. */
const RECEIVE_BYTES_MAX = 16 * 1024 * 1024;
/** Timeout for the probe RPC that finds out why a connection or call failed. */
const REASON_MS_MAX = 200;
/** How long to wait for the member to confirm a stream close before cancelling the call. */
const END_MS_MAX = 500;

const OPTIONS: ChannelOptions = {
  // grpc-js sends keepalive pings even on busy connections. At a ten-second interval, pings made up
  // half of an idle client's traffic.
  'grpc.keepalive_time_ms': 30_000,
  // Unresponsive members are detected much sooner through their overdue responses. This timeout
  // only cleans up unused connections and must be generous: if the process pauses for longer, the
  // timer fires before the ping is even sent and kills a healthy connection.
  'grpc.keepalive_timeout_ms': 20_000,
  'grpc.keepalive_permit_without_calls': 1,
  'grpc.max_receive_message_length': RECEIVE_BYTES_MAX,
  'grpc.enable_retries': 0,
  'grpc-node.flow_control_window': 1024 * 1024,
};

export function grpcChannels(
  security: SecurityOf,
  token = new ShownToken(undefined, { isEncrypted: false }),
  namespace = '',
): ChannelFactory {
  return (endpoint) => {
    const introduce = (metadata: Metadata) =>
      showToken(inNamespace(metadata, namespace), token.at(endpoint));
    return outside(() => new GrpcChannel(endpoint, security(endpoint), introduce));
  };
}

/**
 * Adds the client's token and namespace to a call's headers. Throws UNAUTHENTICATED if a token is
 * configured but unavailable.
 */
type Introduce = (metadata: Metadata) => Metadata;

/**
 * Returns the gRPC target for an endpoint. IP addresses get an `ipv4:` or `ipv6:` scheme; otherwise
 * grpc-js would create an unneeded DNS resolver for each connection.
 */
function targetOf(endpoint: string): string {
  const family = isIP(hostOf(endpoint));
  return family === 0 ? endpoint : `ipv${family}:${endpoint}`;
}

class GrpcChannel implements Channel {
  readonly endpoint: string;
  readonly #client: Client;
  readonly #introduce: Introduce;
  readonly #streams = new Set<ChannelStream>();
  readonly #told = new ToldHistory();
  isConnected = false;
  #isClosed = false;

  constructor(endpoint: string, { credentials, options }: Security, introduce: Introduce) {
    this.endpoint = endpoint;
    this.#introduce = introduce;
    this.#client = openClient(targetOf(endpoint), credentials, { ...OPTIONS, ...options });
  }

  get history(): History | undefined {
    return this.#told.last;
  }

  connect(watcher: ConnectionWatcher): void {
    const channel = this.#client.getChannel();
    const look = (): void => {
      if (this.#isClosed) return;
      // Request a connection only until the first one succeeds. Otherwise grpc-js would reconnect,
      // which is the caller's decision.
      const state = channel.getConnectivityState(!this.isConnected);
      if (state === connectivityState.READY && !this.isConnected) {
        this.isConnected = true;
        watcher.connected();
        if (this.#isClosed) return;
      }
      // A connection that was ready and no longer is counts as failed. The caller creates a new
      // channel if it needs one.
      const isLost = this.isConnected && state !== connectivityState.READY;
      if (isLost || state === connectivityState.TRANSIENT_FAILURE)
        void this.#failure().then((error) => watcher.failed(error));
      else channel.watchConnectivityState(state, Number.POSITIVE_INFINITY, look);
    };
    // The connection is shared, so it must not capture the async context of the request that opens
    // it.
    outside(look);
  }

  open(handler: StreamHandler, history: string): ChannelStream {
    const { path, requestSerialize, responseDeserialize } = services.Sessions.Stream;
    let headers: Metadata;
    try {
      headers = this.#introduce(meantFor(history));
    } catch (error) {
      return unopened(error as RollcallError, handler);
    }
    const call: SessionCall = withoutStacks(() =>
      this.#client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, headers, {}),
    );
    // Register these before the stream's own listeners, so that the cluster epoch is recorded
    // before the frame or error is delivered.
    call.once('data', (frame: wire.StreamResponse) => this.#told.heard(frame.clusterEpoch));
    call.once('error', ({ metadata }: ServiceError) => this.#told.heardIn(metadata));
    const stream = streamOver(call, this.endpoint, handler);
    this.#streams.add(stream);
    call.on('close', () => this.#streams.delete(stream));
    return stream;
  }

  ask<Request, Response>(
    method: Method<Request, Response>,
    request: Outgoing<Request>,
    terms: AskTerms,
  ): Promise<Response> {
    return this.#unary(method, request, terms).catch((error: ServiceError | RollcallError) => {
      // A RollcallError here means that no token was available and the request was never sent.
      if (isRollcallError(error)) throw error;
      if (!this.isConnected) throw this.#unreachable(error);
      throw streamFailure(error, this.endpoint);
    });
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const stream of [...this.#streams]) stream.close();
    closeClient(this.#client);
  }

  async #failure(): Promise<RollcallError> {
    const { endpoint } = this;
    if (this.isConnected) {
      const text = `${endpoint}: connection lost`;
      return withoutStacks(() => new RollcallError('UNAVAILABLE', text, { endpoint }));
    }
    // grpc-js reports the cause of a connection failure only to calls, so send one. It fails
    // immediately on a broken channel.
    const terms = { timeoutMs: REASON_MS_MAX };
    const why = await this.#unary(services.Cluster.Status, {}, terms, meantFor('')).then(
      () => undefined,
      (error: ServiceError) => error,
    );
    return this.#unreachable(why);
  }

  /** Creates the error for a channel that never connected, where no request can have been sent. */
  #unreachable(cause: ServiceError | undefined): RollcallError {
    const { endpoint } = this;
    const details = cause?.details ?? '';
    const text = `${endpoint}: ${whyUnreachable(details)}`;
    return new RollcallError('UNAVAILABLE', text, {
      endpoint,
      cause,
      reason: memberReason(details),
    });
  }

  async #unary<Request, Response>(
    { path, requestSerialize, responseDeserialize }: Method<Request, Response>,
    request: Outgoing<Request>,
    { timeoutMs, signal, history = '' }: AskTerms,
    headers = this.#introduce(meantFor(history)),
  ): Promise<Response> {
    return new Promise((resolve, reject) => {
      const cancel = (): void => call.cancel();
      const answered = (error: ServiceError | null, response?: Response): void => {
        signal?.removeEventListener('abort', cancel);
        this.#told.heardIn(error?.metadata);
        if (error !== null) reject(error);
        else resolve(response as Response);
      };
      const call = withoutStacks(() =>
        this.#client.makeUnaryRequest(
          path,
          requestSerialize as (message: Outgoing<Request>) => Buffer,
          responseDeserialize,
          request,
          headers,
          { deadline: Date.now() + timeoutMs },
          answered,
        ),
      );
      call.once('metadata', (headers: Metadata) => this.#told.heardIn(headers));
      signal?.addEventListener('abort', cancel, { once: true });
    });
  }
}

function streamOver(call: SessionCall, endpoint: string, handler: StreamHandler): ChannelStream {
  let isClosed = false;
  const end = (why: () => RollcallError): void => {
    if (isClosed) return;
    isClosed = true;
    handler.ended(withoutStacks(why));
  };
  call.on('data', (frame: wire.StreamResponse) => {
    if (!isClosed) handler.frame(frame);
  });
  call.on('drain', () => {
    if (!isClosed) handler.drained();
  });
  call.on('error', (error: ServiceError) => end(() => streamFailure(error, endpoint)));
  call.on('end', () => end(() => ended(endpoint)));
  return {
    send: (frame) => isClosed || call.write(frame),
    close() {
      if (isClosed) return;
      isClosed = true;
      call.end();
      const cut = ownTimers.setTimeout(() => call.cancel(), END_MS_MAX).unref();
      call.once('close', () => ownTimers.clearTimeout(cut));
    },
  };
}

/**
 * Runs `fn` with stack trace capture disabled. grpc-js creates an Error for each call, whose trace
 * would show only library internals. Capturing those traces took one seventh of the cost of failing
 * over to another member.
 */
function withoutStacks<Made>(make: () => Made): Made {
  const { stackTraceLimit } = Error;
  // Use Reflect.set, because an assignment throws if the application has frozen `Error`.
  Reflect.set(Error, 'stackTraceLimit', 0);
  try {
    return make();
  } finally {
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  }
}

/** Returns a stream that fails on the next tick with `error`, as if the member had rejected it. */
function unopened(error: RollcallError, handler: StreamHandler): ChannelStream {
  let isClosed = false;
  ownTimers.nextTick(() => isClosed || handler.ended(error));
  return {
    send: () => true,
    close: () => {
      isClosed = true;
    },
  };
}

export function ended(endpoint: string): RollcallError {
  return lost(endpoint, 'ended the stream');
}

/**
 * gRPC status codes for a message that one side could not process. A retry on another member may
 * fail in the same way.
 */
const GARBLED: ReadonlySet<number> = new Set([statusCode.INTERNAL, statusCode.RESOURCE_EXHAUSTED]);

export function streamFailure(error: ServiceError, endpoint: string): RollcallError {
  const failure = toRollcallError(error, endpoint);
  if (failure.code === 'UNAVAILABLE' && error.code === statusCode.UNIMPLEMENTED) {
    // Every member implements the session stream, so this endpoint is not a member. The request is
    // not at fault, and another endpoint may work.
    const why = 'the server does not implement the Rollcall client API; check that this is the client port (8655)';
    return new RollcallError('UNAVAILABLE', `${endpoint}: ${why}`, { endpoint, cause: error });
  }
  if (failure.code !== 'UNAVAILABLE' || !GARBLED.has(error.code)) return failure;
  const text = `${endpoint}: ${error.details}`;
  return new RollcallError('PROTOCOL', text, { outcome: 'unknown', endpoint, cause: error });
}

function plainDetails(details: string): string {
  if (/^(No connection established|Name resolution failed)/.test(details))
    return whyUnreachable(details);
  return details === 'Connection dropped' ? 'connection lost' : details;
}

/** Maps fragments of grpc-js connection errors to user-facing explanations. */
const STRANGERS: readonly (readonly [string, string])[] = [
  ['ECONNREFUSED', 'connection refused'],
  ['Name resolution failed', 'host name lookup failed'],
  ['Protocol error', 'the server does not support gRPC; check that this is the client port (8655)'],
  [
    'Failed to connect',
    'the server closed the connection; check whether it expects TLS or another protocol',
  ],
];

/** Converts a grpc-js connection error to a user-facing explanation, without library internals. */
function whyUnreachable(details: string): string {
  const known = STRANGERS.find(([said]) => details.includes(said));
  const problem = known?.[1] ?? memberProblem(details, 'this member');
  if (problem !== undefined) return problem;
  const [, last] =
    /Last error: (?:Error: )?(.*?)\.? ?(?:Resolution note: .*)?$/s.exec(details) ?? [];
  return last === undefined || last === ''
    ? 'failed to connect'
    : last.replace(HOST_MISMATCH, '');
}

/**
 * Converts a gRPC error. Errors from a member carry an ErrorDetail trailer; an error without one is
 * a network failure.
 */
function toRollcallError(error: ServiceError, endpoint: string): RollcallError {
  const [trailer] = error.metadata?.get(ERROR_TRAILER) ?? [];
  if (Buffer.isBuffer(trailer)) return errorFrom(codec('ErrorDetail').decode(trailer), endpoint);
  const code = error.code === statusCode.DEADLINE_EXCEEDED ? 'TIMEOUT' : 'UNAVAILABLE';
  const text = `${endpoint}: ${plainDetails(error.details)}`;
  const reason = memberReason(error.details);
  return new RollcallError(code, text, { outcome: 'unknown', endpoint, cause: error, reason });
}

/** Creates call headers that require the given cluster epoch. An empty `epoch` accepts any. */
export function meantFor(history: string): Metadata {
  const metadata = new Metadata();
  if (history !== '') metadata.set(HISTORY_HEADER, history);
  return metadata;
}

/** Tracks the cluster epoch reported by the member at the other end of a connection. */
export class ToldHistory {
  /** Undefined until the member has sent its cluster epoch. */
  last: History | undefined;

  /** Reads the cluster epoch from response headers, or from the trailers of a failed call. */
  heardIn(metadata: Metadata | undefined): void {
    this.heard(String(metadata?.get(HISTORY_HEADER)[0] ?? ''));
  }

  /** Records a cluster epoch given as a string, as in the first message of a stream. */
  heard(token: string): void {
    if (token !== '') this.last = parseHistory(token) ?? this.last;
  }
}
