/** The rows of the revocation matrix: each way in which a right ends, and changes that end nothing. */
import { expect, onTestFinished, vi } from 'vitest';
import type { IssuerOptions } from '../../../src/client/index.js';
import { JWKS_PAUSE_MS, JWKS_RETRY_MS } from '../../../src/common/security/limits.js';
import { AUDIENCE } from '../security/issuer.js';
import { FORCE, type RevocationCluster } from './cluster.js';

const HOUR_MS = 3_600_000;
const ROLES = { roles: ['app'] };

/** The cases that docs/reference/access-control.md distinguishes, and `none`. */
export type Effect = 'revoked' | 'leaked' | 'narrowed' | 'expired' | 'outdated' | 'none';

export interface Credential {
  /** Undefined for a client that is known only by its address. */
  readonly token: string | undefined;
  /** Makes the change, and resolves once the member has seen it. */
  change(): Promise<unknown>;
  /** A token of the same identity that is valid after the change. */
  readonly newToken?: string;
  /** True if the token still authenticates after the change, with other identities. */
  readonly staysValid?: boolean;
}

export interface Ending {
  readonly effect: Effect;
  /** Enforces access control, unless that is the change, and grants a credential the role `app`. */
  readonly grant: (cluster: RevocationCluster) => Promise<Credential>;
}

type Change = (cluster: RevocationCluster) => unknown;

function skipWallTime({ time }: RevocationCluster): void {
  const wallMs = time.wallMs.bind(time);
  const spy = vi.spyOn(time, 'wallMs').mockImplementation(() => wallMs() + 2 * HOUR_MS);
  onTestFinished(() => spy.mockRestore());
}

function withToken(effect: Effect, change: Change, ttlMs?: number): Ending {
  return {
    effect,
    async grant(cluster) {
      await cluster.enforce();
      const token = await cluster.access.createToken('app', { ...ROLES, ttlMs });
      return { token, change: async () => change(cluster) };
    },
  };
}

function withoutToken(prepare: Change, change: Change): Ending {
  return {
    effect: 'revoked',
    async grant(cluster) {
      await prepare(cluster);
      return { token: undefined, change: async () => change(cluster) };
    },
  };
}

interface JwtContext extends RevocationCluster {
  /** The keys of the issuer that signed the client's JWT, and those that follow them. */
  readonly oldKeys: readonly object[];
  readonly newKeys: readonly object[];
  /** Sets the issuer's rule, with fields other than at first. */
  setRule(fields: Partial<IssuerOptions>, name?: string): Promise<unknown>;
}

interface JwtOptions extends Pick<Credential, 'staysValid'> {
  readonly isInline?: boolean;
  readonly newKid?: string;
  /** Whether a token that the new key signed is valid after the change. */
  readonly isRotation?: boolean;
}

const toJwks = (keys: readonly object[]) => JSON.stringify({ keys });

/** The client's JWT has the role through its group. */
function withJwt(
  effect: Effect,
  change: (context: JwtContext) => unknown,
  { isInline = false, newKid = 'second', isRotation = false, staysValid = false }: JwtOptions = {},
): Ending {
  return {
    effect,
    async grant(cluster) {
      const { issuer, access } = cluster;
      const claims = { sub: 'app', email: 'app@a.test', groups: ['team'] };
      const [token, oldKeys] = [await issuer.sign(claims), issuer.keys.keys];
      await issuer.rotate(newKid);
      const [newToken, newKeys] = [await issuer.sign(claims), issuer.keys.keys];
      issuer.responsesByPath['/keys'] = { keys: oldKeys };
      const rule = { issuer: issuer.url, audience: AUDIENCE, groupsClaim: 'groups' };
      const keys = isInline ? toJwks(oldKeys) : '';
      const setRule: JwtContext['setRule'] = (fields, name = 'corp') =>
        access.setIssuer(name, { ...rule, keys, ...fields }, FORCE);
      await setRule({});
      await access.setRoles('group:corp:team', ['app']);
      await cluster.enforce();
      return {
        token,
        change: async () => change({ ...cluster, oldKeys, newKeys, setRule }),
        staysValid,
        ...(isRotation && { newToken }),
      };
    },
  };
}

/**
 * Makes the member fetch the keys while the issuer is down. Its next periodic fetch is then due in
 * seconds instead of minutes.
 */
async function failFetch({ issuer, time, listeners }: JwtContext): Promise<void> {
  const authorization = `Bearer ${await issuer.sign({}, { kid: 'unknown' })}`;
  delete issuer.responsesByPath['/keys'];
  await time.advance(JWKS_PAUSE_MS);
  const response = await fetch(`http://${listeners.http}/api/v1/services`, {
    headers: { authorization },
  });
  expect(await response.json()).toMatchObject({ reason: 'ISSUER_KEYS_UNAVAILABLE' });
}

