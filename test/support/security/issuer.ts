/**
 * A JWT issuer for tests: an OpenID Connect discovery server on loopback that publishes its keys
 * and signs tokens with them.
 */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import {
  exportJWK,
  type GenerateKeyPairResult,
  generateKeyPair,
  type JWK,
  type JWTPayload,
  SignJWT,
} from 'jose';

export const AUDIENCE = 'rollcall';

/** JWT claims for a test token. Setting a claim to undefined omits it. */
export type Claims = { readonly [Name in keyof JWTPayload]: JWTPayload[Name] | undefined };

export class TestIssuer {
  readonly url: string;
  /**
   * The JSON response for each path. Null means that the request is never answered; unlisted paths
   * return 404.
   */
  readonly responsesByPath: Record<string, unknown>;
  /** Number of requests received so far. */
  requestCount = 0;
  readonly #server: Server;
  #signingKey!: {
    readonly kid: string;
    readonly alg: string;
    readonly key: GenerateKeyPairResult['privateKey'];
  };

  private constructor(server: Server) {
    this.#server = server;
    this.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    this.responsesByPath = {
      '/.well-known/openid-configuration': { issuer: this.url, jwks_uri: `${this.url}/keys` },
    };
  }

  static async start(): Promise<TestIssuer> {
    const server = createServer((request, response) => {
      issuer.requestCount++;
      const body = issuer.responsesByPath[request.url!];
      if (body === null) return;
      response.statusCode = body === undefined ? 404 : 200;
      response.end(JSON.stringify(body));
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const issuer = new TestIssuer(server);
    await issuer.rotate('first');
    return issuer;
  }

  get keys(): { readonly keys: readonly JWK[] } {
    return this.responsesByPath['/keys'] as { keys: JWK[] };
  }

  /**
   * Replaces the signing key. The new key is the only one that the issuer publishes from now on.
   */
  async rotate(kid: string, alg = 'ES256'): Promise<void> {
    const { publicKey, privateKey } = await generateKeyPair(alg, { extractable: true });
    this.responsesByPath['/keys'] = {
      keys: [{ ...(await exportJWK(publicKey)), kid, alg, use: 'sig' }],
    };
    this.#signingKey = { kid, alg, key: privateKey };
  }

  /** Signs a token that is valid for one hour, unless the claims override that. */
  sign(claims: Claims = {}, header: { readonly kid?: string | undefined } = {}): Promise<string> {
    const now = Math.floor(Date.now() / 1000);
    const { alg, key, ...signing } = this.#signingKey;
    const { kid } = { ...signing, ...header };
    const defaultClaims = { iss: this.url, aud: AUDIENCE, sub: 'web', exp: now + 3_600 };
    return new SignJWT({ ...defaultClaims, ...claims } as JWTPayload)
      .setProtectedHeader(kid === undefined ? { alg } : { alg, kid })
      .sign(key);
  }

  /** Stops the issuer's server, so that its URL becomes unreachable. */
  async stop(): Promise<void> {
    this.#server.closeAllConnections();
    this.#server.close();
    await once(this.#server, 'close');
  }
}
