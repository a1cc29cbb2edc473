/**
 * `rollcall access`: manages role-based access control (RBAC): the enforcement mode, roles, role
 * bindings, tokens and JWT issuers.
 */

import { Argument } from 'commander';
import type { AccessRuleView, Client, RuleChange } from '../../client/index.js';
import { parseGrant } from '../../codec/grant.js';
import { hasKeys } from '../../codec/issuer.js';
import { parseToken } from '../../codec/token.js';
import { describeTime } from '../../format/units.js';
import { describeNear, nearNames } from '../../lib/did-you-mean.js';
import {
  ACCESS_MODES,
  type AccessMode,
  BUILT_IN_ROLES,
  builtInGrants,
  serviceOfRole,
  serviceRole,
  VERBS,
  type Verb,
} from '../../model/access.js';
import { isRollcallError } from '../../model/errors.js';
import { JWKS_FETCH_MS_MAX } from '../../model/limits.js';
import type { Command, Flags } from '../context.js';
import { CAUSES, EXIT, Exit, Failure, UsageError, withRemedy } from '../errors.js';
import { REASON } from '../instance-actions.js';
import { isoTime } from '../json-output.js';
import {
  type Column,
  note,
  printable,
  printLine,
  printObject,
  printRows,
  printText,
} from '../output.js';
import { isDataFormat, parseName, parseSpan } from '../parse.js';
import { readPayload } from '../values/payload.js';

const WHO =
  'cert:NAME, token:NAME, jwt:ISSUER:SUBJECT, digest:USER:HASH, ip:RANGE, or anonymous for all clients';
const WHY = ['--reason <text>', REASON] as const;
const YES = ['--yes', 'proceed even if it deregisters over 30% of the instances of a service'] as const;

