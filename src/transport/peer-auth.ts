/**
 * What keeps strangers out of the peer port: before a link or a call begins on a connection, both sides introduce
 * themselves and prove it, by a certificate, by the join secret of their cluster, or by both. The same at both ends,
 * whoever dialed. Whoever is refused hears why, and so does the log at both ends. A member that demands no secret lets
 * others in without one, and still proves its own to whoever has one too: so a running cluster gets its secret one
 * member after the other.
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
  /** What its operator calls the cluster. */
  readonly cluster: string;
  readonly secret?: JoinSecret | undefined;
  readonly tls?: { readonly source: CredentialSource; readonly mode: TlsMode } | undefined;
  /** Somebody has another secret, and is let in while none is required. */
  readonly unproven?: (problem: string) => void;
}

interface DialOptions {
  /** The name of the member that is to answer; left out: whoever is there. */
  readonly wanted?: string | undefined;
  readonly timeoutMs?: number;
}

/** A connection that both sides may use. */
interface Proven {
  readonly socket: Socket;
  /** At the other end; undefined: it did not have to prove anything, and has not. */
  readonly who: ProvenMember | undefined;
}

/** Where there is no secret. */
const NO_PROOF = new Uint8Array(0);

export class Prover {
  readonly #options: ProverOptions;

  constructor(options: ProverOptions) {
    this.#options = options;
  }

  /** Undefined: this member speaks no TLS. */
  get credentials(): CredentialSource | undefined {
    return this.#options.tls?.source;
  }

  /** Whether members may come without a word about themselves. */
  get isOpen(): boolean {
    return !this.#needsSecret && !this.#needsTls;
  }

  /** What is told to whoever does not even try. */
  get demand(): string {
    const { self, cluster } = this.#options;
    const [what, how] = this.#needsTls
      ? ['show a certificate', '--tls-cert, --tls-key and --tls-ca']
      : ['know the join secret', '--join-secret-file'];
    return `${self.name} speaks only to members of ${cluster} that ${what}: start them with ${how}`;
  }

  /** Of a connection that this member makes. Rejects with a Refusal, or when the connection is lost; it is closed then. */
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

  /** Of a connection that came. As `dial`; the one that dialed proves itself first, so that strangers learn nothing. */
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
    if (who === undefined) throw new Refusal('the introduction cannot be read');
    const problem =
      this.#claimProblem(who) ??
      (socket instanceof TLSSocket ? certificateError(socket, who, isDialed) : undefined);
    if (problem !== undefined) throw new Refusal(problem);
    return who;
  }

  #claimProblem({ name, cluster, wanted, hasSecret }: Introduction): string | undefined {
    const { self, cluster: own } = this.#options;
    if (cluster !== own)
      return `${name} is a member of a cluster called ${cluster}, ${self.name} of ${own}`;
    if (wanted !== '' && wanted !== self.name)
      return `${name} wants to speak with ${wanted}, and ${self.name} answers`;
    if (hasSecret || !this.#needsSecret) return undefined;
    return `${self.name} has a join secret and ${name} has none: start both with the same --join-secret-file`;
  }

  /** Only of a secret that both have. */
  #proof({ hasSecret }: Introduction, side: keyof Introductions, both: Introductions): Uint8Array {
    const { secret } = this.#options;
    return hasSecret && secret ? proofOf(secret.value.reveal(), side, both) : NO_PROOF;
  }

  /** Whether that one knows the secret. Refuses who does not where it must. */
  #check({ name }: Introduction, shown: Uint8Array, expected: Uint8Array): boolean {
    if (isProof(shown, expected)) return expected !== NO_PROOF;
    const { self, unproven } = this.#options;
    const problem = `${name} has another join secret than ${self.name}: start both with the same --join-secret-file`;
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
  throw new Refusal(`${kind} must come next, not ${frame.kind}`);
}

/**
 * What two members say of themselves before anything else, where they have to prove it, and the proof that both know
 * the join secret. The secret never travels: each side shows a MAC over who speaks and all that both have said, drawn
 * numbers included, so that no answer fits another connection, another pair or the other direction. Whoever has the address
 * of a member that is gone cannot pass them on to one that lives: they say whom they are for.
 */
export interface Introduction {
  /** What its operator calls the cluster. */
  readonly cluster: string;
  readonly memberId: MemberId;
  readonly name: string;
  /** Whom it means to speak with, where it knows the name; else empty. */
  readonly wanted: string;
  /** Whether it was given a join secret. */
  readonly hasSecret: boolean;
  /** Drawn for this connection. */
  readonly nonce: Uint8Array;
}

/** It is who it says. */
export interface ProvenMember extends Introduction {
  /** For people: what has shown that. */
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

/** Later versions may append fields: what follows the known ones is skipped. */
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

/** As they went over the connection. */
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

/** One of the two does not want to speak with the other; dialing again soon will not help. */
export class Refusal extends Error {}

/** For the last word to leave, and for the other side to end as well. */
const CLOSE_GRACE_MS = 100;

/**
 * The first words over a connection between members, one frame at a time, before a link or a call begins on it. Either
 * side ends it with a reason that both can show. Afterwards the connection is as if nothing had been said.
 */
export class Conversation {
  readonly #socket: Socket;
  readonly #reader = new FrameReader((frame) => this.#take(frame));
  readonly #stopWaiting: () => void;
  /** One frame is awaited at a time, and none comes before it was asked for. */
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
    const giveUp = (): void => this.#fail(new Error('no proof in time'));
    this.#stopWaiting = afterSilence(timeoutMs, giveUp);
  }

  say(kind: FrameKind, payload: Uint8Array): void {
    this.#socket.write(encodeFrame(kind, [payload]));
  }

  /** Rejects with a Refusal when the other side ends it with a reason, with another error when it is lost. */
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

  /** Leaves the connection, paused, to whoever goes on with it. */
  leave(): Socket {
    this.#socket.pause();
    this.#release();
    return this.#socket;
  }

  /** Ends the connection; a refusal of this side is told to the other. */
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
    if (this.#heard !== undefined) return 'it speaks before it was answered';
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

  readonly #closed = (): void => this.#fail(new Error('closed by the other side'));
}

/** Members are all of one kind. */
const MIN_VERSION = 'TLSv1.3';
/** HTTP/2 runs over nothing else; links do not mind. */
const PROTOCOLS = ['h2'];

/** Rejects with a Refusal when the other side speaks no TLS, or did not like ours. The connection is closed then. */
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
      // One that was only cut off may be let in at the next try.
      const isTold = error.code?.startsWith('ERR_SSL') === true;
      reject(isTold ? new Refusal(dialProblem(error, nameOf(connection))) : error);
      connection.destroy();
    };
    const giveUp = (): void => fail(new Error('no TLS handshake in time'));
    const stopWaiting = afterSilence(timeoutMs, giveUp);
    socket.on('error', fail);
    socket.once('close', () => fail(new Error('closed by the other side')));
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
  socket.remoteAddress === undefined ? 'the other side' : originOf(socket);

/** Why the certificate of the other side does not prove what it says of itself. `isDialed`: by this side. */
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
  const others = identities.map(memberUri).join(', ') || 'no member at all';
  return (
    `the certificate of ${name} is that of ${others}: a member called ${name} needs one for ` +
    `rollcall://${cluster}/member/${name}, from \`rollcall cert member\``
  );
}
