/** Tests the status of a cluster whose members have failed too recently for their peers to know. */
import { expect, test } from 'vitest';
import { runInProcess } from '../../support/cli/run-in-process.js';
import { ProcessCluster } from '../../support/clusters/processes.js';

const WAIT = 'status --wait --timeout 1s';

test.for([
  { command: 'status', failures: 1, signal: 'SIGKILL', error: /is not responding to/ },
  { command: 'status', failures: 1, signal: 'SIGSTOP', error: /is not responding to/ },
  { command: 'status', failures: 2, signal: 'SIGKILL', error: /no quorum/ },
  { command: 'status', failures: 2, signal: 'SIGSTOP', error: /no quorum/ },
  { command: WAIT, failures: 1, signal: 'SIGKILL', error: /timed out .* not respond/ },
  { command: WAIT, failures: 1, signal: 'SIGSTOP', error: /timed out .* not respond/ },
] as const)(
  '$command fails right after $failures of 3 members receive $signal',
  { timeout: 60_000 },
  async ({ command, failures, signal, error }) => {
    const cluster = await ProcessCluster.start();
    const { leader, members } = JSON.parse(
      (await runInProcess(cluster.endpoints.join(), 'status --wait -o json')).replace(/^[^{]*/, ''),
    ) as { leader: string; members: { name: string; address: string }[] };
    const followers = members.filter(({ name }) => name !== leader);
    for (const { name } of followers.slice(0, failures)) cluster.signal(name, signal);
    const { address } = members.find(({ name }) => name === leader)!;
    await expect(runInProcess(address, command)).rejects.toThrow(error);
  },
);
