/**
 * Benchmarks the Python and Go SDKs beside etcd's clients, and a balanced HTTP call beside a plain
 * one. Unlike in `npm run bench`, both clusters run throughout, so that they can take short turns.
 * Needs Linux, etcd, uv and go.
 * Usage: node test/bench/sdks/main.mjs [MEASUREMENT…] [--languages python,go] [--pairs 15]
 */
import { parseArgs } from 'node:util';
import { endEverything, endOnSignals } from '../processes.mjs';
import { startSystem, versionOf } from '../systems/index.mjs';
import { MEASUREMENTS } from './measurements.mjs';
import { buildProgram, LANGUAGES } from './programs.mjs';

const { values, positionals } = parseArgs({
  options: { languages: { type: 'string' }, pairs: { type: 'string', default: '15' } },
  allowPositionals: true,
});

/** Returns the given keys of a table, or all of them. */
function selectKeys(table, given = []) {
  const all = Object.keys(table);
  const unknown = given.find((name) => !all.includes(name));
  if (unknown === undefined) return given.length > 0 ? given : all;
  throw new Error(`unknown name ${unknown}; expected one of: ${all.join(', ')}`);
}

async function startCluster(name) {
  const system = await startSystem(name, { listeners: [] });
  const { address: leader } = await system.leader();
  return { system, leader, follower: system.endpoints.find((address) => address !== leader) };
}

function formatRow(language, { name, own, other, ratio, low, high }) {
  const times = [own, other].map((ms) => `${ms.toPrecision(3)} ms`);
  const ratios = `${ratio.toFixed(2)} (${low.toFixed(2)}–${high.toFixed(2)})`;
  return `| ${[language, name, ...times, ratios].join(' | ')} |`;
}

async function main() {
  const languages = selectKeys(LANGUAGES, values.languages?.split(','));
  const names = selectKeys(MEASUREMENTS, positionals);
  const pairCount = Number(values.pairs);
  if (!(pairCount >= 1)) throw new Error(`--pairs is ${values.pairs}, but must be at least 1`);
  console.log(
    `| Language | Measurement | Rollcall | etcd ${versionOf('etcd')}, or plain | Ratio |`,
  );
  console.log('|---|---|---|---|---|');
  for (const language of languages) buildProgram(language);
  const clusters = [await startCluster('rollcall'), await startCluster('etcd')];
  for (const name of names)
    for (const language of languages)
      for (const result of await MEASUREMENTS[name]({ language, clusters, pairCount }))
        console.log(formatRow(language, result));
}

endOnSignals();
try {
  await main();
} catch (error) {
  console.error('bench:', error);
  process.exitCode = 1;
} finally {
  await endEverything();
}
process.exit();
