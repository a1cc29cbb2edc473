/**
 * Schema and validation for a member's settings, and their conversion to `MemberOptions`. All
 * errors are reported at once, each under the name that the setting has in its source (flag,
 * variable or file). A configuration that would expose an unprotected member to other machines is
 * rejected. This module reads neither files nor the environment.
 */

import { isIP } from 'node:net';
import { resolve } from 'node:path';
import * as v from 'valibot';
import type { BackupPlan } from '../../../backup/schedule.js';
import { parseDuration } from '../../../lib/duration.js';
import { formatHostPort, isLoopback, isPort, isWildcard } from '../../../lib/net/address.js';
import { DEFAULT_CLUSTER } from '../../../model/cluster-epoch.js';
import { CONNECTIONS_MAX } from '../../../model/limits.js';
import { DOORS, type Door, GUEST_DOORS } from '../../../protocols/definitions.js';
import { ANY, identityProblem } from '../../../security/tls/uri-identity.js';
import type { InitialMember } from '../../../server/data-dir.js';
import type { DoorChoices } from '../../../server/protocol.js';
import {
  isHost,
  MEMBER_NAME,
  NAME_RULE,
  quote,
  readInitialMembers,
  splitAddress,
} from './initial-members.js';
import {
  filesIn,
  isProofWanted,
  TRUST_SETTINGS,
  type TrustFiles,
  type TrustSettings,
  trustOf,
  trustProblems,
} from './peer-auth.js';

const LOG_LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'silent'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

export interface MemberOptions {
  readonly name: string;
  /** The cluster name that the operator chose. */
  readonly cluster: string;
  readonly dataDir: string;
  /** The members that bootstrap the cluster. Empty if this member is not one of them. */
  readonly initialMembers: readonly InitialMember[];
  /**
   * Peer addresses of a running cluster to join. Undefined for an initial member that must not join
   * an existing cluster.
   */
  readonly joinVia: readonly string[] | undefined;
  /** The enabled listeners by protocol name, in the order of the protocol definitions. */
  readonly doors: Readonly<Record<string, DoorPlace>>;
  readonly trust: TrustFiles;
  /**
   * Names of the listeners that accept unauthenticated connections from other machines, which the
   * operator allowed with `--insecure`.
   */
  readonly exposed: readonly string[];
  /** Whether metrics can be read without authentication, regardless of the access rules. */
  readonly isMetricsOpen: boolean;
  /** Host names that HTTP clients may use without a token, besides those of the members. */
  readonly allowedHosts: readonly string[] | undefined;
  /** Maximum number of concurrent client connections. */
  readonly maxConnections: number;
  /** Schedule for automatic backups. Undefined disables them. */
  readonly backups: BackupPlan | undefined;
  readonly logLevel: LogLevel;
}

interface DoorPlace extends Door {
  /** The address to listen on, as HOST:PORT. */
  readonly listen: string;
  /** The address to advertise to clients and peers, as HOST:PORT. */
  readonly address: string;
  /** Protocol-specific settings by name. Omitted if the protocol has none. */
  readonly choices?: DoorChoices;
}

const HOST_RULE = 'must be a host name or an IP address, without a port';

const BACKUP_EVERY_MS_MIN = 60_000;

/**
 * Creates a schema for a string setting. A value of the wrong type gets the same error message as
 * an invalid string.
 */
const text = (isValid: (text: string) => boolean, rule: string) =>
  v.pipe(v.string(rule), v.check(isValid, rule));
const number = (isValid: (number: number) => boolean, rule: string) =>
  v.pipe(v.number(rule), v.check(isValid, rule));
const wholeUpTo = (max: number) =>
  number(
    (count) => Number.isInteger(count) && count >= 1 && count <= max,
    `must be an integer from 1 to ${max}`,
  );

const FOLDER = text((path) => path !== '', 'must be a directory');
const SWITCH = v.boolean('must be true or false');

const addressesIn = (list: string): string[] => list.split(',').map((part) => part.trim());
const portOf = ({ name }: Door): string => `${name}-port`;
/**
 * Returns a protocol's own settings, each with its full name, which has the protocol name as a
 * prefix.
 */
const settingsOf = ({ name: door, settings = [] }: Door) =>
  settings.map((setting) => ({ ...setting, fullName: `${door}-${setting.name}` }));

