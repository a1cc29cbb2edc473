/**
 * Who may do what. Operators write *rules*: roles and what they grant, who has which roles, tokens, and how strictly all
 * this is held to. Rules are replicated, so that every member decides the same.
 */

/** `report`: nobody is refused for want of a role, but it is said who would be. */
export const ACCESS_MODES = ['open', 'report', 'enforce'] as const;
/** How strictly rules of access are held to. */
export type AccessMode = (typeof ACCESS_MODES)[number];

/**
 * read: nodes, lists, watches, and who is registered. write: nodes. register: an instance of one's
 * own. report: the results of calls to a service, which steer its rollouts and its health. operate:
 * drain, settings, quotas, other people's sessions, members. admin: all of it, the rules, and past
 * the access lists of nodes.
 */
export const VERBS = ['read', 'write', 'register', 'report', 'operate', 'admin'] as const;
/** What somebody may do. */
export type Verb = (typeof VERBS)[number];

/** The position of a kind is its number in the log: append only. */
export const RULE_KINDS = ['mode', 'role', 'holder', 'token', 'issuer'] as const;
/** What a rule of access speaks of. */
export type RuleKind = (typeof RULE_KINDS)[number];

/** There is one, with an empty name; while there is none, the mode is `open`. */
export interface ModeRule {
  readonly kind: 'mode';
  readonly mode: AccessMode;
}

export interface RoleRule {
  readonly kind: 'role';
  /** "VERB PLACE" each (`codec/grant.ts`). */
  readonly grants: readonly string[];
}

/** The name is an identity, `anonymous` for everybody, an "ip:" range, or the beginning of identities and "*". */
export interface HolderRule {
  readonly kind: 'holder';
  readonly roles: readonly string[];
}

/** Whoever shows it is "token:NAME". */
export interface TokenRule {
  readonly kind: 'token';
  readonly roles: readonly string[];
  /** SHA-256 of the secret part, 64 hex digits: what the cluster holds lets nobody in. */
  readonly hash: string;
  /** Milliseconds since 1970; 0: never. Authentication compares it with the member's clock. */
  readonly expiresAt: number;
  /** The lifetime that it was created with. Absent if it does not expire, or if that is unknown. */
  readonly ttlMs?: number;
  /** What its bearers showed before: good for a while beside it, so that renewing a token ends nobody's calls. */
  readonly former?: FormerSecret;
  /**
   * The revision at which its secret was last replaced without a transition period, while rules
   * were enforced. Earlier registrations may be a thief's. Only the state machine sets it.
   */
  readonly resetRevision?: number;
}

/** How long before a certificate or a token expires the warnings begin. */
export const EXPIRY_WARNING_MS = 14 * 86_400_000;

/** A token that expires soon, or has just expired. */
export interface ExpiringToken {
  /** The root of its namespace. */
  readonly root: string;
  /** "token:NAME" or "token:NAMESPACE/NAME". */
  readonly identity: string;
  /** Milliseconds since 1970. */
  readonly expiresAt: number;
}

export interface FormerSecret {
  /** Empty in a request: the state knows it. */
  readonly hash: string;
  /** Milliseconds since 1970. */
  readonly expiresAt: number;
}

/** Whoever shows a JWT of it is "jwt:NAME:SUBJECT". */
export interface IssuerRule {
  readonly kind: 'issuer';
  /** As its tokens name it (`iss`). */
  readonly issuer: string;
  /** Whom tokens must be made for (`aud`): one for another program is none for us. */
  readonly audience: string;
  /** Its public keys as JWKS, or the URL of that; empty: the issuer says where they are (OpenID Connect discovery). */
  readonly keys: string;
}

export type Rule = ModeRule | RoleRule | HolderRule | TokenRule | IssuerRule;

export interface NamedRule {
  readonly name: string;
  readonly rule: Rule;
}

/** Who somebody is by what he has shown. */
export interface Bearer {
  /** "token:NAME", "jwt:ISSUER:SUBJECT". */
  readonly identity: string;
  /** Milliseconds since 1970; 0: never. */
  readonly expiresAt: number;
}

/** The identity that every caller has besides those that it has proven. */
export const ANYBODY = 'anonymous';

/** Of the token that lies in a member's data directory: no other may be called so. */
export const OWNER_TOKEN = 'owner';

const MEMBER = 'member:';

/** What a member asks of its own state. */
export const MEMBER_ITSELF = `${MEMBER}itself`;

/** That member, and whoever shows the token of its data directory. */
export const memberNamed = (name: string): string => `${MEMBER}${name}`;

export const isMember = (identity: string): boolean => identity.startsWith(MEMBER);

const AS = ' as ';

/**
 * How the audit names somebody. What he calls himself is his word; behind it stands who he is by what he has shown, or else the
 * address that he comes from.
 */
export function signature(said: string, identities: readonly string[]): string {
  const shown = identities.find((identity) => !identity.startsWith('ip:')) ?? identities[0];
  if (shown === undefined) return said;
  // What a CA or an issuer calls somebody must not read as somebody else.
  return `${said}${AS}${shown.replaceAll(AS, '_as_')}`.trimStart();
}

/** Who it was that the audit names so: what he called himself says nothing, where anything else is known. */
export function signerOf(name: string): string {
  const signed = ` ${name}`;
  const at = signed.lastIndexOf(AS);
  return at < 0 ? name : signed.slice(at + AS.length);
}

/** What every cluster has. A rule of the same name takes its place, but for `admin`. */
export const BUILT_IN_ROLES: Readonly<Record<string, readonly string[]>> = {
  admin: ['admin /'],
  operator: ['read /', 'write /', 'register *', 'report *', 'operate /'],
  service: ['register *', 'read *', 'report *'],
  caller: ['read *'],
};

const SERVICE_ROLE_PREFIX = 'service:';

/** The built-in role of one service, such as `service:web`. It exists for every service name. */
export const serviceRole = (service: string): string => `${SERVICE_ROLE_PREFIX}${service}`;

/** The service that a role such as `service:web` is for; undefined for any other role. */
export function serviceOfRole(role: string): string | undefined {
  return role.startsWith(SERVICE_ROLE_PREFIX) ? role.slice(SERVICE_ROLE_PREFIX.length) : undefined;
}

/** The grants of a built-in role; undefined if `role` is not one. */
export function builtInGrants(role: string): readonly string[] | undefined {
  const service = serviceOfRole(role);
  if (service === undefined)
    return Object.hasOwn(BUILT_IN_ROLES, role) ? BUILT_IN_ROLES[role] : undefined;
  const paths = ['/config', '/locks', '/elections'].map((parent) => `${parent}/${service}`);
  return [
    `register ${service}`,
    'read *',
    'report *',
    ...paths.flatMap((path) => [`read ${path}`, `write ${path}`]),
  ];
}

/** Why somebody may do something, or what he lacks. */
export interface Verdict {
  readonly isAllowed: boolean;
  /** For people: the rule that allows it, or the grant that would. */
  readonly reason: string;
}
