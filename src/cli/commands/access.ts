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
  'cert:NAME, token:NAME, jwt:ISSUER:SUBJECT, digest:USER:HASH, ip:RANGE, or anonymous for everybody';
const WHY = ['--reason <text>', REASON] as const;
const YES = ['--yes', 'do it even if more than 30 % of the instances of a service leave'] as const;

export function addAccess(program: Command): void {
  const group = program.child('access', 'show and set who may do what');
  group
    .list('list roles, who has them, and tokens')
    .output()
    .quickAction(list)
    .examples([['', 'the built-in roles too']]);
  group
    .child('mode', 'show or set whether rules are enforced')
    .addArgument(new Argument('[mode]', 'whether rules are enforced').choices(ACCESS_MODES))
    .option(
      '--allow-unauthenticated-peers',
      'enforce although anybody can join as a member, and then do everything',
    )
    .option(...YES)
    .option(...WHY)
    .quickAction(mode)
    .examples([
      ['', 'which it is'],
      ['report', 'members log who would be refused, and refuse nobody'],
      ['enforce', 'whoever lacks a role is refused'],
    ]);
  group
    .child('role', 'make or change a role of your own')
    .argument('<name>', 'of the role')
    .argument('[grants...]', `"VERB PLACE" each; verbs: ${VERBS.join(', ')}`)
    .option('--remove', 'remove the role, and take it from everybody')
    .option(...YES)
    .option(...WHY)
    .quickAction(role)
    .examples([
      ['deployer "register web-*" "read /config"', 'a service, a path'],
      ['deployer --remove', 'whoever had it loses what it allowed'],
    ]);
  group
    .child('grant', 'give somebody roles, in place of those they had')
    .argument('<who>', WHO)
    .argument('<role...>', 'admin, operator, service:NAME, service, caller, or one of your own')
    .option(...YES)
    .option(...WHY)
    .quickAction((client, who: string, roles: string[], options: Act) =>
      grant(client, { who, roles, ...options }),
    )
    .examples([
      ['cert:ann admin', 'whoever shows the certificate `ann`'],
      ['cert:web service:web', 'the servers of web, and no other service'],
      ['ip:10.0.0.0/8 caller', 'everybody in that network'],
      ['token:web caller', 'a token that is there, in place of its roles'],
    ]);
  group
    .child('revoke', 'take all roles from somebody, or revoke a token')
    .argument('<who>', WHO)
    .option(...YES)
    .option(...WHY)
    .quickAction(revoke)
    .examples([['cert:ann', 'at once, on open connections too']]);
  const token = group.child('token', 'make and remove tokens of programs');
  addTokens(token);
  token.examples([['create --service web', 'and print it']]);
  addIssuer(group);
  addExplain(group);
  group.examples([
    ['grant cert:ann admin', 'begin with somebody who may change the rules'],
    ['token create --service web', 'for a server that registers itself'],
    ['mode report', 'log who would be refused, and refuse nobody'],
    ['mode enforce', 'refuse whoever lacks a role'],
  ]);
}

function addTokens(group: Command): void {
  group
    .child('create', 'make a token and print it; it cannot be shown again')
    .argument('[name]', 'name of the token, whose identity is token:NAME; default: the service')
    .option(
      '--service <name>',
      'may register this service, discover all, and use /config/NAME, /locks/NAME and /elections/NAME',
      parseName,
    )
    .option('--role <role...>', 'what it may do: caller, operator, admin, or a role of your own')
    .option(
      '--ttl <duration>',
      'expires after this long; default: `forever`, or the TTL of the token that it replaces',
      parseSpan,
    )
    .option('--replace', 'replace the token of that name, which works for one more hour')
    .option('--leaked', 'replace the token of that name, which stops working at once')
    .option(...YES)
    .option(...WHY)
    .quickAction((client, given: string | undefined, options: Omit<NewToken, 'name'>) => {
      const name = given ?? options.service;
      if (name === undefined)
        throw new UsageError('the name of the token is missing', 'add one, or --service NAME');
      return createToken(client, { name, ...options });
    })
    .examples([
      ['--service web', 'give it to the program as ROLLCALL_TOKEN'],
      ['ci --role operator --ttl 30d', 'one that expires'],
      ['ci --replace', 'rotate it: the same roles and TTL'],
      ['web --leaked', 'when somebody has stolen the former one'],
    ]);
  group
    .child('revoke', 'revoke a token at once')
    .argument('<name>', 'name of the token')
    .option(...YES)
    .option(...WHY)
    .quickAction(revokeToken)
    .examples([['web', 'programs that use it are refused from now on']]);
}

