/**
 * Mutual authentication on the peer port. Before a link or gRPC call starts, both sides send an
 * introduction and authenticate with a certificate, the cluster's join secret, or both. The checks
 * are the same in both directions. A rejected peer is told the reason, and both sides log it. A
 * member that does not require the secret admits peers without one, but still proves its own to
 * peers that have one, so that a secret can be rolled out one member at a time.
 */
import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Socket } from 'node:net';
import { connect, TLSSocket } from 'node:tls';
import { ByteWriter, decodeWith } from '../codec/byte-buffer.js';
import { originOf } from '../lib/net/address.js';
import { afterSilence } from '../lib/time/system-clock.js';
import { asMemberId, type MemberId } from '../model/ids.js';
import { PEER_PROOF_MS_MAX, PEER_TEXT_BYTES_MAX } from '../model/limits.js';
import type { JoinSecret } from '../security/auth/join-secret.js';
import {
  type CredentialSource,
  HANDSHAKE,
  TlsAcceptor,
  type TlsMode,
} from '../security/tls/acceptor.js';
import type { Credentials } from '../security/tls/credentials.js';
import { callerProblem, dialProblem } from '../security/tls/error-messages.js';
import { identitiesOf, memberUri, proves } from '../security/tls/uri-identity.js';
import {
  decodeEnd,
  encodeEnd,
  encodeFrame,
  type Frame,
  type FrameKind,
  FrameReader,
  PREFACE,
} from './link/frame.js';

export interface ProverOptions {
  readonly self: { readonly id: MemberId; readonly name: string };
  /** The cluster name that the operator configured. */
  readonly cluster: string;
  readonly secret?: JoinSecret | undefined;
  readonly tls?: { readonly source: CredentialSource; readonly mode: TlsMode } | undefined;
  /**
   * Called when a peer has a different join secret but is admitted because no secret is required.
   */
  readonly unproven?: (problem: string) => void;
}

interface DialOptions {
  /** Name of the member that must respond. If omitted, any member is accepted. */
  readonly wanted?: string | undefined;
  readonly timeoutMs?: number;
}

/** A peer connection that has passed the authentication handshake. */
interface Proven {
  readonly socket: Socket;
  /**
   * The peer's authenticated identity. Undefined if authentication was optional and the peer did
   * not authenticate.
   */
  readonly who: ProvenMember | undefined;
}

/** The empty proof, sent when either side has no join secret. */
const NO_PROOF = new Uint8Array(0);

export class Prover {
  readonly #options: ProverOptions;

  constructor(options: ProverOptions) {
    this.#options = options;
  }

  /** The TLS credentials, or undefined if this member does not use TLS. */
  get credentials(): CredentialSource | undefined {
    return this.#options.tls?.source;
  }

  /** Whether peers may connect without authenticating. */
  get isOpen(): boolean {
    return !this.#needsSecret && !this.#needsTls;
  }

  /** The error message for a peer that does not attempt to authenticate. */
  get demand(): string {
    const { self, cluster } = this.#options;
    const [what, how] = this.#needsTls
      ? ['present a certificate', '--tls-cert, --tls-key and --tls-ca']
      : ['know the join secret', '--join-secret-file'];
    return `${self.name} accepts only members of ${cluster} that ${what}: start them with ${how}`;
  }

  /**
   * Authenticates an outbound connection. Rejects with a PeerRejectedError, or with another error
   * if the connection is lost; in both cases the connection is closed.
   */
  async dial(connection: Socket, options: DialOptions = {}): Promise<Proven> {
    const { wanted = '', timeoutMs = PEER_PROOF_MS_MAX } = options;
    const { tls, secret } = this.#options;
    const isPlain = tls === undefined || tls.mode === 'accept';
    if (isPlain && secret === undefined) return { socket: connection, who: undefined };
    const socket = isPlain ? connection : await dialTls(connection, tls.source.current, timeoutMs);
    return this.#converse(new Conversation(socket, timeoutMs), wanted, async (talk, own) => {
      talk.say('introduction', own);
      const dialed = expect('introduction', await talk.hear());
      const [who, both] = [this.#judge(dialed, socket, true), { dialing: own, dialed }];
      talk.say('proof', this.#proof(who, 'dialing', both));
      const shown = expect('proof', await talk.hear());
      const isProven = this.#check(who, shown, this.#proof(who, 'dialed', both));
      return provenBy(who, !isPlain, isProven);
    });
  }

