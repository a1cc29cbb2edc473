/**
 * `rollcall access`: manages role-based access control (RBAC): the enforcement mode, roles, role
 * bindings, tokens and JWT issuers.
 */

import { Argument } from 'commander';
import type { AccessRuleView, Client, IssuerOptions, RuleChange } from '../../client/index.js';
import { parseToken } from '../../common/codec/api-token.js';
import { isInlineKeySet } from '../../common/codec/jwt-issuer.js';
import { parseGrant } from '../../common/codec/rbac-grant.js';
import { describeTime } from '../../common/format/units.js';
import { findSimilarNames, formatDidYouMean } from '../../common/lib/did-you-mean.js';
import {
  ACCESS_MODES,
  type AccessMode,
  BUILT_IN_ROLES,
  findIssuerName,
  KUBERNETES_KEYS,
  serviceOfRole,
  serviceRole,
  VERBS,
  type Verb,
} from '../../common/model/access.js';
import { builtInGrants } from '../../common/model/built-in-grants.js';
import { isRollcallError } from '../../common/model/errors.js';
import { JWKS_FETCH_MS_MAX } from '../../common/model/limits.js';
import { DEFAULT_NAMESPACE } from '../../common/model/namespace.js';
import { wallMs } from '../command-deps.js';
import { type Command, type Flags, openClient, resolveNamespace } from '../command-helpers.js';
import { CAUSES, EXIT, Exit, Failure, rethrowWithHint, UsageError } from '../errors.js';
import { warnOfUnauthenticatedRules } from '../hints/unauthenticated-rules.js';
import { warnOfUnknownIssuer } from '../hints/unknown-issuer.js';
import { REASON_HELP } from '../instance-actions.js';
import { toIsoTime } from '../json-output.js';
import { isDataFormat, type Output, parseDurationOrForever, parseName } from '../option-parsers.js';
import {
  type Column,
  note,
  printable,
  printObject,
  printResult,
  printRows,
  printText,
} from '../output.js';
import { resolveIssuerKeys } from '../values/issuer-keys.js';

const IDENTITY_HELP =
  'cert:NAME, token:NAME, jwt:ISSUER:SUBJECT, group:ISSUER:GROUP, digest:USER:HASH, ip:RANGE, or anonymous for all clients';
const REASON_OPTION = ['--reason <text>', REASON_HELP] as const;
const FORCE_OPTION = [
  '--force',
  'proceed even if it deregisters over 30% of the instances of a service',
] as const;

export function addAccess(program: Command): void {
  const group = program.child('access', 'manage access control: roles, tokens and JWT issuers');
  group
    .list('list roles, role bindings and tokens')
    .output()
    .quickAction(listRules)
    .examples([['', 'includes the built-in roles']]);
  group
    .child('mode', 'show or set the access control mode')
    .addArgument(new Argument('[mode]', 'whether access rules are enforced').choices(ACCESS_MODES))
    .option(
      '--allow-unauthenticated-peers',
      'enforce even though unauthenticated peers can join and get full access',
    )
    .option(...FORCE_OPTION)
    .option(...REASON_OPTION)
    .output()
    .quickAction(runMode)
    .examples([
      ['', 'show the current mode'],
      ['report', 'log requests that would be denied, but allow them'],
      ['enforce', 'deny requests that no role permits'],
    ]);
  addRoles(group);
  group
    .child('grant', 'set the roles of an identity, replacing its current roles')
    .argument('<identity>', IDENTITY_HELP)
    .argument('<role...>', 'admin, operator, service:NAME, service, caller, or a custom role')
    .option(...FORCE_OPTION)
    .option(...REASON_OPTION)
    .quickAction((client, identity: string, roles: string[], options: ChangeFlags) =>
      grantRoles(client, { identity, roles, ...options }),
    )
    .examples([
      ['cert:ann admin', 'clients that present the certificate `ann`'],
      ['cert:web service:web', 'may register instances of web, but of no other service'],
      ['ip:10.0.0.0/8 caller', 'all clients in that network'],
      ['token:web caller', 'replace the roles of an existing token'],
    ]);
  group
    .child('revoke', 'revoke all roles of an identity, or revoke a token')
    .argument('<identity>', IDENTITY_HELP)
    .option(...FORCE_OPTION)
    .option(...REASON_OPTION)
    .quickAction(revokeRoles)
    .examples([
      ['cert:ann', 'in all namespaces; immediately, also on open connections'],
      ['cert:ann --namespace default', 'only in that namespace'],
    ]);
  const token = group.child('token', 'create and remove access tokens for applications');
  addTokens(token);
  token.examples([['create --service web', 'create a token and print it']]);
  addIssuer(group);
  addExplain(group);
  group.examples([
    ['grant cert:ann admin', 'start with an administrator who can change the rules'],
    ['token create --service web', 'create a token for a server that registers itself'],
    ['mode report', 'log requests that would be denied, but allow them'],
    ['mode enforce', 'deny requests that no role permits'],
  ]);
}

