/**
 * Runs a three-member cluster in its own process, so that it does not share an event loop with the
 * clients or servers.
 */
import { startTestCluster } from 'rollcall/testing';

const cluster = await startTestCluster();
process.stdout.write(`${cluster.endpoints.join()}\n`);