  /**
   * Authenticates an inbound connection, and rejects like `dial`. The dialing side sends its proof
   * first, so that an unauthenticated peer learns nothing.
   */
  admit(socket: Socket): Promise<Proven> {
    return this.#converse(new Conversation(socket, PEER_PROOF_MS_MAX), '', async (talk, own) => {
      const first = await talk.hear();
      const isEncrypted = socket instanceof TLSSocket;
      if (first.kind === 'hello' || (this.#needsTls && !isEncrypted))
        throw new Refusal(this.demand);
      const dialing = expect('introduction', first);
      const [who, both] = [this.#judge(dialing, socket, false), { dialing, dialed: own }];
      talk.say('introduction', own);
      const shown = expect('proof', await talk.hear());
      const isProven = this.#check(who, shown, this.#proof(who, 'dialing', both));
      talk.say('proof', this.#proof(who, 'dialed', both));
      return provenBy(who, isEncrypted, isProven);
    });
  }

  get #needsSecret(): boolean {
    return this.#options.secret?.mode === 'require';
  }

  get #needsTls(): boolean {
    return this.#options.tls?.mode === 'require';
  }

  async #converse(
    talk: Conversation,
    wanted: string,
    run: (talk: Conversation, own: Uint8Array) => Promise<ProvenMember | undefined>,
  ): Promise<Proven> {
    const { self, cluster, secret } = this.#options;
    const nonce = randomBytes(NONCE_BYTES);
    const hasSecret = secret !== undefined;
    const said = { cluster, memberId: self.id, name: self.name, wanted, hasSecret };
    try {
      const who = await run(talk, encodeIntroduction({ ...said, nonce }));
      return { socket: talk.leave(), who };
    } catch (error) {
      talk.end(error);
      throw error;
    }
  }

  #judge(bytes: Uint8Array, socket: Socket, isDialed: boolean): Introduction {
    const who = decodeIntroduction(bytes);
    if (who === undefined) throw new Refusal('malformed introduction frame');
    const problem =
      this.#claimProblem(who) ??
      (socket instanceof TLSSocket ? certificateError(socket, who, isDialed) : undefined);
    if (problem !== undefined) throw new Refusal(problem);
    return who;
  }

  #claimProblem({ name, cluster, wanted, hasSecret }: Introduction): string | undefined {
    const { self, cluster: own } = this.#options;
    if (cluster !== own)
      return `${name} belongs to cluster ${cluster}, but ${self.name} belongs to ${own}`;
    if (wanted !== '' && wanted !== self.name)
      return `${name} expected to reach ${wanted}, but reached ${self.name}`;
    if (hasSecret || !this.#needsSecret) return undefined;
    return `${self.name} has a join secret and ${name} has none: start both with the same --join-secret-file`;
  }

  /**
   * Computes the join secret proof for one side. The proof is empty unless both sides have a
   * secret.
   */
  #proof({ hasSecret }: Introduction, side: keyof Introductions, both: Introductions): Uint8Array {
    const { secret } = this.#options;
    return hasSecret && secret ? proofOf(secret.value.reveal(), side, both) : NO_PROOF;
  }

  /**
   * Returns whether the peer proved that it knows the join secret. Throws if its proof is wrong and
   * the secret is required.
   */
  #check({ name }: Introduction, shown: Uint8Array, expected: Uint8Array): boolean {
    if (isProof(shown, expected)) return expected !== NO_PROOF;
    const { self, unproven } = this.#options;
    const problem = `${name} and ${self.name} have different join secrets: start both with the same --join-secret-file`;
    if (this.#needsSecret) throw new Refusal(problem);
    unproven?.(problem);
    return false;
  }
}

function provenBy(
  who: Introduction,
  hasCertificate: boolean,
  hasSecret: boolean,
): ProvenMember | undefined {
  const shown = [
    ...(hasCertificate ? ['a certificate'] : []),
    ...(hasSecret ? ['the join secret'] : []),
  ];
  return shown.length === 0 ? undefined : { ...who, by: shown.join(' and ') };
}

