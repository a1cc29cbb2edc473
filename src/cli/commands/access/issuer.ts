/** `rollcall access issuer`: manages JWT issuers, and checks that a member can read their keys. */

import type { AccessRuleView, Client, IssuerOptions } from '../../../client/index.js';
import { isInlineKeySet } from '../../../common/codec/jwt-issuer.js';
import { KUBERNETES_KEYS } from '../../../common/model/access.js';
import { isRollcallError } from '../../../common/model/errors.js';
import { JWKS_FETCH_MS_MAX } from '../../../common/model/limits.js';
import { wallMs } from '../../command-deps.js';
import type { Command } from '../../command-helpers.js';
import { Failure } from '../../errors.js';
import { printText } from '../../output.js';
import { resolveIssuerKeys } from '../../values/issuer-keys.js';
import {
  type ChangeFlags,
  createRemoveAction,
  FORCE_OPTION,
  REASON_OPTION,
  toChangeOptions,
} from './rule-changes.js';

export function addIssuer(access: Command): void {
  const group = access
    .child('issuer', 'set and remove trusted JWT issuers')
    .examples([['set corp https://login.example.com --audience rollcall', 'trust its JWTs']]);
  group
    .child('set', 'trust the JWTs of an issuer: Kubernetes, or an OpenID Connect provider')
    .argument('<name>', 'a name you choose, used in "jwt:NAME:SUBJECT"')
    .argument('<issuer>', 'issuer URL, as in the iss claim of its tokens')
    .requiredOption('--audience <name>', 'required audience (aud claim) of its tokens')
    .option(
      '--keys <keys>',
      'source of its public keys (JWKS): a URL, "kubernetes" for the API server of the members\' pods, @FILE, or - for standard input; default: OpenID Connect discovery',
    )
    .option('--username-claim <claim>', 'claim that supplies SUBJECT, such as email (default: sub)')
    .option('--groups-claim <claim>', 'claim that lists groups; each becomes "group:NAME:GROUP"')
    .option(
      '--sign-in-scopes <scopes>',
      'let people sign in, with these space-separated scopes and the audience as client ID',
    )
    .option(
      '--sign-in-prompt <prompt>',
      'prompt parameter of a sign-in: consent, login or select_account (default: left out)',
    )
    .option(...FORCE_OPTION)
    .option(...REASON_OPTION)
    .quickAction(setIssuer)
    .examples([
      ['corp https://login.example.com --audience rollcall', 'discover its keys from that URL'],
      ["rollcall access grant 'jwt:corp:*' caller", 'grant a role to all its subjects'],
    ]);
  group
    .child('remove', 'stop trusting an issuer')
    .argument('<name>', 'name of the issuer')
    .option(...FORCE_OPTION)
    .option(...REASON_OPTION)
    .quickAction(createRemoveAction('issuer', 'is no longer trusted'))
    .examples([['corp', 'its tokens are rejected immediately']]);
}

interface IssuerFlags extends ChangeFlags, Omit<IssuerOptions, 'issuer'> {
  /** A URL, "@FILE", or "-" for standard input. */
  readonly keys?: string;
}

async function setIssuer(
  client: Client,
  name: string,
  url: string,
  options: IssuerFlags,
): Promise<void> {
  const { audience, usernameClaim, groupsClaim, signInScopes, signInPrompt } = options;
  const { access } = client.admin;
  const keys = resolveIssuerKeys(options.keys);
  const revision = await access.setIssuer(
    name,
    { issuer: url, audience, keys, usernameClaim, groupsClaim, signInScopes, signInPrompt },
    toChangeOptions(options),
  );
  printText(`JWTs issued by ${url} authenticate as jwt:${name}:SUBJECT, revision ${revision}`);
  if (keys !== undefined && isInlineKeySet(keys)) return;
  const keysError = await checkIssuerKeys(client, { issuer: url, audience });
  if (keysError === undefined) return;
  throw new Failure(
    `the rule is set, but its tokens are rejected for now: a member cannot read the keys of ${url}: ${keysError}`,
    keys === KUBERNETES_KEYS
      ? 'members keep retrying'
      : 'members keep retrying; for a private CA, restart them with NODE_EXTRA_CA_CERTS; if the issuer is the Kubernetes cluster that they run in, run this again with --keys kubernetes; if they cannot reach that server, with --keys @FILE',
  );
}

/**
 * Time limit for checking an issuer's keys. A member's JWKS fetch can outlast the client's request
 * timeout, so this leaves time for a retry, which gets the result of the fetch.
 */
const KEYS_CHECK_MS_MAX = JWKS_FETCH_MS_MAX + 2_000;

const SIGNATURE_BYTES = 64;
const HOUR_S = 3_600;
/**
 * The issuer and audience of the unsigned JWT that probes whether members can fetch an issuer's
 * keys. The member fetches the keys to verify the token, and reports an error if it cannot.
 */
type IssuerAndAudience = Pick<AccessRuleView, 'issuer' | 'audience'>;

/**
 * Returns the reason why the connected member cannot fetch the issuer's keys, or undefined if it
 * can or the check is inconclusive.
 */
export async function checkIssuerKeys(
  client: Client,
  issuerRule: IssuerAndAudience,
): Promise<string | undefined> {
  const endpoint = client.describe().endpoints.find(({ use }) => use === 'current')?.endpoint;
  if (endpoint === undefined) return undefined;
  const { connect } = await import('../../../client/index.js');
  // The unsigned token grants no access, so it is safe to send without TLS.
  await using probeClient = connect(endpoint, {
    token: createUnsignedJwt(issuerRule),
    insecure: true,
  });
  const deadlineMs = performance.now() + KEYS_CHECK_MS_MAX;
  while (performance.now() < deadlineMs) {
    try {
      // Use `members()` as the probe: it has a longer timeout than a member status request.
      await probeClient.members({ endpoint, timeoutMs: JWKS_FETCH_MS_MAX });
      return undefined;
    } catch (error) {
      if (isRollcallError(error) && error.reason === 'ISSUER_KEYS_UNAVAILABLE') {
        // The caller already prints the issuer URL, so return only the part of the message after
        // it.
        const { message } = error;
        return message.slice(message.indexOf(': ', message.indexOf(issuerRule.issuer)) + 1).trim();
      }
      if (!isRollcallError(error, 'TIMEOUT')) return undefined;
    }
  }
  return undefined;
}

function createUnsignedJwt({ issuer, audience }: IssuerAndAudience): string {
  const now = Math.floor(wallMs() / 1_000);
  const claims = { iss: issuer, aud: audience, sub: 'rollcall access issuer', exp: now + HOUR_S };
  const parts = [{ alg: 'ES256', typ: 'JWT' }, claims].map((part) =>
    Buffer.from(JSON.stringify(part)).toString('base64url'),
  );
  return [...parts, Buffer.alloc(SIGNATURE_BYTES).toString('base64url')].join('.');
}
