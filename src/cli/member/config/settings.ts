/**
 * Schema and validation for a member's settings, and their conversion to `MemberOptions`. All
 * errors are reported at once, each under the name that the setting has in its source (flag,
 * variable or file). A configuration that would expose an unprotected member to other machines is
 * rejected. This module reads neither files nor the environment.
 */

import { isIP } from 'node:net';
import { resolve } from 'node:path';
import * as v from 'valibot';
import { parseDuration } from '../../../common/lib/duration.js';
import {
  formatHostPort,
  isLoopback,
  isWildcard,
  PORT_MAX,
} from '../../../common/lib/net/address.js';
import { DEFAULT_CLUSTER_NAME } from '../../../common/model/cluster-epoch.js';
import { CONNECTIONS_MAX } from '../../../common/model/limits.js';
import { validateRegionName } from '../../../common/model/regions.js';
import { ANY_MEMBER, validateMemberIdentity } from '../../../common/security/tls/uri-identity.js';
import { BOOLEAN_SCHEMA, choiceSchema, integerSchema } from '../../../common/yaml/values.js';
import type { ProtocolSettings } from '../../../protocols/api/protocol-adapter.js';
import {
  IP_RANGES_VALIDATION,
  LISTENERS,
  type ListenerDefinition,
  type ListenerSetting,
  OPTIONAL_LISTENERS,
} from '../../../protocols/listener-definitions.js';
import type { BackupPlan } from '../../../server/backup/schedule.js';
import type { InitialMember } from '../../../server/member/data-dir.js';
import {
  isHost,
  MEMBER_NAME,
  MEMBER_NAME_RULE,
  parseInitialMembers,
  quote,
  splitAddress,
} from './initial-members.js';
import {
  FILE_SCHEMA,
  isPeerAuthRequired,
  PEER_AUTH_SETTINGS,
  type PeerAuthFiles,
  type PeerAuthSettings,
  pathSchema,
  resolveTlsFiles,
  toPeerAuthConfig,
  validatePeerAuthSettings,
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
  readonly protocols: Readonly<Record<string, ListenerConfig>>;
  readonly trust: PeerAuthFiles;
  /**
   * Names of the listeners that accept unauthenticated connections from other machines, which the
   * operator allowed with `--insecure`.
   */
  readonly exposed: readonly string[];
  /** Whether other machines can reach the member, and `--insecure` does not allow all of them. */
  readonly isInitiallyEnforced: boolean;
  readonly initialAdminTokenFile: string | undefined;
  /** Whether metrics can be read without authentication, regardless of the access rules. */
  readonly isMetricsOpen: boolean;
  /** Host names that HTTP clients may use without a token, besides those of the members. */
  readonly allowedHosts: readonly string[] | undefined;
  readonly checkNetworks: string | undefined;
  /** The name of the cluster's region. Undefined keeps the name that it has. */
  readonly region: string | undefined;
  /** The directory with the credentials for other regions. */
  readonly regionsDir: string | undefined;
  /** Maximum number of concurrent client connections. */
  readonly maxConnections: number;
  /** Schedule for automatic backups. Undefined disables them. */
  readonly backups: BackupPlan | undefined;
  readonly logLevel: LogLevel;
}

interface ListenerConfig extends ListenerDefinition {
  /** The address to listen on, as HOST:PORT. */
  readonly listen: string;
  /** The address to advertise to clients and peers, as HOST:PORT. */
  readonly address: string;
  /** Protocol-specific settings by name. Omitted if the protocol has none. */
  readonly choices?: ProtocolSettings;
}

type TextRule = Pick<ListenerSetting, 'isValid' | 'rule' | 'isList'>;

const HOST_RULE = 'must be a host name or an IP address, without a port';

const BACKUP_EVERY_MS_MIN = 60_000;

/**
 * Creates a schema for a string setting. A value of the wrong type gets the same error message as
 * an invalid string.
 */
const stringSchema = (isValid: (stringSchema: string) => boolean, rule: string) =>
  v.pipe(v.string(rule), v.check(isValid, rule));
/** Creates a schema for comma-separated text, which a file may also give as a YAML list. */
const listSchema = (schema: v.GenericSchema): v.GenericSchema =>
  v.pipe(
    v.unknown(),
    v.transform((value) => (v.is(v.array(v.string()), value) ? value.join(',') : value)),
    schema,
  );