function expect(kind: FrameKind, frame: Frame): Uint8Array {
  if (frame.kind === kind) return frame.payload;
  throw new Refusal(`expected frame ${kind}, got ${frame.kind}`);
}

/**
 * The first handshake message, in which a member states its identity. It is followed by a proof of
 * the join secret. The secret itself is never sent: each side sends an HMAC over its role and both
 * introductions, including their nonces, so a proof cannot be replayed on another connection,
 * between other members or in the other direction. An attacker at the address of a departed member
 * cannot relay it to a live one, because the introduction names the intended recipient.
 */
export interface Introduction {
  /** The cluster name that the operator configured. */
  readonly cluster: string;
  readonly memberId: MemberId;
  readonly name: string;
  /** Name of the intended recipient, or empty if it is unknown. */
  readonly wanted: string;
  /** Whether the sender is configured with a join secret. */
  readonly hasSecret: boolean;
  /** Random bytes, generated for this connection. */
  readonly nonce: Uint8Array;
}

/** A peer whose claimed identity has been verified. */
export interface ProvenMember extends Introduction {
  /** Human-readable description of how the peer authenticated. */
  readonly by: string;
}

export const NONCE_BYTES = 32;

export function encodeIntroduction(introduction: Introduction): Uint8Array {
  const { cluster, memberId, name, wanted, hasSecret, nonce } = introduction;
  const writer = new ByteWriter();
  writer.text(cluster);
  writer.text(memberId);
  writer.text(name);
  writer.text(wanted);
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
    const wanted = reader.text(PEER_TEXT_BYTES_MAX);
    const hasSecret = reader.bool();
    const nonce = reader.raw(NONCE_BYTES).slice();
    reader.raw(reader.remaining);
    return { cluster, memberId, name, wanted, hasSecret, nonce };
  });
}

/** The introductions of both sides, exactly as they were sent on the wire. */
interface Introductions {
  readonly dialing: Uint8Array;
  readonly dialed: Uint8Array;
}

