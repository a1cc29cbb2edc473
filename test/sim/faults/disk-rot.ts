/**
 * What becomes of bytes on a bad disk: flipped bits, sectors as they once were or of another place, files and
 * rows that are gone. Where the disk could not tell that anything is wrong (the newest frame of the log as
 * if it had never been written) nothing is done: no member can know what no disk remembers.
 */

import { type ScanResult, scanSegment } from '../../../src/storage/log/scan.js';
import { parseSegmentName } from '../../../src/storage/log/segment.js';
import type { DiskSpan } from '../../../src/storage/memory-disk.js';
import type { Row } from '../../../src/storage/state-database.js';
import type { SimMember } from '../sim-member.js';
import type { SeededRandom } from '../world.js';
import type { Damage } from './atlas.js';

const SECTOR_BYTES = 512;
const HEADER_BYTES = 84;
const SECTORS_MAX = 4;

interface Range {
  readonly from: number;
  readonly to: number;
}

/** Does it, durably, while the member is down, and answers what; undefined: there is nothing to damage. */
export type Rot = (sim: SimMember, random: SeededRandom) => Omit<Damage, 'kind'> | undefined;

export function segmentsOf({ machine }: SimMember): string[] {
  return machine.disk.names.filter((name) => parseSegmentName(name) !== undefined);
}

export function statesOf({ machine }: SimMember): string[] {
  return machine.states.names;
}

/** One bit of a frame that others follow. */
export const rotLog: Rot = (sim, random) => {
  const name = pickName(segmentsOf(sim), random);
  const range = name === undefined ? undefined : heldRange(sim, name);
  return range === undefined ? undefined : flipWithin(sim, name!, { range, random });
};

/** One bit of the newest header, which alone may name the latest vote, or of the preamble that says how to read it. */
export const rotVote: Rot = (sim, random) => {
  const name = segmentsOf(sim).at(-1);
  if (name === undefined) return undefined;
  const { offset } = scanOf(sim, name).lastFrame;
  const from = random.pick([0, offset]) + 4;
  return flipWithin(sim, name, { range: { from, to: from + HEADER_BYTES - 4 }, random });
};

/** Sectors as they were before they were written. */
export const eraseSectors: Rot = (sim, random) => {
  const name = pickName(segmentsOf(sim), random);
  if (name === undefined) return undefined;
  const bytes = sim.machine.disk.contents(name);
  const erased = staleSectors(sim, random)({ name, offset: 0, length: bytes.length }, bytes);
  if (erased === undefined) return undefined;
  sim.machine.disk.overwrite(name, erased);
  return { name };
};

export const loseSegment: Rot = (sim, random) => {
  const name = pickName(segmentsOf(sim), random);
  if (name !== undefined) sim.machine.disk.deleteOutOfBand(name);
  return name === undefined ? undefined : { name };
};

/** Any file that is not the log. */
export function rotFile(...files: readonly string[]): Rot {
  return (sim, random) => {
    const present = files.filter((file) => sim.machine.disk.names.includes(file));
    const name = pickName(present, random);
    if (name === undefined) return undefined;
    const to = sim.machine.disk.contents(name).length;
    return flipWithin(sim, name, { range: { from: 0, to }, random });
  };
}

/** One bit of one row, or of the description of all. */
export const rotState: Rot = (sim, random) =>
  changeRows(sim, (rows) => {
    const at = random.below(rows.length);
    return rows.map((row, i) => (i === at ? flipRow(row, random) : row));
  });

export const rotStateHead: Rot = (sim, random) =>
  changeRows(sim, (rows) => rows.map((row) => (row[0].length === 0 ? flipRow(row, random) : row)));

export const loseRow: Rot = (sim, random) =>
  changeRows(sim, (rows) => {
    const at = random.below(rows.length);
    return rows.filter((_, i) => i !== at);
  });

/** The directory cannot be opened any more. */
export const spoilState: Rot = (sim) => {
  const name = statesOf(sim).at(-1);
  if (name !== undefined) sim.machine.states.damage(name);
  return name === undefined ? undefined : { name };
};

export function flipRead(sim: SimMember, random: SeededRandom) {
  return ({ name }: DiskSpan, bytes: Uint8Array): Uint8Array | undefined => {
    const range = heldRange(sim, name);
    return range === undefined ? undefined : flipped(bytes, range, random)?.bytes;
  };
}

export function shortRead(random: SeededRandom) {
  return (_: DiskSpan, bytes: Uint8Array): Uint8Array | undefined =>
    bytes.length === 0 ? undefined : bytes.subarray(0, random.below(bytes.length));
}

/** Some sectors of a log as they were before they were written. */
export function staleSectors(sim: SimMember, random: SeededRandom) {
  return ({ name }: DiskSpan, bytes: Uint8Array): Uint8Array | undefined =>
    replaced(sim, { name, bytes, random }, (length) => new Uint8Array(length));
}

