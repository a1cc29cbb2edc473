/** The CLI moves large data to and from a cluster across the link, without `--timeout`. */
import { statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { MAIN } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import {
  planMember,
  runCli,
  type Scenario,
  startCluster,
  TRANSFER_TIMEOUT_MS,
} from './scenario.js';
import { CATALOG, expectSentOnce, MIB, write } from './transfers.js';

const MEMBER = planMember('near');

export const backup: Scenario = {
  name: 'a backup',
  async run(network) {
    await startCluster(network, [MEMBER]);
    await write(network, MEMBER, 'value', 'transaction');
    const file = join(network.directory, 'backup');

    const before = network.countBytes();
    await runCli(network, 'far', MEMBER, 'backup', 'save', file);

    expect(statSync(file).size).toBeGreaterThan(2.4 * MIB);
    expectSentOnce(network.countBytes(before).toFar, statSync(file).size);
  },
};

export const largeValues: Scenario = {
  name: 'the export and import of a tree',
  async run(network) {
    await startCluster(network, [MEMBER]);
    await write(network, MEMBER, 'value', 'transaction');
    const run = (...args: string[]) => runCli(network, 'far', MEMBER, ...args);
    const file = join(network.directory, 'tree.jsonl');

    const beforeExport = network.countBytes();
    writeFileSync(file, await run('tree', 'export', '/'));
    expectSentOnce(network.countBytes(beforeExport).toFar, 2.5 * MIB);

    const beforeImport = network.countBytes();
    await run('tree', 'import', file, '--to', '/copy');
    expectSentOnce(network.countBytes(beforeImport).toNear, 2.5 * MIB);

    expect(await run('status')).toContain(MEMBER.name);
  },
};

export const largeCatalog: Scenario = {
  name: 'a mirror of a catalog',
  async run(network) {
    const target = planMember('far');
    await startCluster(network, [MEMBER]);
    await startCluster(network, [target]);
    await write(network, MEMBER, 'instances');

    const before = network.countBytes();
    const mirror = ['mirror', `rollcall://${MEMBER.endpoint}`, '--as', 'old'];
    network.hosts.run('far', MAIN, ...mirror, '--endpoints', target.endpoint);
    const isCopied = async () => {
      const services = await runCli(network, 'far', target, 'services', '-o', 'json');
      return JSON.parse(services)[0]?.up === CATALOG.instances;
    };
    await until(isCopied, 'all instances are copied', TRANSFER_TIMEOUT_MS, 2_000);

    expectSentOnce(network.countBytes(before).toFar, CATALOG.bytes);
  },
};
