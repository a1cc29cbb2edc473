/**
 * Parsers for command-line option values. Each returns the parsed value, or throws a commander
 * `InvalidArgumentError` that says what was expected (exit code 2). The only environment variable
 * used is `$PORT`, which the caller passes in.
 */

import { InvalidArgumentError } from 'commander';
import { parseAdvertisedAddress } from '../client/registration/address/advertise.js';
import { validatePolicyName, validateSettingsField } from '../common/codec/balancing-fields.js';
import {
  validateAddress,
  validateBasePath,
  validateProtocol,
} from '../common/codec/instance-address.js';
import { describeDuration, parseSize } from '../common/format/units.js';
import {
  PLACEHOLDER_ENDPOINT,
  PROBE_URL_FORMS,
  parseProbeUrl,
} from '../common/health/probe-target.js';
import { parseDuration } from '../common/lib/duration.js';
import { isPort, parseEndpoint } from '../common/lib/net/address.js';
import { TIMER_MS_MAX } from '../common/lib/time/system-clock.js';
import { INSTANCE_STATES, type InstanceState } from '../common/model/instance.js';
import { type AclEntry, ADMIN, CREATE, DELETE, READ, WRITE } from '../common/model/node.js';
import { childPath, ROOT, validateName, validatePath } from '../common/model/path.js';

/** Machine-readable output formats. */
export type DataFormat = 'json' | 'yaml';

export type Output = 'table' | 'wide' | 'name' | DataFormat;

export function isDataFormat(output: Output): output is DataFormat {
  return output === 'json' || output === 'yaml';
}

/**
 * Creates a parser that returns valid text unchanged, and otherwise throws an error that says what
 * was expected.
 */
function createTextParser(
  validate: (text: string) => string | undefined,
  formatMessage: (error: string) => string,
): (text: string) => string {
  return (text) => {
    const error = validate(text);
    if (error === undefined) return text;
    throw new InvalidArgumentError(formatMessage(error));
  };
}

export function parseDurationOption(text: string): number {
  const ms = parseDuration(text);
  if (ms === undefined)
    throw new InvalidArgumentError('Expected a duration: 5 (seconds), 500ms, 10s, 2m.');
  return ms;
}

/** Parses a duration for an interval or a timeout. It must be above zero and fit in a timer. */
export function parsePositiveDuration(text: string): number {
  const ms = parseDurationOption(text);
  if (ms === 0) throw new InvalidArgumentError('Expected a duration above 0: 500ms, 10s, 2m.');
  if (ms > TIMER_MS_MAX) {
    throw new InvalidArgumentError(`Expected a duration up to ${describeDuration(TIMER_MS_MAX)}.`);
  }
  return ms;
}

export function parsePositiveInteger(text: string): number {
  const count = parseCount(text);
  if (count === 0) throw new InvalidArgumentError('Expected an integer of at least 1.');
  return count;
}

export function parseCount(text: string): number {
  if (!/^\d{1,9}$/.test(text)) throw new InvalidArgumentError('Expected a non-negative integer.');
  return Number(text);
}

export const parseName = createTextParser(
  validateName,
  (error) => `Expected one name, as in web: ${error}.`,
);

/** Parses the host at which callers reach a server: a DNS name or an IP address, without a port. */
export const parseHost = createTextParser(validateAddress, (error) => `Expected a host: ${error}.`);

/**
 * Parses the advertised address of a server, for when callers must use a different address than it
 * listens on.
 */
export const parseAdvertised = createTextParser(
  (text) => {
    const addressOrError = parseAdvertisedAddress(text);
    return typeof addressOrError === 'string' ? addressOrError : undefined;
  },
  (error) => `Expected HOST:PORT or a port: ${error}.`,
);

export const parseProtocol = createTextParser(validateProtocol, (error) => `Expected ${error}.`);

export const parseBasePath = createTextParser(
  validateBasePath,
  (error) => `Expected a path: ${error}.`,
);

export function parseEndpoints(text: string): string[] {
  const parts = text.split(',').filter((part) => part.trim() !== '');
  const endpoints = parts.flatMap((part) => parseEndpoint(part) ?? []);
  if (endpoints.length === parts.length && parts.length > 0) return endpoints;
  const invalidPart = parts.find((part) => parseEndpoint(part) === undefined)?.trim();
  throw new InvalidArgumentError(
    `${invalidPart === undefined ? 'No endpoints given' : `"${invalidPart}" is not an endpoint`}: ` +
      'expected HOST:PORT, several separated by commas.',
  );
}

