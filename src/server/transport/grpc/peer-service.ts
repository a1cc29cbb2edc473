/** The infrequent member-to-member calls over gRPC: their messages, callers and handlers. */

import { once } from 'node:events';
import {
  type MethodDefinition,
  type ServerWritableStream,
  type ServiceError,
  type sendUnaryData,
  status,
} from '@grpc/grpc-js';
import { startResponseTimeout } from '../../../common/lib/time/system-clock.js';
import { type ClusterEpoch, epochFromParts } from '../../../common/model/cluster-epoch.js';
import { RollcallError } from '../../../common/model/errors.js';
import { asIndex, asTerm, type MemberId } from '../../../common/model/id-types.js';
import type { ForwardedRequest, PeerProtocolRange } from '../../../common/model/peer-messages.js';
import { loadSchema } from '../../../common/rpc/protobuf-schema.js';
import { resolveHostPort } from '../address-resolution.js';
import { PEER_CHUNK_BYTES } from '../limits.js';
import { asUint8Array } from '../link/frame.js';
import type { PeerAuthenticator } from '../peer-auth.js';
import type { CheckpointChunk, CheckpointRequest } from '../transport.js';
import { type DialOptions, PeerChannel } from './peer-channel.js';

/**
 * The cluster epoch, which identifies the cluster's history, as it appears in peer messages: the
 * cluster ID, a generation that increases with each restore, and a random nonce.
 */
interface ClusterEpochMessage {
  readonly clusterId: string;
  readonly generation: number;
  readonly nonce: string;
}

export function toEpochMessage({
  clusterId,
  generation,
  nonce,
}: ClusterEpoch): ClusterEpochMessage {
  return { clusterId, generation, nonce };
}

/**
 * Parses the cluster epoch of a message. Returns undefined if the peer belongs to no cluster or the
 * epoch is invalid.
 */
export function fromEpochMessage({
  clusterId,
  generation,
  nonce,
}: ClusterEpochMessage): ClusterEpoch | undefined {
  return epochFromParts(clusterId, generation || 1, nonce);
}

export interface BootstrapMessage extends ClusterEpochMessage, PeerProtocolRange {
  readonly name: string;
  readonly memberId: string;
  readonly initialMembers: readonly InitialMemberMessage[];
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

interface FetchMessage extends ClusterEpochMessage {
  readonly memberId: string;
  readonly index: number;
  readonly term: number;
  readonly afterKey: Uint8Array;
}

type ChunkMessage = Required<CheckpointChunk>;

/** Join request: identifies the joining member and the cluster that it wants to join. */
export interface JoinMessage extends ClusterEpochMessage {
  readonly name: string;
  readonly memberId: string;
  readonly peerAddress: string;
}

export interface JoinResponseMessage {
  readonly code: string;
  readonly text: string;
  readonly settled: boolean;
}

export interface ForwardRequestMessage extends ClusterEpochMessage {
  readonly request: Uint8Array;
  readonly client: string;
  readonly identities: readonly string[];
  readonly namespace: string;
}

export interface ForwardResponseMessage {
  readonly response: Uint8Array;
}

type PeerMethods = {
  readonly FetchCheckpoint: MethodDefinition<FetchMessage, ChunkMessage>;
  readonly Bootstrap: MethodDefinition<BootstrapMessage, BootstrapMessage>;
  readonly Join: MethodDefinition<JoinMessage, JoinResponseMessage>;
  readonly Forward: MethodDefinition<ForwardRequestMessage, ForwardResponseMessage>;
};

export const PEER_SERVICE =
  loadSchema('rollcall.peer.v1').service<PeerMethods>('rollcall.peer.v1.Peer');

/** A single unary call to one member, made on a dedicated connection. */
export interface PeerUnaryCall<Request, Response> {
  readonly address: string;
  readonly method: MethodDefinition<Request, Response>;
  readonly request: Request;
  readonly timeoutMs: number;
  readonly authenticator: PeerAuthenticator | undefined;
  /** Name of the member that must respond. If omitted, any member is accepted. */
  readonly expectedName?: string;
}

/**
 * Makes one unary call to a peer. Rejects with UNAVAILABLE on any failure; use `isDeadlineExceeded`
 * to detect a timeout.
 */
export async function callPeerOnce<Request, Response>(
  call: PeerUnaryCall<Request, Response>,
): Promise<Response> {
  const { address, method, request, timeoutMs, authenticator, expectedName } = call;
  const resolvedAddress = await resolveHostPort(address);
  const channel = new PeerChannel({
    address,
    resolvedAddress,
    authenticator,
    ...(expectedName !== undefined && { expectedName }),
  });
  const deadline = Date.now() + timeoutMs;
  const { path, requestSerialize, responseDeserialize } = method;
  const pendingResponse = new Promise<Response>((resolve, reject) => {
    channel.client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
      { deadline },
      (error, response) => (response === undefined ? reject(error) : resolve(response)),
    );
  });
  try {
    return await pendingResponse;
  } catch (cause) {
    throw channel.toCallError(cause as ServiceError);
  } finally {
    channel.close();
  }
}

export const isDeadlineExceeded = (error: unknown): boolean =>
  getGrpcStatus(error) === status.DEADLINE_EXCEEDED;

/** Returns whether the peer is reachable but requires authentication that was not provided. */
export const isUnauthenticated = (error: unknown): boolean =>
  getGrpcStatus(error) === status.UNAUTHENTICATED;