/** Some sectors of a log with what stands at another place, of this file or another. */
export function misdirectedRead(sim: SimMember, random: SeededRandom) {
  return ({ name }: DiskSpan, bytes: Uint8Array): Uint8Array | undefined =>
    replaced(sim, { name, bytes, random }, (length) => {
      const other = sim.machine.disk.contents(random.pick(sim.machine.disk.names));
      const from = SECTOR_BYTES * random.below(Math.ceil(other.length / SECTOR_BYTES) + 1);
      const found = new Uint8Array(length);
      found.set(other.subarray(from, from + length));
      return found;
    });
}

export function flipReadRow(random: SeededRandom) {
  return (rows: readonly Row[]): readonly Row[] | undefined => {
    const at = random.below(rows.length);
    return rows.length === 0
      ? undefined
      : rows.map((row, i) => (i === at ? flipRow(row, random) : row));
  };
}

/** Where a misdirected write of the log lands: near, and on a sector. */
export function misdirect(random: SeededRandom) {
  return ({ name, offset }: DiskSpan): number | undefined =>
    parseSegmentName(name) === undefined
      ? undefined
      : SECTOR_BYTES * random.below(offset / SECTOR_BYTES + 8);
}

export function loseWrite() {
  return ({ name }: DiskSpan): 'nowhere' | undefined =>
    parseSegmentName(name) === undefined ? undefined : 'nowhere';
}

function pickName(names: readonly string[], random: SeededRandom): string | undefined {
  return names.length === 0 ? undefined : random.pick(names);
}

function scanOf(sim: SimMember, name: string): ScanResult {
  const owner = { clusterId: sim.clusterId, memberId: sim.id };
  return scanSegment(sim.machine.disk.contents(name), { owner, number: parseSegmentName(name)! });
}

/** Bytes of a log that something on the disk vouches for: of the newest segment those between its first frame and its last. */
function heldRange(sim: SimMember, name: string): Range | undefined {
  if (parseSegmentName(name) === undefined) return undefined;
  const newest = segmentsOf(sim).at(-1)!;
  const { preamble, lastFrame } = scanOf(sim, newest);
  if (preamble === undefined) return undefined;
  if (name !== newest) return { from: 0, to: sim.machine.disk.contents(name).length };
  return { from: Math.min(SECTOR_BYTES, lastFrame.offset), to: lastFrame.offset };
}

function replaced(
  sim: SimMember,
  { name, bytes, random }: { name: string; bytes: Uint8Array; random: SeededRandom },
  by: (length: number) => Uint8Array,
): Uint8Array | undefined {
  const range = heldRange(sim, name);
  const sectors = range === undefined ? 0 : Math.floor((range.to - range.from) / SECTOR_BYTES);
  if (range === undefined || sectors === 0) return undefined;
  const at = random.below(sectors);
  const count = 1 + random.below(Math.min(SECTORS_MAX, sectors - at));
  const given = bytes.slice();
  given.set(by(count * SECTOR_BYTES), range.from + at * SECTOR_BYTES);
  return given;
}

function flipWithin(
  { machine }: SimMember,
  name: string,
  { range, random }: { readonly range: Range; readonly random: SeededRandom },
): Omit<Damage, 'kind'> | undefined {
  const changed = flipped(machine.disk.contents(name), range, random);
  if (changed === undefined) return undefined;
  machine.disk.overwrite(name, changed.bytes);
  return { name, from: changed.at, to: changed.at + 1 };
}

/** A bit of a byte that was written: zeros are mostly what pads. */
function flipped(
  bytes: Uint8Array,
  { from, to }: Range,
  random: SeededRandom,
): { readonly bytes: Uint8Array; readonly at: number } | undefined {
  if (to <= from) return undefined;
  const start = from + random.below(to - from);
  const at = bytes.findIndex((byte, i) => i >= start && i < to && byte !== 0);
  if (at < 0) return undefined;
  const changed = bytes.slice();
  changed[at]! ^= 1 << random.below(8);
  return { bytes: changed, at };
}

function flipRow([key, value]: Row, random: SeededRandom): Row {
  const isKey = key.length > 0 && random.below(4) === 0;
  const changed = (isKey ? key : value).slice();
  if (changed.length > 0) changed[random.below(changed.length)]! ^= 1 << random.below(8);
  return isKey ? [changed, value] : [key, changed];
}

function changeRows(
  { machine }: SimMember,
  change: (rows: readonly Row[]) => readonly Row[],
): Omit<Damage, 'kind'> | undefined {
  const name = machine.states.names.at(-1);
  const rows = name === undefined ? [] : machine.states.contents(name);
  if (name === undefined || rows.length === 0) return undefined;
  machine.states.overwrite(name, change(rows));
  return { name };
}