/**
 * Parses a port number, or `auto` to pick a free port. A literal `$PORT` is read from the
 * environment, for launchers that have no shell to expand it.
 */
export function parsePort(text: string, environment: NodeJS.ProcessEnv): number | 'auto' {
  if (text === 'auto') return 'auto';
  const digits = text === '$PORT' ? (environment.PORT ?? '') : text;
  if (/^\d{1,5}$/.test(digits) && isPort(Number(digits))) return Number(digits);
  throw new InvalidArgumentError(
    digits === text ? 'Expected 1 to 65535, auto or $PORT.' : 'PORT is not set to a port number.',
  );
}

type StringMap = Readonly<Record<string, string>>;

/** Collects repeated `--tag key=value`. */
export function parseTag(text: string, previousValues: StringMap = {}): Record<string, string> {
  const separatorIndex = text.indexOf('=');
  if (separatorIndex < 1) throw new InvalidArgumentError('Expected key=value.');
  return { ...previousValues, [text.slice(0, separatorIndex)]: text.slice(separatorIndex + 1) };
}

/**
 * Collects repeated `--field key=value` service settings. Each key must be a known load balancing
 * setting or start with `x-`.
 */
export function parseField(text: string, previousValues: StringMap = {}): Record<string, string> {
  const fields = parseTag(text, previousValues);
  const name = text.slice(0, text.indexOf('='));
  const error = validateSettingsField(name, fields[name]!);
  if (error === undefined) return fields;
  throw new InvalidArgumentError(
    `Expected a load balancing setting, or x-…: ${endSentence(error)}`,
  );
}

export const parsePolicy = createTextParser(
  validatePolicyName,
  (error) => `Expected a policy: ${endSentence(error)}`,
);

function endSentence(sentence: string): string {
  return sentence.endsWith('?') ? sentence : `${sentence}.`;
}

/** Collects repeated `--named-port name=port`. */
export function parseNamedPort(
  text: string,
  previousValues: Readonly<Record<string, number>> = {},
): Record<string, number> {
  const [, name, digits] = /^([^=]+)=(\d{1,5})$/.exec(text) ?? [];
  const port = Number(digits);
  if (name === undefined || !isPort(port)) {
    throw new InvalidArgumentError('Expected NAME=PORT, as in metrics=9100.');
  }
  return { ...previousValues, [name]: port };
}

export function parseState(text: string): InstanceState {
  const state = INSTANCE_STATES.find((name) => name === text.toUpperCase());
  if (state !== undefined) return state;
  throw new InvalidArgumentError(`Expected one of ${INSTANCE_STATES.join(', ')}.`);
}

/** Collects repeated `--check URL`. */
export function parseCheck(text: string, previousValues: readonly string[] = []): string[] {
  if (parseProbeUrl(text, PLACEHOLDER_ENDPOINT) !== undefined) return [...previousValues, text];
  throw new InvalidArgumentError(`Expected ${PROBE_URL_FORMS}.`);
}

/** Collects repeated `-H "name: value"`. */
export function parseHeader(text: string, previousValues: StringMap = {}): Record<string, string> {
  const colon = text.indexOf(':');
  if (colon < 1) throw new InvalidArgumentError('Expected "name: value".');
  return { ...previousValues, [text.slice(0, colon).trim()]: text.slice(colon + 1).trim() };
}

export interface InstanceName {
  readonly service: string;
  readonly id: string;
}

export function parseInstanceName(text: string): InstanceName {
  const [service, id, ...extraParts] = text.split('/');
  if (service === undefined || id === undefined || extraParts.length > 0) {
    throw new InvalidArgumentError('Expected SERVICE/ID, as in web/host1-8080.');
  }
  const error = validateName(service) ?? validateName(id);
  if (error !== undefined) throw new InvalidArgumentError(`Expected SERVICE/ID: ${error}.`);
  return { service, id };
}

/** Collects repeated SERVICE/ID arguments, dropping duplicates. */
export function parseInstanceNames(
  text: string,
  previousValues: readonly InstanceName[] = [],
): InstanceName[] {
  const name = parseInstanceName(text);
  const isDuplicate = previousValues.some(
    ({ service, id }) => service === name.service && id === name.id,
  );
  return isDuplicate ? [...previousValues] : [...previousValues, name];
}

