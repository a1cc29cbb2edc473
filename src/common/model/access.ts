/**
 * Role-based access control (RBAC) types. Operators write *rules*: roles and their grants, role
 * bindings, tokens, JWT issuers and the enforcement mode. Rules are replicated, so every member
 * makes the same authorization decision.
 */

/**
 * The RBAC enforcement modes. In `report` mode (a dry run), requests that lack a role are allowed
 * but reported.
 */
export const ACCESS_MODES = ['open', 'report', 'enforce'] as const;
/** How strictly access rules are enforced: `open` (not at all), `report` (dry run) or `enforce`. */
export type AccessMode = (typeof ACCESS_MODES)[number];

/**
 * The permissions that a role can grant:
 * - read: get, list and watch nodes and registered instances.
 * - write: change nodes.
 * - register: register the client's own instances.
 * - report: report the results of calls to a service, which drive its rollouts and its health.
 * - operate: drain instances, and manage settings, quotas, other clients' sessions and members.
 * - admin: all of the above, manage access rules, and bypass node ACLs.
 */
export const VERBS = ['read', 'write', 'register', 'report', 'operate', 'admin'] as const;
/** A permission that a role can grant. */
export type Verb = (typeof VERBS)[number];

/**
 * The kinds of access rule. Append only: the index of a kind is its numeric code in the Raft log.
 */
export const RULE_KINDS = ['mode', 'role', 'holder', 'token', 'issuer'] as const;
/** The kind of an access rule. A `holder` rule is a role binding. */
export type RuleKind = (typeof RULE_KINDS)[number];

/**
 * Sets the RBAC enforcement mode. There is at most one such rule, with an empty name. Without it,
 * the mode is `open`.
 */
export interface ModeRule {
  readonly kind: 'mode';
  readonly mode: AccessMode;
}

export interface RoleRule {
  readonly kind: 'role';
  /** The role's grants, each in the form "VERB RESOURCE" (see `codec/rbac-grant.ts`). */
  readonly grants: readonly string[];
}

/**
 * Binds roles to a subject. The rule's name is an identity, `anonymous` (all clients), an "ip:"
 * range, or an identity prefix followed by "*".
 */
export interface RoleBindingRule {
  readonly kind: 'holder';
  readonly roles: readonly string[];
}

/** An API token. A client that presents it is authenticated as "token:NAME". */
export interface TokenRule {
  readonly kind: 'token';
  readonly roles: readonly string[];
  /**
   * SHA-256 of the token's secret, as 64 hex digits. Only the hash is stored, so the cluster state
   * contains no usable credential.
   */
  readonly hash: string;
  /**
   * Expiry time in Unix milliseconds, or 0 for never. Authentication compares it with the member's
   * clock.
   */
  readonly expiresAt: number;
  /**
   * The lifetime that the token was created with. Absent if the token does not expire, or if its
   * lifetime is unknown.
   */
  readonly ttlMs?: number;
  /**
   * The token's previous secret. It stays valid for an overlap period, so that rotating a token
   * does not break running clients.
   */
  readonly previous?: PreviousSecret;
  /**
   * The revision at which the token's secret was last replaced with immediate effect while access
   * rules were enforced. Instances registered before it are not trusted, because the old secret may
   * have been stolen. Only the state machine sets this field.
   */
  readonly resetRevision?: number;
}

/** How long before a certificate or a token expires the warnings begin. */
export const EXPIRY_WARNING_MS = 14 * 86_400_000;

/** A token that expires soon, or has just expired. */
export interface ExpiringToken {
  /** The root path of the token's namespace. */
  readonly root: string;
  /** "token:NAME" or "token:NAMESPACE/NAME". */
  readonly identity: string;
  /** Expiry time in Unix milliseconds. */
  readonly expiresAt: number;
}

export interface PreviousSecret {
  /** Hash of the previous secret. Empty in a request, because the state machine fills it in. */
  readonly hash: string;
  /** When the previous secret expires, in Unix milliseconds. */
  readonly expiresAt: number;
}

/**
 * A trusted JWT issuer. A client that presents a JWT from this issuer is authenticated as
 * "jwt:NAME:SUBJECT".
 */
export interface IssuerRule {
  readonly kind: 'issuer';
  /** The expected value of the `iss` claim. */
  readonly issuer: string;
  /** The required `aud` claim. Tokens issued for another application are rejected. */
  readonly audience: string;
  /**
   * The source of the issuer's public keys: a JWKS document, a JWKS URL or `KUBERNETES_KEYS`. If
   * empty, the keys are located through OpenID Connect discovery.
   */
  readonly keys: string;
  /**
   * The revision at which the rule was created, or its `issuer` or `keys` last changed. Members
   * discard the keys that they fetched before it. The cluster fills it in, so it is 0 in a command.
   */
  readonly keysRevision: number;
  /** The claim that supplies SUBJECT, such as `email`. If empty, `sub`. */
  readonly usernameClaim: string;
  /** The claim that lists groups. Each is an identity "group:NAME:GROUP". If empty, none. */
  readonly groupsClaim: string;
  /**
   * The space-separated scopes that the web UI and `rollcall login` request, as the public OAuth
   * client whose ID is `audience`. If empty, the issuer is not offered for sign-in.
   */
  readonly signInScopes: string;
  /** The `prompt` parameter of a sign-in, such as `consent`. If empty, it is left out. */
  readonly signInPrompt: string;
}

/** A `token` option that makes a client anonymous, whatever the environment has. */
export const NO_TOKEN = (): string => '';

/** The `keys` of an issuer whose keys each member fetches from its own Kubernetes API server. */
export const KUBERNETES_KEYS = 'kubernetes';

