/** Parses and validates the `initial-members` setting, member names and peer addresses. */

import {
  type HostPort,
  isPort,
  isWildcard,
  parseHostPort,
  parseIp,
} from '../../../common/lib/net/address.js';
import type { InitialMember } from '../../../server/member/data-dir.js';

export const MEMBER_NAME = /^[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?$/i;
export const MEMBER_NAME_RULE = 'must be at most 63 letters, digits, dots and dashes';
const QUOTED_LENGTH_MAX = 60;

/** Returns an error message if the member name is invalid, or undefined if it is valid. */
export function validateMemberName(name: string): string | undefined {
  return MEMBER_NAME.test(name)
    ? undefined
    : `a member's name ${MEMBER_NAME_RULE}, not ${quote(name)}`;
}

/**
 * Parses the initial members from flag syntax ("r1=HOST:PORT,r2=…") or from a config file's map of
 * names to addresses. Returns the members and all validation errors.
 */
export function parseInitialMembers(input: string | Readonly<Record<string, unknown>>) {
  const parts =
    typeof input === 'string' ? input.split(',').map(parseMemberEntry) : parseMemberMap(input);
  const errors = parts.flatMap((part) =>
    typeof part === 'string' ? [part] : validateMember(part),
  );
  const members = parts.filter((part) => typeof part !== 'string');
  for (const field of ['name', 'peerAddress'] as const) {
    const duplicate = firstDuplicate(members.map((member) => member[field]));
    if (duplicate !== undefined) errors.push(`lists ${duplicate} twice`);
  }
  return { members, errors };
}

function parseMemberMap(input: Readonly<Record<string, unknown>>): (InitialMember | string)[] {
  return Object.entries(input).map(([name, address]) =>
    typeof address === 'string'
      ? { name, peerAddress: address }
      : `has ${quote(address)} for ${name}, which must be HOST:PORT`,
  );
}

function parseMemberEntry(part: string): InitialMember | string {
  const separatorIndex = part.indexOf('=');
  if (separatorIndex < 1) return `has "${part.trim()}", which must be NAME=HOST:PORT`;
  return {
    name: part.slice(0, separatorIndex).trim(),
    peerAddress: part.slice(separatorIndex + 1).trim(),
  };
}

function validateMember({ name, peerAddress }: InitialMember): string[] {
  if (!MEMBER_NAME.test(name)) return [`has a member "${name}": a name ${MEMBER_NAME_RULE}`];
  const hostPort = splitAddress(peerAddress);
  if (hostPort === undefined) return [`has "${peerAddress}" for ${name}, which must be HOST:PORT`];
  if (!isWildcard(hostPort.host)) return [];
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
  const hostPort = parseHostPort(address);
  return hostPort !== undefined && isPort(hostPort.port) && isHost(hostPort.host)
    ? hostPort
    : undefined;
}

export function isHost(text: string): boolean {
  if (parseIp(text) !== undefined) return true;
  // Reject names that end in a numeric label. The system resolver treats forms such as "0" and
  // "127.1" as IPv4 addresses, which users do not expect.
  return (
    /^[a-z0-9_]([a-z0-9_.-]{0,252})?$/i.test(text) && !/(^|\.)(\d+|0x[0-9a-f]*)\.?$/i.test(text)
  );
}
