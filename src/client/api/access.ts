/** Who may do what, as operators see and change it. Types only. */
import type { AccessRule, ServiceLoss as Loss } from '../../gen/index.js';
import type { AccessMode, RuleKind, Verb } from '../../model/access.js';
import type { AuditInfo, CallOptions, RevisionNumber } from './tree.js';

export type { AccessMode, RuleKind, Verb } from '../../model/access.js';

/** A rule of access. Fields that do not belong to its kind are empty. */
export interface AccessRuleView extends Omit<AccessRule, 'hash' | 'previousExpiresAt'> {
  readonly kind: RuleKind;
  readonly mode: AccessMode | '';
}

/** Whether somebody may do something. */
export interface AccessDecision {
  readonly isAllowed: boolean;
  /** The rule that allows it, or the grant that would. */
  readonly reason: string;
  /** Requests are refused only in mode `enforce`. */
  readonly mode: AccessMode;
  /** The identities that the question was about. */
  readonly identities: readonly string[];
}

/** A change of one rule, to be asked about before it is made. */
export interface RuleChange {
  readonly kind: RuleKind;
  /** Of the role, token or issuer, or the identity of a holder. The mode has none. */
  readonly name?: string | undefined;
  readonly mode?: AccessMode | undefined;
  readonly grants?: readonly string[] | undefined;
  readonly roles?: readonly string[] | undefined;
  /** It is to be removed: only its kind and name count. */
  readonly removed?: boolean | undefined;
}

/** Instances of a service that would leave the roll. */
export type ServiceLoss = Loss;

/** How rules are changed. What does harm that is not accepted here is refused with CONFIRMATION_REQUIRED. */
export interface RuleOptions extends CallOptions, AuditInfo {
  /** More than 30 % of the instances of a service may leave the roll: `preview` says which. */
  readonly allowDeregistrations?: boolean | undefined;
}

/** How rules are turned on and off. */
export interface AccessModeOptions extends RuleOptions {
  /** Rules may be enforced although members let others join without a proof, and whoever joins may do everything. */
  readonly allowUnauthenticatedPeers?: boolean | undefined;
}

/** Who may do what. */
export interface AccessAdmin {
  /** All rules, in the order of their kinds and names. */
  rules(options?: CallOptions): Promise<readonly AccessRuleView[]>;
  /** Turns the rules on or off. `enforce` is DENIED to whoever would be refused himself. */
  setMode(mode: AccessMode, options?: AccessModeOptions): Promise<RevisionNumber>;
  /** Makes or replaces a role. Grants are a verb and a place: "read /config", "register web", "read web-*", "operate *". */
  setRole(name: string, grants: readonly string[], options?: RuleOptions): Promise<RevisionNumber>;
  /** Gives an identity exactly these roles: "cert:ann", "token:web", "anonymous", "ip:10.0.0.0/8", "digest:user:hash". */
  setRoles(
    identity: string,
    roles: readonly string[],
    options?: RuleOptions,
  ): Promise<RevisionNumber>;
  /** Trusts the JWTs of an issuer: callers that show one have the identity "jwt:NAME:SUBJECT". */
  setIssuer(name: string, terms: IssuerOptions, options?: RuleOptions): Promise<RevisionNumber>;
  /** Makes a token and resolves with it; it cannot be read again. It replaces a token of the same name. */
  createToken(name: string, terms: TokenOptions, options?: RuleOptions): Promise<string>;
  /** Removes a role, the roles of a holder, a token or an issuer. It counts at once, also for open connections. */
  remove(
    kind: Exclude<RuleKind, 'mode'>,
    name: string,
    options?: RuleOptions,
  ): Promise<RevisionNumber>;
  /** What a change of a rule would take off the roll: servers that could not register any more. It is not made. */
  preview(change: RuleChange, options?: CallOptions): Promise<readonly ServiceLoss[]>;
  /** Whether somebody may do something at a path; without `identities`: whether this client may. */
  explain(
    question: {
      readonly verb: Verb;
      readonly path: string;
      readonly identities?: readonly string[] | undefined;
    },
    options?: CallOptions,
  ): Promise<AccessDecision>;
}

/** What a new token allows, and how long. */
export interface TokenOptions {
  /**
   * Gives the token the role `service:NAME`. It may register this service and no other, discover and
   * report on all services, and read and write `/config/NAME`, `/locks/NAME` and `/elections/NAME`.
   */
  readonly service?: string | undefined;
  /** Required unless `service` is given. */
  readonly roles?: readonly string[] | undefined;
  /** Default: the token does not expire, even if the token that it replaces did. */
  readonly ttlMs?: number | undefined;
  /** How long the token that it replaces stays good beside it. Default: not at all. */
  readonly overlapMs?: number | undefined;
}

/** An issuer whose JWTs the cluster trusts. */
export interface IssuerOptions {
  /** URL of the issuer, as its tokens name it (`iss`). */
  readonly issuer: string;
  /** The audience that its tokens must name (`aud`). */
  readonly audience: string;
  /** Its public keys as JWKS, or their URL. Default: found by OpenID Connect discovery. */
  readonly keys?: string | undefined;
}