/**
 * Schemas of all settings. Each setting has the same name in the config file, as a flag (`--name`)
 * and in the environment (`ROLLCALL_NAME`).
 */
const SETTINGS: Readonly<Record<string, v.GenericSchema>> = {
  name: text((name) => MEMBER_NAME.test(name), NAME_RULE),
  cluster: text(isClusterName, 'must be at most 63 lowercase letters, digits and dashes'),
  'data-dir': FOLDER,
  'initial-members': v.pipe(
    v.custom<string | Record<string, unknown>>(isTextOrMap, 'must be a list of members with their HOST:PORT addresses'),
    v.rawTransform<string | Record<string, unknown>, readonly InitialMember[]>(
      ({ dataset, addIssue, NEVER }) => {
        const { members, problems } = readInitialMembers(dataset.value);
        for (const message of problems) addIssue({ message });
        return problems.length === 0 ? members : NEVER;
      },
    ),
  ),
  join: v.pipe(
    text(
      (list) => addressesIn(list).every((address) => splitAddress(address)),
      'must be peer addresses of members, HOST:PORT,HOST:PORT',
    ),
    v.transform(addressesIn),
  ),
  ...TRUST_SETTINGS,
  listen: text(isHost, HOST_RULE),
  advertise: v.pipe(
    text(isHost, HOST_RULE),
    v.check((host) => !isWildcard(host), 'must be an address that others can connect to'),
  ),
  ...Object.fromEntries(
    DOORS.flatMap((door) => [
      ...(door.guests === undefined ? [] : [[door.name, SWITCH] as const]),
      ...settingsOf(door).map(
        ({ fullName, rule, isValid }) => [fullName, text(isValid, rule)] as const,
      ),
      [portOf(door), number(isPort, 'must be a port from 1 to 65535')] as const,
    ]),
  ),
  insecure: SWITCH,
  'open-metrics': SWITCH,
  'allowed-hosts': v.pipe(
    text(
      (list) => addressesIn(list).every(isHost),
      'must be host names without ports, as in rollcall,rollcall.example.com',
    ),
    v.transform(addressesIn),
  ),
  'max-connections': wholeUpTo(1_000_000),
  'backup-dir': FOLDER,
  'backup-every': text(
    (every) => (parseDuration(every) ?? 0) >= BACKUP_EVERY_MS_MIN,
    'must be a duration of at least one minute, such as 1h',
  ),
  'backup-keep': wholeUpTo(10_000),
  'log-level': v.picklist(LOG_LEVELS, `must be one of ${LOG_LEVELS.join(', ')}`),
};

interface Settings extends TrustSettings {
  readonly name: string;
  readonly cluster: string;
  readonly 'data-dir': string;
  readonly 'initial-members': readonly InitialMember[];
  readonly join: readonly string[] | undefined;
  readonly listen: string;
  readonly advertise: string | undefined;
  readonly insecure: boolean;
  readonly 'open-metrics': boolean;
  readonly 'allowed-hosts': readonly string[] | undefined;
  readonly 'tls-dir': string | undefined;
  readonly 'max-connections': number;
  /** Directory for automatic backups. Undefined disables them. */
  readonly 'backup-dir': string | undefined;
  readonly 'backup-every': string;
  readonly 'backup-keep': number;
  readonly 'log-level': LogLevel;
  /** The settings of the protocol listeners, such as their ports. */
  readonly [name: string]: unknown;
}

export const SETTING_NAMES: readonly string[] = Object.keys(SETTINGS);

/**
 * Default values of the optional settings. The peer port defaults to the port of this member's
 * address in `initial-members`.
 */
const DEFAULTS: Readonly<Record<string, unknown>> = {
  cluster: DEFAULT_CLUSTER,
  listen: '127.0.0.1',
  ...Object.fromEntries(DOORS.map((door) => [portOf(door), door.port])),
  'peer-port': undefined,
  'initial-members': [],
  ...Object.fromEntries(GUEST_DOORS.map(({ name }) => [name, false])),
  insecure: false,
  'open-metrics': false,
  'max-connections': CONNECTIONS_MAX,
  'backup-every': '1h',
  'backup-keep': 24,
  'log-level': 'info',
};

