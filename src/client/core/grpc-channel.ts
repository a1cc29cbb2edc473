/**
 * A channel over gRPC: one HTTP/2 connection of its own, kept alive, never re-made here. Its address is
 * used as it stands: no proxy from the environment, no service configuration from DNS.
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

/** Snapshots come in parts well below this. */
const RECEIVE_BYTES_MAX = 16 * 1024 * 1024;
/** How long it may take to be told why a connection cannot be made. */
const REASON_MS_MAX = 200;
/** A stream whose end the member does not confirm is cut. */
const END_MS_MAX = 500;

const OPTIONS: ChannelOptions = {
  // grpc-js pings a connection however much it is used. Every ten seconds, pings were half of all that an idle client sent.
  'grpc.keepalive_time_ms': 30_000,
  // Members that fall silent are left much sooner, by what they owe an answer to. This ends what nobody uses, and must not end
  // what works: where the process stands still for longer than this, the alarm rings before the ping has left.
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

/** Adds to the headers of a call who the client is. Throws UNAUTHENTICATED when it has no token to show. */
type Introduce = (metadata: Metadata) => Metadata;

/** Numbers are named as such: grpc-js would make a DNS resolver for each connection, to ask it nothing. */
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
      // Asked for again, a connection that is lost would be made anew, which is for others to decide.
      const state = channel.getConnectivityState(!this.isConnected);
      if (state === connectivityState.READY && !this.isConnected) {
        this.isConnected = true;
        watcher.connected();
        if (this.#isClosed) return;
      }
      // What was connected and is not any more has failed: a new channel is made, by whoever wants one.
      const isLost = this.isConnected && state !== connectivityState.READY;
      if (isLost || state === connectivityState.TRANSIENT_FAILURE)
        void this.#failure().then((error) => watcher.failed(error));
      else channel.watchConnectivityState(state, Number.POSITIVE_INFINITY, look);
    };
    // It is shared: the request that comes first is to leave nothing of itself with it.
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
    // Before the stream's own listeners, which hand on what came with it.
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
      // Without a token it was not even sent.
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
      const text = `${endpoint}: the connection was lost`;
      return withoutStacks(() => new RollcallError('UNAVAILABLE', text, { endpoint }));
    }
    // Only a call is told why: on a connection that cannot be made it fails at once.
    const terms = { timeoutMs: REASON_MS_MAX };
    const why = await this.#unary(services.Cluster.Status, {}, terms, meantFor('')).then(
      () => undefined,
      (error: ServiceError) => error,
    );
    return this.#unreachable(why);
  }

  /** It was never connected, so nothing was sent. */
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
 * Errors that `make` creates have no stack trace; grpc-js creates one for each call. Here a trace would show only the inside of
 * grpc-js and of this channel, and taking them was a seventh of what it cost to move to another member.
 */
function withoutStacks<Made>(make: () => Made): Made {
  const { stackTraceLimit } = Error;
  // An application may have frozen `Error`: an assignment would throw then.
  Reflect.set(Error, 'stackTraceLimit', 0);
  try {
    return make();
  } finally {
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  }
}

/** It ends like one that a member refuses. */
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

/** What one side could not take from the other: repeating it elsewhere may end the same way. */
const GARBLED: ReadonlySet<number> = new Set([statusCode.INTERNAL, statusCode.RESOURCE_EXHAUSTED]);

export function streamFailure(error: ServiceError, endpoint: string): RollcallError {
  const failure = toRollcallError(error, endpoint);
  if (failure.code === 'UNAVAILABLE' && error.code === statusCode.UNIMPLEMENTED) {
    // Every member has this stream: it is no request's fault, and another endpoint may be one.
    const why = 'no member serves clients there: is it the port for clients (8655)?';
    return new RollcallError('UNAVAILABLE', `${endpoint}: ${why}`, { endpoint, cause: error });
  }
  if (failure.code !== 'UNAVAILABLE' || !GARBLED.has(error.code)) return failure;
  const text = `${endpoint}: ${error.details}`;
  return new RollcallError('PROTOCOL', text, { outcome: 'unknown', endpoint, cause: error });
}

function plainDetails(details: string): string {
  if (/^(No connection established|Name resolution failed)/.test(details))
    return whyUnreachable(details);
  return details === 'Connection dropped' ? 'the connection was lost' : details;
}

/** What grpc-js says when something is wrong with the address, and what that means. */
const STRANGERS: readonly (readonly [string, string])[] = [
  ['ECONNREFUSED', 'the connection was refused'],
  ['Name resolution failed', 'host name lookup failed'],
  ['Protocol error', 'the server there does not speak gRPC: is it the port for clients (8655)?'],
  [
    'Failed to connect',
    'the server there closed the connection: does it expect TLS, or another protocol?',
  ],
];

/** What grpc-js says of a connection that could not be made, without what only its authors need. */
function whyUnreachable(details: string): string {
  const known = STRANGERS.find(([said]) => details.includes(said));
  const problem = known?.[1] ?? memberProblem(details, 'this member');
  if (problem !== undefined) return problem;
  const [, last] =
    /Last error: (?:Error: )?(.*?)\.? ?(?:Resolution note: .*)?$/s.exec(details) ?? [];
  return last === undefined || last === ''
    ? 'the connection could not be made'
    : last.replace(HOST_MISMATCH, '');
}

/** A failed call carries its ErrorDetail in a trailer; without one it is the network's doing. */
function toRollcallError(error: ServiceError, endpoint: string): RollcallError {
  const [trailer] = error.metadata?.get(ERROR_TRAILER) ?? [];
  if (Buffer.isBuffer(trailer)) return errorFrom(codec('ErrorDetail').decode(trailer), endpoint);
  const code = error.code === statusCode.DEADLINE_EXCEEDED ? 'TIMEOUT' : 'UNAVAILABLE';
  const text = `${endpoint}: ${plainDetails(error.details)}`;
  const reason = memberReason(error.details);
  return new RollcallError(code, text, { outcome: 'unknown', endpoint, cause: error, reason });
}

/** `history`: empty when whichever answers will do. */
export function meantFor(history: string): Metadata {
  const metadata = new Metadata();
  if (history !== '') metadata.set(HISTORY_HEADER, history);
  return metadata;
}

/** What the member at the other end of a connection has said. */
export class ToldHistory {
  /** Undefined until the member has sent its cluster epoch. */
  last: History | undefined;

  /** Headers of an answer, or the trailers of a failure. */
  heardIn(metadata: Metadata | undefined): void {
    this.heard(String(metadata?.get(HISTORY_HEADER)[0] ?? ''));
  }

  /** As the first message of a stream has it. */
  heard(token: string): void {
    if (token !== '') this.last = parseHistory(token) ?? this.last;
  }
}
