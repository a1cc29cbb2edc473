/**
 * Mutual authentication on the peer port. Before a link or gRPC call starts, both sides state their
 * identity (an "introduction") and prove it with a certificate, the cluster's join secret, or both.
 * A rejected peer is sent the reason, and both sides log it. A member that does not require the
 * secret admits peers without one, but still proves its own to peers that have one, so that a
 * secret can be rolled out one member at a time.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Socket } from 'node:net';
import { connect, TLSSocket } from 'node:tls';
import { ByteWriter, decodeWith } from '../../common/codec/byte-buffer.js';
import { formatRemoteAddress } from '../../common/lib/net/address.js';
import { startResponseTimeout } from '../../common/lib/time/system-clock.js';
import { asMemberId, type MemberId } from '../../common/model/id-types.js';
import { PEER_TEXT_BYTES_MAX } from '../../common/model/limits.js';
import type { JoinSecret } from '../../common/security/auth/join-secret.js';
import {
  type CredentialSource,
  TLS_HANDSHAKE_OPTIONS,
  TlsAcceptor,
  type TlsMode,
} from '../../common/security/tls/acceptor.js';
import type { Credentials } from '../../common/security/tls/credentials.js';
import {
  describeInboundTlsError,
  describeOutboundTlsError,
} from '../../common/security/tls/error-messages.js';
import {
  matchesMember,
  memberUri,
  parseMemberIdentities,
} from '../../common/security/tls/uri-identity.js';
import { PEER_AUTH_TIMEOUT_MS } from './limits.js';
import {
  decodeEnd,
  encodeEnd,
  encodeFrame,
  type Frame,
  type FrameKind,
  FrameReader,
  PREFACE,
} from './link/frame.js';

export interface PeerAuthenticatorOptions {
  readonly self: { readonly id: MemberId; readonly name: string };
  /** The cluster name that the operator configured. */
  readonly cluster: string;
  readonly secret?: JoinSecret | undefined;
  readonly tls?: { readonly source: CredentialSource; readonly mode: TlsMode } | undefined;
  /**
   * Called when a peer has a different join secret but is admitted because no secret is required.
   */
  readonly onSecretMismatch?: (message: string) => void;
}

interface DialOptions {
  /** Name of the member that must respond. If omitted, any member is accepted. */
  readonly expectedName?: string | undefined;
  readonly timeoutMs?: number;
}

/** A peer connection that has passed the authentication handshake. */
interface AuthenticatedConnection {
  readonly socket: Socket;
  /**
   * The peer's authenticated identity. Undefined if authentication was optional and the peer did
   * not authenticate.
   */
  readonly peer: AuthenticatedPeer | undefined;
}

/**
 * The empty value sent in place of the join secret's HMAC proof when either side has no join
 * secret.
 */
const NO_PROOF = new Uint8Array(0);

export class PeerAuthenticator {
  readonly #options: PeerAuthenticatorOptions;

  constructor(options: PeerAuthenticatorOptions) {
    this.#options = options;
  }

  /** The TLS credentials, or undefined if this member does not use TLS. */
  get credentials(): CredentialSource | undefined {
    return this.#options.tls?.source;
  }

  /** Whether peers may connect without authenticating. */
  get allowsUnauthenticated(): boolean {
    return !this.#needsSecret && !this.#needsTls;
  }

  /** The error message for a peer that does not attempt to authenticate. */
  get authRequiredMessage(): string {
    const { self, cluster } = this.#options;
    const [requirement, flags] = this.#needsTls
      ? ['present a certificate', '--tls-cert, --tls-key and --tls-ca']
      : ['know the join secret', '--join-secret-file'];
    return `${self.name} accepts only members of ${cluster} that ${requirement}: start them with ${flags}`;
  }

