/** An agent registers its most instances across the link, and serves the largest reads and writes. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { MAIN } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { ADDRESSES } from '../../support/network/links.js';
import {
  getFromMember,
  planMember,
  type Scenario,
  startCluster,
  TRANSFER_TIMEOUT_MS,
} from './scenario.js';
import { expectStepsToCrossOnce, runSteps } from './sdk.js';

const INSTANCES = 1_000;
const TAG_BYTES = 900;

function writeServiceFiles(directory: string): void {
  mkdirSync(directory);
  const tags = { padding: 'x'.repeat(TAG_BYTES) };
  for (let i = 0; i < INSTANCES; i++) {
    const entry = { service: 'local', port: 20_000 + i, tags, checks: [{ ttl: '1h' }] };
    writeFileSync(join(directory, `${i}.yaml`), JSON.stringify(entry), { mode: 0o600 });
  }
}

export const agent: Scenario = {
  name: 'agent',
  async run(network) {
    const member = planMember('near');
    await startCluster(network, [member]);
    await runSteps(network, 'near', 'prepare', member);
    const services = join(network.directory, 'services');
    writeServiceFiles(services);
    const flags = ['--services', services, '--data-dir', join(network.directory, 'agent')];
    const identity = ['--name', 'far', '--address', ADDRESSES.far[0]];
    const before = network.countBytes();
    network.hosts.run('far', MAIN, 'agent', '--endpoints', member.endpoint, ...flags, ...identity);
    const list = async () => {
      const text = await getFromMember(network, member, '/api/v1/services/local');
      return JSON.parse(text ?? '{}').instances ?? [];
    };
    const isListed = async () => (await list()).length === INSTANCES;
    await until(isListed, 'all instances are listed', TRANSFER_TIMEOUT_MS, 2_000);
    expect(network.countBytes(before).toNear).toBeLessThan(1.8 * INSTANCES * TAG_BYTES);
    const registered = await list();

    await expectStepsToCrossOnce(network, 'agent', member);
    expect(await list()).toEqual(registered);
  },
};
