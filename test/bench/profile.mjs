/**
 * Summarizes a CPU profile written by `node --cpu-prof`: self time by function and by file,
 * optionally within a time span. Idle time is excluded from the percentages. It also runs
 * standalone: `node test/bench/profile.mjs FILE…`.
 */
import { readFileSync } from 'node:fs';
import { relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { root } from '../../scripts/staleness.mjs';

const FUNCTIONS_SHOWN = 25;
const FILES_SHOWN = 25;
const NATIVE = '(native)';
const IDLE_FRAMES = new Set(['(idle)', '(root)']);

export function readProfile(file) {
  return JSON.parse(readFileSync(file, 'utf8'));
}

/**
 * Formats a profile summary. `span` is in monotonic-clock milliseconds, and defaults to the whole
 * profile including startup and shutdown.
 */
export function describeProfile(profile, span = { fromMs: 0, toMs: Number.POSITIVE_INFINITY }) {
  const { usById, totalUs } = timesWithin(profile, span);
  const times = selfTimes(profile, usById);
  const busyUs = sum(times.map(({ us }) => us));
  const share = ((busyUs / totalUs) * 100).toFixed(0);
  const functions = sumByKey(times, ({ name, file, line }) =>
    file === NATIVE ? name : `${name}  ${file}:${line}`,
  );
  const files = sumByKey(times, ({ name, file }) => (file === NATIVE ? name : file));
  return [
    `busy ${(busyUs / 1e6).toFixed(1)} s of ${(totalUs / 1e6).toFixed(1)} s (${share} %)`,
    'self time by function',
    ...formatTop(functions, busyUs, FUNCTIONS_SHOWN),
    'self time by file',
    ...formatTop(files, busyUs, FILES_SHOWN),
  ].join('\n');
}

/** Returns the self time in microseconds of each file or native function within the span. */
export function timesByFile(profile, span) {
  const { usById } = timesWithin(profile, span);
  return sumByKey(selfTimes(profile, usById), ({ name, file }) => (file === NATIVE ? name : file));
}

/** Returns the self time in microseconds of each call tree node within the span. */
function timesWithin({ startTime, samples, timeDeltas }, { fromMs, toMs }) {
  const usById = new Map();
  let atUs = startTime;
  let totalUs = 0;
  for (const [i, id] of samples.entries()) {
    atUs += timeDeltas[i];
    if (atUs < fromMs * 1000 || atUs > toMs * 1000) continue;
    usById.set(id, (usById.get(id) ?? 0) + timeDeltas[i]);
    totalUs += timeDeltas[i];
  }
  return { usById, totalUs };
}

/** Returns the self time of each function, excluding idle time. Native functions have no file. */
function selfTimes({ nodes }, usById) {
  return nodes
    .filter(({ id, callFrame }) => usById.has(id) && !IDLE_FRAMES.has(callFrame.functionName))
    .map(({ id, callFrame }) => ({
      name: callFrame.functionName || '(anonymous)',
      file: toDisplayPath(callFrame.url),
      line: callFrame.lineNumber + 1,
      us: usById.get(id),
    }));
}

/** Returns a script's path relative to the repository, or relative to node_modules for packages. */
function toDisplayPath(url) {
  if (url === '') return NATIVE;
  if (!url.startsWith('file:')) return url;
  return relative(root, fileURLToPath(url)).replace(/^.*node_modules\//, '');
}

function sumByKey(times, keyOf) {
  const groups = new Map();
  for (const time of times) {
    const key = keyOf(time);
    groups.set(key, (groups.get(key) ?? 0) + time.us);
  }
  return [...groups].sort(([, a], [, b]) => b - a);
}

function formatTop(groups, busyUs, count) {
  return groups.slice(0, count).map(([key, us]) => {
    const share = ((us / busyUs) * 100).toFixed(1).padStart(6);
    return `${share} %  ${(us / 1e6).toFixed(2).padStart(7)} s  ${key}`;
  });
}

function sum(numbers) {
  return numbers.reduce((total, number) => total + number, 0);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  for (const file of process.argv.slice(2)) {
    process.stdout.write(`${describeProfile(readProfile(file))}\n`);
  }
}
