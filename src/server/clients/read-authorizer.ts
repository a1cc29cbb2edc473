/**
 * RBAC authorization for operations that do not go through the Raft log: reads, watches, and
 * requests that protocol adapters serve themselves.
 */

import { broughtIn } from '../../admission/fair-share.js';
import { SERVICES_ROOT } from '../../codec/instance.js';
import type { ExpiringToken, IssuerRule, TokenRule, Verb } from '../../model/access.js';
import { fullPath } from '../../model/namespace.js';
import { READ } from '../../model/node.js';
import { parentPath, ROOT } from '../../model/path.js';
import type { State } from '../../state/state-machine.js';
import type { Access } from '../service.js';

export interface Lack {
  readonly identities: readonly string[];
  /** Human-readable reason for the denial. */
  readonly why: string;
  /** False if the request was allowed anyway, because the rules are in report-only mode. */
  readonly isRefused: boolean;
}

export class Gate implements Access {
  readonly #state: State;
  readonly #noted: (lack: Lack) => void;
  readonly whenCertain: Access['whenCertain'];

  constructor(
    state: State,
    { noted, whenCertain }: Pick<Access, 'whenCertain'> & { readonly noted: (lack: Lack) => void },
  ) {
    this.#state = state;
    this.#noted = noted;
    this.whenCertain = whenCertain;
  }

  problem(identities: readonly string[], verb: Verb, path: string): string | undefined {
    const { rights } = this.#state.tree;
    if (rights.mode === 'open') return undefined;
    const { isAllowed, reason } = rights.judge(identities, verb, path);
    return isAllowed ? undefined : this.note(identities, reason);
  }

  allows(identities: readonly string[], verb: Verb, path: string): boolean {
    const { rights } = this.#state.tree;
    return rights.mode !== 'enforce' || rights.may(identities, verb, path);
  }

  isShown(identities: readonly string[], path: string): boolean {
    const { tree } = this.#state;
    for (let at: string | undefined = path; at !== undefined; at = parentPath(at)) {
      const place = tree.accessAt(at);
      if (place !== undefined && !tree.allows(place.aclId, READ, identities, path)) return false;
    }
    return true;
  }

  isStranger(identities: readonly string[]): boolean {
    const { rights } = this.#state.tree;
    return rights.mode === 'enforce' && !rights.isKnownSomewhere(identities);
  }

  isOperator(identities: readonly string[]): boolean {
    return this.#state.tree.rights.may(broughtIn(identities), 'operate', ROOT);
  }

  strangerProblem(identities: readonly string[], root = ROOT): string | undefined {
    const { tree } = this.#state;
    const closed = tree.closedProblem(root, identities);
    if (closed !== undefined) return closed;
    const { rights } = tree;
    if (rights.mode === 'open' || rights.isKnown(identities, root)) return undefined;
    return this.problem(identities, 'read', fullPath(root, SERVICES_ROOT));
  }

  token(name: string): TokenRule | undefined {
    return this.#state.tree.rights.token(name);
  }

  /** A client sees its own token, and those of a namespace whose audit log it may read. */
  expiringTokens(
    identities: readonly string[],
    root: string,
    now: number,
  ): readonly ExpiringToken[] {
    const { tree } = this.#state;
    const { rights } = tree;
    return tree.expiringTokens(now).filter((token) => {
      if (root !== ROOT && token.root !== root) return false;
      if (rights.mode !== 'enforce' || identities.includes(token.identity)) return true;
      return rights.may(identities, 'operate', token.root);
    });
  }

  get era(): object {
    return this.#state.tree.rights.era;
  }

  /**
   * Whether authorization depends on client addresses. Also true in report mode, where denials must
   * name the affected client.
   */
  get heedsAddresses(): boolean {
    const { tree } = this.#state;
    return tree.namesAddresses || tree.rights.mode === 'report';
  }

  sign(said: string, identities: readonly string[]): string {
    return this.#state.tree.rights.sign(said, identities);
  }

  get issuers(): ReadonlyMap<string, IssuerRule> {
    return this.#state.tree.rights.issuers;
  }

  /**
   * Reports a missing grant. Returns the denial reason, or undefined while rules are not enforced.
   */
  note(identities: readonly string[], why: string): string | undefined {
    const isRefused = this.#state.tree.rights.mode === 'enforce';
    this.#noted({ identities, why, isRefused });
    return isRefused ? why : undefined;
  }
}