const textSettingSchema = ({ isValid, rule, isList }: TextRule): v.GenericSchema =>
  isList ? listSchema(stringSchema(isValid, rule)) : stringSchema(isValid, rule);
const integerUpTo = (max: number) => integerSchema(1, max, `must be an integer from 1 to ${max}`);

const DIRECTORY_SCHEMA = pathSchema('must be a directory');

const splitList = (list: string): string[] => list.split(',').map((part) => part.trim());
const getPortSettingName = ({ name }: ListenerDefinition): string => `${name}-port`;
/**
 * Returns a protocol's own settings, each with its full name, which has the protocol name as a
 * prefix.
 */
const getProtocolSettings = ({ name: protocol, settings = [] }: ListenerDefinition) =>
  settings.map((setting) => ({ ...setting, fullName: `${protocol}-${setting.name}` }));

/**
 * Schemas of all settings. Each setting has the same name in the config file, as a flag (`--name`)
 * and in the environment (`ROLLCALL_NAME`).
 */
const SETTINGS: Readonly<Record<string, v.GenericSchema>> = {
  name: stringSchema((name) => MEMBER_NAME.test(name), MEMBER_NAME_RULE),
  cluster: stringSchema(isClusterName, 'must be at most 63 lowercase letters, digits and dashes'),
  region: stringSchema(
    (name) => validateRegionName(name) === undefined,
    'must be at most 32 lowercase letters, digits and inner dashes, start with a letter, and not be local, service, node, addr, query or consul',
  ),
  'regions-dir': DIRECTORY_SCHEMA,
  'data-dir': DIRECTORY_SCHEMA,
  'initial-members': listSchema(
    v.pipe(
      v.custom<string | Record<string, unknown>>(
        isTextOrMap,
        'must be a list of NAME=HOST:PORT, or a map of names to HOST:PORT',
      ),
      v.rawTransform<string | Record<string, unknown>, readonly InitialMember[]>(
        ({ dataset, addIssue, NEVER }) => {
          const { members, errors } = parseInitialMembers(dataset.value);
          for (const message of errors) addIssue({ message });
          return errors.length === 0 ? members : NEVER;
        },
      ),
    ),
  ),
  join: listSchema(
    v.pipe(
      stringSchema(
        (list) => splitList(list).every((address) => splitAddress(address)),
        'must be peer addresses of members, HOST:PORT,HOST:PORT',
      ),
      v.transform(splitList),
    ),
  ),
  ...PEER_AUTH_SETTINGS,
  listen: stringSchema(isHost, HOST_RULE),
  advertise: v.pipe(
    stringSchema(isHost, HOST_RULE),
    v.check((host) => !isWildcard(host), 'must be an address that others can connect to'),
  ),
  ...Object.fromEntries(
    LISTENERS.flatMap((protocol) => [
      ...(protocol.clientDescription === undefined
        ? []
        : [[protocol.name, BOOLEAN_SCHEMA] as const]),
      ...getProtocolSettings(protocol).map(
        (setting) => [setting.fullName, textSettingSchema(setting)] as const,
      ),
      [
        getPortSettingName(protocol),
        integerSchema(1, PORT_MAX, `must be a port from 1 to ${PORT_MAX}`),
      ] as const,
    ]),
  ),
  insecure: BOOLEAN_SCHEMA,
  'initial-admin-token-file': FILE_SCHEMA,
  'open-metrics': BOOLEAN_SCHEMA,
  'allowed-hosts': listSchema(
    v.pipe(
      stringSchema(
        (list) => splitList(list).every(isHost),
        'must be host names without ports, as in rollcall,rollcall.example.com',
      ),
      v.transform(splitList),
    ),
  ),
  'consul-checks': textSettingSchema(IP_RANGES_VALIDATION),
  'max-connections': integerUpTo(1_000_000),
  'backup-dir': DIRECTORY_SCHEMA,
  'backup-every': stringSchema(
    (intervalText) => (parseDuration(intervalText) ?? 0) >= BACKUP_EVERY_MS_MIN,
    'must be a duration of at least one minute, such as 1h',
  ),
  'backup-keep': integerUpTo(10_000),
  'log-level': choiceSchema(LOG_LEVELS, `must be one of ${LOG_LEVELS.join(', ')}`),
};