export type IssuerFields = Omit<IssuerRule, 'kind' | 'keysRevision'>;

/** Copies the fields of an issuer out of an object that has others too. */
export function pickIssuerFields(source: IssuerFields): IssuerFields {
  const { issuer, audience, keys, usernameClaim, groupsClaim, signInScopes, signInPrompt } = source;
  return { issuer, audience, keys, usernameClaim, groupsClaim, signInScopes, signInPrompt };
}

/** An OpenID Connect provider with which people can sign in. None of this is secret. */
export interface SignInProvider {
  /** The name of the issuer rule. */
  readonly name: string;
  readonly issuer: string;
  readonly clientId: string;
  readonly scopes: string;
  readonly prompt: string;
}

export function listSignInProviders(issuers: ReadonlyMap<string, IssuerRule>): SignInProvider[] {
  return [...issuers].flatMap(([name, rule]) => {
    const { issuer, audience: clientId, signInScopes: scopes, signInPrompt: prompt } = rule;
    return scopes === '' ? [] : [{ name, issuer, clientId, scopes, prompt }];
  });
}

/** Returns the name of the issuer of a "jwt:" or "group:" identity, and undefined for any other. */
export function findIssuerName(identity: string): string | undefined {
  const [scheme, issuer = ''] = identity.split(':', 2);
  return scheme === 'jwt' || scheme === 'group' ? issuer : undefined;
}

const isGroupIdentity = (identity: string): boolean => identity.startsWith('group:');

/** Whether an identity names the client itself, as opposed to its address or one of its groups. */
export function isOwnIdentity(identity: string): boolean {
  return !identity.startsWith('ip:') && !isGroupIdentity(identity);
}

/** Returns the identity to name as the actor. A JWT wins, because people may share a certificate. */
export function findActorIdentity(identities: readonly string[]): string | undefined {
  return identities.find((it) => it.startsWith('jwt:')) ?? identities.find(isOwnIdentity);
}

/** The end of every error about a person who has more groups than a token can list. */
export const FEWER_GROUPS_HINT =
  'configure the issuer to list fewer groups, such as only those assigned to this application';

/** Formats the error for a person who has signed in, but has no role. */
export function describeMissingRole(identities: readonly string[]): string {
  const groups = identities.filter(isGroupIdentity).join(', ') || 'none';
  return `${identities.at(-1)} has no role in this cluster (groups: ${groups}): ask an administrator to run \`rollcall access grant\` for you or for one of your groups`;
}

export type Rule = ModeRule | RoleRule | RoleBindingRule | TokenRule | IssuerRule;

export interface NamedRule {
  readonly name: string;
  readonly rule: Rule;
}

/** The identities that a bearer token or JWT authenticates, and when that credential expires. */
export interface TokenIdentity {
  /** Any "group:ISSUER:GROUP", and last "token:NAME" or "jwt:ISSUER:SUBJECT". */
  readonly identities: readonly string[];
  /** Expiry time in Unix milliseconds, or 0 for never. */
  readonly expiresAt: number;
}

/** The identity that every client has in addition to its authenticated identities. */
export const ANONYMOUS_IDENTITY = 'anonymous';

/**
 * Reserved name of the owner token, an admin credential that a member stores in its data directory.
 * No other token may use this name.
 */
export const OWNER_TOKEN = 'owner';

const MEMBER_PREFIX = 'member:';

/** The identity that a member uses for internal requests to its own state. */
export const LOCAL_MEMBER_IDENTITY = `${MEMBER_PREFIX}itself`;

/**
 * Returns the identity of the named member. A client that presents the owner token from that
 * member's data directory gets the same identity.
 */
export const memberIdentity = (name: string): string => `${MEMBER_PREFIX}${name}`;

export const isMemberIdentity = (identity: string): boolean => identity.startsWith(MEMBER_PREFIX);

const ACTOR_SEPARATOR = ' as ';

/**
 * Formats the actor for the audit log: the client's self-declared, unverified name, followed by its
 * authenticated identity or, if it has none, its IP address.
 */
export function formatActor(declaredName: string, identities: readonly string[]): string {
  const authenticatedIdentity = findActorIdentity(identities) ?? identities[0];
  if (authenticatedIdentity === undefined) return declaredName;
  // Escape the separator, so that a subject name issued by a CA or JWT issuer cannot impersonate
  // another identity.
  return `${declaredName}${ACTOR_SEPARATOR}${authenticatedIdentity.replaceAll(ACTOR_SEPARATOR, '_as_')}`.trimStart();
}

/**
 * Extracts the authenticated identity from an audit log actor. Falls back to the self-declared name
 * only if the actor has no identity.
 */
export function parseActorIdentity(name: string): string {
  const paddedName = ` ${name}`;
  const separatorIndex = paddedName.lastIndexOf(ACTOR_SEPARATOR);
  return separatorIndex < 0 ? name : paddedName.slice(separatorIndex + ACTOR_SEPARATOR.length);
}

/**
 * The roles that exist in every cluster. A rule with the same name overrides a built-in role,
 * except for `admin`.
 */
export const BUILT_IN_ROLES: Readonly<Record<string, readonly string[]>> = {
  admin: ['admin /'],
  operator: ['read /', 'write /', 'register /', 'report *', 'operate /'],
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

export function isBuiltInRole(role: string): boolean {
  return serviceOfRole(role) !== undefined || Object.hasOwn(BUILT_IN_ROLES, role);
}

/** The result of an authorization check, with an explanation. */
export interface AuthorizationResult {
  readonly isAllowed: boolean;
  /** Human-readable explanation: the rule that allows the request, or the missing grant. */
  readonly reason: string;
  /** The identity whose role allows the request. */
  readonly grantee?: string;
}
