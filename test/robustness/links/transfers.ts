/** Creates large data in a cluster, and checks how often it has crossed the link. */
import { join } from 'node:path';
import { expect } from 'vitest';
import type { ShapedNetwork } from '../../support/network/links.js';
import type { Member } from './scenario.js';

export const PROGRAMS = join(import.meta.dirname, '../../support/programs/links');
export const MIB = 1024 * 1024;
/** The number of instances that the step `instances` registers, and their size in a snapshot. */
export const CATALOG = { instances: 5_000, bytes: 5_000 * 600 };
/** Allows for the headers of packets, and for heartbeats and statuses during a slow transfer. */
const OVERHEAD = 1.35;

type Step = 'value' | 'transaction' | 'churn' | 'instances';

/** Runs steps of `writes.mjs` on a member's own machine. */
export function write(network: ShapedNetwork, member: Member, ...steps: Step[]): Promise<string> {
  const program = join(PROGRAMS, 'writes.mjs');
  return network.exec(member.side, process.execPath, program, member.endpoint, ...steps);
}

export function expectSentOnce(sentBytes: number, payloadBytes: number): void {
  expect(sentBytes).toBeGreaterThan(payloadBytes);
  expect(sentBytes).toBeLessThan(OVERHEAD * payloadBytes);
}
