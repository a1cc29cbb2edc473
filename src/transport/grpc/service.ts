/**
 * gRPC definitions for the infrequent member-to-member calls: method paths, codecs and channel
 * options.
 */

import { once } from 'node:events';
import {
  CallCredentials,
  ChannelCredentials,
  type ChannelOptions,
  type Client,
  credentials,
  type MethodDefinition,
  type ServerWritableStream,
  type ServiceError,
  type sendUnaryData,
  status,
} from '@grpc/grpc-js';
import type { HostPort } from '../../lib/net/address.js';
import { afterSilence } from '../../lib/time/system-clock.js';
import { type History, historyFrom } from '../../model/cluster-epoch.js';
import { RollcallError } from '../../model/errors.js';
import { asIndex, asTerm, type MemberId } from '../../model/ids.js';
import { PEER_FRAME_BYTES_MAX, PEER_WINDOW_BYTES } from '../../model/limits.js';
import type { PassedQuestion } from '../../model/peer-messages.js';
import { closeClient, openClient } from '../../rpc/dedicated-channel.js';
import { loadSchema } from '../../rpc/schema.js';
import { grpcTarget, resolveHostPort } from '../address.js';
import { plain } from '../link/frame.js';
import type { Prover } from '../peer-auth.js';
import type { CheckpointChunk, CheckpointRequest } from '../transport.js';

/** The cluster epoch as it appears in peer messages: cluster ID, generation and nonce. */
interface HistoryMessage {
  readonly clusterId: string;
  readonly generation: number;
  readonly mark: string;
}

export function toMessage({ lineage: clusterId, generation, mark }: History): HistoryMessage {
  return { clusterId, generation, mark };
}

/**
 * Parses the cluster epoch of a message. Returns undefined if the peer belongs to no cluster or the
 * epoch is invalid.
 */
export function historyOf({ clusterId, generation, mark }: HistoryMessage): History | undefined {
  return historyFrom(clusterId, generation || 1, mark);
}

export interface MeetMessage extends HistoryMessage {
  readonly name: string;
  readonly memberId: string;
  readonly initialMembers: readonly InitialMemberMessage[];
  readonly protocolVersion: number;
  /** The sender's cluster name. Empty in a probe that only asks who is at this address. */
  readonly clusterName: string;
  /** Set in responses if the member is waiting to join and has no log entries yet. */
  readonly empty?: boolean;
  /**
   * The initial cluster version or, before bootstrap completes, the newest version that the sender
   * supports.
   */
  readonly version: number;
}

export interface InitialMemberMessage {
  readonly name: string;
  readonly id: string;
  readonly peerAddress: string;
  /**
   * The newest cluster version that the member supports. 0 if the sender has not discovered it yet,
   * or if bootstrap is complete.
   */
  readonly maxSupportedVersion?: number;
}

interface FetchMessage extends HistoryMessage {
  readonly memberId: string;
  readonly index: number;
  readonly term: number;
  readonly afterKey: Uint8Array;
}

type ChunkMessage = Required<CheckpointChunk>;

/** Join request: identifies the joining member and the cluster that it wants to join. */
export interface JoinMessage extends HistoryMessage {
  readonly name: string;
  readonly memberId: string;
  readonly peerAddress: string;
}

export interface JoinAnswerMessage {
  readonly code: string;
  readonly text: string;
  readonly settled: boolean;
}

export interface AskMessage extends HistoryMessage {
  readonly request: Uint8Array;
  readonly client: string;
  readonly identities: readonly string[];
  readonly namespace: string;
}

export interface AskAnswerMessage {
  readonly response: Uint8Array;
}

type PeerMethods = {
  readonly FetchCheckpoint: MethodDefinition<FetchMessage, ChunkMessage>;
  readonly Bootstrap: MethodDefinition<MeetMessage, MeetMessage>;
  readonly Join: MethodDefinition<JoinMessage, JoinAnswerMessage>;
  readonly Forward: MethodDefinition<AskMessage, AskAnswerMessage>;
};

export const PEER_SERVICE = loadSchema(['rollcall/peer/v1/peer.proto']).service<PeerMethods>(
  'rollcall.peer.v1.Peer',
);

/** Maximum gRPC message size: a full frame or chunk of rows, plus headroom for the envelope. */
const MESSAGE_BYTES_MAX = PEER_FRAME_BYTES_MAX + 64 * 1024;

export const COMMON_OPTIONS: ChannelOptions = {
  'grpc.max_receive_message_length': MESSAGE_BYTES_MAX,
  'grpc.max_send_message_length': MESSAGE_BYTES_MAX,
  'grpc-node.flow_control_window': PEER_WINDOW_BYTES,
  'grpc.enable_channelz': 0,
};

const CLIENT_OPTIONS: ChannelOptions = {
  ...COMMON_OPTIONS,
  // Disable the retry buffer, so that the write callback fires only when a frame has actually been
  // sent.
  'grpc.enable_retries': 0,
  'grpc.per_rpc_retry_buffer_size': 0,
};

