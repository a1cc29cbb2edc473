/**
 * The connection over which client requests are forwarded to one peer. It is opened by the first
 * request and shared by later ones, because a TLS handshake between busy members can take longer
 * than a request may wait.
 */
import type { ClientUnaryCall } from '@grpc/grpc-js';
import { startResponseTimeout } from '../../../common/lib/time/system-clock.js';
import { RollcallError } from '../../../common/model/errors.js';
import type { ConfiguredMember } from '../../../common/model/raft-log.js';
import { resolveHostPort } from '../address-resolution.js';
import type { PeerAuthenticator } from '../peer-auth.js';
import { PeerChannel } from './peer-channel.js';
import { type ForwardRequestMessage, PEER_SERVICE } from './peer-service.js';

const CHANNEL_OPTIONS = {
  // The web UI and rollouts query more often than this.
  'grpc.client_idle_timeout_ms': 60_000,
  // Detects a connection that hangs while the peer link is healthy.
  'grpc.keepalive_time_ms': 2_000,
  'grpc.keepalive_timeout_ms': 3_000,
  'grpc.keepalive_permit_without_calls': 1,
};

export class ForwardingChannel {
  readonly #peer: ConfiguredMember;
  readonly #authenticator: PeerAuthenticator;
  #channel: Promise<PeerChannel> | undefined;

  constructor(peer: ConfiguredMember, authenticator: PeerAuthenticator) {
    this.#peer = peer;
    this.#authenticator = authenticator;
  }

  /**
   * Sends a request and returns the encoded response. Rejects with UNAVAILABLE on any failure. The
   * timeout also covers name resolution, in case a DNS server does not respond.
   */
  forward(request: ForwardRequestMessage, timeoutMs: number): Promise<Uint8Array> {
    const { path, requestSerialize, responseDeserialize } = PEER_SERVICE.Forward;
    this.#channel ??= this.#dial();
    const pendingChannel = this.#channel;
    return new Promise((resolve, reject) => {
      let call: ClientUnaryCall | undefined;
      let isTimedOut = false;
      const cancelTimeout = startResponseTimeout(timeoutMs, () => {
        isTimedOut = true;
        reject(new RollcallError('UNAVAILABLE', `timed out after ${timeoutMs} ms`));
        call?.cancel();
      });
      const fail = (error: unknown, isConnectFailure: boolean): void => {
        cancelTimeout();
        // Discard a channel that could not connect, because it would fail calls during its backoff.
        if (isConnectFailure && this.#channel === pendingChannel) this.disconnect();
        reject(error);
      };
      const send = (channel: PeerChannel): void => {
        if (isTimedOut) return;
        call = channel.client.makeUnaryRequest(
          path,
          requestSerialize,
          responseDeserialize,
          request,
          (error, message) => {
            cancelTimeout();
            if (error === null) return resolve(message!.response);
            fail(channel.toCallError(error), channel.hasConnectFailed);
          },
        );
      };
      pendingChannel.then(send).catch((error: unknown) => fail(error, true));
    });
  }

  /** Closes the connection once its calls have ended. The next request resolves and dials again. */
  disconnect(): void {
    void this.#channel?.then(
      (channel) => channel.close(),
      () => {},
    );
    this.#channel = undefined;
  }

  async #dial(): Promise<PeerChannel> {
    const { peerAddress: address, name: expectedName } = this.#peer;
    const resolvedAddress = await resolveHostPort(address);
    return new PeerChannel(
      { address, resolvedAddress, authenticator: this.#authenticator, expectedName },
      CHANNEL_OPTIONS,
    );
  }
}
