/** Helpers shared by the peer transport tests. */
import { expect, onTestFinished } from 'vitest';
import type { Logger } from '../../../src/lib/environment.js';
import { Secret } from '../../../src/lib/secret.js';
import { firstHistory } from '../../../src/model/cluster-epoch.js';
import type { SecretMode } from '../../../src/security/auth/join-secret.js';
import type { CredentialSource, TlsMode } from '../../../src/security/tls/acceptor.js';
import type { Credentials } from '../../../src/security/tls/credentials.js';
import { Prover } from '../../../src/transport/peer-auth.js';
import { createSocketTransport } from '../../../src/transport/socket-transport.js';
import { CLUSTER, memberId, Recorder, until } from '../contract/transport.js';
import { mint, mintAuthority, type Pair } from '../credentials.js';

export const silentLogger: Logger = { debug() {}, info() {}, warn() {}, error() {} };

interface Proof {
  readonly cluster?: string;
  readonly secret?: string;
  readonly mode?: SecretMode;
  readonly unproven?: (problem: string) => void;
}

/** Creates a shared-secret peer authenticator for the named member. */
export function proverOf(
  name: string,
  { cluster = 'rollcall', secret = 's'.repeat(32), mode = 'require', unproven }: Proof = {},
): Prover {
  return new Prover({
    self: { id: memberId(name), name },
    cluster,
    secret: { value: new Secret(Buffer.from(secret)), mode },
    ...(unproven && { unproven }),
  });
}

/** A source of TLS credentials that a test can replace instantly. */
export class TestSource implements CredentialSource {
  readonly #listeners = new Set<(credentials: Credentials) => void>();
  #current: Credentials;

  constructor(own: Pair, ca: string) {
    this.#current = credentials(own, ca);
  }

  get current(): Credentials {
    return this.#current;
  }

  onChange(listener: (credentials: Credentials) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  replace(own: Pair, ca: string): void {
    this.#current = credentials(own, ca);
    for (const listener of this.#listeners) listener(this.#current);
  }
}

const credentials = ({ cert, key }: Pair, ca: string): Credentials => {
  return { cert, key: new Secret(key), ca, identities: [], beginsAt: 0, expiresAt: 0 };
};

/** A test CA for one cluster, which issues certificates for its members. */
export class TlsCluster {
  readonly name: string;
  readonly authority: Promise<Pair>;

  constructor(name = 'rollcall') {
    this.name = name;
    this.authority = mintAuthority(name, 1);
  }

  async certificate(member: string, more: object = {}): Promise<Pair> {
    return mint(await this.authority, member, { cluster: this.name, ...more });
  }

  /**
   * Returns a credential source for the named member. If `presentedCert` is given, it is used
   * instead of the member's own certificate.
   */
  async sourceOf(name: string, shown?: Pair): Promise<TestSource> {
    const { cert: ca } = await this.authority;
    return new TestSource(shown ?? (await this.certificate(name)), ca);
  }

  async proverOf(name: string, mode: TlsMode = 'require'): Promise<Prover> {
    return this.proverWith(name, await this.sourceOf(name), mode);
  }

  proverWith(name: string, source: CredentialSource, mode: TlsMode = 'require'): Prover {
    return new Prover({
      self: { id: memberId(name), name },
      cluster: this.name,
      tls: { source, mode },
    });
  }
}

interface Said {
  readonly reason?: string;
  readonly problem?: string;
  readonly event?: unknown;
}

/** Starts a peer transport for the named member on a free port, and records its log messages. */
export async function open(name: string, prover?: Prover) {
  const said: string[] = [];
  const refusals: string[] = [];
  const note = ({ reason, problem, event }: Said): void => {
    const text = reason ?? problem ?? '';
    said.push(text);
    if (event === 'peer.refused') refusals.push(text);
  };
  /** Waits for the first `peer.refused` log line and returns its reason. */
  const firstRefusal = async (): Promise<string> => {
    await until(() => expect(refusals).not.toEqual([]));
    return refusals[0]!;
  };
  const logger: Logger = { debug() {}, info: note, warn: note, error: note };
  const self = { id: memberId(name), name };
  const transport = await createSocketTransport({ listen: '127.0.0.1:0', self, logger, prover });
  onTestFinished(() => transport.close());
  const history = firstHistory(CLUSTER);
  await transport.meet({ initialMembers: [], known: { history, founders: [], version: 10 } });
  const recorder = new Recorder();
  transport.start(recorder);
  return { ...self, transport, recorder, said, firstRefusal, peerAddress: transport.address };
}