export function describeInstanceName({ service, id }: InstanceName): string {
  return `${service}/${id}`;
}

export const parsePath = createTextParser(
  (text) => validatePath(text),
  (error) => `Expected a path, as in /services/web: ${error}.`,
);

export const LOCKS_ROOT = '/locks';

/**
 * Converts a lock name to the path of its node. A relative name, such as `web/report`, is placed
 * under /locks.
 */
export function parseLockPath(text: string): string {
  if (text.startsWith(ROOT)) return parsePath(text);
  return text.split('/').reduce((path, name) => childPath(path, parseName(name)), LOCKS_ROOT);
}

/**
 * Parses the path of a node to create. The last segment may be empty, because a sequential node
 * gets digits appended to its name.
 */
export const parseNewPath = createTextParser(
  (text) => validatePath(text, true),
  (error) => `Expected a path, as in /locks/a: ${error}.`,
);

/** Parses a session ID, in hexadecimal as the CLI displays it (0x14c) or in decimal. */
export function parseSessionId(text: string): number {
  const id = /^(?:0x[0-9a-f]{1,14}|\d{1,16})$/i.test(text) ? Number(text) : 0;
  if (id > 0 && Number.isSafeInteger(id)) return id;
  throw new InvalidArgumentError('Expected a session ID, such as 0x14c or 332.');
}

export function parseVersion(text: string): number {
  if (/^\d{1,10}$/.test(text)) return Number(text);
  throw new InvalidArgumentError('Expected a version: a non-negative integer.');
}

/** Parses the revision of a node's value, as `rollcall tree history` displays it. */
export function parseRevision(text: string): number {
  const revision = /^\d{1,16}$/.test(text) ? Number(text) : 0;
  if (revision > 0 && Number.isSafeInteger(revision)) return revision;
  throw new InvalidArgumentError('Expected a revision, as in `rollcall tree history`.');
}

export function parseSizeOption(text: string): number {
  const bytes = parseSize(text);
  if (bytes !== undefined && bytes > 0) return bytes;
  throw new InvalidArgumentError('Expected a size above 0: 500, 64K, 10M, 1G.');
}

/**
 * Maximum finite duration: ten years. Anything longer should be `forever`, and could overflow the
 * range of dates.
 */
const LIFETIME_MS_MAX = 3_650 * 86_400_000;

/** Parses a duration into milliseconds, or accepts the word `forever`. */
export function parseDurationOrForever(text: string): number | 'forever' {
  if (text === 'forever') return text;
  const ms = parseDuration(text);
  if (ms !== undefined && ms > 0 && ms <= LIFETIME_MS_MAX) return ms;
  throw new InvalidArgumentError('Expected a duration, as in 10m or 1h, or forever.');
}

const PERMISSION_LETTERS: readonly (readonly [string, number])[] = [
  ['c', CREATE],
  ['d', DELETE],
  ['r', READ],
  ['w', WRITE],
  ['a', ADMIN],
];

/**
 * Collects repeated SCHEME:ID:PERMISSIONS ACL entries. The ID may contain colons, as IPv6 addresses
 * and digests do.
 */
export function parseAclEntry(text: string, previousValues: readonly AclEntry[] = []): AclEntry[] {
  const firstColon = text.indexOf(':');
  const lastColon = text.lastIndexOf(':');
  const letters = text.slice(lastColon + 1);
  if (firstColon < 1 || lastColon === firstColon || !/^[cdrwa]+$/.test(letters)) {
    throw new InvalidArgumentError('Expected SCHEME:ID:cdrwa, as in world:anyone:r.');
  }
  const permissions = PERMISSION_LETTERS.reduce(
    (bits, [letter, bit]) => (letters.includes(letter) ? bits | bit : bits),
    0,
  );
  return [
    ...previousValues,
    { scheme: text.slice(0, firstColon), id: text.slice(firstColon + 1, lastColon), permissions },
  ];
}

/** Formats permission bits as letters in ZooKeeper's order: cdrwa. */
function describePermissions(permissions: number): string {
  return PERMISSION_LETTERS.filter(([, bit]) => (permissions & bit) !== 0)
    .map(([letter]) => letter)
    .join('');
}

export function describeAcl(acl: readonly AclEntry[]): string[] {
  return acl.map(
    (entry) => `${entry.scheme}:${entry.id}:${describePermissions(entry.permissions)}`,
  );
}