export function proofOf(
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

export function isProof(shown: Uint8Array, expected: Uint8Array): boolean {
  return shown.length === expected.length && timingSafeEqual(shown, expected);
}

/** One side rejected the other during the handshake. Redialing soon will not help. */
export class Refusal extends Error {}

/** Time allowed for the final frame to be flushed and for the peer to close its side. */
const CLOSE_GRACE_MS = 100;

/**
 * Exchanges the authentication frames on a peer connection, one at a time, before a link or gRPC
 * call starts. Either side can abort with a reason that both can log. Afterwards the socket can be
 * used like a fresh connection.
 */
export class Conversation {
  readonly #socket: Socket;
  readonly #reader = new FrameReader((frame) => this.#take(frame));
  readonly #stopWaiting: () => void;
  /**
   * The received frame that has not been consumed yet. The handshake is lock-step, so there is at
   * most one.
   */
  #heard: Frame | undefined;
  #failure: Error | undefined;
  #wake: () => void = () => {};

  constructor(socket: Socket, timeoutMs: number) {
    this.#socket = socket;
    socket.on('data', this.#read);
    socket.on('error', this.#fail);
    socket.on('close', this.#closed);
    socket.write(PREFACE);
    socket.resume();
    const giveUp = (): void => this.#fail(new Error('peer authentication timed out'));
    this.#stopWaiting = afterSilence(timeoutMs, giveUp);
  }

  say(kind: FrameKind, payload: Uint8Array): void {
    this.#socket.write(encodeFrame(kind, [payload]));
  }

  /**
   * Waits for the next frame. Rejects with a PeerRejectedError if the peer aborts with a reason, or
   * with another error if the connection is lost.
   */
  async hear(): Promise<Frame> {
    if (this.#heard === undefined && this.#failure === undefined) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    const frame = this.#heard;
    if (frame === undefined) throw this.#failure;
    this.#heard = undefined;
    if (frame.kind === 'end') throw new Refusal(decodeEnd(frame.payload).reason);
    return frame;
  }

  /** Ends the handshake and returns the paused socket to the caller. */
  leave(): Socket {
    this.#socket.pause();
    this.#release();
    return this.#socket;
  }

  /** Closes the connection. If `error` is a rejection, its reason is sent to the peer first. */
  end(error: unknown): void {
    const socket = this.#socket;
    this.#release();
    socket.on('error', () => {});
    if (!(error instanceof Refusal)) return void socket.destroy();
    socket.resume();
    socket.end(encodeEnd({ reason: error.message, isRefused: true }));
    const timer = setTimeout(() => socket.destroy(), CLOSE_GRACE_MS);
    socket.once('close', () => clearTimeout(timer));
  }

  #release(): void {
    this.#stopWaiting();
    this.#socket.off('data', this.#read);
    this.#socket.off('error', this.#fail);
    this.#socket.off('close', this.#closed);
  }

  #take(frame: Frame): string | undefined {
    if (this.#heard !== undefined) return 'the peer sent a handshake frame out of turn';
    this.#heard = frame;
    this.#wake();
    return undefined;
  }

  readonly #read = (chunk: Buffer): void => {
    const problem = this.#reader.push(chunk);
    if (problem !== undefined) this.#fail(new Refusal(problem));
  };

  readonly #fail = (error: Error): void => {
    this.#failure ??= error;
    this.#wake();
  };

  readonly #closed = (): void => this.#fail(new Error('connection closed by the peer'));
}

/** Peers are always Rollcall members, so older TLS versions are not needed. */
const MIN_VERSION = 'TLSv1.3';
/** gRPC requires the "h2" ALPN protocol; peer links ignore it. */
const PROTOCOLS = ['h2'];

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
    const terms = { cert, key: key.reveal(), ca, checkServerIdentity: () => undefined };
    const options = { ...HANDSHAKE, minVersion: MIN_VERSION, ALPNProtocols: PROTOCOLS } as const;
    const socket = connect({ socket: connection, ...terms, ...options });
    const fail = (error: NodeJS.ErrnoException): void => {
      stopWaiting();
      // Only TLS errors count as rejections. After a dropped connection, the next attempt may
      // succeed.
      const isTold = error.code?.startsWith('ERR_SSL') === true;
      reject(isTold ? new Refusal(dialProblem(error, nameOf(connection))) : error);
      connection.destroy();
    };
    const giveUp = (): void => fail(new Error('TLS handshake timed out'));
    const stopWaiting = afterSilence(timeoutMs, giveUp);
    socket.on('error', fail);
    socket.once('close', () => fail(new Error('connection closed by the peer')));
    socket.once('secureConnect', () => {
      stopWaiting();
      resolve(socket);
    });
  });
}

interface AcceptorOptions {
  readonly source: CredentialSource;
  readonly secured: (socket: TLSSocket) => void;
  readonly failed: (why: { readonly peer: string; readonly reason: string }) => void;
}

export function acceptTls({ source, secured, failed }: AcceptorOptions): TlsAcceptor {
  return new TlsAcceptor({
    source,
    minVersion: MIN_VERSION,
    protocols: PROTOCOLS,
    timeoutMs: PEER_PROOF_MS_MAX,
    patienceMs: PEER_PROOF_MS_MAX,
    secured,
    failed: (error, socket) => {
      const peer = nameOf(socket);
      failed({ peer, reason: callerProblem(error, peer) });
    },
  });
}

const nameOf = (socket: Socket): string =>
  socket.remoteAddress === undefined ? 'the peer' : originOf(socket);

/**
 * Returns an error message if the peer's certificate is untrusted or does not match its
 * introduction. `isOutbound` is true if this member dialed.
 */
function certificateError(
  socket: TLSSocket,
  { cluster, name }: Introduction,
  isDialed: boolean,
): string | undefined {
  const shown = socket.getPeerCertificate();
  if (!socket.authorized) {
    const say = isDialed ? dialProblem : callerProblem;
    return say(socket.authorizationError, name, shown);
  }
  const identities = identitiesOf(shown.subjectaltname);
  if (proves(identities, { cluster, member: name })) return undefined;
  const others = identities.map(memberUri).join(', ') || 'no member';
  return (
    `the certificate presented by ${name} is for ${others}: member ${name} needs a certificate for ` + `rollcall://${cluster}/member/${name}; create one with \`rollcall cert member\``
  );
}
