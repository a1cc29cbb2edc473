/**
 * Worker process of the job queue demo. The job named `broken` always fails. Arguments: the
 * endpoints, and the maximum number of active workers.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'rollcall';
import { Jobs } from './jobs.mjs';

const [endpoints, limit] = process.argv.slice(2);
const client = connect(endpoints, { timeoutMs: 30_000 });
const jobs = new Jobs(client, 'thumbnails', { limit: Number(limit) });
process.stdout.write('ready\n');
await jobs.work(async (job) => {
  process.send({ begun: job });
  await sleep(20);
  if (job === 'broken') throw new Error('this job always fails');
  process.send({ done: job });
});
