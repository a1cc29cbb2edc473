/** All nemeses (fault injectors) that a seed can enable. */
import { createClientFaults } from '../clients/net/nemesis.js';
import type { NemesisFactory } from '../interfaces.js';
import { createDrift, createWallJumps } from './clocks.js';
import { createDiskFaults } from './disk.js';
import { createMemberChanges } from './members.js';
import { createPartitions } from './partitions.js';
import { createCrashes, createCrashLoop, createDiskStalls, createSlowDisks } from './processes.js';
import { createClogs, createReplays, createSwizzle } from './traffic.js';

export const NEMESES: readonly (readonly [name: string, create: NemesisFactory])[] = [
  ['crashes', createCrashes],
  ['crash loop', createCrashLoop],
  ['disk stalls', createDiskStalls],
  ['slow disks', createSlowDisks],
  ['disk faults', createDiskFaults],
  ['members', createMemberChanges],
  ['partitions', createPartitions],
  ['clogs', createClogs],
  ['swizzle', createSwizzle],
  ['replays', createReplays],
  ['clients', createClientFaults],
  ['drift', createDrift],
  ['wall clocks', createWallJumps],
];
