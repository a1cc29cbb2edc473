/** The gRPC connection from one member to another: its options, authentication and errors. */
import type { Socket } from 'node:net';
import {
  CallCredentials,
  ChannelCredentials,
  type ChannelOptions,
  type Client,
  connectivityState,
  type experimental,
  type ServiceError,
  status,
} from '@grpc/grpc-js';
import { formatHostPort, type HostPort } from '../../../common/lib/net/address.js';
import { RollcallError } from '../../../common/model/errors.js';
import { closeClient, openClient } from '../../../common/rpc/dedicated-channel.js';
import { STATE_LISTENER_OPTION } from '../../../common/rpc/dial-policy.js';
import { PEER_FRAME_BYTES_MAX, PEER_WINDOW_BYTES } from '../limits.js';
import type { PeerAuthenticator } from '../peer-auth.js';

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

export interface DialOptions {
  /** HOST:PORT as configured. Used as the gRPC authority and as the name that TLS would verify. */
  readonly address: string;
  /** The IP address and port that `address` resolved to. */
  readonly resolvedAddress: HostPort;
  /** Set if the cluster requires peer authentication. */
  readonly authenticator?: PeerAuthenticator | undefined;
  /** Name of the member that must respond. If omitted, any member is accepted. */
  readonly expectedName?: string;
}

const WRONG_PORT_MESSAGE = 'this is not a peer port (the default peer port is 8656)';

/**
 * A gRPC client with a dedicated connection to a peer. The caller must close it. It observes its
 * connection attempts, because the error of a call has their cause only inside a longer text.
 */
export class PeerChannel {
  readonly client: Client;
  readonly #dial: DialOptions;
  /** The socket of the current attempt, and its count of received bytes when HTTP/2 began. */
  #http2Start: { readonly socket: Socket; readonly bytesRead: number } | undefined;
  /** The reason why the latest attempt failed. Undefined once one has succeeded. */
  #connectFailure: string | undefined;

  constructor(dial: DialOptions, options: ChannelOptions = {}) {
    this.#dial = dial;
    const { host, port } = dial.resolvedAddress;
    const credentials = new HandshakeCredentials((socket) => this.#authenticate(socket));
    this.client = openClient(formatHostPort(host, port), credentials, {
      ...CLIENT_OPTIONS,
      'grpc.default_authority': dial.address,
      [STATE_LISTENER_OPTION]: this.#onStateChange,
      ...options,
    });
  }

  /** Whether the latest connection attempt failed. Calls then fail until the backoff has passed. */
  get hasConnectFailed(): boolean {
    return this.#connectFailure !== undefined;
  }

  /** Converts the error of a call. The code is always UNAVAILABLE. */
  toCallError(cause: ServiceError): RollcallError {
    const { address } = this.#dial;
    const reason = this.describeError(cause).replace(`${address} `, '');
    return new RollcallError('UNAVAILABLE', `${address}: ${reason}`, { cause });
  }

  describeError(error: ServiceError): string {
    // A member's client port has gRPC, but not the peer service.
    if (error.code === status.UNIMPLEMENTED) return WRONG_PORT_MESSAGE;
    const connectFailure = error.code === status.UNAVAILABLE ? this.#connectFailure : undefined;
    return connectFailure ?? error.details ?? String(error);
  }

  close(): void {
    closeClient(this.client);
  }

  async #authenticate(connection: Socket): Promise<Socket> {
    const { authenticator, expectedName } = this.#dial;
    const { socket } =
      authenticator === undefined
        ? { socket: connection }
        : await authenticator.dial(connection, { expectedName });
    this.#http2Start = { socket, bytesRead: socket.bytesRead };
    return socket;
  }

  readonly #onStateChange: experimental.ConnectivityStateListener = (...[, , state, , error]) => {
    const start = this.#http2Start;
    this.#http2Start = undefined;
    if (state === connectivityState.READY) this.#connectFailure = undefined;
    if (state !== connectivityState.TRANSIENT_FAILURE) return;
    // The first frame of an HTTP/2 server ends the attempt. A server that sent anything else has
    // another protocol, as the metrics port does.
    const isWrongPort = start !== undefined && start.socket.bytesRead > start.bytesRead;
    // The listener receives `String(error)`, which begins with the name of the class.
    this.#connectFailure = isWrongPort ? WRONG_PORT_MESSAGE : error?.replace(/^Error: /, '');
  };
}

/**
 * Channel credentials that run a handshake before the first byte of HTTP/2. The credentials that
 * grpc-js provides can verify a certificate, but cannot exchange the introductions and the proofs
 * of the join secret. Only a subclass with its own `SecureConnector` gets the socket in time.
 */
class HandshakeCredentials extends ChannelCredentials {
  readonly #handshake: (connection: Socket) => Promise<Socket>;

  constructor(handshake: (connection: Socket) => Promise<Socket>) {
    super();
    this.#handshake = handshake;
  }

  override _isSecure(): boolean {
    return false;
  }

  override _equals(other: ChannelCredentials): boolean {
    return other === this;
  }

  override _createSecureConnector(): experimental.SecureConnector {
    return {
      connect: async (connection) => ({ socket: await this.#handshake(connection), secure: false }),
      waitForReady: () => Promise.resolve(),
      getCallCredentials: () => CallCredentials.createEmpty(),
      destroy: () => {},
    };
  }
}
