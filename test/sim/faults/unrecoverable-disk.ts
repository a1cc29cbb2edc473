/**
 * Returns true if the member's disk is damaged so that it can never rejoin under its ID: its
 * identity file is corrupt, or it lost its Raft hard state.
 */
import { crc32 } from 'node:zlib';
import type { SimMember } from '../sim-member.js';

export function isDiskUnrecoverable(sim: SimMember): boolean {
  const { names } = sim.machine.disk;
  if (names.includes('identity.json') && readChecksummedJson(sim, 'identity.json') === undefined)
    return true;
  if (!names.includes('quarantine.json')) return false;
  const record = readChecksummedJson(sim, 'quarantine.json') as {
    readonly hardStateIntact?: unknown;
  };
  return record?.hardStateIntact !== 1;
}

function readChecksummedJson(sim: SimMember, name: string): unknown {
  const text = Buffer.from(sim.machine.disk.contents(name)).toString('utf8');
  const match = /^(.*\n)crc32 ([0-9a-f]{8})\n$/s.exec(text);
  if (match === null || crc32(match[1]!) !== Number.parseInt(match[2]!, 16)) return undefined;
  return JSON.parse(match[1]!);
}
