/**
 * `node test/bench/round.mjs` measures what one replication round (everything between a write and
 * its response) costs each member: CPU time by stage, event-loop iterations and system calls. It
 * runs the same load three times: plain for the total, under the profiler for the stages, and under
 * strace for the system calls (skipped if strace is not installed).
 */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { build } from '../../scripts/build.mjs';
import { buildIsCurrent } from '../../scripts/staleness.mjs';
import {
  end,
  endEverything,
  endOnSignals,
  makeTempDir,
  removeTempDir,
  start,
} from './processes.mjs';
import { readProfile, timesByFile } from './profile.mjs';

const SHAPES = ['1x1', '100x1'];
const SECONDS = 4;
const TRACED_SECONDS = 1;
/**
 * Maps profile locations to stages. The first matching pattern wins.
 *
 * @type {[pattern: RegExp, stage: string][]}
 */
const STAGES = [
  [/^src|^dist\/(.*\/)?(protocols|rpc)\//, 'protocol adapters'],
  [/^dist\/server\/member\//, 'server'],
  [/^dist\/.*\/?(raft|state|codec|lib|model|admission|catalog)\//, 'raft, tree, codec'],
  [/^dist\/.*\/?storage\//, 'storage'],
  [/^dist\/.*\/?transport\//, 'transport'],
  [/grpc-js|http2/, 'grpc-js, http2'],
  [/^node:(net|internal\/(stream|streams|js_stream|net)|_http|stream)/, 'sockets'],
  [/^node:/, 'Node.js, other'],
  [/^\(garbage collector\)$/, 'garbage collector'],
  [/./, 'native, system calls'],
];
const CALLS = 'epoll_wait,epoll_pwait,read,write,writev,pwrite64,pwritev,fsync,fdatasync';

if (!buildIsCurrent()) await build();
const { startSystem } = await import('./systems/index.mjs');
const { load, warmUp } = await import('./zookeeper.mjs');
const { settingsFor } = await import('./settings.mjs');
const { metered } = await import('./usage.mjs');

/**
 * Runs one load against a fresh cluster. `observe(system, work)` returns its measurements taken
 * while `work` ran.
 */
async function runUnderLoad(shape, { profile = undefined, seconds }, observe) {
  const [connections, depth] = shape.split('x').map(Number);
  const system = await startSystem('rollcall', { profile });
  try {
    const settings = settingsFor({ quick: false, warmUpSeconds: 1.5 });
    const loadOptions = { system, settings, connections, depth };
    await warmUp(loadOptions);
    const before = await countLogSyncs(system);
    const observed = await observe(system, () => load({ ...loadOptions, amount: `${seconds}s` }));
    return { ...observed, rounds: (await countLogSyncs(system)) - before };
  } finally {
    await system.stop();
  }
}

/** Returns the number of fsyncs of the leader's log so far, which is the number of rounds. */
async function countLogSyncs(system) {
  const { http } = await system.leader();
  const text = await (await fetch(`http://${http}/metrics`)).text();
  return Number(/^rollcall_log_fsync_seconds_count (\d+)/m.exec(text)[1]);
}

/** Returns the CPU time per round of each member in microseconds, leader first. */
async function totals(shape) {
  const { rounds, costs, perSecond, leader } = await runUnderLoad(
    shape,
    { seconds: SECONDS },
    async (system, work) => ({
      ...(await metered(() => system.members, work)),
      leader: (await system.leader()).name,
    }),
  );
  const perMember = costs.map(({ name, cpuSeconds }) => [name, (cpuSeconds * 1e6) / rounds]);
  perMember.sort(([name]) => (name === leader ? -1 : 1));
  return { perSecond, rounds, us: perMember.map(([, us]) => us) };
}

async function stages(shape) {
  const dir = makeTempDir();
  const profile = { dir, prefix: shape };
  const { rounds, span, names } = await runUnderLoad(
    shape,
    { profile, seconds: SECONDS },
    async (system, work) => ({
      ...(await metered(() => system.members, work)),
      names: await leaderFirst(system),
    }),
  );
  const perMember = names.map((name) => {
    const file = join(dir, `${shape}-${name}.cpuprofile`);
    const byStage = new Map(STAGES.map(([, stage]) => [stage, 0]));
    for (const [source, us] of timesByFile(readProfile(file), span)) {
      const [, stage] = STAGES.find(([pattern]) => pattern.test(source));
      byStage.set(stage, byStage.get(stage) + us / rounds);
    }
    return byStage;
  });
  removeTempDir(dir);
  return perMember;
}

async function leaderFirst(system) {
  const { name: leader } = await system.leader();
  const names = system.members.map(({ name }) => name);
  return [leader, ...names.filter((name) => name !== leader)];
}

/** Returns each member's system calls per round, by category. */
async function calls(shape) {
  const dir = makeTempDir();
  const { rounds, names } = await runUnderLoad(
    shape,
    { seconds: TRACED_SECONDS },
    async (system, work) => {
      const names = await leaderFirst(system);
      const tracers = system.members.map(({ pid, name }) => {
        const flags = ['-f', '-qq', '-yy', '-e', `trace=${CALLS}`, '-o', join(dir, name)];
        return start('strace', [...flags, '-p', `${pid}`]);
      });
      await sleep(500);
      await work();
      await Promise.all(tracers.map((tracer) => end(tracer, 'SIGINT')));
      return { names };
    },
  );
  const perMember = names.map((name) => countCalls(readFileSync(join(dir, name), 'utf8'), rounds));
  removeTempDir(dir);
  return perMember;
}

function countCalls(text, rounds) {
  const counts = new Map();
  for (const [, call, callArgs] of text.matchAll(/^\d+ +(\w+)\((.*)$/gm)) {
    const category = describeCall(call, callArgs);
    if (category !== undefined) counts.set(category, (counts.get(category) ?? 0) + 1 / rounds);
  }
  return counts;
}

function describeCall(call, callArgs) {
  if (call.startsWith('epoll')) return 'event-loop iterations';
  if (callArgs.includes('.wal>'))
    return call.includes('sync') ? 'syncs of the log' : 'writes of the log';
  if (!/^\d+<TCP/.test(callArgs)) return undefined;
  return call === 'read' ? 'reads from sockets' : 'writes to sockets';
}

function table(head, columns, digits) {
  const keys = [...new Set(columns.flatMap((column) => [...column.keys()]))];
  const rows = keys.map((key) => {
    const cells = columns.map((column) => (column.get(key) ?? 0).toFixed(digits));
    return `| ${key} | ${cells.join(' | ')} |`;
  });
  return [`| ${head} | leader | follower | follower |`, '| --- | --- | --- | --- |', ...rows].join(
    '\n',
  );
}

async function main() {
  const hasStrace = spawnSync('strace', ['-V']).status === 0;
  for (const shape of SHAPES) {
    const { us, rounds, perSecond } = await totals(shape);
    const totalUs = us.reduce((sum, memberUs) => sum + memberUs, 0);
    const [first, ...others] = us.map((memberUs) => memberUs.toFixed(0));
    process.stdout.write(
      `\n${shape}: ${perSecond.toFixed(0)} writes/s, ${(rounds / SECONDS).toFixed(0)} rounds/s; ` +
        `${totalUs.toFixed(0)} µs of CPU time per round: leader ${first}, followers ${others.join(', ')}\n\n`,
    );
    process.stdout.write(`${table('µs per round, profiled', await stages(shape), 0)}\n`);
    if (hasStrace)
      process.stdout.write(`\n${table('calls per round, traced', await calls(shape), 2)}\n`);
    else process.stdout.write('\nsystem calls: skipped, strace is not installed\n');
  }
}

endOnSignals();
try {
  await main();
} finally {
  await endEverything();
}
process.exit();
