/**
 * Demo of the job queue. Three workers, two active at a time, create thirty thumbnails. One worker
 * is killed in the middle of a job. Fails if a job is lost.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'rollcall';
import { start, startCluster } from '../rolling-restart/children.mjs';
import { Jobs } from './jobs.mjs';

const WORKERS = 3;
const AT_ONCE = 2;
const JOBS = 30;
const WORKER = new URL('./worker.mjs', import.meta.url).pathname;

const say = (text) => process.stdout.write(`${text}\n`);
function check(isRight, what) {
  say(`${isRight ? 'ok' : 'FAILED'}: ${what}`);
  if (!isRight) process.exitCode = 1;
}

const cluster = await startCluster();
const client = connect(cluster.endpoints, { timeoutMs: 30_000 });
const jobs = new Jobs(client, 'thumbnails', { limit: AT_ONCE });
const names = ['broken', ...Array.from({ length: JOBS }, (_, i) => `photo ${i}`)];
await Promise.all(names.map((name) => jobs.add(name)));

const done = new Map();
let killed;
const workers = await Promise.all(
  Array.from({ length: WORKERS }, () => start(WORKER, [cluster.endpoints, `${AT_ONCE}`])),
);
for (const { child } of workers) {
  child.on('message', (said) => {
    if (said.done !== undefined) done.set(said.done, (done.get(said.done) ?? 0) + 1);
    if (killed !== undefined || done.size < JOBS / 4 || said.begun === undefined) return;
    killed = said.begun;
    child.kill('SIGKILL');
  });
}
while (jobs.state.open > 0) await sleep(10);
const twice = [...done.values()].filter((times) => times > 1).length;
check(done.size === JOBS, `${done.size} of ${JOBS} jobs are done, ${twice} of them twice`);
check(done.has(killed), `another worker completed "${killed}", which the killed worker had started`);
check(`${jobs.state.failed}` === 'broken', `abandoned after five attempts: ${jobs.state.failed}`);
for (const { child } of workers) child.kill('SIGKILL');
await client.close();
await cluster.stop();