interface Settings extends PeerAuthSettings {
  readonly name: string;
  readonly cluster: string;
  readonly 'data-dir': string;
  readonly 'initial-members': readonly InitialMember[];
  readonly join: readonly string[] | undefined;
  readonly listen: string;
  readonly advertise: string | undefined;
  readonly insecure: boolean;
  readonly 'initial-admin-token-file': string | undefined;
  readonly 'open-metrics': boolean;
  readonly 'allowed-hosts': readonly string[] | undefined;
  readonly 'consul-checks': string | undefined;
  readonly 'tls-dir': string | undefined;
  readonly region: string | undefined;
  readonly 'regions-dir': string | undefined;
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
  cluster: DEFAULT_CLUSTER_NAME,
  listen: '127.0.0.1',
  ...Object.fromEntries(LISTENERS.map((protocol) => [getPortSettingName(protocol), protocol.port])),
  'peer-port': undefined,
  'initial-members': [],
  ...Object.fromEntries(OPTIONAL_LISTENERS.map(({ name }) => [name, false])),
  insecure: false,
  'open-metrics': false,
  'max-connections': CONNECTIONS_MAX,
  'backup-every': '1h',
  'backup-keep': 24,
  'log-level': 'info',
};

const REQUIRED: readonly string[] = ['name', 'data-dir', 'initial-members'];

export interface RawSetting {
  /** The value as its source provides it: text, a flag's boolean, or a file's list or map. */
  readonly value: unknown;
  /**
   * How error messages refer to the setting, for example "--name", "ROLLCALL_NAME" or "r1.yaml:3:
   * name".
   */
  readonly label: string;
}

export type RawSettings = Readonly<Record<string, RawSetting | undefined>>;

export type ParsedOptions =
  | { readonly ok: true; readonly options: MemberOptions; readonly settings: Settings }
  | { readonly ok: false; readonly errors: readonly string[] };

export const toFlagName = (name: string): string => `--${name}`;
export const toEnvVariableName = (name: string): string =>
  `ROLLCALL_${name.toUpperCase().replaceAll('-', '_')}`;

export function parseSettings(rawSettings: RawSettings): ParsedOptions {
  const isRequired = (name: string) =>
    REQUIRED.includes(name) && !(name === 'initial-members' && rawSettings.join !== undefined);
  const parsedSettings = SETTING_NAMES.map(
    (name) => [name, parseSetting(name, rawSettings[name], isRequired(name))] as const,
  );
  const errors = parsedSettings.flatMap(([, { errors }]) => errors);
  if (errors.length > 0) return { ok: false, errors };
  const values = Object.fromEntries(parsedSettings.map(([name, { value }]) => [name, value]));
  return resolveSettings(values as Settings, rawSettings);
}

function parseSetting(name: string, rawSetting: RawSetting | undefined, isRequired: boolean) {
  if (rawSetting === undefined) {
    return { value: DEFAULTS[name], errors: isRequired ? [describeMissingSetting(name)] : [] };
  }
  const { label, value } = rawSetting;
  const parseResult = v.safeParse(SETTINGS[name]!, value);
  if (parseResult.success) return { value: parseResult.output, errors: [] };
  // The checks of one value may share a message.
  const errors = new Set(parseResult.issues.map((issue) => `${label} ${formatIssue(issue)}`));
  return { errors: [...errors] };
}

function describeMissingSetting(name: string): string {
  const text = `${toFlagName(name)} is required: as a flag, as ${toEnvVariableName(name)}, or as ${name} in a file`;
  return name === 'initial-members'
    ? `${text}; to join a running cluster, pass --join instead`
    : text;
}

/**
 * Formats a validation issue and appends the rejected value. Issues from a transform already quote
 * the value.
 */
function formatIssue({ type, message, input }: v.GenericIssue): string {
  return type === 'raw_transform' ? message : `${message}, not ${quote(input)}`;
}