function addRoles(access: Command): void {
  const group = access
    .child('role', 'set and remove custom roles')
    .examples([['set deployer "register web-*"', 'create a role, or replace its grants']]);
  group
    .child('set', 'create a custom role, or replace its grants')
    .argument('<name>', 'name of the role')
    .argument('<grants...>', `"VERB RESOURCE" each; verbs: ${VERBS.join(', ')}`)
    .option(...FORCE_OPTION)
    .option(...REASON_OPTION)
    .quickAction(setRole)
    .examples([['deployer "register web-*" "read /config"', 'grants on services and on a path']]);
  group
    .child('remove', 'remove a custom role, and revoke it from all identities')
    .argument('<name>', 'name of the role')
    .option(...FORCE_OPTION)
    .option(...REASON_OPTION)
    .quickAction(removeRole)
    .examples([['deployer', 'identities with this role lose its permissions']]);
}

function addTokens(group: Command): void {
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

function addIssuer(access: Command): void {
  const group = access
    .child('issuer', 'set and remove trusted JWT issuers')
    .examples([['set corp https://login.example.com --audience rollcall', 'trust its JWTs']]);
  group
    .child('set', 'trust the JWTs of an issuer: Kubernetes, or an OpenID Connect provider')
    .argument('<name>', 'a name you choose, used in "jwt:NAME:SUBJECT"')
    .argument('<issuer>', 'issuer URL, as in the iss claim of its tokens')
    .requiredOption('--audience <name>', 'required audience (aud claim) of its tokens')
    .option(
      '--keys <keys>',
      'source of its public keys (JWKS): a URL, "kubernetes" for the API server of the members\' pods, @FILE, or - for standard input; default: OpenID Connect discovery',
    )
    .option('--username-claim <claim>', 'claim that supplies SUBJECT, such as email (default: sub)')
    .option('--groups-claim <claim>', 'claim that lists groups; each becomes "group:NAME:GROUP"')
    .option(
      '--sign-in-scopes <scopes>',
      'let people sign in, with these space-separated scopes and the audience as client ID',
    )
    .option(
      '--sign-in-prompt <prompt>',
      'prompt parameter of a sign-in: consent, login or select_account (default: left out)',
    )
    .option(...FORCE_OPTION)
    .option(...REASON_OPTION)
    .quickAction(setIssuer)
    .examples([
      ['corp https://login.example.com --audience rollcall', 'discover its keys from that URL'],
      ["rollcall access grant 'jwt:corp:*' caller", 'grant a role to all its subjects'],
    ]);
  group
    .child('remove', 'stop trusting an issuer')
    .argument('<name>', 'name of the issuer')
    .option(...FORCE_OPTION)
    .option(...REASON_OPTION)
    .quickAction(removeIssuer)
    .examples([['corp', 'its tokens are rejected immediately']]);
}

function addExplain(group: Command): void {
  group
    .child('explain', 'show whether an identity has a permission, and which rule decides')
    .argument('<identity>', `me, or ${IDENTITY_HELP}`)
    .addArgument(new Argument('<verb>', 'the action to check').choices(VERBS))
    .argument('<resource>', 'a service name or a path')
    .output()
    .quickAction(explainAccess)
    .examples([
      ['me register web', 'check the credentials that this command uses'],
      ['token:ci write /config', 'check another identity'],
    ]);
}

/** Flags shared by all commands that change access rules. */
interface ChangeFlags {
  readonly reason?: string | undefined;
  /** Confirms the change even if it deregisters many instances. */
  readonly force?: true | undefined;
}

/** Converts the shared flags to the options that the SDK expects. */
const toChangeOptions = ({ reason, force }: ChangeFlags) => ({
  reason,
  allowDeregistrations: force,
});

interface RuleRow {
  readonly kind: string;
  readonly name: string;
  /** The grants of a role, the roles of an identity or token, or the audience of an issuer. */
  readonly permissions: readonly string[];
  readonly expiresAt: number;
}

const COLUMNS: readonly Column<RuleRow>[] = [
  { title: 'KIND', value: (row) => row.kind },
  { title: 'NAME', value: (row) => row.name },
  { title: 'GRANTS', value: (row) => row.permissions.join(', ') },
  {
    title: 'EXPIRES',
    value: (row) => (row.expiresAt === 0 ? '' : describeTime(row.expiresAt, wallMs())),
  },
];
const MODE_DESCRIPTIONS: Readonly<Record<AccessMode, string>> = {
  open: 'all requests are allowed',
  report: 'all requests are allowed; members log and count those that would be denied',
  enforce: 'requests that no role permits are denied',
};

export async function listRules(client: Client, { output }: Pick<Flags, 'output'>): Promise<void> {
  const rules = await client.admin.access.rules();
  const { clusterVersion } = await client.status();
  const rows = [
    ...listBuiltInRoles(rules, clusterVersion),
    ...rules.filter(({ kind }) => kind !== 'mode').map(toRuleRow),
  ];
  await printRows(rows, output, { row: toJsonRow, columns: COLUMNS });
  if (isDataFormat(output)) return;
  const mode = findAccessMode(rules);
  note(`mode ${mode}: ${MODE_DESCRIPTIONS[mode]}`);
}

export async function runMode(
  client: Client,
  newMode: AccessMode | undefined,
  {
    allowUnauthenticatedPeers,
    output = 'table',
    ...flags
  }: ChangeFlags & { readonly allowUnauthenticatedPeers?: true; readonly output?: Output },
  command: Command,
): Promise<void> {
  const { access } = client.admin;
  if (newMode === 'enforce') await previewDeregistrations(client, { kind: 'mode', mode: newMode });
  if (newMode !== undefined)
    await access.setMode(newMode, { ...toChangeOptions(flags), allowUnauthenticatedPeers });
  const currentMode = findAccessMode(await access.rules());
  await printResult({ mode: currentMode }, output, [
    `${currentMode}: ${MODE_DESCRIPTIONS[currentMode]}`,
  ]);
  // Only now can no unauthenticated client add another rule.
  if (newMode === 'enforce')
    await warnOfUnauthenticatedRules(client, (namespace) => openClient(command, namespace));
}

async function removeRole(client: Client, name: string, flags: ChangeFlags): Promise<void> {
  await previewDeregistrations(client, { kind: 'role', name, removed: true });
  const revision = await client.admin.access
    .remove('role', name, toChangeOptions(flags))
    .catch(rethrowUnknownRule);
  printText(`role ${name} removed, revision ${revision}`);
}

async function setRole(
  client: Client,
  name: string,
  grants: readonly string[],
  flags: ChangeFlags,
): Promise<void> {
  const { access } = client.admin;
  await previewDeregistrations(client, { kind: 'role', name, grants });
  const revision = await access.setRole(name, grants, toChangeOptions(flags));
  printText(`role ${name} grants ${grants.join(', ')}, revision ${revision}`);
}

const rethrowUnknownRule = rethrowWithHint(CAUSES.unknownRule);

interface GrantOptions extends ChangeFlags {
  readonly identity: string;
  readonly roles: readonly string[];
}

export async function grantRoles(client: Client, options: GrantOptions): Promise<void> {
  const { identity, roles } = options;
  await checkIssuerName(client, identity);
  await previewDeregistrations(client, { kind: 'holder', name: identity, roles });
  const assignRoles = () => client.admin.access.setRoles(identity, roles, toChangeOptions(options));
  const revision = await withUnknownRoleHint(client, roles, assignRoles).catch(async (error) => {
    const isUnknown =
      isRollcallError(error, 'INVALID_ARGUMENT') && (await isUnknownToken(client, identity));
    return isUnknown ? rethrowWithHint(CAUSES.unknownToken)(error) : Promise.reject(error);
  });
  printText(`${identity} has role ${roles.join(', ')}, revision ${revision}`);
}

async function checkIssuerName({ admin: { access } }: Client, identity: string): Promise<void> {
  if (findIssuerName(identity) === undefined) return;
  if (resolveNamespace((await access.signInInfo()).identities) !== DEFAULT_NAMESPACE) return;
  const issuers = (await access.rules()).flatMap(({ kind, name }) =>
    kind === 'issuer' ? name : [],
  );
  warnOfUnknownIssuer(identity, issuers);
}

/** Whether `identity` names a single token of this namespace that does not exist. */
async function isUnknownToken({ admin }: Client, identity: string): Promise<boolean> {
  const [, token] = /^token:([^/*]+)$/.exec(identity) ?? [];
  if (token === undefined) return false;
  const rules = await admin.access.rules().catch(() => undefined);
  return rules?.some(({ kind, name }) => kind === 'token' && name === token) === false;
}

/**
 * Revokes the roles in the selected namespace, or in all if none is selected. The client's own
 * namespace comes last, because the identity may be the client's.
 */
export async function revokeRoles(
  client: Client,
  identity: string,
  flags: ChangeFlags,
  command: Command,
): Promise<void> {
  const revoke = async (scoped: Client, where: string): Promise<void> => {
    await previewDeregistrations(scoped, { kind: 'holder', name: identity, removed: true });
    const revision = await scoped.admin.access.remove('holder', identity, toChangeOptions(flags));
    printText(`revoked all roles of ${identity}${where}, revision ${revision}`);
  };
  let hasRevoked = false;
  for (const namespace of await listOtherNamespaces(client, identity)) {
    await using scoped = await openClient(command, namespace);
    const rules = await scoped.admin.access.rules();
    if (!rules.some(({ kind, name }) => kind === 'holder' && name === identity)) continue;
    await revoke(scoped, ` in the namespace ${namespace}`);
    hasRevoked = true;
  }
  await revoke(client, '').catch((error) => {
    if (!hasRevoked || !isRollcallError(error, 'NO_NODE')) rethrowUnknownRule(error);
  });
}

/**
 * Returns the further namespaces that a revocation covers. A token needs none: the cluster removes
 * its bindings with it, and a pattern such as `token:*` means other tokens in each namespace.
 */
async function listOtherNamespaces({ admin }: Client, identity: string): Promise<string[]> {
  if (process.env.ROLLCALL_NAMESPACE || identity.startsWith('token:')) return [];
  if (resolveNamespace((await admin.access.signInInfo()).identities) !== DEFAULT_NAMESPACE)
    return [];
  const names = (await admin.namespaces()).map(({ name }) => name);
  return names.filter((name) => name !== DEFAULT_NAMESPACE);
}

interface IssuerFlags extends ChangeFlags, Omit<IssuerOptions, 'issuer'> {
  /** A URL, "@FILE", or "-" for standard input. */
  readonly keys?: string;
}

async function removeIssuer(client: Client, name: string, flags: ChangeFlags): Promise<void> {
  await previewDeregistrations(client, { kind: 'issuer', name, removed: true });
  const revision = await client.admin.access
    .remove('issuer', name, toChangeOptions(flags))
    .catch(rethrowUnknownRule);
  printText(`issuer ${name} is no longer trusted, revision ${revision}`);
}

async function setIssuer(
  client: Client,
  name: string,
  url: string,
  options: IssuerFlags,
): Promise<void> {
  const { audience, usernameClaim, groupsClaim, signInScopes, signInPrompt } = options;
  const { access } = client.admin;
  const keys = resolveIssuerKeys(options.keys);
  const revision = await access.setIssuer(
    name,
    { issuer: url, audience, keys, usernameClaim, groupsClaim, signInScopes, signInPrompt },
    toChangeOptions(options),
  );
  printText(`JWTs issued by ${url} authenticate as jwt:${name}:SUBJECT, revision ${revision}`);
  if (keys !== undefined && isInlineKeySet(keys)) return;
  const keysError = await checkIssuerKeys(client, { issuer: url, audience });
  if (keysError === undefined) return;
  throw new Failure(
    `the rule is set, but its tokens are rejected for now: a member cannot read the keys of ${url}: ${keysError}`,
    keys === KUBERNETES_KEYS
      ? 'members keep retrying'
      : 'members keep retrying; for a private CA, restart them with NODE_EXTRA_CA_CERTS; if the issuer is the Kubernetes cluster that they run in, run this again with --keys kubernetes; if they cannot reach that server, with --keys @FILE',
  );
}

function findAccessMode(rules: readonly AccessRuleView[]): AccessMode {
  return rules.find(({ kind }) => kind === 'mode')?.mode || 'open';
}

const isServiceRole = (role: string) => serviceOfRole(role) !== undefined;

function listBuiltInRoles(rules: readonly AccessRuleView[], clusterVersion: number): RuleRow[] {
  const customRoles = new Set(rules.filter(({ kind }) => kind === 'role').map(({ name }) => name));
  // Every service has a built-in role. List only those that are assigned to an identity.
  const assignedServiceRoles = new Set(rules.flatMap(({ roles }) => roles).filter(isServiceRole));
  return [...Object.keys(BUILT_IN_ROLES), ...[...assignedServiceRoles].sort()]
    .filter((name) => !customRoles.has(name))
    .map((name) => ({
      kind: 'role',
      name,
      permissions: builtInGrants(name, clusterVersion)!,
      expiresAt: 0,
    }));
}

function toRuleRow(rule: AccessRuleView): RuleRow {
  const { kind, name, grants, roles, expiresAt, issuer, audience } = rule;
  if (kind === 'issuer')
    return {
      kind,
      name,
      permissions: [
        `authenticates audience ${audience}: ${issuer}`,
        rule.usernameClaim && `username claim ${rule.usernameClaim}`,
        rule.groupsClaim && `groups claim ${rule.groupsClaim}`,
        rule.signInScopes && `sign-in scopes "${rule.signInScopes}"`,
        rule.signInPrompt && `sign-in prompt "${rule.signInPrompt}"`,
      ].filter(Boolean),
      expiresAt,
    };
  return { kind, name, permissions: kind === 'role' ? grants : roles, expiresAt };
}

function toJsonRow({ kind, name, permissions, expiresAt }: RuleRow): object {
  return {
    kind,
    name,
    grants: permissions,
    expiryTime: expiresAt === 0 ? null : toIsoTime(expiresAt),
  };
}

/**
 * Prints how many instances a rule change would deregister, before the change is made. If there are
 * many, the member rejects the change unless `--force` is given.
 */
async function previewDeregistrations(client: Client, change: RuleChange): Promise<void> {
  for (const { service, instances, leaving } of await client.admin.access.preview(change))
    note(printable(`${service}: ${leaving} of ${instances} instances would be deregistered`));
}

/**
 * Runs `assignRoles`. If it fails because one of `roles` does not exist, throws a usage error that
 * names the role.
 */
async function withUnknownRoleHint<T>(
  client: Client,
  roles: readonly string[],
  assignRoles: () => Promise<T>,
): Promise<T> {
  try {
    return await assignRoles();
  } catch (error) {
    const isInvalidArgument = isRollcallError(error, 'INVALID_ARGUMENT');
    throw (isInvalidArgument ? await findUnknownRoleError(client, roles) : undefined) ?? error;
  }
}

/**
 * Returns a usage error for the first role that does not exist, or undefined if all exist or the
 * rules cannot be read.
 */
async function findUnknownRoleError(
  client: Client,
  roles: readonly string[],
): Promise<Exit | undefined> {
  const rules = await client.admin.access.rules().catch(() => undefined);
  if (rules === undefined) return undefined;
  const customRoles = rules.filter(({ kind }) => kind === 'role').map(({ name }) => name);
  const knownRoles = new Set([...Object.keys(BUILT_IN_ROLES), ...customRoles]);
  const unknownRole = roles.find((role) => !knownRoles.has(role) && !isServiceRole(role));
  if (unknownRole === undefined) return undefined;
  const message = `unknown role ${unknownRole}${formatDidYouMean(findSimilarNames(unknownRole, knownRoles))}`;
  const hint = 'see `rollcall access list`, or create it with `rollcall access role set`';
  return new Exit(EXIT.usage, message, hint);
}

/**
 * Time limit for checking an issuer's keys. A member's JWKS fetch can outlast the client's request
 * timeout, so this leaves time for a retry, which gets the result of the fetch.
 */
const KEYS_CHECK_MS_MAX = JWKS_FETCH_MS_MAX + 2_000;
const SIGNATURE_BYTES = 64;
const HOUR_S = 3_600;

/**
 * The issuer and audience of the unsigned JWT that probes whether members can fetch an issuer's
 * keys. The member fetches the keys to verify the token, and reports an error if it cannot.
 */
type IssuerAndAudience = Pick<AccessRuleView, 'issuer' | 'audience'>;

/**
 * Returns the reason why the connected member cannot fetch the issuer's keys, or undefined if it
 * can or the check is inconclusive.
 */
export async function checkIssuerKeys(
  client: Client,
  issuerRule: IssuerAndAudience,
): Promise<string | undefined> {
  const endpoint = client.describe().endpoints.find(({ use }) => use === 'current')?.endpoint;
  if (endpoint === undefined) return undefined;
  const { connect } = await import('../../client/index.js');
  // The unsigned token grants no access, so it is safe to send without TLS.
  await using probeClient = connect(endpoint, {
    token: createUnsignedJwt(issuerRule),
    insecure: true,
  });
  const deadlineMs = performance.now() + KEYS_CHECK_MS_MAX;
  while (performance.now() < deadlineMs) {
    try {
      // Use `members()` as the probe: it has a longer timeout than a member status request.
      await probeClient.members({ endpoint, timeoutMs: JWKS_FETCH_MS_MAX });
      return undefined;
    } catch (error) {
      if (isRollcallError(error) && error.reason === 'ISSUER_KEYS_UNAVAILABLE') {
        // The caller already prints the issuer URL, so return only the part of the message after
        // it.
        const { message } = error;
        return message.slice(message.indexOf(': ', message.indexOf(issuerRule.issuer)) + 1).trim();
      }
      if (!isRollcallError(error, 'TIMEOUT')) return undefined;
    }
  }
  return undefined;
}

function createUnsignedJwt({ issuer, audience }: IssuerAndAudience): string {
  const now = Math.floor(wallMs() / 1_000);
  const claims = { iss: issuer, aud: audience, sub: 'rollcall access issuer', exp: now + HOUR_S };
  const parts = [{ alg: 'ES256', typ: 'JWT' }, claims].map((part) =>
    Buffer.from(JSON.stringify(part)).toString('base64url'),
  );
  return [...parts, Buffer.alloc(SIGNATURE_BYTES).toString('base64url')].join('.');
}

async function explainAccess(
  client: Client,
  identity: string,
  verb: Verb,
  resource: string,
  { output }: Flags,
): Promise<void> {
  const parsedGrant = parseGrant(`${verb} ${resource}`);
  if (typeof parsedGrant === 'string')
    throw new UsageError(parsedGrant, 'specify a service name or a path');
  const subject = identity === 'me' ? {} : { identities: [identity] };
  const decision = await client.admin.access.explain({ verb, path: parsedGrant.path, ...subject });
  if (isDataFormat(output)) return printObject(decision, output);
  const { isAllowed, reason, mode: currentMode } = decision;
  if (!isAllowed) await warnIfUnknownToken(client, identity);
  const effect =
    isAllowed || currentMode === 'enforce'
      ? ''
      : ` (mode ${currentMode}: ${MODE_DESCRIPTIONS[currentMode]})`;
  printText(`${isAllowed ? 'yes' : 'no'}: ${reason}${effect}`);
}

/**
 * Warns if `identity` names an unknown or expired token, because a mistyped name otherwise looks
 * like an identity without roles.
 */
async function warnIfUnknownToken({ admin }: Client, identity: string): Promise<void> {
  const [, token] = /^token:(.*)$/.exec(identity) ?? [];
  if (token === undefined) return;
  const rules = await admin.access.rules().catch(() => undefined);
  if (rules === undefined || hasToken(rules, token, wallMs())) return;
  note(printable(`token ${token} does not exist or has expired`));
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
  if (isInUse) await previewDeregistrations(client, { kind: 'token', name, roles });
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
}

/** Roles belong to a token's name, so during the overlap the old secret would get new ones too. */
function rejectNewRoles({ name, roles: held }: AccessRuleView, roles: readonly string[]): void {
  const added = roles.filter((role) => !held.includes(role));
  if (added.length === 0 || held.includes('admin')) return;
  throw new Failure(
    `the old secret of token ${name} would get the role ${added.join(', ')} too, because it stays valid for an hour`,
    'use --leaked or another name; to give both secrets the new roles, first run `rollcall access grant`',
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

export async function revokeToken(client: Client, name: string, flags: ChangeFlags): Promise<void> {
  await previewDeregistrations(client, { kind: 'token', name, removed: true });
  const revision = await client.admin.access
    .remove('token', name, toChangeOptions(flags))
    .catch(rethrowUnknownRule);
  printText(`token ${name} is revoked, revision ${revision}`);
}
