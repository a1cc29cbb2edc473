/** The SDK writes and reads the largest requests and responses across the link. */
import { join } from 'node:path';
import { expect } from 'vitest';
import type { ShapedNetwork, Side } from '../../support/network/links.js';
import { type Member, planMember, type Scenario, startCluster } from './scenario.js';

const PROGRAM = join(import.meta.dirname, '../../support/programs/far-client.mjs');

/** Runs a list of the program's steps, and returns what it has reported for each. */
export async function runSteps(network: ShapedNetwork, side: Side, name: string, member: Member) {
  const output = await network.exec(side, process.execPath, PROGRAM, name, member.endpoint);
  const steps = output
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const end = steps.pop();
  return { steps, end };
}

/** Checks that the client has lost no connection or instance, and has sent nothing twice. */
export async function expectStepsToCrossOnce(network: ShapedNetwork, name: string, member: Member) {
  const { steps, end } = await runSteps(network, 'far', name, member);
  expect(end).toEqual({ faults: [], departures: [] });
  expect(steps.length).toBeGreaterThan(0);
  for (const { step, payload, link } of steps) {
    // Headers, TCP's acknowledgements and its retransmissions need some more.
    const overhead = 0.25 * (payload.sent + payload.received) + 50_000;
    for (const way of ['sent', 'received'])
      expect(link[way], `bytes ${way} for ${step}`).toBeLessThan(payload[way] + overhead);
  }
}

async function startNearMember(network: ShapedNetwork): Promise<Member> {
  const member = planMember('near');
  await startCluster(network, [member]);
  return member;
}

export const sdkWrites: Scenario = {
  name: 'SDK writes',
  async run(network) {
    await expectStepsToCrossOnce(network, 'writes', await startNearMember(network));
  },
};

export const sdkReads: Scenario = {
  name: 'SDK reads',
  async run(network) {
    const member = await startNearMember(network);
    await runSteps(network, 'near', 'prepare', member);
    await expectStepsToCrossOnce(network, 'reads', member);
  },
};