  /**
   * Authenticates an outbound connection. Rejects with a PeerRejectedError, or with another error
   * if the connection is lost; in both cases the connection is closed.
   */
  async dial(connection: Socket, options: DialOptions = {}): Promise<AuthenticatedConnection> {
    const { expectedName = '', timeoutMs = PEER_AUTH_TIMEOUT_MS } = options;
    const { tls, secret } = this.#options;
    const isPlaintext = tls === undefined || tls.mode === 'accept';
    if (isPlaintext && secret === undefined) return { socket: connection, peer: undefined };
    const socket = isPlaintext
      ? connection
      : await dialTls(connection, tls.source.current, timeoutMs);
    return this.#runHandshake(
      new PeerHandshake(socket, timeoutMs),
      expectedName,
      async (handshake, localIntroduction) => {
        handshake.send('introduction', localIntroduction);
        const dialed = expectFrame('introduction', await handshake.receive());
        const [peer, introductions] = [
          this.#validateIntroduction(dialed, socket, true),
          { dialing: localIntroduction, dialed },
        ];
        handshake.send('proof', this.#computeProof(peer, 'dialing', introductions));
        const receivedProof = expectFrame('proof', await handshake.receive());
        const knowsSecret = this.#verifyProof(
          peer,
          receivedProof,
          this.#computeProof(peer, 'dialed', introductions),
        );
        return toAuthenticatedPeer(peer, !isPlaintext, knowsSecret);
      },
    );
  }

  /**
   * Authenticates an inbound connection, and rejects like `dial`. The dialing side sends its proof
   * first, so that an unauthenticated peer learns nothing.
   */
  authenticateInbound(socket: Socket): Promise<AuthenticatedConnection> {
    return this.#runHandshake(
      new PeerHandshake(socket, PEER_AUTH_TIMEOUT_MS),
      '',
      async (handshake, localIntroduction) => {
        const firstFrame = await handshake.receive();
        const isEncrypted = socket instanceof TLSSocket;
        if (firstFrame.kind === 'hello' || (this.#needsTls && !isEncrypted))
          throw new PeerRejectedError(this.authRequiredMessage);
        const dialing = expectFrame('introduction', firstFrame);
        const [peer, introductions] = [
          this.#validateIntroduction(dialing, socket, false),
          { dialing, dialed: localIntroduction },
        ];
        handshake.send('introduction', localIntroduction);
        const receivedProof = expectFrame('proof', await handshake.receive());
        const knowsSecret = this.#verifyProof(
          peer,
          receivedProof,
          this.#computeProof(peer, 'dialing', introductions),
        );
        handshake.send('proof', this.#computeProof(peer, 'dialed', introductions));
        return toAuthenticatedPeer(peer, isEncrypted, knowsSecret);
      },
    );
  }

  get #needsSecret(): boolean {
    return this.#options.secret?.mode === 'require';
  }

  get #needsTls(): boolean {
    return this.#options.tls?.mode === 'require';
  }

  async #runHandshake(
    handshake: PeerHandshake,
    expectedName: string,
    run: (
      handshake: PeerHandshake,
      localIntroduction: Uint8Array,
    ) => Promise<AuthenticatedPeer | undefined>,
  ): Promise<AuthenticatedConnection> {
    const { self, cluster, secret } = this.#options;
    const nonce = randomBytes(NONCE_BYTES);
    const hasSecret = secret !== undefined;
    const fields = { cluster, memberId: self.id, name: self.name, expectedName, hasSecret };
    try {
      const peer = await run(handshake, encodeIntroduction({ ...fields, nonce }));
      return { socket: await handshake.detach(), peer };
    } catch (error) {
      handshake.end(error);
      throw error;
    }
  }

  #validateIntroduction(bytes: Uint8Array, socket: Socket, isOutbound: boolean): Introduction {
    const peer = decodeIntroduction(bytes);
    if (peer === undefined) throw new PeerRejectedError('malformed introduction frame');
    const validationError =
      this.#validateClaims(peer) ??
      (socket instanceof TLSSocket ? certificateError(socket, peer, isOutbound) : undefined);
    if (validationError !== undefined) throw new PeerRejectedError(validationError);
    return peer;
  }

  #validateClaims({ name, cluster, expectedName, hasSecret }: Introduction): string | undefined {
    const { self, cluster: localCluster } = this.#options;
    if (cluster !== localCluster)
      return `${name} belongs to cluster ${cluster}, but ${self.name} belongs to ${localCluster}`;
    if (expectedName !== '' && expectedName !== self.name)
      return `${name} expected to reach ${expectedName}, but reached ${self.name}`;
    if (hasSecret || !this.#needsSecret) return undefined;
    return `${self.name} has a join secret and ${name} has none: start both with the same --join-secret-file`;
  }

  /**
   * Computes the join secret proof for one side. The proof is empty unless both sides have a
   * secret.
   */
  #computeProof(
    { hasSecret }: Introduction,
    side: keyof Introductions,
    introductions: Introductions,
  ): Uint8Array {
    const { secret } = this.#options;
    return hasSecret && secret
      ? computeSecretProof(secret.value.reveal(), side, introductions)
      : NO_PROOF;
  }

  /**
   * Returns whether the peer proved that it knows the join secret. Throws if its proof is wrong and
   * the secret is required.
   */
  #verifyProof(
    { name }: Introduction,
    receivedProof: Uint8Array,
    expectedProof: Uint8Array,
  ): boolean {
    if (proofsMatch(receivedProof, expectedProof)) return expectedProof !== NO_PROOF;
    const { self, onSecretMismatch } = this.#options;
    const message = `${name} and ${self.name} have different join secrets: start both with the same --join-secret-file`;
    if (this.#needsSecret) throw new PeerRejectedError(message);
    onSecretMismatch?.(message);
    return false;
  }
}

