/**
 * Codecs and validation for access rules in the log and the state. A rule is validated before it is
 * written to either.
 */

import { parseIpRange } from '../lib/net/address.js';
import {
  ACCESS_MODES,
  ANONYMOUS_IDENTITY,
  OWNER_TOKEN,
  type Rule,
  type RuleKind,
  serviceOfRole,
  type TokenRule,
} from '../model/access.js';
import { JWKS_BYTES_MAX } from '../model/limits.js';
import { validateName } from '../model/path.js';
import {
  CONTROL_CHARACTER,
  COUNT,
  type Field,
  oneOf,
  TEXT,
  text,
  validateCount,
  validateText,
} from './command-field-codecs.js';
import { validateIssuer } from './jwt-issuer.js';
import { RULE_TEXTS_MAX } from './limits.js';
import { parseGrant } from './rbac-grant.js';
import { listOf, structCodec, taggedUnionCodec, trailing } from './struct-codec.js';
import { formatTooLarge } from './validation-error.js';

/** Matches a ZooKeeper digest identity: a user name and a Base64 password hash. */
const DIGEST_IDENTITY_PATTERN = /^digest:[^:]+:[A-Za-z0-9+/]+=*$/;
const SHA256_HEX_PATTERN = /^[0-9a-f]{64}$/;

const ANY_TEXT = text(Number.MAX_SAFE_INTEGER);
const TEXTS = listOf(ANY_TEXT);
const SECRET = structCodec<Pick<TokenRule, 'hash' | 'expiresAt'>>({
  hash: ANY_TEXT,
  expiresAt: COUNT,
});
const HAS_PREVIOUS_SECRET = 1;
const HAS_TTL = 2;
const HAS_RESET = 4;

/**
 * Codec for the access rule that defines an API token. A flags byte marks which optional fields
 * follow, so tokens stored before those fields were added still decode.
 */
const TOKEN: Field<TokenRule> = {
  write: (writer, token) => {
    const { roles, previous, ttlMs, resetRevision } = token;
    TEXTS.write(writer, roles);
    SECRET.write(writer, token);
    writer.u8(
      (previous === undefined ? 0 : HAS_PREVIOUS_SECRET) |
        (ttlMs === undefined ? 0 : HAS_TTL) |
        (resetRevision === undefined ? 0 : HAS_RESET),
    );
    if (previous !== undefined) SECRET.write(writer, previous);
    if (ttlMs !== undefined) COUNT.write(writer, ttlMs);
    if (resetRevision !== undefined) COUNT.write(writer, resetRevision);
  },
  read: (reader) => {
    const token = { kind: 'token', roles: TEXTS.read(reader), ...SECRET.read(reader) } as const;
    const flags = reader.u8();
    if (flags > (HAS_PREVIOUS_SECRET | HAS_TTL | HAS_RESET)) reader.fail('unknown token flags');
    return {
      ...token,
      ...((flags & HAS_PREVIOUS_SECRET) !== 0 && { previous: SECRET.read(reader) }),
      ...((flags & HAS_TTL) !== 0 && { ttlMs: COUNT.read(reader) }),
      ...((flags & HAS_RESET) !== 0 && { resetRevision: COUNT.read(reader) }),
    };
  },
};

export const RULE: Field<Rule> = {
  ...taggedUnionCodec<'kind', Rule>('kind', {
    mode: { mode: oneOf(...ACCESS_MODES) },
    role: { grants: TEXTS },
    holder: { roles: TEXTS },
    token: TOKEN,
    issuer: {
      issuer: ANY_TEXT,
      audience: ANY_TEXT,
      keys: text(JWKS_BYTES_MAX),
      usernameClaim: ANY_TEXT,
      groupsClaim: ANY_TEXT,
      signInScopes: ANY_TEXT,
      signInPrompt: ANY_TEXT,
      keysRevision: COUNT,
    },
  }),
  validate: validateRule,
};

/**
 * Codec for the name of an access rule. The valid names depend on the kind of rule (role, token,
 * issuer and so on) that the command sets.
 */
export const RULE_NAME: Field<string> = {
  ...TEXT,
  validate: (name, _, { rule }: { readonly rule: Rule }) => validateRuleName(rule.kind, name),
};