const REQUIRED: readonly string[] = ['name', 'data-dir', 'initial-members'];

export interface GivenSetting {
  /**
   * The value as its source provides it: a string from a flag, or possibly a number or boolean from
   * a file.
   */
  readonly value: unknown;
  /**
   * How error messages refer to the setting, for example "--name", "ROLLCALL_NAME" or "r1.yaml:3:
   * name".
   */
  readonly label: string;
}

export type GivenSettings = Readonly<Record<string, GivenSetting | undefined>>;

export type ParsedOptions =
  | { readonly ok: true; readonly options: MemberOptions; readonly settings: Settings }
  | { readonly ok: false; readonly problems: readonly string[] };

/** Returns the schema type of a setting, such as "number" or "boolean". */
export const typeOf = (name: string): string => SETTINGS[name]!.type;
export const flagOf = (name: string): string => `--${name}`;
export const variableOf = (name: string): string =>
  `ROLLCALL_${name.toUpperCase().replaceAll('-', '_')}`;

export function parseSettings(given: GivenSettings): ParsedOptions {
  const isNeeded = (name: string) =>
    REQUIRED.includes(name) && !(name === 'initial-members' && given.join !== undefined);
  const parsed = SETTING_NAMES.map(
    (name) => [name, parseOne(name, given[name], isNeeded(name))] as const,
  );
  const problems = parsed.flatMap(([, { problems }]) => problems);
  if (problems.length > 0) return { ok: false, problems };
  const values = Object.fromEntries(parsed.map(([name, { value }]) => [name, value]));
  return place(values as Settings, given);
}

function parseOne(name: string, given: GivenSetting | undefined, isNeeded: boolean) {
  if (given === undefined) {
    return { value: DEFAULTS[name], problems: isNeeded ? [missing(name)] : [] };
  }
  const { label, value } = given;
  const parsed = v.safeParse(SETTINGS[name]!, value);
  if (parsed.success) return { value: parsed.output, problems: [] };
  return { problems: parsed.issues.map((issue) => `${label} ${say(issue, value)}`) };
}

function missing(name: string): string {
  const text = `${flagOf(name)} is required: as a flag, as ${variableOf(name)}, or as ${name} in a file`;
  return name === 'initial-members'
    ? `${text}; to join a running cluster, pass --join instead`
    : text;
}

/**
 * Formats a validation issue and appends the rejected value. Issues from a transform already quote
 * the value.
 */
function say({ type, message }: v.GenericIssue, value: unknown): string {
  return type === 'raw_transform' ? message : `${message}, not ${quote(value)}`;
}

/** Validates the constraints between settings and, if they hold, builds the member options. */
function place(settings: Settings, given: GivenSettings): ParsedOptions {
  const label = (name: string): string => given[name]?.label ?? flagOf(name);
  const self = founder(settings) ?? newcomer(settings, label);
  if (typeof self === 'string') return { ok: false, problems: [self] };
  const { port: ownPeerPort } = splitAddress(self.peerAddress)!;
  const placed: Settings = {
    ...settings,
    ...filesIn(settings['tls-dir'], settings.name, settings),
    'peer-port': settings['peer-port'] ?? ownPeerPort,
  };
  const doors = DOORS.filter(({ name, guests }) => guests === undefined || placed[name] === true);
  const problems = [
    ...portProblems(doors.map(portOf), placed, label),
    ...trustProblems(placed, label),
    ...exposureProblems(placed, doors, label),
    ...uselessProblems(given),
    ...backupProblems((name) => given[name]?.label),
  ];
  if (problems.length > 0) return { ok: false, problems };
  return { ok: true, options: placeMember(placed, self, doors), settings: placed };
}

function founder({ name, 'initial-members': all }: Settings): InitialMember | undefined {
  return all.find((member) => member.name === name);
}

/**
 * Returns the name and peer address of a member that joins a running cluster, or an error message.
 * The address is the advertised one, which defaults to the listen address.
 */
