/** Parses and validates the `initial-members` setting, member names and peer addresses. */

import {
  type HostPort,
  isPort,
  isWildcard,
  parseHostPort,
  parseIp,
} from '../../../lib/net/address.js';
import type { InitialMember } from '../../../server/data-dir.js';

export const MEMBER_NAME = /^[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?$/i;
export const NAME_RULE = 'must be at most 63 letters, digits, dots and dashes';
const QUOTED_LENGTH_MAX = 60;

/** Returns an error message if the member name is invalid, or undefined if it is valid. */
export function memberNameProblem(name: string): string | undefined {
  return MEMBER_NAME.test(name) ? undefined : `a member's name ${NAME_RULE}, not ${quote(name)}`;
}

/**
 * Parses the initial members from flag syntax ("r1=HOST:PORT,r2=…") or from a config file's map of
 * names to addresses. Returns the members and all validation errors.
 */
export function readInitialMembers(given: string | Readonly<Record<string, unknown>>) {
  const parts = typeof given === 'string' ? given.split(',').map(splitMember) : entriesOf(given);
  const problems = parts.flatMap((part) =>
    typeof part === 'string' ? [part] : memberProblems(part),
  );
  const members = parts.filter((part) => typeof part !== 'string');
  for (const what of ['name', 'peerAddress'] as const) {
    const twice = firstDuplicate(members.map((member) => member[what]));
    if (twice !== undefined) problems.push(`lists ${twice} twice`);
  }
  return { members, problems };
}

function entriesOf(given: Readonly<Record<string, unknown>>): (InitialMember | string)[] {
  return Object.entries(given).map(([name, address]) =>
    typeof address === 'string'
      ? { name, peerAddress: address }
      : `has ${quote(address)} for ${name}, which must be HOST:PORT`,
  );
}

function splitMember(part: string): InitialMember | string {
  const equals = part.indexOf('=');
  if (equals < 1) return `has "${part.trim()}", which must be NAME=HOST:PORT`;
  return { name: part.slice(0, equals).trim(), peerAddress: part.slice(equals + 1).trim() };
}

function memberProblems({ name, peerAddress }: InitialMember): string[] {
  if (!MEMBER_NAME.test(name)) return [`has a member "${name}": a name ${NAME_RULE}`];
  const place = splitAddress(peerAddress);
  if (place === undefined) return [`has "${peerAddress}" for ${name}, which must be HOST:PORT`];
  if (!isWildcard(place.host)) return [];
  return [
    `has ${peerAddress} for ${name}: other members cannot connect to a wildcard address; use an address of its machine`,
  ];
}

function firstDuplicate(values: readonly string[]): string | undefined {
  return values.find((value, i) => values.indexOf(value) !== i);
}

export function quote(value: unknown): string {
  const text = typeof value === 'number' ? String(value) : (JSON.stringify(value) ?? 'nothing');
  return text.length > QUOTED_LENGTH_MAX ? `${text.slice(0, QUOTED_LENGTH_MAX)}…` : text;
}

/** Parses a member's HOST:PORT address. Returns undefined if the host or the port is invalid. */
export function splitAddress(address: string): HostPort | undefined {
  const place = parseHostPort(address);
  return place !== undefined && isPort(place.port) && isHost(place.host) ? place : undefined;
}

export function isHost(text: string): boolean {
  if (parseIp(text) !== undefined) return true;
  // Reject names that end in a numeric label. The system resolver treats forms such as "0" and
  // "127.1" as IPv4 addresses, which users do not expect.
  return (
    /^[a-z0-9_]([a-z0-9_.-]{0,252})?$/i.test(text) && !/(^|\.)(\d+|0x[0-9a-f]*)\.?$/i.test(text)
  );
}
