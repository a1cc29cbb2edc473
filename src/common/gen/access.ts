/** Generated from proto/rollcall/v1/access.proto by scripts/proto.mjs: do not edit. */
import type { Method } from '../rpc/message-types.js';

/** Manages the access rules of the cluster. */
export type Access = {
  /** Lists all access rules, sorted by kind and name. */
  readonly Rules: Method<RulesRequest, RulesResponse>;
  /** Creates an access rule, or replaces the rule with the same kind and name. */
  readonly SetRule: Method<SetRuleRequest, SetRuleResponse>;
  /** Deletes the access rule with the given kind and name. */
  readonly RemoveRule: Method<RemoveRuleRequest, RemoveRuleResponse>;
  /** Dry run of a rule change. Returns the instances and locks that it would end. */
  readonly Preview: Method<PreviewRequest, PreviewResponse>;
  /**
   * Checks whether the given identities may perform an action, and returns the rule that decides
   * it.
   */
  readonly Explain: Method<ExplainRequest, ExplainResponse>;
  /**
   * Lists the providers with which people can sign in, and the caller's identities. It requires no
   * role.
   */
  readonly SignInInfo: Method<SignInInfoRequest, SignInInfoResponse>;
};

/** An access rule. Fields that do not apply to its kind are empty. */
export interface AccessRule {
  /** Kind of rule: mode, role, holder (a role binding), token or issuer. */
  readonly kind: string;
  /**
   * Name of the role, token or issuer. For a holder rule, the identity that gets the roles, such as
   * cert:ann, anonymous or ip:10.0.0.0/8. Empty for the mode rule.
   */
  readonly name: string;
  /** Mode rule only. The enforcement mode: open, report or enforce. */
  readonly mode: string;
  /**
   * Role rules only. Each grant has the form "VERB RESOURCE", such as "register web" or "read
   * /config".
   */
  readonly grants: readonly string[];
  /**
   * Names of the roles to assign, for role bindings (kind "holder") and tokens only. A built-in
   * role service:NAME exists for every service name.
   */
  readonly roles: readonly string[];
  /** Token rules only. Hex-encoded SHA-256 hash of the token's secret part. */
  readonly hash: string;
  /** Token rules only. Expiry time in Unix milliseconds, or 0 if the token never expires. */
  readonly expiresAt: number;
  /** Issuer rules only. The required `iss` claim of the issuer's JWTs. */
  readonly issuer: string;
  /** Issuer rules only. The required `aud` claim of the issuer's JWTs. */
  readonly audience: string;
  /**
   * Issuer rules only. The issuer's public keys as a JWKS document or its URL, or "kubernetes" for
   * the API server of the members' pods. If empty, the keys are found by OpenID Connect discovery.
   */
  readonly keys: string;
  /**
   * For token rotation: the time until which the previous token stays valid, in Unix milliseconds.
   * If 0, the previous token expires immediately.
   */
  readonly previousExpiresAt: number;
  /**
   * The lifetime that the token was created with, which determines when the expiry warning starts.
   * 0 if the token never expires or its lifetime is unknown.
   */
  readonly ttlMs: number;
  /**
   * Issuer rules only. The claim that supplies SUBJECT in the identity jwt:NAME:SUBJECT. If empty,
   * `sub`.
   */
  readonly usernameClaim: string;
  /** Issuer rules only. The claim that lists groups. Each is an identity group:NAME:GROUP. */
  readonly groupsClaim: string;
  /**
   * Issuer rules only. The space-separated scopes to request at sign-in, as the public OAuth client
   * whose ID is `audience`. If empty, the issuer is not offered for sign-in.
   */
  readonly signInScopes: string;
  /**
   * Issuer rules only. The `prompt` parameter of a sign-in: "consent", "login", "select_account",
   * or several of these, separated by spaces. If empty, it is left out.
   */
  readonly signInPrompt: string;
}

export type RulesRequest = Readonly<Record<never, never>>;