function newcomer(settings: Settings, label: Label): InitialMember | string {
  const { name, listen, advertise = listen, join } = settings;
  if (join === undefined) return `${label('initial-members')} must contain ${name}, this member`;
  if (isWildcard(advertise))
    return `${label('listen')} ${listen} is not an address that other members can connect to: add --advertise with a reachable address`;
  const port = settings['peer-port'] ?? DOORS.find((door) => door.name === 'peer')!.port;
  const self = { name, peerAddress: formatHostPort(advertise, port as number) };
  if (others(join, self) === undefined)
    return `${label('join')} lists only ${self.peerAddress}, which is this member's own address`;
  return self;
}

/**
 * Returns the join addresses other than this member's own, or undefined if none remain. This lets
 * all members use the same `--join` list.
 */
function others(join: readonly string[] | undefined, { peerAddress }: InitialMember) {
  const addresses = join?.filter((address) => address !== peerAddress) ?? [];
  return addresses.length > 0 ? addresses : undefined;
}

type Label = (name: string) => string;

function portProblems(names: readonly string[], settings: Settings, label: Label): string[] {
  return names.flatMap((name, i) =>
    names
      .slice(i + 1)
      .filter((other) => settings[other] === settings[name])
      .map((other) => `${label(name)} and ${label(other)} must differ: both are ${settings[name]}`),
  );
}

function exposureProblems(settings: Settings, doors: readonly Door[], label: Label): string[] {
  const { listen, insecure } = settings;
  const open = unprotected(settings, doors).map((door) => `${door.name} ${settings[portOf(door)]}`);
  if (open.length === 0 || insecure) return [];
  return [
    `${label('listen')} ${listen} is reachable from other machines, and these ports accept unauthenticated connections: ` + `${open.join(', ')}; use --insecure only on a trusted network`,
  ];
}

/**
 * Returns the listeners that other machines can reach without protection. The peer listener is
 * protected by certificates or a join secret. Client listeners need TLS: clients do not
 * authenticate until access rules are enforced, and after that an eavesdropper could read their
 * credentials from plaintext connections.
 */
function unprotected(settings: Settings, doors: readonly Door[]): readonly Door[] {
  if (isLoopback(settings.listen)) return [];
  const trust = trustOf(settings);
  const isProven = { members: isProofWanted(trust), clients: trust.tls?.mode === 'require' };
  return doors.filter(({ name }) => !isProven[name === 'peer' ? 'members' : 'clients']);
}

/**
 * Reports a setting for a protocol that is not enabled, because the operator probably meant to
 * enable it. There is no error if the protocol was disabled explicitly.
 */
function uselessProblems(given: GivenSettings): string[] {
  return GUEST_DOORS.flatMap((door) => {
    const names = [portOf(door), ...settingsOf(door).map(({ fullName }) => fullName)];
    const useless = names.map((name) => given[name]).find((one) => one !== undefined);
    if (useless === undefined || given[door.name] !== undefined) return [];
    return [`${useless.label} requires ${flagOf(door.name)}, which enables that listener`];
  });
}

function placeMember(
  settings: Settings,
  self: InitialMember,
  doors: readonly Door[],
): MemberOptions {
  const { listen } = settings;
  // A wildcard address cannot be advertised, so default to the host of this member's peer address.
  const found = isWildcard(listen) ? splitAddress(self.peerAddress)!.host : listen;
  const { advertise = found } = settings;
  return {
    name: settings.name,
    cluster: settings.cluster,
    dataDir: resolve(settings['data-dir']),
    initialMembers: founder(settings) === undefined ? [] : settings['initial-members'],
    joinVia: others(settings.join, self),
    doors: Object.fromEntries(
      doors.map((door) => {
        const port = settings[portOf(door)] as number;
        const place = {
          listen: formatHostPort(listen, port),
          address: formatHostPort(advertise, port),
        };
        const choices = settingsOf(door).map(({ name, fullName }) => [name, settings[fullName]]);
        return [door.name, { ...door, ...place, choices: Object.fromEntries(choices) }];
      }),
    ),
    trust: trustOf(settings),
    exposed: unprotected(settings, doors).map(({ name }) => name),
    isMetricsOpen: settings['open-metrics'],
    allowedHosts: settings['allowed-hosts'],
    maxConnections: settings['max-connections'],
    backups: backupsOf(settings),
    logLevel: settings['log-level'],
  };
}

/**
 * Returns whether a cluster name is valid. It must be usable in the URI identity of a certificate.
 */
function isClusterName(cluster: string): boolean {
  return identityProblem({ cluster, member: ANY }) === undefined;
}

