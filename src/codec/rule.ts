/**
 * Codecs and validation for access rules in the log and the state. A rule is validated before it is
 * written to either.
 */

import { parseIpRange } from '../lib/net/address.js';
import {
  ACCESS_MODES,
  ANYBODY,
  OWNER_TOKEN,
  type Rule,
  type RuleKind,
  serviceOfRole,
  type TokenRule,
} from '../model/access.js';
import { JWKS_BYTES_MAX, RULE_TEXTS_MAX } from '../model/limits.js';
import { nameProblem } from '../model/path.js';
import {
  CONTROL,
  COUNT,
  countProblem,
  type Field,
  oneOf,
  TEXT,
  text,
  textProblem,
} from './fields.js';
import { parseGrant } from './grant.js';
import { issuerProblem } from './issuer.js';
import { layout, layouts, listOf } from './struct.js';

/** Matches a ZooKeeper digest identity: a user name and a Base64 password hash. */
const USER = /^digest:[^:]+:[A-Za-z0-9+/]+=*$/;
const HASH = /^[0-9a-f]{64}$/;

const ANY_TEXT = text(Number.MAX_SAFE_INTEGER);
const TEXTS = listOf(ANY_TEXT);
const SECRET = layout<Pick<TokenRule, 'hash' | 'expiresAt'>>({ hash: ANY_TEXT, expiresAt: COUNT });
const HAS_FORMER = 1;
const HAS_TTL = 2;
const HAS_RESET = 4;

/**
 * Codec for token rules. A flags byte marks the optional fields that follow, so a token without a
 * TTL keeps its original encoding.
 */
const TOKEN: Field<TokenRule> = {
  write: (writer, token) => {
    const { roles, former, ttlMs, resetRevision } = token;
    TEXTS.write(writer, roles);
    SECRET.write(writer, token);
    writer.u8(
      (former === undefined ? 0 : HAS_FORMER) |
        (ttlMs === undefined ? 0 : HAS_TTL) |
        (resetRevision === undefined ? 0 : HAS_RESET),
    );
    if (former !== undefined) SECRET.write(writer, former);
    if (ttlMs !== undefined) COUNT.write(writer, ttlMs);
    if (resetRevision !== undefined) COUNT.write(writer, resetRevision);
  },
  read: (reader) => {
    const token = { kind: 'token', roles: TEXTS.read(reader), ...SECRET.read(reader) } as const;
    const flags = reader.u8();
    if (flags > (HAS_FORMER | HAS_TTL | HAS_RESET)) reader.fail('unknown token flags');
    return {
      ...token,
      ...((flags & HAS_FORMER) !== 0 && { former: SECRET.read(reader) }),
      ...((flags & HAS_TTL) !== 0 && { ttlMs: COUNT.read(reader) }),
      ...((flags & HAS_RESET) !== 0 && { resetRevision: COUNT.read(reader) }),
    };
  },
};

export const RULE: Field<Rule> = {
  ...layouts<'kind', Rule>('kind', {
    mode: { mode: oneOf(...ACCESS_MODES) },
    role: { grants: TEXTS },
    holder: { roles: TEXTS },
    token: TOKEN,
    issuer: { issuer: ANY_TEXT, audience: ANY_TEXT, keys: text(JWKS_BYTES_MAX) },
  }),
  problem: ruleProblem,
};

/** The name of a rule. It is validated according to the kind of the rule in the same command. */
export const RULE_NAME: Field<string> = {
  ...TEXT,
  problem: (name, _, { rule }: { readonly rule: Rule }) => ruleNameProblem(rule.kind, name),
};

/** Returns an error message if the name is invalid for this kind of rule. */
function ruleNameProblem(kind: RuleKind, name: string): string | undefined {
  switch (kind) {
    case 'mode':
      return name === '' ? undefined : 'the access mode rule must not have a name';
    case 'holder':
      return holderProblem(name);
    default: {
      if (kind === 'token' && name === OWNER_TOKEN)
        return `the token name ${OWNER_TOKEN} is reserved for the token in each member's data directory: choose another name`;
      if (kind === 'role' && serviceOfRole(name) !== undefined)
        return `the role "${name}" is built in, like every role named service:NAME: choose another name`;
      if (kind === 'issuer' && name.includes(':'))
        return `an issuer name must not contain a colon, which is the separator in "jwt:NAME:SUBJECT"; got "${name}"`;
      const problem = nameProblem(name);
      return problem === undefined ? undefined : `invalid ${kind} name: ${problem}`;
    }
  }
}

function holderProblem(name: string): string | undefined {
  if (CONTROL.test(name)) return 'an identity must not contain control characters';
  const isRange = name.startsWith('ip:');
  if (isRange && parseIpRange(name.slice('ip:'.length)) === undefined)
    return `"${name}" must be an address or a range such as ip:10.0.0.0/8`;
  if (name.startsWith('digest:') && !USER.test(name))
    return `"${name}" must be digest:USER:HASH, including the password hash, because any client can claim a user name`;
  if (name !== ANYBODY && name.indexOf(':') < 1)
    return `"${name}" is not a valid identity: use ${ANYBODY}, cert:NAME, token:NAME or another SCHEME:ID`;
  return textProblem('the identity', name);
}

function ruleProblem(rule: Rule): string | undefined {
  switch (rule.kind) {
    case 'mode':
      return undefined;
    case 'role':
      return listProblem('grants', rule.grants) ?? rule.grants.map(grantProblem).find(isText);
    case 'holder':
      return rolesProblem(rule.roles);
    case 'issuer':
      return issuerProblem(rule);
    default:
      return rolesProblem(rule.roles) ?? tokenProblem(rule);
  }
}

function grantProblem(text: string): string | undefined {
  const grant = parseGrant(text);
  return typeof grant === 'string' ? grant : undefined;
}

function rolesProblem(roles: readonly string[]): string | undefined {
  const wrong = roles.find((role) => nameProblem(role) !== undefined);
  return (
    listProblem('roles', roles) ??
    (wrong && `"${wrong}" is not a valid role name`) ??
    roles.map(validateServiceRole).find(isText)
  );
}

/**
 * Validates a `service:NAME` role. The service name becomes part of grants, where `*` is a wildcard
 * and a space is a separator.
 */
function validateServiceRole(role: string): string | undefined {
  const service = serviceOfRole(role);
  if (service === undefined) return undefined;
  if (nameProblem(service) === undefined && !/[* ]/.test(service)) return undefined;
  return `the role "${role}" must name one service, without * or spaces, as in service:web`;
}

function tokenProblem({ hash, expiresAt, ttlMs, former }: TokenRule): string | undefined {
  if (!HASH.test(hash)) return 'the token hash must be a SHA-256 hash of 64 hex digits';
  if (former !== undefined && former.hash !== '')
    return 'a token must not specify the hash of its previous secret: the cluster fills it in';
  return (
    countProblem('the token expiry time', expiresAt) ??
    countProblem('the token TTL', ttlMs ?? 0) ??
    countProblem('the expiry time of the previous token secret', former?.expiresAt ?? 0)
  );
}

function listProblem(what: string, { length }: readonly string[]): string | undefined {
  if (length === 0) return `a rule without ${what} allows nothing: remove it instead`;
  if (length <= RULE_TEXTS_MAX) return undefined;
  return `too large: ${length} ${what}, ${RULE_TEXTS_MAX} is the limit`;
}

function isText(value: string | undefined): value is string {
  return value !== undefined;
}
