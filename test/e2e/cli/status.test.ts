/** Tests the status of a cluster whose members have failed too recently for their peers to know. */
import { expect, test } from 'vitest';
import { runInProcess } from '../../support/cli/run-in-process.js';
import { ProcessCluster } from '../../support/clusters/processes.js';

test.for([
  { command: 'status', failures: 1, error: /is not responding to/ },
  { command: 'status', failures: 2, error: /no quorum/ },
  { command: 'status --wait --timeout 1s', failures: 1, error: /is not responding to/ },
])(
  '$command fails right after $failures of 3 members crash',
  { timeout: 60_000 },
  async ({ command, failures, error }) => {
    const cluster = await ProcessCluster.start();
    const { leader, members } = JSON.parse(
      (await runInProcess(cluster.endpoints.join(), 'status --wait -o json')).replace(/^[^{]*/, ''),
    ) as { leader: string; members: { name: string; address: string }[] };
    const followers = members.filter(({ name }) => name !== leader);
    await Promise.all(followers.slice(0, failures).map(({ name }) => cluster.kill(name)));
    const { address } = members.find(({ name }) => name === leader)!;
    await expect(runInProcess(address, command)).rejects.toThrow(error);
  },
);
