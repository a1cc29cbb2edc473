/**
 * Makes the largest writes through one member. Arguments: its address, then the steps. `value`
 * creates a node of 1 MiB, `transaction` sends a request of nearly 1,536 KiB, `churn` writes and
 * deletes enough for the members to compact their logs, and `instances` registers the 5,000 instances
 * of `web` that a region may import.
 */
import { randomBytes, randomUUID } from 'node:crypto';
import { connect } from '../../../../dist/client/index.js';

const [endpoint, ...steps] = process.argv.slice(2);
const KIB = 1024;
await using client = connect(endpoint, { learnMembers: false, timeoutMs: 200_000 });
const createValue = () => client.create(`/${randomUUID()}`, randomBytes(1024 * KIB));

const STEPS = {
  value: createValue,
  transaction: () =>
    client.transact((transaction) => {
      for (let i = 0; i < 3; i++) transaction.create(`/${randomUUID()}`, randomBytes(510 * KIB));
    }),
  async instances() {
    const register = (port) =>
      client.register(
        'web',
        { address: endpoint.split(':')[0], port, tags: { padding: randomBytes(100).toHex() } },
        { static: true, id: `web-${port}` },
      );
    for (let port = 1; port <= 5_000; port += 250)
      await Promise.all(Array.from({ length: 250 }, (_, i) => register(port + i)));
  },
  async churn() {
    for (let i = 0; i < 36; i++) await client.delete((await createValue()).path);
  },
};
for (const step of steps) await STEPS[step]();