interface Dial {
  /** HOST:PORT as configured. Used as the gRPC authority and as the name that TLS would verify. */
  readonly address: string;
  /** The IP address and port that `address` resolved to. */
  readonly place: HostPort;
  /** Set if the cluster requires peer authentication. */
  readonly prover?: Prover | undefined;
  /** Name of the member that must respond. If omitted, any member is accepted. */
  readonly wanted?: string;
}

/** Creates a gRPC client with a dedicated connection. The caller must close it. */
export function dialPeer(dial: Dial, options: ChannelOptions = {}): Client {
  const { prover, wanted } = dial;
  const trust =
    prover === undefined ? credentials.createInsecure() : new ProvingCredentials(prover, wanted);
  return openClient(grpcTarget(dial.place), trust, {
    ...CLIENT_OPTIONS,
    'grpc.default_authority': dial.address,
    ...options,
  });
}

type Connector = ReturnType<ChannelCredentials['_createSecureConnector']>;

/**
 * Channel credentials that run mutual peer authentication before the first byte of HTTP/2. They use
 * the same hook through which grpc-js's own credentials take over a new connection.
 */
class ProvingCredentials extends ChannelCredentials {
  readonly #prover: Prover;
  readonly #wanted: string | undefined;

  /** `expectedName` is the name of the member that must respond, if known. */
  constructor(prover: Prover, wanted: string | undefined) {
    super();
    this.#prover = prover;
    this.#wanted = wanted;
  }

  override _isSecure(): boolean {
    return false;
  }

  override _equals(other: ChannelCredentials): boolean {
    return other === this;
  }

  override _createSecureConnector(): Connector {
    return {
      connect: async (connection) => {
        const { socket } = await this.#prover.dial(connection, { wanted: this.#wanted });
        return { socket, secure: false };
      },
      waitForReady: () => Promise.resolve(),
      getCallCredentials: () => CallCredentials.createEmpty(),
      destroy: () => {},
    };
  }
}

/** A single unary call to one member, made on a dedicated connection. */
export interface Question<Request, Response> {
  readonly address: string;
  readonly method: MethodDefinition<Request, Response>;
  readonly request: Request;
  readonly timeoutMs: number;
  readonly prover: Prover | undefined;
  /** Name of the member that must respond. If omitted, any member is accepted. */
  readonly wanted?: string;
}

/** Extracts the underlying reason from the connection error text of grpc-js. */
const UNCONNECTED =
  /^No connection established\. Last error: (?:Error: )?(.*)\. Resolution note: $/s;

const OTHER_PORT = 'this is not a peer port (the default peer port is 8656)';

/**
 * Makes one unary call to a peer. Rejects with UNAVAILABLE on any failure; use `isDeadlineExceeded`
 * to detect a timeout.
 */
export async function askOnce<Request, Response>(
  question: Question<Request, Response>,
): Promise<Response> {
  const { address, method, request, timeoutMs, prover, wanted } = question;
  const place = await resolveHostPort(address);
  const client = dialPeer({ address, place, prover, ...(wanted !== undefined && { wanted }) });
  const deadline = Date.now() + timeoutMs;
  const { path, requestSerialize, responseDeserialize } = method;
  const asked = new Promise<Response>((resolve, reject) => {
    client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
      { deadline },
      (error, answer) => (answer === undefined ? reject(error) : resolve(answer)),
    );
  });
  try {
    return await asked;
  } catch (cause) {
    const reason = reasonOf(cause as ServiceError).replace(`${address} `, '');
    throw new RollcallError('UNAVAILABLE', `${address}: ${reason}`, { cause });
  } finally {
    closeClient(client);
  }
}

function reasonOf({ code, details }: ServiceError): string {
  const reason = UNCONNECTED.exec(details)?.[1] ?? details;
  // The address is a member's client port, or a port without HTTP/2 such as the metrics port.
  const isOther = code === status.UNIMPLEMENTED || reason.startsWith('Protocol error');
  return isOther ? OTHER_PORT : reason;
}

export const isLate = (error: unknown): boolean => codeOf(error) === status.DEADLINE_EXCEEDED;

/** Returns whether the peer is reachable but requires authentication that was not provided. */
export const isDenied = (error: unknown): boolean => codeOf(error) === status.UNAUTHENTICATED;

/** Returns whether the peer belongs to a different cluster than the request named. */
export const isElsewhere = (error: unknown): boolean =>
  codeOf(error) === status.FAILED_PRECONDITION;

function codeOf(error: unknown): status | undefined {
  const { cause } = error as RollcallError;
  return (cause as ServiceError | undefined)?.code;
}

interface Asking {
  readonly peer: { readonly name: string; readonly peerAddress: string };
  readonly history: History;
  readonly prover: Prover;
  readonly timeoutMs: number;
}

/**
 * Forwards a client's request to the member that it concerns. The timeout also covers name
 * resolution, in case a DNS server does not respond.
 */