/** Validates the constraints between settings and, if they hold, builds the member options. */
function resolveSettings(settings: Settings, rawSettings: RawSettings): ParsedOptions {
  const label = (name: string): string => rawSettings[name]?.label ?? toFlagName(name);
  const localMember = findSelfInInitialMembers(settings) ?? resolveJoiningMember(settings, label);
  if (typeof localMember === 'string') return { ok: false, errors: [localMember] };
  const { port: ownPeerPort } = splitAddress(localMember.peerAddress)!;
  const resolvedSettings: Settings = {
    ...settings,
    ...resolveTlsFiles(settings['tls-dir'], settings.name, settings),
    'peer-port': settings['peer-port'] ?? ownPeerPort,
  };
  const listeners = LISTENERS.filter(
    ({ name, clientDescription }) =>
      clientDescription === undefined || resolvedSettings[name] === true,
  );
  const errors = [
    ...validateDistinctPorts(listeners.map(getPortSettingName), resolvedSettings, label),
    ...validatePeerAuthSettings(resolvedSettings, label),
    ...validateInitialAdminToken(resolvedSettings, label),
    ...validateExposure(resolvedSettings, listeners, label),
    ...validateProtocolSettings(rawSettings),
    ...validateBackupSettings((name) => rawSettings[name]?.label),
  ];
  if (errors.length > 0) return { ok: false, errors };
  return {
    ok: true,
    options: toMemberOptions(resolvedSettings, localMember, listeners),
    settings: resolvedSettings,
  };
}

function findSelfInInitialMembers({
  name,
  'initial-members': initialMembers,
}: Settings): InitialMember | undefined {
  return initialMembers.find((member) => member.name === name);
}

/**
 * Returns the name and peer address of a member that joins a running cluster, or an error message.
 * The address is the advertised one, which defaults to the listen address.
 */
function resolveJoiningMember(settings: Settings, label: SettingLabeler): InitialMember | string {
  const { name, listen, advertise = listen, join } = settings;
  if (join === undefined) return `${label('initial-members')} must contain ${name}, this member`;
  if (isWildcard(advertise))
    return `${label('listen')} ${listen} is not an address that other members can connect to: add --advertise with a reachable address`;
  const port =
    settings['peer-port'] ?? LISTENERS.find((protocol) => protocol.name === 'peer')!.port;
  const localMember = { name, peerAddress: formatHostPort(advertise, port as number) };
  if (getJoinAddresses(join, localMember) === undefined)
    return `${label('join')} lists only ${localMember.peerAddress}, which is this member's own address`;
  return localMember;
}

/**
 * Returns the join addresses other than this member's own, or undefined if none remain. This lets
 * all members use the same `--join` list.
 */
function getJoinAddresses(join: readonly string[] | undefined, { peerAddress }: InitialMember) {
  const addresses = join?.filter((address) => address !== peerAddress) ?? [];
  return addresses.length > 0 ? addresses : undefined;
}

type SettingLabeler = (name: string) => string;

function validateDistinctPorts(
  names: readonly string[],
  settings: Settings,
  label: SettingLabeler,
): string[] {
  return names.flatMap((name, i) =>
    names
      .slice(i + 1)
      .filter((otherName) => settings[otherName] === settings[name])
      .map(
        (otherName) =>
          `${label(name)} and ${label(otherName)} must differ: both are ${settings[name]}`,
      ),
  );
}

function validateExposure(
  settings: Settings,
  listeners: readonly ListenerDefinition[],
  label: SettingLabeler,
): string[] {
  const { listen, insecure } = settings;
  const exposedPorts = findUnprotectedListeners(settings, listeners).map(
    (protocol) => `${protocol.name} ${settings[getPortSettingName(protocol)]}`,
  );
  if (exposedPorts.length === 0 || insecure) return [];
  return [
    `${label('listen')} ${listen} is reachable from other machines, and these ports accept unauthenticated connections: ` +
      `${exposedPorts.join(', ')}; use --insecure only on a trusted network`,
  ];
}

/**
 * Returns the listeners that other machines can reach without protection. The peer listener is
 * protected by certificates or a join secret. Client listeners need TLS, because an eavesdropper
 * could read credentials from plaintext connections.
 */
