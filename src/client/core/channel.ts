/**
 * Transport interface to one member. A channel is a single connection that carries any number of
 * session streams. It never reconnects on its own, so failures are always visible: a failed channel
 * is discarded and replaced.
 */
import type { StreamRequest, StreamResponse } from '../../common/gen/index.js';
import type { ClusterEpoch } from '../../common/model/cluster-epoch.js';
import type { RollcallError } from '../../common/model/errors.js';
import type { Method, Outgoing } from '../../common/rpc/message-types.js';

export interface Channel {
  /** Address of the member, as HOST:PORT. */
  readonly endpoint: string;
  /**
   * True once the member's host has completed the TCP handshake. Until `isConnected`, the connection
   * then waits in the member's accept queue.
   */
  readonly isReached: boolean;
  readonly isConnected: boolean;
  /**
   * The member's cluster epoch, from its latest unary response or the first message of a stream. It
   * is updated before that response is delivered.
   */
  readonly clusterEpoch: ClusterEpoch | undefined;
  /**
   * Connects without opening a stream. The watcher's `onFailed` is called at most once, if the
   * connection cannot be established or is lost.
   */
  connect(watcher: ConnectionWatcher): void;
  /**
   * Opens a session stream. `epoch` is the expected cluster epoch, if known; a member in another
   * epoch ends the stream with WRONG_CLUSTER.
   */
  open(handler: StreamHandler, epoch: string): ChannelStream;
  /** Sends a unary RPC. A failure before the request was sent has outcome `not-applied`. */
  callUnary<Request, Response>(
    method: Method<Request, Response>,
    request: Outgoing<Request>,
    options: UnaryCallOptions,
  ): Promise<Response>;
  /** Stops the channel from keeping the process alive. */
  unref?(): void;
  /**
   * Closes the channel and all of its streams, without notifying the stream handlers. Writes that
   * are still in the socket's send buffer are discarded.
   */
  close(): void;
}

export interface UnaryCallOptions {
  /** The time that the member has to respond, and then to send each further part of its response. */
  readonly timeoutMs: number;
  /** See `StreamHandler.onTransfer`. */
  readonly onTransfer?: (ageMs: number) => void;
  readonly isWrite?: boolean;
  /**
   * If true, the call takes a second connection to the endpoint. TCP delivers in order, so on a
   * lossy link even another HTTP/2 stream waits for seconds behind a large message.
   */
  readonly isExpedited?: boolean;
  readonly signal?: AbortSignal | undefined;
  /**
   * The expected cluster epoch. A member in another epoch rejects the call with WRONG_CLUSTER. If
   * unset, any epoch is accepted.
   */
  readonly clusterEpoch?: string | undefined;
}

export interface ConnectionWatcher {
  onConnected(): void;
  onFailed(error: RollcallError): void;
}

export interface ChannelStream {
  /**
   * Sends a frame. Returns false to signal backpressure; wait for `onDrain` before sending more.
   */
  send(frame: Outgoing<StreamRequest>): boolean;
  /** Closes the client side of the stream. No further frames are delivered. */
  close(): void;
}

export interface StreamHandler {
  onFrame(frame: StreamResponse): void;
  /** Called for each part of a message that arrives in several, with the message's age. */
  onTransfer(ageMs: number): void;
  onDrain(): void;
  /** Called once when the member or the network ends the stream. Never called after `close`. */
  onEnd(error: RollcallError): void;
}

export type ChannelFactory = (endpoint: string) => Channel;