function isTextOrMap(value: unknown): boolean {
  return typeof value === 'string' || Object.prototype.toString.call(value) === '[object Object]';
}

function backupsOf(settings: Settings): BackupPlan | undefined {
  const { 'backup-dir': dir, 'backup-every': every, 'backup-keep': keep } = settings;
  return dir === undefined
    ? undefined
    : { dir: resolve(dir), everyMs: parseDuration(every)!, keep };
}

/**
 * Reports backup settings that have no effect without `backup-dir`. `getLabel` returns undefined
 * for a setting that was not given.
 */
function backupProblems(labelOf: (name: string) => string | undefined): string[] {
  if (labelOf('backup-dir') !== undefined) return [];
  const useless = ['backup-every', 'backup-keep'].map(labelOf).filter((one) => one !== undefined);
  return useless.map((label) => `${label} requires --backup-dir: no backups are taken without it`);
}

/**
 * Returns a warning if the other members could not reach this member at the address that it listens
 * on. Such a member starts and then waits for its peers forever. It is not a configuration error,
 * because a proxy may forward the traffic. `isListenExplicit` is true if the operator set `listen`.
 */
export function reachProblem(
  { name, initialMembers, joinVia, doors }: MemberOptions,
  isMeant: boolean,
): string | undefined {
  const self = initialMembers.find((member) => member.name === name);
  if (self === undefined) return newcomerProblem(joinVia ?? [], doors.peer!.address);
  const { host, port } = splitAddress(self.peerAddress)!;
  const { host: listen, port: own } = splitAddress(doors.peer!.listen)!;
  if (port !== own) {
    return (
      `initial-members lists ${name} at port ${port}, but it listens on port ${own}: omit ` + `--peer-port, unless a proxy forwards port ${port} to ${own}`
    );
  }
  if (!isHere(self)) {
    if (isMeant || !isLoopback(listen)) return movedProblem(self, doors.peer!);
    return (
      `other members connect to ${name} at ${host}, but it listens only on ${listen}: add --listen ` + `${host}, or --listen ${listen} if a proxy forwards to it`
    );
  }
  const remote = initialMembers.find((member) => !isHere(member));
  if (remote === undefined) return undefined;
  return (
    `initial-members lists ${name} at the loopback address ${host}, which ${remote.name} (${remote.peerAddress}) ` + 'cannot reach: use an address that all members can reach'
  );
}

/**
 * Detects a member whose IP address changed while only one of `listen` and `initial-members` was
 * updated.
 */
function movedProblem(
  { name, peerAddress }: InitialMember,
  { listen: listenAddress, address }: DoorPlace,
): string | undefined {
  const { host, port } = splitAddress(peerAddress)!;
  const listen = splitAddress(listenAddress)!.host;
  const said = [listen, splitAddress(address)!.host];
  const isOpen = isLoopback(listen) || isWildcard(listen) || [host, ...said].some(isName);
  if (isOpen || said.some((place) => spelled(place) === spelled(host))) return undefined;
  return (
    `initial-members lists ${name} at ${host}, but it listens only on ${listen}: change the entry to ` + `${name}=${formatHostPort(listen, port)}, or use --listen 0.0.0.0 if ${host} routes to this machine`
  );
}

/**
 * Returns whether a host is a DNS name, which may resolve to any address, as opposed to an IP
 * address.
 */
const isName = (host: string): boolean => isIP(host) === 0;

/**
 * Returns the canonical form of an IP address, so that different notations of one IPv6 address
 * compare equal.
 */
const spelled = (ip: string): string => new URL(`http://${formatHostPort(ip, 1)}`).hostname;

function newcomerProblem(via: readonly string[], address: string): string | undefined {
  const remote = via.find((peerAddress) => !isHere({ peerAddress }));
  if (remote === undefined || !isLoopback(splitAddress(address)!.host)) return undefined;
  return (
    `this member advertises the loopback address ${address}, which ${remote} cannot reach: add --listen ` + 'with an address that all members can reach, or --advertise if a proxy forwards to it'
  );
}

function isHere({ peerAddress }: Pick<InitialMember, 'peerAddress'>): boolean {
  return isLoopback(splitAddress(peerAddress)!.host);
}