function findUnprotectedListeners(
  settings: Settings,
  listeners: readonly ListenerDefinition[],
): readonly ListenerDefinition[] {
  if (isLoopback(settings.listen)) return [];
  const trust = toPeerAuthConfig(settings);
  const isAuthRequired = {
    members: isPeerAuthRequired(trust),
    clients: trust.tls?.mode === 'require',
  };
  return listeners.filter(({ name }) => !isAuthRequired[name === 'peer' ? 'members' : 'clients']);
}

/**
 * Reports a setting for a protocol that is not enabled, because the operator probably meant to
 * enable it. There is no error if the protocol was disabled explicitly.
 */
function validateProtocolSettings(rawSettings: RawSettings): string[] {
  return OPTIONAL_LISTENERS.flatMap((protocol) => {
    const names = [
      getPortSettingName(protocol),
      ...getProtocolSettings(protocol).map(({ fullName }) => fullName),
    ];
    const ineffectiveSetting = names
      .map((name) => rawSettings[name])
      .find((setting) => setting !== undefined);
    if (ineffectiveSetting === undefined || rawSettings[protocol.name] !== undefined) return [];
    return [
      `${ineffectiveSetting.label} requires ${toFlagName(protocol.name)}, which enables that listener`,
    ];
  });
}

function toMemberOptions(
  settings: Settings,
  localMember: InitialMember,
  listeners: readonly ListenerDefinition[],
): MemberOptions {
  const { listen } = settings;
  // A wildcard address cannot be advertised, so default to the host of this member's peer address.
  const defaultAdvertiseHost = isWildcard(listen)
    ? splitAddress(localMember.peerAddress)!.host
    : listen;
  const { advertise = defaultAdvertiseHost } = settings;
  return {
    name: settings.name,
    cluster: settings.cluster,
    dataDir: resolve(settings['data-dir']),
    initialMembers:
      findSelfInInitialMembers(settings) === undefined ? [] : settings['initial-members'],
    joinVia: getJoinAddresses(settings.join, localMember),
    protocols: Object.fromEntries(
      listeners.map((protocol) => {
        const port = settings[getPortSettingName(protocol)] as number;
        const addresses = {
          listen: formatHostPort(listen, port),
          address: formatHostPort(advertise, port),
        };
        const choices = getProtocolSettings(protocol).map(({ name, fullName }) => [
          name,
          settings[fullName],
        ]);
        return [protocol.name, { ...protocol, ...addresses, choices: Object.fromEntries(choices) }];
      }),
    ),
    trust: toPeerAuthConfig(settings),
    exposed: findUnprotectedListeners(settings, listeners).map(({ name }) => name),
    isInitiallyEnforced: !isLoopback(listen) && !settings.insecure,
    initialAdminTokenFile: settings['initial-admin-token-file'],
    isMetricsOpen: settings['open-metrics'],
    allowedHosts: settings['allowed-hosts'],
    checkNetworks: settings['consul-checks'],
    region: settings.region,
    regionsDir: settings['regions-dir'] && resolve(settings['regions-dir']),
    maxConnections: settings['max-connections'],
    backups: toBackupPlan(settings),
    logLevel: settings['log-level'],
  };
}

/**
 * Returns whether a cluster name is valid. It must be usable in the URI identity of a certificate.
 */
function isClusterName(cluster: string): boolean {
  return validateMemberIdentity({ cluster, member: ANY_MEMBER }) === undefined;
}

function isTextOrMap(value: unknown): boolean {
  return typeof value === 'string' || Object.prototype.toString.call(value) === '[object Object]';
}

function toBackupPlan(settings: Settings): BackupPlan | undefined {
  const {
    'backup-dir': dir,
    'backup-every': backupInterval,
    'backup-keep': retainedCount,
  } = settings;
  return dir === undefined
    ? undefined
    : { dir: resolve(dir), everyMs: parseDuration(backupInterval)!, keep: retainedCount };
}

/**
 * Reports backup settings that have no effect without `backup-dir`. `getLabel` returns undefined
 * for a setting that was not given.
 */
function validateBackupSettings(getLabel: (name: string) => string | undefined): string[] {
  if (getLabel('backup-dir') !== undefined) return [];
  const ineffectiveLabels = ['backup-every', 'backup-keep']
    .map(getLabel)
    .filter((setting) => setting !== undefined);
  return ineffectiveLabels.map(
    (label) => `${label} requires --backup-dir: no backups are taken without it`,
  );
}

