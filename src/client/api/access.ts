/** Public types for managing role-based access control (RBAC). */
import type {
  AccessRule,
  PreviewResponse,
  ServiceLoss,
  SignInInfoResponse,
} from '../../common/gen/index.js';
import type { AccessMode, RuleKind, Verb } from '../../common/model/access.js';
import type { AuditInfo, CallOptions, RevisionNumber } from './tree.js';

export type { AccessMode, RuleKind, Verb } from '../../common/model/access.js';

/** An access rule. Fields that do not apply to its kind are empty. */
export interface AccessRuleView extends Omit<AccessRule, 'hash' | 'previousExpiresAt'> {
  readonly kind: RuleKind;
  readonly mode: AccessMode | '';
}

/** Result of `AccessAdmin.signInInfo`. */
export interface SignInInfo extends SignInInfoResponse {}

/** Result of a permission check by `AccessAdmin.explain`. */
export interface AccessDecision {
  readonly isAllowed: boolean;
  /** The rule that allows the action or, if it is denied, the grant that is missing. */
  readonly reason: string;
  /** The current access mode. Requests are rejected only in `enforce` mode. */
  readonly mode: AccessMode;
  /** The identities that were checked. */
  readonly identities: readonly string[];
  /** The identity whose role allows the action, which may be `anonymous`. Empty if it is denied. */
  readonly grantee: string;
}

/** A proposed change to one access rule, for a dry run with `AccessAdmin.preview`. */
export interface RuleChange {
  readonly kind: RuleKind;
  /**
   * Name of the role, token or issuer, or the identity of a `holder` rule (role binding). Omit it
   * for the mode rule.
   */
  readonly name?: string | undefined;
  readonly mode?: AccessMode | undefined;
  readonly grants?: readonly string[] | undefined;
  readonly roles?: readonly string[] | undefined;
  /** If true, previews deleting the rule. Only `kind` and `name` are used. */
  readonly removed?: boolean | undefined;
}

export type { ServiceLoss };

/**
 * Options for changing access rules. A disruptive change fails with CONFIRMATION_REQUIRED unless
 * these options allow it.
 */
export interface RuleOptions extends CallOptions, AuditInfo {
  /**
   * Allows a change that deregisters more than 30% of a service's instances, or takes a lock or a
   * group from a client that is in it. Use `preview` to see the affected services. Default: false.
   */
  readonly allowDeregistrations?: boolean | undefined;
}

/** Options for replacing the roles of an identity. */
export interface SetRolesOptions extends RuleOptions {
  /**
   * If set, the call fails with BAD_VERSION unless the identity has exactly these roles now. Use it
   * to add a role without undoing a concurrent change. Cluster versions before 15 ignore it.
   */
  readonly expectedRoles?: readonly string[] | undefined;
}

/** Options for changing the access control mode. */
export interface AccessModeOptions extends RuleOptions {
  /**
   * Allows `enforce` mode even if members accept unauthenticated peers. Any peer that joins gets
   * full access. Default: false.
   */
  readonly allowUnauthenticatedPeers?: boolean | undefined;
}

