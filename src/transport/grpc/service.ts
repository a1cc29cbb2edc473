/**
 * The rare calls between members as grpc-js wants them: paths, codecs and channel options.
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

/** Which cluster is meant, and in which generation. */
interface HistoryMessage {
  readonly clusterId: string;
  readonly generation: number;
  readonly mark: string;
}

export function toMessage({ lineage: clusterId, generation, mark }: History): HistoryMessage {
  return { clusterId, generation, mark };
}

/** Undefined when the other side belongs to no cluster, or to none that there could be. */
export function historyOf({ clusterId, generation, mark }: HistoryMessage): History | undefined {
  return historyFrom(clusterId, generation || 1, mark);
}

export interface MeetMessage extends HistoryMessage {
  readonly name: string;
  readonly memberId: string;
  readonly initialMembers: readonly InitialMemberMessage[];
  readonly protocolVersion: number;
  /** Empty: asked by somebody who only wants to know who is there. */
  readonly clusterName: string;
  /** In answers: it waits to join, and holds no entry yet. */
  readonly empty?: boolean;
  /** The cluster version that the cluster began with; before it is founded the newest that the sender knows. */
  readonly version: number;
}

export interface InitialMemberMessage {
  readonly name: string;
  readonly id: string;
  readonly peerAddress: string;
  /** 0: the sender has not met it, or the cluster is founded. */
  readonly maxSupportedVersion?: number;
}

interface FetchMessage extends HistoryMessage {
  readonly memberId: string;
  readonly index: number;
  readonly term: number;
  readonly afterKey: Uint8Array;
}

type ChunkMessage = Required<CheckpointChunk>;

/** A newcomer, and the cluster that it means. */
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

/** Room for the envelope around a full frame or a chunk of rows. */
const MESSAGE_BYTES_MAX = PEER_FRAME_BYTES_MAX + 64 * 1024;

export const COMMON_OPTIONS: ChannelOptions = {
  'grpc.max_receive_message_length': MESSAGE_BYTES_MAX,
  'grpc.max_send_message_length': MESSAGE_BYTES_MAX,
  'grpc-node.flow_control_window': PEER_WINDOW_BYTES,
  'grpc.enable_channelz': 0,
};

const CLIENT_OPTIONS: ChannelOptions = {
  ...COMMON_OPTIONS,
  // Without a retry buffer the write callback tells when a frame really left (see `stream-writer.ts`).
  'grpc.enable_retries': 0,
  'grpc.per_rpc_retry_buffer_size': 0,
};

interface Dial {
  /** HOST:PORT as configured: the authority, and the name that TLS would check. */
  readonly address: string;
  /** Where that is. */
  readonly place: HostPort;
  /** Where members have to prove themselves. */
  readonly prover?: Prover | undefined;
  /** The name of the member that is to answer; left out: whoever is there. */
  readonly wanted?: string;
}

/** A client with a connection of its own. The caller closes it. */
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
 * gRPC where a proof is wanted: both ends give theirs before the first byte of HTTP/2. grpc-js lets its own
 * credentials take a connection in hand before it speaks; these do the same.
 */
class ProvingCredentials extends ChannelCredentials {
  readonly #prover: Prover;
  readonly #wanted: string | undefined;

  /** `wanted`: the name of the member that is to answer, where it is known. */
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

/** One question to one member, on a connection of its own. */
export interface Question<Request, Response> {
  readonly address: string;
  readonly method: MethodDefinition<Request, Response>;
  readonly request: Request;
  readonly timeoutMs: number;
  readonly prover: Prover | undefined;
  /** The name of the member that is to answer; left out: whoever is there. */
  readonly wanted?: string;
}

/** What grpc-js puts around the reason why there is no connection. */
const UNCONNECTED =
  /^No connection established\. Last error: (?:Error: )?(.*)\. Resolution note: $/s;

const OTHER_PORT = 'members do not speak on that port, but on 8656 unless another was set';

/** Rejects with UNAVAILABLE, whatever went wrong; `isLate` tells whether it was the time. */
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
  // A member's port for clients, or one that speaks no HTTP/2, as that for metrics.
  const isOther = code === status.UNIMPLEMENTED || reason.startsWith('Protocol error');
  return isOther ? OTHER_PORT : reason;
}

export const isLate = (error: unknown): boolean => codeOf(error) === status.DEADLINE_EXCEEDED;

/** Somebody is there, and wants a proof that was not given. */
export const isDenied = (error: unknown): boolean => codeOf(error) === status.UNAUTHENTICATED;

/** It belongs to another cluster than the one that was meant. */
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
 * A client's question about one member, passed on by another that the client reaches: both sides of it. Ends in time,
 * also where a name server does not answer.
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
    const text = `no answer within ${timeoutMs} ms`;
    stopWaiting = afterSilence(timeoutMs, () => reject(new RollcallError('UNAVAILABLE', text)));
  });
  try {
    return (await Promise.race([asked, silent])).response;
  } finally {
    stopWaiting();
  }
}

/** Never rejects: what goes wrong is told to whoever asks. */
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
 * Both ends of a checkpoint transfer. It has a connection of its own, so that no vote or heartbeat ever waits
 * behind rows, and it is pulled: the sender reads on only when the receiver has taken what was sent. A transfer
 * without a chunk for STALL_MS is broken off; the receiver resumes after the last key that it has.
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

/** Ends after the chunk that is `done`; anything else that ends it throws RollcallError UNAVAILABLE. */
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
  // Without a listener an error after the last read would have nowhere to go.
  call.on('error', stop);
  try {
    for await (const message of call as AsyncIterable<ChunkMessage>) {
      // The time that the receiver takes for a chunk is not the sender's.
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
  return new RollcallError('UNAVAILABLE', `checkpoint transfer: ${reason}`, { cause: error });
}

type Serve = (request: CheckpointRequest) => AsyncIterable<CheckpointChunk>;

/** The sending end. Never rejects. */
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
