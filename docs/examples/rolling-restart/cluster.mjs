/** Three members in a process of their own, so that neither callers nor servers share a turn with them. */
import { startTestCluster } from 'rollcall/testing';

const cluster = await startTestCluster();
process.stdout.write(`${cluster.endpoints.join()}\n`);