/**
 * Returns a warning if the other members could not reach this member at the address that it listens
 * on. Such a member starts and then waits for its peers forever. It is not a configuration error,
 * because a proxy may forward the traffic. `isListenExplicit` is true if the operator set `listen`.
 */
export function validateReachability(
  { name, initialMembers, joinVia, protocols: listeners }: MemberOptions,
  isListenExplicit: boolean,
): string | undefined {
  const localMember = initialMembers.find((member) => member.name === name);
  if (localMember === undefined)
    return validateAdvertisedAddress(joinVia ?? [], listeners.peer!.address);
  const { host, port } = splitAddress(localMember.peerAddress)!;
  const { host: listen, port: listenPort } = splitAddress(listeners.peer!.listen)!;
  if (port !== listenPort) {
    return (
      `initial-members lists ${name} at port ${port}, but it listens on port ${listenPort}: omit ` +
      `--peer-port, unless a proxy forwards port ${port} to ${listenPort}`
    );
  }
  if (!hasLoopbackAddress(localMember)) {
    if (isListenExplicit || !isLoopback(listen))
      return validateListenHost(localMember, listeners.peer!);
    return (
      `other members connect to ${name} at ${host}, but it listens only on ${listen}: add --listen ` +
      `${host}, or --listen ${listen} if a proxy forwards to it`
    );
  }
  const remoteMember = initialMembers.find((member) => !hasLoopbackAddress(member));
  if (remoteMember === undefined) return undefined;
  return (
    `initial-members lists ${name} at the loopback address ${host}, which ${remoteMember.name} (${remoteMember.peerAddress}) ` +
    'cannot reach: use an address that all members can reach'
  );
}

/**
 * Returns a warning if the member listens on a different IP address than `initial-members` lists
 * for it, as happens when its address changes and only one of the settings is updated.
 */
function validateListenHost(
  { name, peerAddress }: InitialMember,
  { listen: listenAddress, address }: ListenerConfig,
): string | undefined {
  const { host, port } = splitAddress(peerAddress)!;
  const listen = splitAddress(listenAddress)!.host;
  const configuredHosts = [listen, splitAddress(address)!.host];
  const mayBeReachable =
    isLoopback(listen) || isWildcard(listen) || [host, ...configuredHosts].some(isHostName);
  if (
    mayBeReachable ||
    configuredHosts.some((candidate) => normalizeIp(candidate) === normalizeIp(host))
  )
    return undefined;
  return (
    `initial-members lists ${name} at ${host}, but it listens only on ${listen}: change the entry to ` +
    `${name}=${formatHostPort(listen, port)}, or use --listen 0.0.0.0 if ${host} routes to this machine`
  );
}

/**
 * Returns whether a host is a DNS name, which may resolve to any address, as opposed to an IP
 * address.
 */
const isHostName = (host: string): boolean => isIP(host) === 0;

/**
 * Returns the canonical form of an IP address, so that different notations of one IPv6 address
 * compare equal.
 */
const normalizeIp = (ip: string): string => new URL(`http://${formatHostPort(ip, 1)}`).hostname;

function validateAdvertisedAddress(
  joinAddresses: readonly string[],
  address: string,
): string | undefined {
  const remoteMember = joinAddresses.find((peerAddress) => !hasLoopbackAddress({ peerAddress }));
  if (remoteMember === undefined || !isLoopback(splitAddress(address)!.host)) return undefined;
  return (
    `this member advertises the loopback address ${address}, which ${remoteMember} cannot reach: add --listen ` +
    'with an address that all members can reach, or --advertise if a proxy forwards to it'
  );
}

function hasLoopbackAddress({ peerAddress }: Pick<InitialMember, 'peerAddress'>): boolean {
  return isLoopback(splitAddress(peerAddress)!.host);
}

function validateInitialAdminToken(settings: Settings, label: SettingLabeler): string[] {
  const name = 'initial-admin-token-file';
  if (settings[name] === undefined || isPeerAuthRequired(toPeerAuthConfig(settings))) return [];
  return [`${label(name)} also requires members to authenticate: use TLS or --join-secret-file`];
}