/** Returns an error message if the name is invalid for this kind of rule. */
export function validateRuleName(kind: RuleKind, name: string): string | undefined {
  switch (kind) {
    case 'mode':
      return name === '' ? undefined : 'the access mode rule must not have a name';
    case 'holder':
      return validateBindingSubject(name);
    default: {
      if (kind === 'token' && name === OWNER_TOKEN)
        return `the token name ${OWNER_TOKEN} is reserved for the token in each member's data directory: choose another name`;
      if (kind === 'role' && serviceOfRole(name) !== undefined)
        return `the role "${name}" is built in, like every role named service:NAME: choose another name`;
      if (kind === 'issuer' && name.includes(':'))
        return `an issuer name must not contain a colon, which is the separator in "jwt:NAME:SUBJECT"; got "${name}"`;
      const nameError = validateName(name);
      return nameError === undefined ? undefined : `invalid ${kind} name: ${nameError}`;
    }
  }
}

function validateBindingSubject(name: string): string | undefined {
  if (CONTROL_CHARACTER.test(name)) return 'an identity must not contain control characters';
  const isRange = name.startsWith('ip:');
  if (isRange && parseIpRange(name.slice('ip:'.length)) === undefined)
    return `"${name}" must be an address or a range such as ip:10.0.0.0/8`;
  if (name.startsWith('digest:') && !DIGEST_IDENTITY_PATTERN.test(name))
    return `"${name}" must be digest:USER:HASH, including the password hash, because any client can claim a user name`;
  if (name !== ANONYMOUS_IDENTITY && name.indexOf(':') < 1)
    return `"${name}" is not a valid identity: use ${ANONYMOUS_IDENTITY}, cert:NAME, token:NAME or another SCHEME:ID`;
  return validateText('the identity', name);
}

export function validateRule(rule: Rule): string | undefined {
  switch (rule.kind) {
    case 'mode':
      return undefined;
    case 'role':
      return (
        validateListSize('grants', rule.grants) ?? rule.grants.map(validateGrant).find(isDefined)
      );
    case 'holder':
      return validateRoles(rule.roles);
    case 'issuer':
      return validateIssuer(rule);
    default:
      return validateRoles(rule.roles) ?? validateToken(rule);
  }
}

function validateGrant(text: string): string | undefined {
  const grant = parseGrant(text);
  return typeof grant === 'string' ? grant : undefined;
}

function validateRoles(roles: readonly string[]): string | undefined {
  const invalidRole = roles.find((role) => validateName(role) !== undefined);
  return (
    validateListSize('roles', roles) ??
    (invalidRole && `"${invalidRole}" is not a valid role name`) ??
    roles.map(validateServiceRole).find(isDefined)
  );
}

/**
 * Validates a `service:NAME` role. The service name becomes part of grants, where `*` is a wildcard
 * and a space is a separator.
 */
function validateServiceRole(role: string): string | undefined {
  const service = serviceOfRole(role);
  if (service === undefined) return undefined;
  if (validateName(service) === undefined && !/[* ]/.test(service)) return undefined;
  return `the role "${role}" must name one service, without * or spaces, as in service:web`;
}

function validateToken({ hash, expiresAt, ttlMs, previous }: TokenRule): string | undefined {
  if (!SHA256_HEX_PATTERN.test(hash))
    return 'the token hash must be a SHA-256 hash of 64 hex digits';
  if (previous !== undefined && previous.hash !== '')
    return 'a token must not specify the hash of its previous secret: the cluster fills it in';
  return (
    validateCount('the token expiry time', expiresAt) ??
    validateCount('the token TTL', ttlMs ?? 0) ??
    validateCount('the expiry time of the previous token secret', previous?.expiresAt ?? 0)
  );
}

function validateListSize(itemName: string, { length }: readonly string[]): string | undefined {
  if (length === 0) return `a rule without ${itemName} allows nothing: remove it instead`;
  if (length <= RULE_TEXTS_MAX) return undefined;
  return formatTooLarge(`${length} ${itemName}, ${RULE_TEXTS_MAX} is the limit`);
}

function isDefined(value: string | undefined): value is string {
  return value !== undefined;
}

/** The roles that a conditional change expects a rule to have. */
export const EXPECTED_ROLES: Field<readonly string[] | undefined> = {
  ...trailing(TEXTS),
  validate: (roles) => (roles?.length ? validateRoles(roles) : undefined),
};
