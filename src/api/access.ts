/** API operations on the access control (RBAC) rules: list, set, remove, preview and explain. */
import type * as wire from '../gen/index.js';
import { unreachable } from '../lib/assert.js';
import {
  ACCESS_MODES,
  type NamedRule,
  RULE_KINDS,
  type Rule,
  type TokenRule,
  VERBS,
} from '../model/access.js';
import type { RemoveRule, SetRule } from '../model/command.js';
import { invalid, type RollcallError } from '../model/errors.js';
import { pathProblem } from '../model/path.js';
import type { Outgoing } from '../rpc/message-types.js';
import type { Accepted } from '../server/service.js';
import {
  type Asked,
  done,
  type Frame,
  type OperationsOf,
  read,
  writeRequest,
} from './operation.js';

export const ACCESS: OperationsOf<wire.Services['Access']> = {
  Rules: read(
    'rules',
    () => ({ type: 'rules' }),
    ({ rules }) => ({ rules: rules.map(ruleMessage) }),
  ),
  SetRule: {
    ask: (message, frame) => {
      const { allowDeregistrations: losses, allowUnauthenticatedPeers: strangersAsMembers } =
        message;
      return ruleChange(setRuleBody(message), { losses, strangersAsMembers }, frame);
    },
    answer: done,
  },
  RemoveRule: {
    ask: (message, frame) => {
      const accepts = { losses: message.allowDeregistrations, strangersAsMembers: false };
      return ruleChange(removeRuleBody(message), accepts, frame);
    },
    answer: done,
  },
  Preview: read(
    'losses',
    ({ rule, removed }) => {
      const act = { actor: '', reason: '' };
      const { kind = '', name = '' } = rule ?? {};
      const change = removed
        ? removeRuleBody({ kind, name, ...act })
        : setRuleBody({ rule, ...act });
      return 'code' in change ? change : { type: 'preview', change };
    },
    ({ losses }) => ({ losses }),
  ),
  Explain: read(
    'verdict',
    ({ identities, verb: wanted, path }) => {
      const verb = VERBS.find((one) => one === wanted);
      if (verb === undefined)
        return invalid(`verb must be one of ${VERBS.join(', ')}, got "${wanted}"`);
      const problem = pathProblem(path);
      return problem === undefined ? { type: 'explain', identities, verb, path } : invalid(problem);
    },
    ({ verdict, mode, identities }) => {
      return { allowed: verdict.isAllowed, reason: verdict.reason, mode, identities };
    },
  ),
};

function ruleChange(
  body: SetRule | RemoveRule | RollcallError,
  accepts: Accepted,
  frame: Frame,
): Asked | RollcallError {
  const request = writeRequest(body, frame);
  return 'code' in request ? request : { ...request, accepts };
}

function setRuleBody({
  rule,
  actor,
  reason,
}: Pick<wire.SetRuleRequest, 'rule' | 'actor' | 'reason'>): SetRule | RollcallError {
  const found = ruleFrom(rule);
  if ('code' in found) return found;
  return { kind: 'setRule', name: rule?.name ?? '', rule: found, actor, reason };
}

function removeRuleBody(
  message: Omit<wire.RemoveRuleRequest, 'allowDeregistrations'>,
): RemoveRule | RollcallError {
  const what = RULE_KINDS.find((kind) => kind === message.kind);
  if (what === undefined) return unknownKind(message.kind);
  return {
    kind: 'removeRule',
    what,
    name: message.name,
    actor: message.actor,
    reason: message.reason,
  };
}

function ruleFrom(message: wire.AccessRule | undefined): Rule | RollcallError {
  const kind = RULE_KINDS.find((known) => known === message?.kind);
  if (message === undefined || kind === undefined) return unknownKind(message?.kind ?? '');
  const { grants, roles, hash, expiresAt, ttlMs, issuer, audience, keys } = message;
  switch (kind) {
    case 'mode': {
      const mode = ACCESS_MODES.find((known) => known === message.mode);
      return mode === undefined
        ? invalid(`mode must be one of ${ACCESS_MODES.join(', ')}, got "${message.mode}"`)
        : { kind, mode };
    }
    case 'role':
      return { kind, grants };
    case 'holder':
      return { kind, roles };
    case 'issuer':
      return { kind, issuer, audience, keys };
    case 'token':
      return { kind, roles, hash, expiresAt, ...(ttlMs > 0 && { ttlMs }), ...formerOf(message) };
    default:
      return unreachable(kind);
  }
}

function formerOf({ previousExpiresAt }: wire.AccessRule): Pick<TokenRule, 'former'> {
  return previousExpiresAt === 0 ? {} : { former: { hash: '', expiresAt: previousExpiresAt } };
}

function ruleMessage({ name, rule }: NamedRule): Outgoing<wire.AccessRule> {
  if (rule.kind !== 'token') return { name, ...rule };
  const { former, resetRevision: _, ...token } = rule;
  return { name, ...token, previousExpiresAt: former?.expiresAt ?? 0 };
}

function unknownKind(kind: string): RollcallError {
  return invalid(`rule kind must be one of ${RULE_KINDS.join(', ')}, got "${kind}"`);
}
