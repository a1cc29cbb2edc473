/**
 * RBAC authorization for operations that do not go through the Raft log: reads, watches, and
 * requests that protocol adapters serve themselves.
 */

import { getClientIdentities } from '../../common/admission/fair-share.js';
import {
  type AccessMode,
  ANONYMOUS_IDENTITY,
  type ExpiringToken,
  type IssuerRule,
  type TokenRule,
  type Verb,
} from '../../common/model/access.js';
import { READ } from '../../common/model/node.js';
import { parentPath, ROOT } from '../../common/model/path.js';
import type { State } from '../state/state-machine.js';
import type { AccessChecker } from './member-api.js';

export interface AccessDenial {
  readonly identities: readonly string[];
  /** Human-readable reason for the denial. */
  readonly reason: string;
  /** False if the request was allowed anyway, because the rules are in report-only mode. */
  readonly isRefused: boolean;
}

export class ReadAuthorizer implements AccessChecker {
  readonly #state: State;
  readonly #onDenial: (denial: AccessDenial) => void;
  readonly whenRulesCurrent: AccessChecker['whenRulesCurrent'];

  constructor(
    state: State,
    {
      onDenial,
      whenRulesCurrent,
    }: Pick<AccessChecker, 'whenRulesCurrent'> & {
      readonly onDenial: (denial: AccessDenial) => void;
    },
  ) {
    this.#state = state;
    this.#onDenial = onDenial;
    this.whenRulesCurrent = whenRulesCurrent;
  }

  get mode(): AccessMode {
    return this.#state.tree.rbac.mode;
  }

  checkAccess(identities: readonly string[], verb: Verb, path: string): string | undefined {
    const { rbac } = this.#state.tree;
    if (rbac.mode === 'open') return undefined;
    const { isAllowed, reason } = rbac.authorize(identities, verb, path);
    return isAllowed ? undefined : this.recordDenial(identities, reason);
  }

  allows(identities: readonly string[], verb: Verb, path: string): boolean {
    const { rbac } = this.#state.tree;
    return rbac.mode !== 'enforce' || rbac.isAllowed(identities, verb, path);
  }

  isVisibleByAcl(identities: readonly string[], path: string): boolean {
    const { tree } = this.#state;
    for (
      let ancestor: string | undefined = path;
      ancestor !== undefined;
      ancestor = parentPath(ancestor)
    ) {
      const access = tree.accessAt(ancestor);
      if (access !== undefined && !tree.allows(access.aclId, READ, identities, path)) return false;
    }
    return true;
  }

  isAllowedByAcl(identities: readonly string[], permission: number, path: string): boolean {
    return this.#state.tree.isAllowedByNodeAcl(path, identities, permission);
  }

  getAclId(path: string): number | undefined {
    return this.#state.tree.accessAt(path)?.aclId;
  }

  isReadableByAclId(identities: readonly string[], aclId: number, path: string): boolean {
    return this.#state.tree.allows(aclId, READ, identities, path);
  }

  get hasAnyAcl(): boolean {
    return this.#state.tree.hasAnyAcl;
  }

  hasNoRole(identities: readonly string[]): boolean {
    const { rbac } = this.#state.tree;
    return rbac.mode === 'enforce' && !rbac.hasRoleInAnyNamespace(identities);
  }

  listGrants(identities: readonly string[], root: string) {
    return this.#state.tree.rbac.listGrants(identities, root);
  }

  isOperator(identities: readonly string[]): boolean {
    return this.#state.tree.rbac.isAllowed(getClientIdentities(identities), 'operate', ROOT);
  }

  checkNamespaceAccess(identities: readonly string[], root = ROOT): string | undefined {
    const { tree } = this.#state;
    const namespaceError = tree.checkNamespaceAccess(root, identities);
    if (namespaceError !== undefined) return namespaceError;
    const { rbac } = tree;
    if (rbac.mode === 'open' || rbac.hasAnyRole(identities, root)) return undefined;
    const identity = identities.at(-1) ?? ANONYMOUS_IDENTITY;
    return this.recordDenial(identities, `${identity} has no role in this namespace`);
  }

  token(name: string): TokenRule | undefined {
    return this.#state.tree.rbac.token(name);
  }

  hasExpiredToken(identities: readonly string[], now: number): boolean {
    return this.#state.tree.rbac.hasExpiredToken(identities, now);
  }

  /**
   * Returns the expiring tokens that a client may see: its own, and those of namespaces in which it
   * has the `operate` permission.
   */
  expiringTokens(
    identities: readonly string[],
    root: string,
    now: number,
  ): readonly ExpiringToken[] {
    const { tree } = this.#state;
    const { rbac } = tree;
    return tree.expiringTokens(now).filter((token) => {
      if (root !== ROOT && token.root !== root) return false;
      if (rbac.mode !== 'enforce' || identities.includes(token.identity)) return true;
      return rbac.isAllowed(identities, 'operate', token.root);
    });
  }

  get rulesVersion(): object {
    return this.#state.tree.rbac.versionToken;
  }

  get aclVersion(): object {
    return this.#state.tree.aclVersionToken;
  }

  /**
   * Whether authorization depends on client addresses. Also true in report mode, where denials must
   * name the affected client.
   */
  get dependsOnAddress(): boolean {
    const { tree } = this.#state;
    return tree.dependsOnClientAddress || tree.rbac.mode === 'report';
  }

  formatActor(claimedActor: string, identities: readonly string[]): string {
    return this.#state.tree.rbac.formatAuditActor(claimedActor, identities);
  }

  get issuers(): ReadonlyMap<string, IssuerRule> {
    return this.#state.tree.rbac.issuers;
  }

  /**
   * Reports a missing grant. Returns the denial reason, or undefined while rules are not enforced.
   */
  recordDenial(identities: readonly string[], reason: string): string | undefined {
    const isRefused = this.#state.tree.rbac.mode === 'enforce';
    this.#onDenial({ identities, reason, isRefused });
    return isRefused ? reason : undefined;
  }
}