function toAuthenticatedPeer(
  peer: Introduction,
  hasCertificate: boolean,
  hasSecret: boolean,
): AuthenticatedPeer | undefined {
  const methods = [
    ...(hasCertificate ? ['a certificate'] : []),
    ...(hasSecret ? ['the join secret'] : []),
  ];
  return methods.length === 0 ? undefined : { ...peer, authMethod: methods.join(' and ') };
}

function expectFrame(kind: FrameKind, frame: Frame): Uint8Array {
  if (frame.kind === kind) return frame.payload;
  throw new PeerRejectedError(`expected frame ${kind}, got ${frame.kind}`);
}

/**
 * The first authentication message between peers, in which a member states its identity. Each side
 * then proves that it knows the join secret by sending an HMAC over its role and both of these
 * messages, never the secret itself. The nonces prevent replay, and the intended recipient's name
 * prevents relaying a proof to another member.
 */
export interface Introduction {
  /** The cluster name that the operator configured. */
  readonly cluster: string;
  readonly memberId: MemberId;
  readonly name: string;
  /** Name of the intended recipient, or empty if it is unknown. */
  readonly expectedName: string;
  /** Whether the sender is configured with a join secret. */
  readonly hasSecret: boolean;
  /** Random bytes, generated for this connection. */
  readonly nonce: Uint8Array;
}

/** A peer whose claimed identity has been verified. */
export interface AuthenticatedPeer extends Introduction {
  /** Human-readable description of how the peer authenticated. */
  readonly authMethod: string;
}

export const NONCE_BYTES = 32;

export function encodeIntroduction(introduction: Introduction): Uint8Array {
  const { cluster, memberId, name, expectedName, hasSecret, nonce } = introduction;
  const writer = new ByteWriter();
  writer.text(cluster);
  writer.text(memberId);
  writer.text(name);
  writer.text(expectedName);
  writer.bool(hasSecret);
  writer.raw(nonce);
  return writer.finish();
}

/**
 * Decodes an introduction. Trailing bytes are ignored, so that later versions can append fields.
 */
function decodeIntroduction(bytes: Uint8Array): Introduction | undefined {
  return decodeWith(bytes, (reader) => {
    const cluster = reader.text(PEER_TEXT_BYTES_MAX);
    const memberId = asMemberId(reader.text(PEER_TEXT_BYTES_MAX));
    const name = reader.text(PEER_TEXT_BYTES_MAX);
    const expectedName = reader.text(PEER_TEXT_BYTES_MAX);
    const hasSecret = reader.bool();
    const nonce = reader.raw(NONCE_BYTES).slice();
    reader.raw(reader.remaining);
    return { cluster, memberId, name, expectedName, hasSecret, nonce };
  });
}

/**
 * The identity messages (introductions) of both sides of a peer handshake, exactly as they were
 * sent on the wire.
 */