/** Returns whether the peer belongs to a different cluster than the request named. */
export const isWrongCluster = (error: unknown): boolean =>
  getGrpcStatus(error) === status.FAILED_PRECONDITION;

function getGrpcStatus(error: unknown): status | undefined {
  const { cause } = error as RollcallError;
  return (cause as ServiceError | undefined)?.code;
}

/**
 * Handles a request that another member forwarded. Never rejects: errors are returned to the
 * caller.
 */
export async function handleForwardedRequest(
  { request, client, identities, namespace }: ForwardRequestMessage,
  handle: (forwarded: ForwardedRequest) => Promise<Uint8Array>,
  respond: sendUnaryData<ForwardResponseMessage>,
): Promise<void> {
  try {
    respond(null, { response: await handle({ request, client, identities, namespace }) });
  } catch (error) {
    respond({ code: status.UNAVAILABLE, details: (error as Error).message });
  }
}

/**
 * Checkpoint transfer, sender and receiver. It uses a dedicated connection, so that votes and
 * heartbeats never queue behind rows. It applies backpressure: the sender reads on only after the
 * receiver has consumed what was sent. A transfer that delivers no chunk for STALL_TIMEOUT_MS is
 * aborted, and the receiver resumes after its last key.
 */
export type FetchCall = ServerWritableStream<FetchMessage, ChunkMessage>;

const STALL_TIMEOUT_MS = 10_000;
const EMPTY_BYTES = new Uint8Array(0);

interface FetchOptions {
  readonly dial: DialOptions;
  readonly clusterEpoch: ClusterEpoch;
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
  const channel = new PeerChannel(options.dial);
  const { path, requestSerialize, responseDeserialize } = PEER_SERVICE.FetchCheckpoint;
  const call = channel.client.makeServerStreamRequest(
    path,
    requestSerialize,
    responseDeserialize,
    toFetchMessage(options),
  );
  const stop = (): void => call.cancel();
  options.signal.addEventListener('abort', stop);
  let cancelTimeout = startResponseTimeout(STALL_TIMEOUT_MS, stop);
  // Without a listener, an error after the last read would be an unhandled 'error' event.
  call.on('error', stop);
  try {
    for await (const message of call as AsyncIterable<ChunkMessage>) {
      // Pause the stall timer while the receiver processes the chunk.
      cancelTimeout();
      yield toChunk(message);
      if (message.done) return;
      cancelTimeout = startResponseTimeout(STALL_TIMEOUT_MS, stop);
    }
    throw new RollcallError('UNAVAILABLE', 'the transfer ended before its last chunk');
  } catch (error) {
    throw toTransferError(error, channel);
  } finally {
    cancelTimeout();
    options.signal.removeEventListener('abort', stop);
    call.cancel();
    channel.close();
  }
}

function toFetchMessage({ clusterEpoch, memberId, request }: FetchOptions): FetchMessage {
  const { index, term, afterKey } = request;
  return {
    ...toEpochMessage(clusterEpoch),
    memberId,
    index,
    term,
    afterKey: afterKey ?? EMPTY_BYTES,
  };
}

function toChunk({ meta, rows, partial, done }: ChunkMessage): CheckpointChunk {
  const chunk = { rows: asUint8Array(rows), partial, done };
  return meta.length > 0 ? { ...chunk, meta: asUint8Array(meta) } : chunk;
}

function toTransferError(error: unknown, channel: PeerChannel): Error {
  if (error instanceof RollcallError) return error;
  const reason = channel.describeError(error as ServiceError);
  return new RollcallError('UNAVAILABLE', `checkpoint transfer failed: ${reason}`, {
    cause: error,
  });
}

type CheckpointSource = (request: CheckpointRequest) => AsyncIterable<CheckpointChunk>;

/** Sends checkpoint chunks to the peer that requested them. Never rejects. */
export async function serveChunks(call: FetchCall, serve: CheckpointSource): Promise<void> {
  const abortController = new AbortController();
  call.on('cancelled', () => abortController.abort());
  call.on('error', () => abortController.abort());
  try {
    for await (const chunk of serve(toCheckpointRequest(call.request))) {
      for (const message of toFragments(chunk)) {
        if (abortController.signal.aborted) return;
        const canWriteMore = call.write(message);
        if (!canWriteMore) await once(call, 'drain', { signal: abortController.signal });
      }
    }
    call.end();
  } catch (error) {
    if (!abortController.signal.aborted)
      call.emit('error', { code: status.UNAVAILABLE, details: String(error) });
  }
}

function* toFragments({ meta = EMPTY_BYTES, rows, done }: CheckpointChunk): Iterable<ChunkMessage> {
  for (let start = 0; start === 0 || start < rows.length; start += PEER_CHUNK_BYTES) {
    const end = start + PEER_CHUNK_BYTES;
    const partial = end < rows.length;
    yield {
      meta: start === 0 ? meta : EMPTY_BYTES,
      rows: rows.subarray(start, end),
      partial,
      done: done && !partial,
    };
  }
}

function toCheckpointRequest({ index, term, afterKey }: FetchMessage): CheckpointRequest {
  return {
    index: asIndex(index),
    term: asTerm(term),
    afterKey: afterKey.length > 0 ? asUint8Array(afterKey) : undefined,
  };
}
