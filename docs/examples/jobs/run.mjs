/**
 * Demo of the job queue. Three workers, two active at a time, create thirty thumbnails. One worker
 * is killed in the middle of a job. Fails if a job is lost.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { connect } from 'rollcall';
import { start, startCluster } from '../rolling-restart/children.mjs';
import { Jobs } from './jobs.mjs';

const WORKERS = 3;
const CONCURRENCY = 2;
const JOBS = 30;
const WORKER = fileURLToPath(new URL('./worker.mjs', import.meta.url));

const print = (text) => process.stdout.write(`${text}\n`);
function check(passed, description) {
  print(`${passed ? 'ok' : 'FAILED'}: ${description}`);
  if (!passed) process.exitCode = 1;
}

const cluster = await startCluster();
const client = connect(cluster.endpoints, { timeoutMs: 30_000 });
const jobs = new Jobs(client, 'thumbnails', { limit: CONCURRENCY });
const names = ['broken', ...Array.from({ length: JOBS }, (_, i) => `photo ${i}`)];
await Promise.all(names.map((name) => jobs.add(name)));

const completionCounts = new Map();
let interruptedJob;
const workers = await Promise.all(
  Array.from({ length: WORKERS }, () => start(WORKER, [cluster.endpoints, `${CONCURRENCY}`])),
);
for (const { child } of workers) {
  child.on('message', (message) => {
    if (message.done !== undefined)
      completionCounts.set(message.done, (completionCounts.get(message.done) ?? 0) + 1);
    if (
      interruptedJob !== undefined ||
      completionCounts.size < JOBS / 4 ||
      message.begun === undefined
    )
      return;
    interruptedJob = message.begun;
    child.kill('SIGKILL');
  });
}
while (jobs.state.open > 0) await sleep(10);
const duplicateCount = [...completionCounts.values()].filter((times) => times > 1).length;
check(
  completionCounts.size === JOBS,
  `${completionCounts.size} of ${JOBS} jobs are done, ${duplicateCount} of them twice`,
);
check(
  completionCounts.has(interruptedJob),
  `another worker completed "${interruptedJob}", which the killed worker had started`,
);
check(`${jobs.state.failed}` === 'broken', `abandoned after five attempts: ${jobs.state.failed}`);
for (const { child } of workers) child.kill('SIGKILL');
await client.close();
await cluster.stop();