interface Introductions {
  readonly dialing: Uint8Array;
  readonly dialed: Uint8Array;
}

export function computeSecretProof(
  secret: Uint8Array,
  side: keyof Introductions,
  { dialing, dialed }: Introductions,
): Uint8Array {
  const writer = new ByteWriter();
  writer.text(`rollcall ${side}`);
  writer.block(dialing);
  writer.block(dialed);
  return createHmac('sha256', secret).update(writer.finish()).digest();
}

export function proofsMatch(receivedProof: Uint8Array, expectedProof: Uint8Array): boolean {
  return (
    receivedProof.length === expectedProof.length && timingSafeEqual(receivedProof, expectedProof)
  );
}

/** One side rejected the other during the handshake. Redialing soon will not help. */
export class PeerRejectedError extends Error {}

/** Time allowed for the final frame to be flushed and for the peer to close its side. */
const CLOSE_GRACE_MS = 100;

/**
 * Exchanges the authentication frames on a peer connection, one at a time, before a link or gRPC
 * call starts. Either side can abort with a reason that both can log. Afterwards the socket can be
 * used like a fresh connection.
 */
export class PeerHandshake {
  readonly #socket: Socket;
  readonly #reader = new FrameReader((frame) => this.#onFrame(frame));
  readonly #cancelTimeout: () => void;
  /**
   * The received frame that has not been consumed yet. The handshake is lock-step, so there is at
   * most one.
   */
  #receivedFrame: Frame | undefined;
  #failure: Error | undefined;
  #lastWrite: Promise<unknown> = Promise.resolve();
  #wake: () => void = () => {};

