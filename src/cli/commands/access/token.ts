/** `rollcall access token`: creates, rotates and revokes tokens. */

import type { AccessRuleView, Client } from '../../../client/index.js';
import { parseToken } from '../../../common/codec/api-token.js';
import { serviceRole } from '../../../common/model/access.js';
import { wallMs } from '../../command-deps.js';
import type { Command } from '../../command-helpers.js';
import { Failure, UsageError } from '../../errors.js';
import { toIsoTime } from '../../json-output.js';
import { type Output, parseDurationOrForever, parseName } from '../../option-parsers.js';
import { note, printResult } from '../../output.js';
import { withUnknownRoleHint } from './role.js';
import {
  type ChangeFlags,
  createRemoveAction,
  FORCE_OPTION,
  noteStaticInstances,
  previewChange,
  REASON_OPTION,
  toChangeOptions,
} from './rule-changes.js';

export function addTokens(access: Command): void {
  const group = access
    .child('token', 'create and remove access tokens for applications')
    .examples([['create --service web', 'create a token and print it']]);
  group
    .child('create', 'create a token and print it; it cannot be shown again')
    .argument('[name]', 'name of the token, whose identity is token:NAME; default: the service')
    .option(
      '--service <name>',
      'may register this service, discover all, and use NAME below /config, /locks, /elections, /groups, /kv/config, /kv/service and /kv/locks',
      parseName,
    )
    .option('--role <role...>', 'roles of the token: caller, operator, admin, or a custom role')
    .option(
      '--ttl <duration>',
      'expires after this long; default: `forever`, or the TTL of the token that it replaces',
      parseDurationOrForever,
    )
    .option('--replace', 'rotate the token; the old one stays valid for one more hour')
    .option('--leaked', 'rotate the token; the old one is revoked immediately')
    .option(...FORCE_OPTION)
    .option(...REASON_OPTION)
    .output()
    .quickAction(
      (client, nameArgument: string | undefined, options: Omit<CreateTokenOptions, 'name'>) => {
        const name = nameArgument ?? options.service;
        if (name === undefined)
          throw new UsageError('missing token name', 'pass a name, or --service NAME');
        return createToken(client, { name, ...options });
      },
    )
    .examples([
      ['--service web', 'pass the token to the application as ROLLCALL_TOKEN'],
      ['ci --role operator --ttl 30d', 'a token that expires in 30 days'],
      ['ci --replace', 'rotate the token, keeping its roles and TTL'],
      ['web --leaked', 'replace a compromised token immediately'],
    ]);
  group
    .child('remove', 'remove a token, which revokes it immediately')
    .argument('<name>', 'name of the token')
    .option(...FORCE_OPTION)
    .option(...REASON_OPTION)
    .quickAction(revokeToken)
    .examples([['web', 'clients that use the token are denied from now on']]);
}

interface CreateTokenOptions extends ChangeFlags {
  readonly name: string;
  readonly service?: string;
  readonly role?: readonly string[];
  readonly ttl?: number | 'forever';
  readonly replace?: true;
  /** The previous token may be compromised, so it is revoked immediately. */
  readonly leaked?: true;
  readonly output?: Output;
}

/**
 * How long a rotated token stays valid, so that applications have time to switch to the new one.
 */
const ROTATION_OVERLAP_MS = 3_600_000;

/**
 * Creates or rotates a token. Only the token goes to standard output, so that it can be piped or
 * redirected.
 */
