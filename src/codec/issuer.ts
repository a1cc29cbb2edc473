/**
 * Validates JWT issuer rules: the expected `iss` and `aud` claims, and the source of the issuer's
 * public keys.
 */

import { isLoopback } from '../lib/net/address.js';
import type { IssuerRule } from '../model/access.js';
import { JWKS_BYTES_MAX } from '../model/limits.js';
import { textProblem } from './fields.js';

/** The asymmetric JWK key types, whose public keys can verify signatures but not create them. */
const PUBLIC_KINDS: readonly unknown[] = ['RSA', 'EC', 'OKP'];

export function issuerProblem({ issuer, audience, keys }: IssuerRule): string | undefined {
  if (issuer === '') return 'the issuer is required and must match the iss claim of its tokens';
  if (audience === '')
    return 'the audience (aud) is required: without it, tokens issued for other applications would be accepted';
  const problem = textProblem('the issuer', issuer) ?? textProblem('the audience', audience);
  if (problem !== undefined) return problem;
  if (hasKeys(keys)) return keySetProblem(keys);
  const urlProblem = keysUrlProblem(keys === '' ? issuer : keys);
  if (urlProblem === undefined || keys !== '') return urlProblem;
  return `${urlProblem}; or specify the issuer's keys explicitly`;
}

/** Returns whether the value is an inline JWKS document rather than a URL. */
export function hasKeys(keys: string): boolean {
  return keys.trimStart().startsWith('{');
}

/**
 * Requires HTTPS for a key URL, except on loopback. An attacker who could tamper with the keys in
 * transit could forge tokens for any identity.
 */
export function keysUrlProblem(url: string): string | undefined {
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  const isSafe =
    parsed?.protocol === 'https:' || (parsed?.protocol === 'http:' && isLoopback(parsed.hostname));
  return isSafe ? textProblem('the URL', url) : `keys must be fetched from an https:// URL, got "${url}"`;
}

function keySetProblem(text: string): string | undefined {
  const problem = textProblem('the key set', text, JWKS_BYTES_MAX);
  if (problem !== undefined) return problem;
  const keys = keysIn(text);
  if (keys === undefined) return 'the keys must be a JSON Web Key Set: {"keys": […]}';
  if (!keys.every((key) => PUBLIC_KINDS.includes(key.kty)))
    return 'a key set may contain only RSA, EC and OKP keys: other key types are shared secrets';
  return keys.some((key) => 'd' in key)
    ? 'the key set contains a private key, which would allow forging tokens: provide only the public keys'
    : undefined;
}

function keysIn(text: string): readonly Readonly<Record<string, unknown>>[] | undefined {
  try {
    const { keys } = JSON.parse(text);
    const isSet = Array.isArray(keys) && keys.length > 0;
    return isSet && keys.every((key) => typeof key === 'object' && key !== null) ? keys : undefined;
  } catch {
    return undefined;
  }
}
