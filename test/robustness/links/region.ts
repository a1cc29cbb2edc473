/** A region imports the largest service from one across the link. */
import { expect } from 'vitest';
import { until } from '../../support/fault-injection/drill.js';
import {
  planMember,
  runCli,
  type Scenario,
  startCluster,
  TRANSFER_TIMEOUT_MS,
} from './scenario.js';
import { CATALOG, expectSentOnce, write } from './transfers.js';

export const region: Scenario = {
  name: "a region's link",
  async run(network) {
    const [west, east] = [planMember('near'), planMember('far')];
    await startCluster(network, [west], ['--region', 'west']);
    await startCluster(network, [east], ['--region', 'east']);
    await write(network, west, 'instances');
    const runInEast = (...args: string[]) => runCli(network, 'far', east, 'regions', ...args);

    const before = network.countBytes();
    const output = await runInEast('add', 'west', '--from', west.endpoint, '--services', 'web');
    expect(output).toContain('web: 5000 copies');
    expectSentOnce(network.countBytes(before).toFar, CATALOG.bytes);

    await runCli(network, 'near', west, 'deregister', 'web/web-1');
    const hasChanged = async () => {
      const { links } = JSON.parse(await runInEast('-o', 'json'));
      const [{ state, copies }] = links[0].imports;
      return state === 'current' && copies === CATALOG.instances - 1;
    };
    await until(hasChanged, 'the change arrives', TRANSFER_TIMEOUT_MS, 500);
    expectSentOnce(network.countBytes(before).toFar, CATALOG.bytes);
  },
};