function addIssuer(group: Command): void {
  group
    .child('issuer', 'trust the JWTs of an issuer: Kubernetes, or an OpenID Connect provider')
    .argument('<name>', 'of your own, for "jwt:NAME:SUBJECT"')
    .argument('[issuer]', 'as its tokens name it (iss)')
    .option('--audience <name>', 'the audience that its tokens must name (aud)')
    .option(
      '--keys <keys>',
      'its public keys (JWKS): a URL, @FILE, or - for standard input; without it the issuer is asked where they are',
    )
    .option('--remove', 'stop trusting it; its tokens are refused at once')
    .option(...YES)
    .option(...WHY)
    .quickAction(issuer)
    .examples([
      ['corp https://login.example.com --audience rollcall', 'its keys are found at that URL'],
      ["rollcall access grant 'jwt:corp:*' caller", 'every subject of that issuer'],
      ['corp --remove', 'whoever shows one of its tokens is refused'],
    ]);
}

function addExplain(group: Command): void {
  group
    .child('explain', 'tell whether somebody may do something, and by which rule')
    .argument('<who>', `me, or ${WHO}`)
    .addArgument(new Argument('<verb>', 'what').choices(VERBS))
    .argument('<place>', 'a service, or a path')
    .output()
    .quickAction(explain)
    .examples([
      ['me register web', 'may I do it, with the credentials of this command?'],
      ['token:ci write /config', 'for somebody else'],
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
  { title: 'MAY', value: (row) => row.may.join(', ') },
  {
    title: 'ENDS',
    value: (row) => (row.expiresAt === 0 ? '' : describeTime(row.expiresAt, Date.now())),
  },
];
const WHAT_MODES_DO: Readonly<Record<AccessMode, string>> = {
  open: 'everybody may do everything',
  report: 'everybody may do everything; members log and count who lacks a role',
  enforce: 'whoever lacks a role is refused',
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
    throw new UsageError('--remove takes no grants', 'leave out one of the two');
  if (remove === true) {
    await showLosses(client, { kind: 'role', name, removed: true });
    const revision = await access.remove('role', name, acting(meant)).catch(unknownRule);
    return printText(`role ${name} removed, revision ${revision}`);
  }
  if (grants.length === 0)
    throw new UsageError('a grant is missing', 'add some, such as "read /config"');
  await showLosses(client, { kind: 'role', name, grants });
  const revision = await access.setRole(name, grants, acting(meant));
  printText(`role ${name} may ${grants.join(', ')}, revision ${revision}`);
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
  printText(`${who} has no role any more, revision ${revision}`);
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
    return printText(`issuer ${name} is not trusted any more, revision ${revision}`);
  }
  if (url === undefined || audience === undefined)
    throw new UsageError(
      'the URL of the issuer and --audience are missing',
      'add them as the tokens name them, such as https://login.example.com --audience rollcall',
    );
  const keys = await keysOf(options.keys);
  const revision = await access.setIssuer(name, { issuer: url, audience, keys }, acting(options));
  printText(`whoever shows a JWT of ${url} is jwt:${name}:SUBJECT, revision ${revision}`);
  if (keys !== undefined && hasKeys(keys)) return;
  const problem = await keysProblem(client, { issuer: url, audience });
  if (problem === undefined) return;
  throw new Failure(
    `nobody is let in by that yet: a member cannot read the keys of ${url}: ${problem}`,
    'members go on trying; where they cannot reach or trust that server, run this again with its keys: --keys @FILE',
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
    return { kind, name, may: [`name callers of ${audience}: ${issuer}`], expiresAt };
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
    note(printable(`${service}: ${leaving} of ${instances} instances would leave the roll`));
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
  const message = `there is no role ${unknown}${describeNear(nearNames(unknown, known))}`;
  const hint = 'see `rollcall access list`, or make it with `rollcall access role`';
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
  if (typeof asked === 'string') throw new UsageError(asked, 'name a service or a path');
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
  note(printable(`there is no token ${token}, or it has ended`));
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
      `there is a token ${name} already: programs that use it would be refused`,
      'choose another name, or replace it with --replace: the old token then works for one more hour',
    );
  const rotated = rules.find((rule) => isRotation && rule.kind === 'token' && rule.name === name);
  const [roles, ttlMs] = [chooseRoles(terms, rotated), chooseTtl(terms, rotated)];
  // The audit log records creation and rotation the same way, so mention a rotation in the reason.
  const what = 'replaces the former token';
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
  note(`${who} has role ${roles.join(', ')}; it ${expiry}. It is not shown again`);
  if (terms.role?.includes('service') && !rules.some(isRole('service')))
    note('the role service may register as any service; --service NAME allows only one');
  if (!isInUse) return;
  const until = describeFormer(overlapMs, rotated?.expiresAt ?? 0);
  note(`the former token is ${until}: give this one to the programs that used it`);
}

const isRole = (name: string) => (rule: AccessRuleView) =>
  rule.kind === 'role' && rule.name === name;

/** Describes how long the previous token stays valid. A rotation never extends its lifetime. */
function describeFormer(overlapMs: number | undefined, expiresAt: number): string {
  if (overlapMs === undefined) return 'refused from now on';
  const expiresSooner = expiresAt > 0 && expiresAt < Date.now() + overlapMs;
  return expiresSooner ? `good until ${isoTime(expiresAt)}` : 'good for another hour';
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
