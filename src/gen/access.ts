/** Generated from proto/rollcall/v1/access.proto by scripts/proto.mjs: do not edit. */
import type { Method } from '../rpc/message-types.js';

export type Access = {
  /** All rules, in the order of their kinds and names. */
  readonly Rules: Method<RulesRequest, RulesResponse>;
  /** Writes a rule, in place of the one of its kind and name. */
  readonly SetRule: Method<SetRuleRequest, SetRuleResponse>;
  readonly RemoveRule: Method<RemoveRuleRequest, RemoveRuleResponse>;
  /** What a change of one rule would take off the roll; it is not made. */
  readonly Preview: Method<PreviewRequest, PreviewResponse>;
  /** Whether somebody may do something, and by which rule. */
  readonly Explain: Method<ExplainRequest, ExplainResponse>;
};

export interface AccessRule {
  /** mode, role, holder, token or issuer. */
  readonly kind: string;
  /** Of a role, token or issuer; of a holder his identity, such as cert:ann, anonymous, or ip:10.0.0.0/8. Empty for the mode. */
  readonly name: string;
  /** Of the mode: open, report or enforce. */
  readonly mode: string;
  /** Of a role: "VERB PLACE" each, such as "register web" or "read /config". */
  readonly grants: readonly string[];
  /** Of a holder or token. The role service:NAME is built in for every service name. */
  readonly roles: readonly string[];
  /** Of a token: SHA-256 of its secret part, in hex. */
  readonly hash: string;
  /** Of a token: milliseconds since 1970; 0: it does not end. */
  readonly expiresAt: number;
  /** Of JWTs, as they name it: iss. */
  readonly issuer: string;
  /** Of an issuer: whom its tokens must be made for, aud. */
  readonly audience: string;
  /** Of an issuer: its public keys as JWKS, or the URL of that; empty: found by OpenID Connect discovery. */
  readonly keys: string;
  /** Of a token in place of another: until when that one is good as well, milliseconds since 1970; 0: it ends at once. */
  readonly previousExpiresAt: number;
  /**
   * The lifetime that a token was created with, which decides when the expiry warning begins. 0: it
   * does not expire, or the lifetime is unknown.
   */
  readonly ttlMs: number;
}

export type RulesRequest = Readonly<Record<never, never>>;

export interface RulesResponse {
  readonly rules: readonly AccessRule[];
  readonly revision: number;
}

export interface SetRuleRequest {
  readonly rule: AccessRule | undefined;
  /** For the audit. */
  readonly actor: string;
  readonly reason: string;
  /** More than 30 % of the instances of a service may leave the roll. Without it such a change is refused: CONFIRMATION_REQUIRED. */
  readonly allowDeregistrations: boolean;
  /** Rules are enforced although members let others join without a proof, or do not answer. Without it: CONFIRMATION_REQUIRED. */
  readonly allowUnauthenticatedPeers: boolean;
}

export interface SetRuleResponse {
  readonly revision: number;
}

export interface RemoveRuleRequest {
  readonly kind: string;
  readonly name: string;
  /** For the audit. */
  readonly actor: string;
  readonly reason: string;
  /** As in SetRuleRequest. */
  readonly allowDeregistrations: boolean;
}

export interface RemoveRuleResponse {
  readonly revision: number;
}

export interface PreviewRequest {
  readonly rule: AccessRule | undefined;
  /** It is to be removed: only its kind and name count. */
  readonly removed: boolean;
}

export interface PreviewResponse {
  readonly losses: readonly ServiceLoss[];
}

/** Instances of a service that would leave, of those that it has. */
export interface ServiceLoss {
  /** One of another namespace than the default has that in front: staging/web. */
  readonly service: string;
  readonly instances: number;
  readonly leaving: number;
}

export interface ExplainRequest {
  /** Of whom; none: of the caller. */
  readonly identities: readonly string[];
  /** read, write, register, report, operate or admin. */
  readonly verb: string;
  /** A path; a service stands at /services/NAME. */
  readonly path: string;
}

export interface ExplainResponse {
  readonly allowed: boolean;
  /** The rule that allows it, or the grant that would. */
  readonly reason: string;
  /** Of access: it is refused only when that is enforce. */
  readonly mode: string;
  readonly identities: readonly string[];
}