/** Manages access control: roles, role bindings, tokens, JWT issuers and the enforcement mode. */
export interface AccessAdmin {
  /** Lists all access rules, sorted by kind and name. */
  rules(options?: CallOptions): Promise<readonly AccessRuleView[]>;
  /** Lists the sign-in providers and this client's identities. It requires no role. */
  signInInfo(options?: CallOptions): Promise<SignInInfo>;
  /**
   * Sets the access control mode. Switching to `enforce` fails with DENIED if it would lock out the
   * caller.
   */
  setMode(mode: AccessMode, options?: AccessModeOptions): Promise<RevisionNumber>;
  /**
   * Creates or replaces a role. Each grant is a verb and a resource, such as "read /config",
   * "register web", "read web-*" or "operate *".
   */
  setRole(name: string, grants: readonly string[], options?: RuleOptions): Promise<RevisionNumber>;
  /**
   * Replaces the roles of an identity, such as "cert:ann", "token:web", "anonymous",
   * "ip:10.0.0.0/8" or "digest:user:hash".
   */
  setRoles(
    identity: string,
    roles: readonly string[],
    options?: SetRolesOptions,
  ): Promise<RevisionNumber>;
  /**
   * Adds or replaces a trusted JWT issuer. Clients that present one of its JWTs get the identity
   * "jwt:NAME:SUBJECT".
   */
  setIssuer(name: string, config: IssuerOptions, options?: RuleOptions): Promise<RevisionNumber>;
  /**
   * Creates a token, replacing any token with the same name. Resolves with the token's secret
   * value, which cannot be retrieved later.
   */
  createToken(name: string, config: TokenOptions, options?: RuleOptions): Promise<string>;
  /**
   * Deletes a role, a role binding (`holder`), a token or an issuer. The change takes effect
   * immediately, including on open connections.
   */
  remove(
    kind: Exclude<RuleKind, 'mode'>,
    name: string,
    options?: RuleOptions,
  ): Promise<RevisionNumber>;
  /**
   * Dry run of a rule change. Returns how many instances of each service would lose permission to
   * register and be deregistered.
   */
  preview(change: RuleChange, options?: CallOptions): Promise<readonly ServiceLoss[]>;
  /**
   * Like `preview`, with the affected locks and static instances.
   * @internal
   */
  previewAll(change: RuleChange, options?: CallOptions): Promise<PreviewResponse>;
  /**
   * Checks whether the given identities may perform an action on a path. If `identities` is
   * omitted, checks this client.
   */
  explain(
    request: {
      readonly verb: Verb;
      readonly path: string;
      readonly identities?: readonly string[] | undefined;
    },
    options?: CallOptions,
  ): Promise<AccessDecision>;
}

/** Permissions and lifetime of a new token. */
export interface TokenOptions {
  /**
   * Gives the token the role `service:NAME`. It may register this service and no other, discover and
   * report on all services, and read and write the subtree `NAME` below `/config`, `/locks`,
   * `/elections`, `/groups`, `/kv/config`, `/kv/service` and `/kv/locks`.
   */
  readonly service?: string | undefined;
  /** Roles to assign to the token. Required unless `service` is set. */
  readonly roles?: readonly string[] | undefined;
  /**
   * Lifetime of the token in milliseconds. By default the token never expires, even if the token
   * that it replaces did.
   */
  readonly ttlMs?: number | undefined;
  /** How long the replaced token stays valid alongside the new one, in milliseconds. Default: 0. */
  readonly overlapMs?: number | undefined;
}

/** Configuration of a JWT issuer that the cluster trusts. */
export interface IssuerOptions {
  /** URL of the issuer, as it appears in the `iss` claim. */
  readonly issuer: string;
  /** The required `aud` claim of the issuer's tokens. */
  readonly audience: string;
  /**
   * The source of the issuer's public keys: the URL of a JWKS document, `'kubernetes'` for the API
   * server of the cluster in which the members run, or the document itself, which then does not
   * follow a rotation. By default they are found by OpenID Connect discovery.
   */
  readonly keys?: string | undefined;
  /** The claim that supplies SUBJECT in "jwt:NAME:SUBJECT", such as `email`. Default: `sub`. */
  readonly usernameClaim?: string | undefined;
  /** The claim that lists groups. Each is an identity "group:NAME:GROUP". Default: none. */
  readonly groupsClaim?: string | undefined;
  /**
   * Offers the issuer for sign-in: the space-separated scopes that the web UI and `rollcall login`
   * request, as the public OAuth client whose ID is `audience`. Must include `openid`.
   */
  readonly signInScopes?: string | undefined;
  /**
   * The `prompt` parameter of a sign-in: `consent`, `login`, `select_account`, or several of these,
   * separated by spaces. Some providers ignore the scope `offline_access` without `consent`, and
   * others forbid it. Default: left out.
   */
  readonly signInPrompt?: string | undefined;
}