  constructor(socket: Socket, timeoutMs: number) {
    this.#socket = socket;
    socket.on('data', this.#onData);
    socket.on('error', this.#fail);
    socket.on('close', this.#onClose);
    socket.write(PREFACE);
    socket.resume();
    const onTimeout = (): void => this.#fail(new Error('peer authentication timed out'));
    this.#cancelTimeout = startResponseTimeout(timeoutMs, onTimeout);
  }

  send(kind: FrameKind, payload: Uint8Array): void {
    this.#lastWrite = new Promise((done) => this.#socket.write(encodeFrame(kind, [payload]), done));
  }

  /**
   * Waits for the next frame. Rejects with a PeerRejectedError if the peer aborts with a reason, or
   * with another error if the connection is lost.
   */
  async receive(): Promise<Frame> {
    if (this.#receivedFrame === undefined && this.#failure === undefined) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    const frame = this.#receivedFrame;
    if (frame === undefined) throw this.#failure;
    this.#receivedFrame = undefined;
    if (frame.kind === 'end') throw new PeerRejectedError(decodeEnd(frame.payload).reason);
    return frame;
  }

  /**
   * Ends the handshake and resolves with the paused socket, once the last frame has been written.
   * Node.js's HTTP/2 requires a socket without a pending write. Rejects like `receive`.
   */
  async detach(): Promise<Socket> {
    this.#socket.pause();
    if (this.#failure === undefined)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        void this.#lastWrite.then(() => resolve());
      });
    if (this.#failure !== undefined) throw this.#failure;
    this.#removeListeners();
    return this.#socket;
  }

  /** Closes the connection. If `error` is a rejection, its reason is sent to the peer first. */
  end(error: unknown): void {
    const socket = this.#socket;
    this.#removeListeners();
    socket.on('error', () => {});
    if (!(error instanceof PeerRejectedError)) return void socket.destroy();
    socket.resume();
    socket.end(encodeEnd({ reason: error.message, isRefused: true }));
    const timer = setTimeout(() => socket.destroy(), CLOSE_GRACE_MS);
    socket.once('close', () => clearTimeout(timer));
  }

  #removeListeners(): void {
    this.#cancelTimeout();
    this.#socket.off('data', this.#onData);
    this.#socket.off('error', this.#fail);
    this.#socket.off('close', this.#onClose);
  }

  #onFrame(frame: Frame): string | undefined {
    if (this.#receivedFrame !== undefined) return 'the peer sent a handshake frame out of turn';
    this.#receivedFrame = frame;
    this.#wake();
    return undefined;
  }

  readonly #onData = (chunk: Buffer): void => {
    const protocolError = this.#reader.push(chunk);
    if (protocolError !== undefined) this.#fail(new PeerRejectedError(protocolError));
  };

  readonly #fail = (error: Error): void => {
    this.#failure ??= error;
    this.#wake();
  };

  readonly #onClose = (): void => this.#fail(new Error('connection closed by the peer'));
}

/** Peers are always Rollcall members, so older TLS versions are not needed. */
const MIN_VERSION = 'TLSv1.3';
/** gRPC requires the "h2" ALPN protocol; peer links ignore it. */
const ALPN_PROTOCOLS = ['h2'];

/**
 * Starts TLS on an outbound connection. Rejects with a PeerRejectedError if the peer does not use
 * TLS or rejects the handshake, and then closes the connection.
 */
function dialTls(
  connection: Socket,
  { cert, key, ca }: Credentials,
  timeoutMs: number,
): Promise<TLSSocket> {
  return new Promise((resolve, reject) => {
    const credentialOptions = { cert, key: key.reveal(), ca, checkServerIdentity: () => undefined };
    const options = {
      ...TLS_HANDSHAKE_OPTIONS,
      minVersion: MIN_VERSION,
      ALPNProtocols: ALPN_PROTOCOLS,
    } as const;
    const socket = connect({ socket: connection, ...credentialOptions, ...options });
    const fail = (error: NodeJS.ErrnoException): void => {
      cancelTimeout();
      // Only TLS errors count as rejections. After a dropped connection, the next attempt may
      // succeed.
      const isTlsRejection = error.code?.startsWith('ERR_SSL') === true;
      reject(
        isTlsRejection
          ? new PeerRejectedError(describeOutboundTlsError(error, describeRemote(connection)))
          : error,
      );
      connection.destroy();
    };
    const onTimeout = (): void => fail(new Error('TLS handshake timed out'));
    const cancelTimeout = startResponseTimeout(timeoutMs, onTimeout);
    socket.on('error', fail);
    socket.once('close', () => fail(new Error('connection closed by the peer')));
    socket.once('secureConnect', () => {
      cancelTimeout();
      resolve(socket);
    });
  });
}

interface AcceptorOptions {
  readonly source: CredentialSource;
  readonly onSecureConnection: (socket: TLSSocket) => void;
  readonly onHandshakeError: (rejection: {
    readonly peer: string;
    readonly reason: string;
  }) => void;
}

export function createPeerTlsAcceptor({
  source,
  onSecureConnection,
  onHandshakeError,
}: AcceptorOptions): TlsAcceptor {
  return new TlsAcceptor({
    source,
    minVersion: MIN_VERSION,
    protocols: ALPN_PROTOCOLS,
    timeoutMs: PEER_AUTH_TIMEOUT_MS,
    queueTimeoutMs: PEER_AUTH_TIMEOUT_MS,
    onSecureConnection,
    onHandshakeError: (error, socket) => {
      const peer = describeRemote(socket);
      onHandshakeError({ peer, reason: describeInboundTlsError(error, peer) });
    },
  });
}

const describeRemote = (socket: Socket): string =>
  socket.remoteAddress === undefined ? 'the peer' : formatRemoteAddress(socket);

/**
 * Returns an error message if the peer's certificate is untrusted or does not match its
 * introduction. `isOutbound` is true if this member dialed.
 */
function certificateError(
  socket: TLSSocket,
  { cluster, name }: Introduction,
  isOutbound: boolean,
): string | undefined {
  const certificate = socket.getPeerCertificate();
  if (!socket.authorized) {
    const describeError = isOutbound ? describeOutboundTlsError : describeInboundTlsError;
    return describeError(socket.authorizationError, name, certificate);
  }
  const identities = parseMemberIdentities(certificate.subjectaltname);
  if (matchesMember(identities, { cluster, member: name })) return undefined;
  const certifiedNames = identities.map(memberUri).join(', ') || 'no member';
  return (
    `the certificate presented by ${name} is for ${certifiedNames}: member ${name} needs a certificate for ` +
    `rollcall://${cluster}/member/${name}; create one with \`rollcall cert member\``
  );
}
