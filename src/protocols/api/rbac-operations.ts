/** API operations on the access control (RBAC) rules: list, set, remove, preview and explain. */
import type * as wire from '../../common/gen/index.js';
import { unreachable } from '../../common/lib/assert.js';
import {
  ACCESS_MODES,
  type NamedRule,
  pickIssuerFields,
  RULE_KINDS,
  type Rule,
  type TokenRule,
  VERBS,
} from '../../common/model/access.js';
import type { RemoveRule, SetRule } from '../../common/model/command.js';
import { invalidArgument, type RollcallError } from '../../common/model/errors.js';
import { validatePath } from '../../common/model/path.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import type { ConfirmedRisks } from '../../server/member/member-api.js';
import {
  type OperationRequest,
  type OperationsOf,
  type RequestHeader,
  readOperation,
  revisionResponse,
  toWriteRequest,
} from './operation.js';

export const ACCESS_OPERATIONS: OperationsOf<wire.Services['Access'], 'SignInInfo'> = {
  Rules: readOperation(
    'rules',
    () => ({ type: 'rules' }),
    ({ rules }) => ({ rules: rules.map(toRuleMessage) }),
  ),
  SetRule: {
    toRequest: (message, frame) => {
      const { allowDeregistrations: losses, allowUnauthenticatedPeers: unauthenticatedPeers } =
        message;
      return toRuleChangeRequest(
        toSetRuleCommand(message),
        { losses, unauthenticatedPeers },
        frame,
      );
    },
    toResponse: revisionResponse,
  },
  RemoveRule: {
    toRequest: (message, frame) => {
      const confirmedRisks = { losses: message.allowDeregistrations, unauthenticatedPeers: false };
      return toRuleChangeRequest(toRemoveRuleCommand(message), confirmedRisks, frame);
    },
    toResponse: revisionResponse,
  },
  Preview: readOperation(
    'losses',
    ({ rule, removed }) => {
      const auditInfo = { actor: '', reason: '' };
      const { kind = '', name = '' } = rule ?? {};
      const change = removed
        ? toRemoveRuleCommand({ kind, name, ...auditInfo })
        : toSetRuleCommand({ rule, expectedRoles: undefined, ...auditInfo });
      return 'code' in change ? change : { type: 'preview', change };
    },
    ({ losses, locks, staticInstances }) => ({ losses, locks, staticInstances }),
  ),
  Explain: readOperation(
    'verdict',
    ({ identities, verb: requestedVerb, path }) => {
      const verb = VERBS.find((candidate) => candidate === requestedVerb);
      if (verb === undefined)
        return invalidArgument(`verb must be one of ${VERBS.join(', ')}, got "${requestedVerb}"`);
      const validationError = validatePath(path);
      return validationError === undefined
        ? { type: 'explain', identities, verb, path }
        : invalidArgument(validationError);
    },
    ({ verdict: { isAllowed, reason, grantee = '' }, mode, identities }) => {
      return { allowed: isAllowed, reason, mode, identities, grantee };
    },
  ),
};

function toRuleChangeRequest(
  body: SetRule | RemoveRule | RollcallError,
  confirmedRisks: ConfirmedRisks,
  frame: RequestHeader,
): OperationRequest | RollcallError {
  const request = toWriteRequest(body, frame);
  return 'code' in request ? request : { ...request, accepts: confirmedRisks };
}

function toSetRuleCommand({
  rule,
  actor,
  reason,
  expectedRoles,
}: Pick<wire.SetRuleRequest, 'rule' | 'actor' | 'reason' | 'expectedRoles'>):
  | SetRule
  | RollcallError {
  const parsedRule = parseRule(rule);
  if ('code' in parsedRule) return parsedRule;
  const condition = expectedRoles && { expectedRoles: expectedRoles.roles };
  return { kind: 'setRule', name: rule?.name ?? '', rule: parsedRule, actor, reason, ...condition };
}

function toRemoveRuleCommand(
  message: Omit<wire.RemoveRuleRequest, 'allowDeregistrations'>,
): RemoveRule | RollcallError {
  const ruleKind = RULE_KINDS.find((kind) => kind === message.kind);
  if (ruleKind === undefined) return unknownKindError(message.kind);
  return {
    kind: 'removeRule',
    ruleKind,
    name: message.name,
    actor: message.actor,
    reason: message.reason,
  };
}

function parseRule(message: wire.AccessRule | undefined): Rule | RollcallError {
  const kind = RULE_KINDS.find((candidate) => candidate === message?.kind);
  if (message === undefined || kind === undefined) return unknownKindError(message?.kind ?? '');
  const { grants, roles, hash, expiresAt, ttlMs } = message;
  switch (kind) {
    case 'mode': {
      const mode = ACCESS_MODES.find((candidate) => candidate === message.mode);
      return mode === undefined
        ? invalidArgument(`mode must be one of ${ACCESS_MODES.join(', ')}, got "${message.mode}"`)
        : { kind, mode };
    }
    case 'role':
      return { kind, grants };
    case 'holder':
      return { kind, roles };
    case 'issuer':
      return { kind, ...pickIssuerFields(message), keysRevision: 0 };
    case 'token':
      return {
        kind,
        roles,
        hash,
        expiresAt,
        ...(ttlMs > 0 && { ttlMs }),
        ...parsePreviousToken(message),
      };
    default:
      return unreachable(kind);
  }
}

function parsePreviousToken({ previousExpiresAt }: wire.AccessRule): Pick<TokenRule, 'previous'> {
  return previousExpiresAt === 0 ? {} : { previous: { hash: '', expiresAt: previousExpiresAt } };
}

function toRuleMessage({ name, rule }: NamedRule): Outgoing<wire.AccessRule> {
  if (rule.kind === 'issuer') return { name, kind: rule.kind, ...pickIssuerFields(rule) };
  if (rule.kind !== 'token') return { name, ...rule };
  const { previous, resetRevision: _, ...token } = rule;
  return { name, ...token, previousExpiresAt: previous?.expiresAt ?? 0 };
}

function unknownKindError(kind: string): RollcallError {
  return invalidArgument(`rule kind must be one of ${RULE_KINDS.join(', ')}, got "${kind}"`);
}