export async function askPeer(question: PassedQuestion, asking: Asking): Promise<Uint8Array> {
  const { peer, history, prover, timeoutMs } = asking;
  const request = { ...toMessage(history), ...question };
  const { name: wanted, peerAddress: address } = peer;
  const asked = askOnce({
    address,
    wanted,
    method: PEER_SERVICE.Forward,
    request,
    timeoutMs,
    prover,
  });
  let stopWaiting = (): void => {};
  const silent = new Promise<never>((_, reject) => {
    const text = `timed out after ${timeoutMs} ms`;
    stopWaiting = afterSilence(timeoutMs, () => reject(new RollcallError('UNAVAILABLE', text)));
  });
  try {
    return (await Promise.race([asked, silent])).response;
  } finally {
    stopWaiting();
  }
}

/**
 * Handles a request that another member forwarded. Never rejects: errors are returned to the
 * caller.
 */
export async function answerPeer(
  { request, client, identities, namespace }: AskMessage,
  asked: (question: PassedQuestion) => Promise<Uint8Array>,
  answer: sendUnaryData<AskAnswerMessage>,
): Promise<void> {
  try {
    answer(null, { response: await asked({ request, client, identities, namespace }) });
  } catch (error) {
    answer({ code: status.UNAVAILABLE, details: (error as Error).message });
  }
}

/**
 * Checkpoint transfer, sender and receiver. It uses a dedicated connection, so that votes and
 * heartbeats never queue behind rows. It applies backpressure: the sender reads on only after the
 * receiver has consumed what was sent. A transfer that delivers no chunk for STALL_TIMEOUT_MS is
 * aborted, and the receiver resumes after its last key.
 */
export type FetchCall = ServerWritableStream<FetchMessage, ChunkMessage>;

const STALL_MS = 10_000;
const NOTHING = new Uint8Array(0);

interface FetchOptions {
  readonly dial: Dial;
  readonly history: History;
  readonly memberId: MemberId;
  readonly request: CheckpointRequest;
  /** Aborted when the transport closes. */
  readonly signal: AbortSignal;
}

/**
 * Streams a checkpoint from a peer, up to the chunk marked `done`. Any earlier termination throws
 * RollcallError UNAVAILABLE.
 */
export async function* fetchChunks(options: FetchOptions): AsyncGenerator<CheckpointChunk> {
  const client = dialPeer(options.dial);
  const { path, requestSerialize, responseDeserialize } = PEER_SERVICE.FetchCheckpoint;
  const call = client.makeServerStreamRequest(
    path,
    requestSerialize,
    responseDeserialize,
    fetchMessage(options),
  );
  const stop = (): void => call.cancel();
  options.signal.addEventListener('abort', stop);
  let stopWaiting = afterSilence(STALL_MS, stop);
  // Without a listener, an error after the last read would be an unhandled 'error' event.
  call.on('error', stop);
  try {
    for await (const message of call as AsyncIterable<ChunkMessage>) {
      // Pause the stall timer while the receiver processes the chunk.
      stopWaiting();
      yield toChunk(message);
      if (message.done) return;
      stopWaiting = afterSilence(STALL_MS, stop);
    }
    throw new RollcallError('UNAVAILABLE', 'the transfer ended before its last chunk');
  } catch (error) {
    throw toTransferError(error);
  } finally {
    stopWaiting();
    options.signal.removeEventListener('abort', stop);
    call.cancel();
    closeClient(client);
  }
}

function fetchMessage({ history, memberId, request }: FetchOptions): FetchMessage {
  const { index, term, afterKey } = request;
  return { ...toMessage(history), memberId, index, term, afterKey: afterKey ?? NOTHING };
}

function toChunk({ meta, rows, done }: ChunkMessage): CheckpointChunk {
  const chunk = { rows: plain(rows), done };
  return meta.length > 0 ? { ...chunk, meta: plain(meta) } : chunk;
}

function toTransferError(error: unknown): Error {
  if (error instanceof RollcallError) return error;
  const reason = (error as ServiceError).details ?? String(error);
  return new RollcallError('UNAVAILABLE', `checkpoint transfer failed: ${reason}`, { cause: error });
}

type Serve = (request: CheckpointRequest) => AsyncIterable<CheckpointChunk>;

/** Sends checkpoint chunks to the peer that requested them. Never rejects. */
export async function serveChunks(call: FetchCall, serve: Serve): Promise<void> {
  const over = new AbortController();
  call.on('cancelled', () => over.abort());
  call.on('error', () => over.abort());
  try {
    for await (const { meta = NOTHING, rows, done } of serve(readRequest(call.request))) {
      if (over.signal.aborted) return;
      const ready = call.write({ meta, rows, done });
      if (!ready) await once(call, 'drain', { signal: over.signal });
    }
    call.end();
  } catch (error) {
    if (!over.signal.aborted)
      call.emit('error', { code: status.UNAVAILABLE, details: String(error) });
  }
}

function readRequest({ index, term, afterKey }: FetchMessage): CheckpointRequest {
  return {
    index: asIndex(index),
    term: asTerm(term),
    afterKey: afterKey.length > 0 ? plain(afterKey) : undefined,
  };
}