export function addAccess(program: Command): void {
  const group = program.child('access', 'manage access control: roles, tokens and JWT issuers');
  group
    .list('list roles, role bindings and tokens')
    .output()
    .quickAction(list)
    .examples([['', 'includes the built-in roles']]);
  group
    .child('mode', 'show or set the access control mode')
    .addArgument(new Argument('[mode]', 'whether access rules are enforced').choices(ACCESS_MODES))
    .option(
      '--allow-unauthenticated-peers',
      'enforce even though unauthenticated peers can join and get full access',
    )
    .option(...YES)
    .option(...WHY)
    .quickAction(mode)
    .examples([
      ['', 'show the current mode'],
      ['report', 'log requests that would be denied, but allow them'],
      ['enforce', 'deny requests that no role permits'],
    ]);
  group
    .child('role', 'create or update a custom role')
    .argument('<name>', 'name of the role')
    .argument('[grants...]', `"VERB RESOURCE" each; verbs: ${VERBS.join(', ')}`)
    .option('--remove', 'delete the role and revoke it from all identities')
    .option(...YES)
    .option(...WHY)
    .quickAction(role)
    .examples([
      ['deployer "register web-*" "read /config"', 'grants on services and on a path'],
      ['deployer --remove', 'identities with this role lose its permissions'],
    ]);
  group
    .child('grant', 'set the roles of an identity, replacing its current roles')
    .argument('<identity>', WHO)
    .argument('<role...>', 'admin, operator, service:NAME, service, caller, or a custom role')
    .option(...YES)
    .option(...WHY)
    .quickAction((client, who: string, roles: string[], options: Act) =>
      grant(client, { who, roles, ...options }),
    )
    .examples([
      ['cert:ann admin', 'clients that present the certificate `ann`'],
      ['cert:web service:web', 'may register instances of web, but of no other service'],
      ['ip:10.0.0.0/8 caller', 'all clients in that network'],
      ['token:web caller', 'replace the roles of an existing token'],
    ]);
  group
    .child('revoke', 'revoke all roles of an identity, or revoke a token')
    .argument('<identity>', WHO)
    .option(...YES)
    .option(...WHY)
    .quickAction(revoke)
    .examples([['cert:ann', 'takes effect immediately, also on open connections']]);
  const token = group.child('token', 'create and revoke access tokens for applications');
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

function addTokens(group: Command): void {
  group
    .child('create', 'create a token and print it; it cannot be shown again')
    .argument('[name]', 'name of the token, whose identity is token:NAME; default: the service')
    .option(
      '--service <name>',
      'may register this service, discover all, and use /config/NAME, /locks/NAME and /elections/NAME',
      parseName,
    )
    .option('--role <role...>', 'roles of the token: caller, operator, admin, or a custom role')
    .option(
      '--ttl <duration>',
      'expires after this long; default: `forever`, or the TTL of the token that it replaces',
      parseSpan,
    )
    .option('--replace', 'rotate the token; the old one stays valid for one more hour')
    .option('--leaked', 'rotate the token; the old one is revoked immediately')
    .option(...YES)
    .option(...WHY)
    .quickAction((client, given: string | undefined, options: Omit<NewToken, 'name'>) => {
      const name = given ?? options.service;
      if (name === undefined)
        throw new UsageError('missing token name', 'pass a name, or --service NAME');
      return createToken(client, { name, ...options });
    })
    .examples([
      ['--service web', 'pass the token to the application as ROLLCALL_TOKEN'],
      ['ci --role operator --ttl 30d', 'a token that expires in 30 days'],
      ['ci --replace', 'rotate the token, keeping its roles and TTL'],
      ['web --leaked', 'replace a compromised token immediately'],
    ]);
  group
    .child('revoke', 'revoke a token immediately')
    .argument('<name>', 'name of the token')
    .option(...YES)
    .option(...WHY)
    .quickAction(revokeToken)
    .examples([['web', 'clients that use the token are denied from now on']]);
}

function addIssuer(group: Command): void {
  group
    .child('issuer', 'trust the JWTs of an issuer: Kubernetes, or an OpenID Connect provider')
    .argument('<name>', 'a name you choose, used in "jwt:NAME:SUBJECT"')
    .argument('[issuer]', 'issuer URL, as in the iss claim of its tokens')
    .option('--audience <name>', 'required audience (aud claim) of its tokens')
    .option(
      '--keys <keys>',
      'its public keys (JWKS): a URL, @FILE, or - for standard input; default: OpenID Connect discovery',
    )
    .option('--remove', 'stop trusting the issuer; its tokens are rejected immediately')
    .option(...YES)
    .option(...WHY)
    .quickAction(issuer)
    .examples([
      ['corp https://login.example.com --audience rollcall', 'discover its keys from that URL'],
      ["rollcall access grant 'jwt:corp:*' caller", 'grant a role to all its subjects'],
      ['corp --remove', 'reject all tokens of that issuer'],
    ]);
}

function addExplain(group: Command): void {
  group
    .child('explain', 'show whether an identity has a permission, and which rule decides')
    .argument('<identity>', `me, or ${WHO}`)
    .addArgument(new Argument('<verb>', 'the action to check').choices(VERBS))
    .argument('<resource>', 'a service name or a path')
    .output()
    .quickAction(explain)
    .examples([
      ['me register web', 'check the credentials that this command uses'],
      ['token:ci write /config', 'check another identity'],
    ]);
}

/** Flags shared by all commands that change access rules. */
interface Act {
  readonly reason?: string | undefined;
  /** Confirms the change even if it deregisters many instances. */
  readonly yes?: true | undefined;
}

/** Converts the shared flags to the options that the SDK expects. */
const acting = ({ reason, yes }: Act) => ({ reason, allowDeregistrations: yes });

interface Shown {
  readonly kind: string;
  readonly name: string;
  /** The grants of a role, the roles of an identity or token, or the audience of an issuer. */
  readonly may: readonly string[];
  readonly expiresAt: number;
}

const COLUMNS: readonly Column<Shown>[] = [
  { title: 'KIND', value: (row) => row.kind },
  { title: 'NAME', value: (row) => row.name },
  { title: 'GRANTS', value: (row) => row.may.join(', ') },
  {
    title: 'EXPIRES',
    value: (row) => (row.expiresAt === 0 ? '' : describeTime(row.expiresAt, Date.now())),
  },
];
const WHAT_MODES_DO: Readonly<Record<AccessMode, string>> = {
  open: 'all requests are allowed',
  report: 'all requests are allowed; members log and count those that would be denied',
  enforce: 'requests that no role permits are denied',
};

export async function list(client: Client, { output }: Pick<Flags, 'output'>): Promise<void> {
  const rules = await client.admin.access.rules();
  const shown = [...builtIn(rules), ...rules.filter(({ kind }) => kind !== 'mode').map(shownOf)];
  await printRows(shown, output, { row: rowOf, columns: COLUMNS });
  if (isDataFormat(output)) return;
  const mode = modeIn(rules);
  note(`mode ${mode}: ${WHAT_MODES_DO[mode]}`);
}

export async function mode(
  client: Client,
  wanted: AccessMode | undefined,
  { allowUnauthenticatedPeers, ...meant }: Act & { readonly allowUnauthenticatedPeers?: true },
): Promise<void> {
  const { access } = client.admin;
  if (wanted === 'enforce') await showLosses(client, { kind: 'mode', mode: wanted });
  if (wanted !== undefined)
    await access.setMode(wanted, { ...acting(meant), allowUnauthenticatedPeers });
  const now = modeIn(await access.rules());
  printLine(`${now}: ${WHAT_MODES_DO[now]}`);
}

async function role(
  client: Client,
  name: string,
  grants: readonly string[],
  { remove, ...meant }: Act & { readonly remove?: true },
): Promise<void> {
  const { access } = client.admin;
  if (remove === true && grants.length > 0)
    throw new UsageError('--remove takes no grants', 'omit either --remove or the grants');
  if (remove === true) {
    await showLosses(client, { kind: 'role', name, removed: true });
    const revision = await access.remove('role', name, acting(meant)).catch(unknownRule);
    return printText(`role ${name} removed, revision ${revision}`);
  }
  if (grants.length === 0)
    throw new UsageError('missing grants', 'add at least one, such as "read /config"');
  await showLosses(client, { kind: 'role', name, grants });
  const revision = await access.setRole(name, grants, acting(meant));
  printText(`role ${name} grants ${grants.join(', ')}, revision ${revision}`);
}

const unknownRule = withRemedy(CAUSES.unknownRule);

interface GrantTerms extends Act {
  readonly who: string;
  readonly roles: readonly string[];
}

export async function grant(client: Client, terms: GrantTerms): Promise<void> {
  const { who, roles } = terms;
  await showLosses(client, { kind: 'holder', name: who, roles });
  const set = () => client.admin.access.setRoles(who, roles, acting(terms));
  const revision = await withRoles(client, roles, set).catch(async (error) => {
    const isUnknown =
      isRollcallError(error, 'INVALID_ARGUMENT') && (await isUnknownToken(client, who));
    return isUnknown ? withRemedy(CAUSES.unknownToken)(error) : Promise.reject(error);
  });
  printText(`${who} has role ${roles.join(', ')}, revision ${revision}`);
}

/** Whether `identity` names a single token of this namespace that does not exist. */
async function isUnknownToken({ admin }: Client, identity: string): Promise<boolean> {
  const [, token] = /^token:([^/*]+)$/.exec(identity) ?? [];
  if (token === undefined) return false;
  const rules = await admin.access.rules().catch(() => undefined);
  return rules?.some(({ kind, name }) => kind === 'token' && name === token) === false;
}

export async function revoke(client: Client, who: string, meant: Act): Promise<void> {
  await showLosses(client, { kind: 'holder', name: who, removed: true });
  const revision = await client.admin.access
    .remove('holder', who, acting(meant))
    .catch(unknownRule);
  printText(`revoked all roles of ${who}, revision ${revision}`);
}

interface IssuerOptions extends Act {
  readonly audience?: string;
  /** A URL, "@FILE", or "-" for standard input. */
  readonly keys?: string;
  readonly remove?: true;
}

async function issuer(
  client: Client,
  name: string,
  url: string | undefined,
  options: IssuerOptions,
): Promise<void> {
  const { audience, remove } = options;
  const { access } = client.admin;
  if (remove === true) {
    await showLosses(client, { kind: 'issuer', name, removed: true });
    const revision = await access.remove('issuer', name, acting(options)).catch(unknownRule);
    return printText(`issuer ${name} is no longer trusted, revision ${revision}`);
  }
  if (url === undefined || audience === undefined)
    throw new UsageError(
      'the issuer URL and --audience are required',
      'use the iss and aud claims of its tokens, such as https://login.example.com --audience rollcall',
    );
  const keys = await keysOf(options.keys);
  const revision = await access.setIssuer(name, { issuer: url, audience, keys }, acting(options));
  printText(`JWTs issued by ${url} authenticate as jwt:${name}:SUBJECT, revision ${revision}`);
  if (keys !== undefined && hasKeys(keys)) return;
  const problem = await keysProblem(client, { issuer: url, audience });
  if (problem === undefined) return;
  throw new Failure(
    `tokens of this issuer cannot be verified yet: a member cannot read the keys of ${url}: ${problem}`,
    'members keep retrying; if they cannot reach or trust that server, run this again with --keys @FILE',
  );
}

async function keysOf(given: string | undefined): Promise<string | undefined> {
  if (given === undefined || URL.canParse(given)) return given;
  return Buffer.from(await readPayload(given)).toString();
}

function modeIn(rules: readonly AccessRuleView[]): AccessMode {
  return rules.find(({ kind }) => kind === 'mode')?.mode || 'open';
}

const isServiceRole = (role: string) => serviceOfRole(role) !== undefined;

function builtIn(rules: readonly AccessRuleView[]): Shown[] {
  const own = new Set(rules.filter(({ kind }) => kind === 'role').map(({ name }) => name));
  // Every service has a built-in role. List only those that are assigned to an identity.
  const held = new Set(rules.flatMap(({ roles }) => roles).filter(isServiceRole));
  return [...Object.keys(BUILT_IN_ROLES), ...[...held].sort()]
    .filter((name) => !own.has(name))
    .map((name) => ({ kind: 'role', name, may: builtInGrants(name)!, expiresAt: 0 }));
}

function shownOf(rule: AccessRuleView): Shown {
  const { kind, name, grants, roles, expiresAt, issuer, audience } = rule;
  if (kind === 'issuer')
    return { kind, name, may: [`authenticates audience ${audience}: ${issuer}`], expiresAt };
  return { kind, name, may: kind === 'role' ? grants : roles, expiresAt };
}

function rowOf({ kind, name, may, expiresAt }: Shown): object {
  return { kind, name, may, endsTime: expiresAt === 0 ? null : isoTime(expiresAt) };
}

/**
 * Prints how many instances a rule change would deregister, before the change is made. If there are
 * many, the member rejects the change unless `--yes` is given.
 */
async function showLosses(client: Client, change: RuleChange): Promise<void> {
  for (const { service, instances, leaving } of await client.admin.access.preview(change))
    note(printable(`${service}: ${leaving} of ${instances} instances would be deregistered`));
}

/**
 * Runs `assignRoles`. If it fails because one of `roles` does not exist, throws a usage error that
 * names the role.
 */
async function withRoles<T>(
  client: Client,
  roles: readonly string[],
  use: () => Promise<T>,
): Promise<T> {
  try {
    return await use();
  } catch (error) {
    const isRefused = isRollcallError(error, 'INVALID_ARGUMENT');
    throw (isRefused ? await noSuchRole(client, roles) : undefined) ?? error;
  }
}

/**
 * Returns a usage error for the first role that does not exist, or undefined if all exist or the
 * rules cannot be read.
 */
async function noSuchRole(client: Client, roles: readonly string[]): Promise<Exit | undefined> {
  const rules = await client.admin.access.rules().catch(() => undefined);
  if (rules === undefined) return undefined;
  const own = rules.filter(({ kind }) => kind === 'role').map(({ name }) => name);
  const known = new Set([...Object.keys(BUILT_IN_ROLES), ...own]);
  const unknown = roles.find((role) => !known.has(role) && !isServiceRole(role));
  if (unknown === undefined) return undefined;
  const message = `unknown role ${unknown}${describeNear(nearNames(unknown, known))}`;
  const hint = 'see `rollcall access list`, or create it with `rollcall access role`';
  return new Exit(EXIT.usage, message, hint);
}

/**
 * Time limit for checking an issuer's keys. A member's JWKS fetch can outlast the client's request
 * timeout, so this leaves time for a retry, which gets the result of the fetch.
 */
const KNOWN_MS_MAX = JWKS_FETCH_MS_MAX + 2_000;
const SIGNATURE_BYTES = 64;
const HOUR_S = 3_600;

/**
 * The issuer and audience of the unsigned JWT that probes whether members can fetch an issuer's
 * keys. The member fetches the keys to verify the token, and reports an error if it cannot.
 */
type NamedIssuer = Pick<AccessRuleView, 'issuer' | 'audience'>;

/**
 * Returns the reason why the connected member cannot fetch the issuer's keys, or undefined if it
 * can or the check is inconclusive.
 */
export async function keysProblem(client: Client, named: NamedIssuer): Promise<string | undefined> {
  const endpoint = client.describe().endpoints.find(({ use }) => use === 'current')?.endpoint;
  if (endpoint === undefined) return undefined;
  const { connect } = await import('../../client/index.js');
  // The unsigned token grants no access, so it is safe to send without TLS.
  await using stranger = connect(endpoint, { token: unsigned(named), insecure: true });
  const until = performance.now() + KNOWN_MS_MAX;
  while (performance.now() < until) {
    try {
      // Use `members()` as the probe: it has a longer timeout than a member status request.
      await stranger.members({ endpoint, timeoutMs: JWKS_FETCH_MS_MAX });
      return undefined;
    } catch (error) {
      if (isRollcallError(error) && error.reason === 'ISSUER_KEYS_UNAVAILABLE') {
        // The caller already prints the issuer URL, so return only the part of the message after
        // it.
        const { message } = error;
        return message.slice(message.indexOf(': ', message.indexOf(named.issuer)) + 1).trim();
      }
      if (!isRollcallError(error, 'TIMEOUT')) return undefined;
    }
  }
  return undefined;
}

function unsigned({ issuer, audience }: NamedIssuer): string {
  const now = Math.floor(Date.now() / 1_000);
  const claims = { iss: issuer, aud: audience, sub: 'rollcall access issuer', exp: now + HOUR_S };
  const parts = [{ alg: 'ES256', typ: 'JWT' }, claims].map((part) =>
    Buffer.from(JSON.stringify(part)).toString('base64url'),
  );
  return [...parts, Buffer.alloc(SIGNATURE_BYTES).toString('base64url')].join('.');
}

async function explain(
  client: Client,
  who: string,
  verb: Verb,
  place: string,
  { output }: Flags,
): Promise<void> {
  const asked = parseGrant(`${verb} ${place}`);
  if (typeof asked === 'string') throw new UsageError(asked, 'specify a service name or a path');
  const whom = who === 'me' ? {} : { identities: [who] };
  const verdict = await client.admin.access.explain({ verb, path: asked.path, ...whom });
  if (isDataFormat(output)) return printObject(verdict, output);
  const { isAllowed, reason, mode: now } = verdict;
  if (!isAllowed) await hintToken(client, who);
  const effect = isAllowed || now === 'enforce' ? '' : ` (mode ${now}: ${WHAT_MODES_DO[now]})`;
  printText(`${isAllowed ? 'yes' : 'no'}: ${reason}${effect}`);
}

/**
 * Warns if `identity` names an unknown or expired token, because a mistyped name otherwise looks
 * like an identity without roles.
 */
async function hintToken({ admin }: Client, who: string): Promise<void> {
  const [, token] = /^token:(.*)$/.exec(who) ?? [];
  if (token === undefined) return;
  const rules = await admin.access.rules().catch(() => undefined);
  if (rules === undefined || hasToken(rules, token, Date.now())) return;
  note(printable(`token ${token} does not exist or has expired`));
}

interface NewToken extends Act {
  readonly name: string;
  readonly service?: string;
  readonly role?: readonly string[];
  readonly ttl?: number | 'forever';
  readonly replace?: true;
  /** The previous token may be compromised, so it is revoked immediately. */
  readonly leaked?: true;
}

/**
 * How long a rotated token stays valid, so that applications have time to switch to the new one.
 */
const FORMER_MS = 3_600_000;

/**
 * Creates or rotates a token. Only the token goes to standard output, so that it can be piped or
 * redirected.
 */
export async function createToken(client: Client, terms: NewToken): Promise<void> {
  const { name } = terms;
  const { access } = client.admin;
  const rules = await access.rules();
  const isInUse = hasToken(rules, name, Date.now());
  const isRotation = terms.replace === true || terms.leaked === true;
  if (isInUse && !isRotation)
    throw new Failure(
      `token ${name} already exists; overwriting it would lock out the clients that use it`,
      'choose another name, or rotate it with --replace: the old token then stays valid for one more hour',
    );
  const rotated = rules.find((rule) => isRotation && rule.kind === 'token' && rule.name === name);
  const [roles, ttlMs] = [chooseRoles(terms, rotated), chooseTtl(terms, rotated)];
  // The audit log records creation and rotation the same way, so mention a rotation in the reason.
  const what = 'replaces the previous token';
  const replacing = terms.reason === undefined ? what : `${terms.reason} (${what})`;
  const reason = isInUse ? replacing : terms.reason;
  const overlapMs = isInUse && terms.leaked !== true ? FORMER_MS : undefined;
  if (isInUse) await showLosses(client, { kind: 'token', name, roles });
  const act = acting({ ...terms, reason });
  const create = () => access.createToken(name, { roles, ttlMs, overlapMs }, act);
  const token = await withRoles(client, roles, create);
  printLine(token);
  const expiry = ttlMs === undefined ? 'does not expire' : `expires ${isoTime(Date.now() + ttlMs)}`;
  const who = `token:${parseToken(token)?.name ?? name}`;
  note(`${who} has role ${roles.join(', ')}; it ${expiry}. It will not be shown again`);
  if (terms.role?.includes('service') && !rules.some(isRole('service')))
    note('the role "service" may register as any service; --service NAME allows only one');
  if (!isInUse) return;
  const until = describeFormer(overlapMs, rotated?.expiresAt ?? 0);
  note(`the previous token is ${until}: give the new one to the applications that use it`);
}

const isRole = (name: string) => (rule: AccessRuleView) =>
  rule.kind === 'role' && rule.name === name;

/** Describes how long the previous token stays valid. A rotation never extends its lifetime. */
function describeFormer(overlapMs: number | undefined, expiresAt: number): string {
  if (overlapMs === undefined) return 'rejected from now on';
  const expiresSooner = expiresAt > 0 && expiresAt < Date.now() + overlapMs;
  return expiresSooner ? `valid until ${isoTime(expiresAt)}` : 'valid for another hour';
}

/**
 * Returns the roles of the new token. A rotation that specifies no roles keeps those of the
 * previous token.
 */
function chooseRoles(
  { service, role = [] }: NewToken,
  rotated: AccessRuleView | undefined,
): readonly string[] {
  const roles = service === undefined ? role : [serviceRole(service), ...role];
  if (roles.length > 0) return roles;
  if (rotated !== undefined) return rotated.roles;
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
  { name, ttl }: NewToken,
  rotated: AccessRuleView | undefined,
): number | undefined {
  if (ttl !== undefined) return ttl === 'forever' ? undefined : ttl;
  if (rotated === undefined || rotated.expiresAt === 0) return undefined;
  if (rotated.ttlMs > 0) return rotated.ttlMs;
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

export async function revokeToken(client: Client, name: string, meant: Act): Promise<void> {
  await showLosses(client, { kind: 'token', name, removed: true });
  const revision = await client.admin.access
    .remove('token', name, acting(meant))
    .catch(unknownRule);
  printText(`token ${name} is revoked, revision ${revision}`);
}