export async function createToken(client: Client, options: CreateTokenOptions): Promise<void> {
  const { name } = options;
  const { access } = client.admin;
  const rules = await access.rules();
  const isInUse = hasToken(rules, name, wallMs());
  const isRotation = options.replace === true || options.leaked === true;
  if (isInUse && !isRotation)
    throw new Failure(
      `token ${name} already exists; overwriting it would lock out the clients that use it`,
      'choose another name, or rotate it with --replace: the old token then stays valid for one more hour',
    );
  const previousToken = rules.find(
    (rule) => isRotation && rule.kind === 'token' && rule.name === name,
  );
  const [roles, ttlMs] = [chooseRoles(options, previousToken), chooseTtl(options, previousToken)];
  if (isInUse && options.leaked !== true) rejectNewRoles(previousToken!, roles);
  // The audit log records creation and rotation the same way, so mention a rotation in the reason.
  const replacementNote = 'replaces the previous token';
  const replacementReason =
    options.reason === undefined ? replacementNote : `${options.reason} (${replacementNote})`;
  const reason = isInUse ? replacementReason : options.reason;
  // An expired secret stays invalid. Without an overlap it would count as leaked, which removes the
  // Consul services that it has registered.
  const isKnown = rules.some((rule) => rule.kind === 'token' && rule.name === name);
  const overlapMs = isKnown && options.leaked !== true ? ROTATION_OVERLAP_MS : undefined;
  // The users of a leaked secret lose as much as if the token were removed.
  const effect = options.leaked ? { removed: true } : { roles };
  const staticInstances = isInUse
    ? await previewChange(client, { kind: 'token', name, ...effect })
    : undefined;
  const changeOptions = toChangeOptions({ ...options, reason });
  const sendCreateRequest = () =>
    access.createToken(name, { roles, ttlMs, overlapMs }, changeOptions);
  const token = await withUnknownRoleHint(client, roles, sendCreateRequest);
  const expiryTime = ttlMs === undefined ? null : toIsoTime(wallMs() + ttlMs);
  const expiry = expiryTime === null ? 'does not expire' : `expires ${expiryTime}`;
  const identity = `token:${parseToken(token)?.name ?? name}`;
  await printResult({ token, identity, roles, expiryTime }, options.output ?? 'table', [token]);
  note(`${identity} has role ${roles.join(', ')}; it ${expiry}. It will not be shown again`);
  if (options.role?.includes('service') && !rules.some(isRole('service')))
    note('the role "service" may register as any service; --service NAME allows only one');
  if (!isInUse) return;
  const validity = describePreviousToken(overlapMs, previousToken?.expiresAt ?? 0);
  note(`the previous token is ${validity}: give the new one to the applications that use it`);
  if (options.leaked) noteStaticInstances(staticInstances);
}

/** Roles belong to a token's name, so during the overlap the old secret would get new ones too. */
function rejectNewRoles({ name, roles: held }: AccessRuleView, roles: readonly string[]): void {
  const added = roles.filter((role) => !held.includes(role));
  if (added.length === 0 || held.includes('admin')) return;
  throw new Failure(
    `the old secret of token ${name} would get the role ${added.join(', ')} too, because it stays valid for an hour`,
    'use --leaked or another name; to give both secrets the new roles, first run `rollcall access grant --add`',
  );
}

const isRole = (name: string) => (rule: AccessRuleView) =>
  rule.kind === 'role' && rule.name === name;

/** Describes how long the previous token stays valid. A rotation never extends its lifetime. */
function describePreviousToken(overlapMs: number | undefined, expiresAt: number): string {
  if (overlapMs === undefined) return 'rejected from now on';
  const expiresSooner = expiresAt > 0 && expiresAt < wallMs() + overlapMs;
  return expiresSooner ? `valid until ${toIsoTime(expiresAt)}` : 'valid for another hour';
}

/**
 * Returns the roles of the new token. A rotation that specifies no roles keeps those of the
 * previous token.
 */
function chooseRoles(
  { service, role = [] }: CreateTokenOptions,
  previousToken: AccessRuleView | undefined,
): readonly string[] {
  const roles = service === undefined ? role : [serviceRole(service), ...role];
  if (roles.length > 0) return roles;
  if (previousToken !== undefined) return previousToken.roles;
  throw new UsageError(
    'a new token needs --service or --role',
    'add --service NAME for a server, or a role, such as --role caller',
  );
}

/**
 * Returns the TTL of the new token. A rotation without --ttl keeps the TTL of the previous token,
 * counted from now.
 */
function chooseTtl(
  { name, ttl }: CreateTokenOptions,
  previousToken: AccessRuleView | undefined,
): number | undefined {
  if (ttl !== undefined) return ttl === 'forever' ? undefined : ttl;
  if (previousToken === undefined || previousToken.expiresAt === 0) return undefined;
  if (previousToken.ttlMs > 0) return previousToken.ttlMs;
  throw new UsageError(
    `token ${name} has an expiry, but its TTL is not recorded`,
    'add --ttl DURATION, or --ttl forever',
  );
}

/**
 * Returns whether an unexpired token has this name. An expired token does not count, because no
 * client can still use it.
 */
export function hasToken(
  rules: readonly Pick<AccessRuleView, 'kind' | 'name' | 'expiresAt'>[],
  name: string,
  now: number,
): boolean {
  return rules.some(
    (rule) =>
      rule.kind === 'token' && rule.name === name && (rule.expiresAt === 0 || rule.expiresAt > now),
  );
}

export const revokeToken = createRemoveAction('token', 'is revoked');