export interface RulesResponse {
  readonly rules: readonly AccessRule[];
  readonly revision: number;
}

export interface SetRuleRequest {
  readonly rule: AccessRule | undefined;
  /** Actor recorded in the audit log, along with `reason`. */
  readonly actor: string;
  readonly reason: string;
  /**
   * Allows a change that deregisters more than 30% of a service's instances, or takes a lock or a
   * group from a client that is in it. Otherwise such a change fails with CONFIRMATION_REQUIRED.
   */
  readonly allowDeregistrations: boolean;
  /**
   * Allows switching to enforce mode even if some members accept unauthenticated peers or are
   * unreachable. Without this flag, the change fails with CONFIRMATION_REQUIRED.
   */
  readonly allowUnauthenticatedPeers: boolean;
  /**
   * If set, the request fails with BAD_VERSION unless the role binding or the token has exactly
   * these roles now. Cluster versions before 15 ignore it.
   */
  readonly expectedRoles: RoleList | undefined;
}

export interface RoleList {
  readonly roles: readonly string[];
}

export interface SetRuleResponse {
  readonly revision: number;
}

export interface RemoveRuleRequest {
  readonly kind: string;
  readonly name: string;
  /** Actor recorded in the audit log, along with `reason`. */
  readonly actor: string;
  readonly reason: string;
  /** Allows a removal that ends registrations, locks or groups, as in SetRuleRequest. */
  readonly allowDeregistrations: boolean;
}

export interface RemoveRuleResponse {
  readonly revision: number;
}

export interface PreviewRequest {
  readonly rule: AccessRule | undefined;
  /** If true, previews deleting the rule. Only the rule's kind and name are used. */
  readonly removed: boolean;
}

export interface PreviewResponse {
  readonly losses: readonly ServiceLoss[];
  /**
   * The paths of the locks, semaphores, elections and groups that a client is in and could no
   * longer use.
   */
  readonly locks: NameSample | undefined;
  /**
   * If the rule is a token: the static instances that it may change, as SERVICE/ID. They stay
   * registered when it is revoked.
   */
  readonly staticInstances: NameSample | undefined;
}

/** The first 100 names of a sorted list. */
export interface NameSample {
  readonly names: readonly string[];
  /** The length of the whole list. */
  readonly count: number;
}

/** The number of instances of a service that a rule change would deregister, out of its total. */
export interface ServiceLoss {
  /** Service name. Outside the default namespace it has a namespace prefix, as in staging/web. */
  readonly service: string;
  readonly instances: number;
  readonly leaving: number;
}

export interface ExplainRequest {
  /** Identities to check. If empty, the caller's identities are used. */
  readonly identities: readonly string[];
  /** The action to check: read, write, register, report, operate or admin. */
  readonly verb: string;
  /** The node path to check. For a service, use /services/NAME. */
  readonly path: string;
}

export interface ExplainResponse {
  readonly allowed: boolean;
  /** The rule that allows the action or, if it is denied, the grant that is missing. */
  readonly reason: string;
  /** The current access mode. Requests are rejected only in enforce mode. */
  readonly mode: string;
  readonly identities: readonly string[];
  /** The identity whose role allows the action, which may be `anonymous`. Empty if it is denied. */
  readonly grantee: string;
}

export type SignInInfoRequest = Readonly<Record<never, never>>;

export interface SignInInfoResponse {
  readonly providers: readonly SignInProvider[];
  /** The caller's identities. */
  readonly identities: readonly string[];
  /** False if access control is enforced and the caller has no role in any namespace. */
  readonly hasAccess: boolean;
}

/** An OpenID Connect provider. */
export interface SignInProvider {
  /** Name of the issuer rule. */
  readonly name: string;
  /** Issuer URL. */
  readonly issuer: string;
  readonly clientId: string;
  /** Space-separated scopes. */
  readonly scopes: string;
  /** The `prompt` parameter of the authorization request. If empty, it is left out. */
  readonly prompt: string;
}
