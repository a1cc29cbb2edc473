/** The CLI manages a cluster across the link. */
import { expect } from 'vitest';
import { planMember, runCli, type Scenario, startCluster } from './scenario.js';

export const cli: Scenario = {
  name: 'CLI',
  async run(network) {
    const member = planMember('near');
    await startCluster(network, [member]);
    const before = network.countBytes();
    expect(await runCli(network, 'far', member, 'status')).toContain(member.name);
    expect(network.countBytes(before).toFar).toBeGreaterThan(0);
  },
};
