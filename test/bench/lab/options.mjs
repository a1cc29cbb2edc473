/**
 * Command-line options of the lab: which contenders and scenarios to run, at what load, and where
 * to write the results.
 */
import { parseArgs } from 'node:util';
import { NAMES, POLICIES } from './contenders/names.mjs';
import { SCENARIOS } from './scenarios.mjs';

const names = SCENARIOS.map(({ name }) => name);

export const USAGE = `node test/bench/lab/main.mjs [options]

Compares load balancers in each scenario, with real servers, a real cluster and open-loop load.

  --policies A,B,…    default all: ${POLICIES.join(',')}
                      and for comparison: ${NAMES.slice(POLICIES.length).join(',')}
  --scenarios A,B,…   default all: ${names.join(',')}
  --rate N            requests per second (2000)
  --seconds N         duration of a run (default: 20); the fault spans 30 % to 65 % of it
  --servers N         number of servers, at least 3 (default: 10)
  --json FILE         write results and timelines as JSON, e.g. for test/bench/lab/pictures.mjs
  --no-build          use dist/ as it is
`;

/** @satisfies {import('node:util').ParseArgsConfig['options']} */
const OPTIONS = {
  policies: { type: 'string', default: NAMES.join() },
  scenarios: { type: 'string', default: names.join() },
  rate: { type: 'string', default: '2000' },
  seconds: { type: 'string', default: '20' },
  servers: { type: 'string', default: '10' },
  json: { type: 'string' },
  'no-build': { type: 'boolean', default: false },
  help: { type: 'boolean', short: 'h', default: false },
};
/**
 * Minimum values. Below them there is nothing to balance over, or the measurement windows are too
 * short.
 */
const MINIMUMS = { rate: 10, seconds: 4, servers: 3 };
const SERVERS_MAX = 100;

/** Parses the arguments. Throws an error that describes any invalid option. */
export function parseOptions(args) {
  const { values } = parseArgs({ args, options: OPTIONS });
  const { rate, seconds, servers } = values;
  const numbers = Object.entries({ rate, seconds, servers }).map(([name, value]) => [
    name,
    parseInteger(name, value),
  ]);
  const options = { ...values, ...Object.fromEntries(numbers) };
  if (options.servers > SERVERS_MAX) throw new Error(`--servers: at most ${SERVERS_MAX}`);
  const scenarios = parseChoices('scenarios', values.scenarios, names);
  return {
    ...options,
    policies: parseChoices('policies', values.policies, NAMES),
    scenarios: SCENARIOS.filter(({ name }) => scenarios.includes(name)),
  };
}

function parseInteger(name, value) {
  const number = Number(value);
  if (Number.isInteger(number) && number >= MINIMUMS[name]) return number;
  throw new Error(`--${name} must be a whole number from ${MINIMUMS[name]}`);
}

function parseChoices(option, list, validNames) {
  const requested = list.split(',');
  const unknown = requested.filter((name) => !validNames.includes(name));
  if (unknown.length === 0) return requested;
  throw new Error(`--${option}: ${unknown.join()} is none of ${validNames.join(', ')}`);
}