/** Publishes keys, and waits until the member has fetched them without being asked to. */
async function publish(context: JwtContext, keys: readonly object[]): Promise<void> {
  await failFetch(context);
  context.issuer.responsesByPath['/keys'] = { keys };
  const isSaved = async () =>
    (await context.readSavedKeys()).includes(JSON.stringify(toJwks(keys)));
  expect(await context.advanceUntil(isSaved, 2 * JWKS_RETRY_MS)).toBe(true);
}

const INLINE = { isInline: true };
const STAYS_VALID = { staysValid: true };
const ROTATION = { isRotation: true };
const SAME_KID = { isRotation: true, newKid: 'first' };
const pinNewKeys = ({ setRule, newKeys }: JwtContext) => setRule({ keys: toJwks(newKeys) });
const publishNewKeys = (context: JwtContext) => publish(context, context.newKeys);

export const ENDINGS: Readonly<Record<string, Ending>> = {
  'a token is removed': withToken('revoked', ({ access }) => access.remove('token', 'app', FORCE)),
  'a token is replaced as leaked': withToken('leaked', ({ access }) =>
    access.createToken('app', ROLES, FORCE),
  ),
  'a token expires': withToken('expired', skipWallTime, HOUR_MS),
  'the overlap of a replaced token ends': withToken('outdated', async (cluster) => {
    await cluster.access.createToken('app', { ...ROLES, overlapMs: HOUR_MS });
    skipWallTime(cluster);
  }),
  'a role is removed': withToken('revoked', ({ access }) => access.remove('role', 'app', FORCE)),
  'a role is narrowed': withToken('narrowed', ({ access }) =>
    access.setRole('app', ['read /other'], FORCE),
  ),
  'the role binding of an address is removed': withoutToken(
    async ({ access, enforce }) => {
      await access.setRoles('ip:127.0.0.1', ['app']);
      await enforce();
    },
    ({ access }) => access.remove('holder', 'ip:127.0.0.1', FORCE),
  ),
  'enforcement is turned on': withoutToken(
    () => {},
    ({ enforce }) => enforce(),
  ),
  'the role binding of a group is removed': withJwt('revoked', ({ access }) =>
    access.remove('holder', 'group:corp:team', FORCE),
  ),
  'an issuer is removed': withJwt('revoked', ({ access }) =>
    access.remove('issuer', 'corp', FORCE),
  ),
  'a JWT expires': withJwt('outdated', skipWallTime),
  'the URL of an issuer changes': withJwt(
    'outdated',
    ({ setRule }) => setRule({ issuer: 'https://other.test' }),
    INLINE,
  ),
  'the audience changes': withJwt('outdated', ({ setRule }) => setRule({ audience: 'other' })),
  'the groups claim changes': withJwt(
    'outdated',
    ({ setRule }) => setRule({ groupsClaim: '' }),
    STAYS_VALID,
  ),
  'the username claim changes': withJwt('outdated', ({ setRule }) =>
    setRule({ usernameClaim: 'upn' }),
  ),
  'another rule takes precedence': withJwt(
    'outdated',
    ({ setRule }) => setRule({}, 'before'),
    STAYS_VALID,
  ),
  'a key leaves the rule': withJwt('outdated', pinNewKeys, { ...INLINE, ...ROTATION }),
  'a key of the rule is replaced under its ID': withJwt('outdated', pinNewKeys, {
    ...INLINE,
    ...SAME_KID,
  }),
  'a key leaves a fetched set': withJwt('outdated', publishNewKeys, ROTATION),
  'a fetched key is replaced under its ID': withJwt('outdated', publishNewKeys, SAME_KID),
  'the keys come from another source': withJwt(
    'outdated',
    ({ issuer, setRule, newKeys }) => {
      issuer.responsesByPath['/keys'] = { keys: newKeys };
      return setRule({ keys: '' });
    },
    { ...INLINE, ...ROTATION },
  ),
  'a key is added to the rule': withJwt(
    'none',
    ({ setRule, oldKeys, newKeys }) => setRule({ keys: toJwks([...newKeys, ...oldKeys]) }),
    INLINE,
  ),
  'a key is added to a fetched set': withJwt('none', (context) =>
    publish(context, [...context.newKeys, ...context.oldKeys]),
  ),
  'a fetch fails, and the sign-in scopes change': withJwt('none', async (context) => {
    await failFetch(context);
    await context.setRule({ signInScopes: 'openid' });
  }),
  'a token is replaced with an overlap': withToken('none', ({ access }) =>
    access.createToken('app', { ...ROLES, overlapMs: HOUR_MS }),
  ),
};
