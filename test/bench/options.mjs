/**
 * Command-line options of the benchmark: which workloads to run, their sizes, and where to write
 * the results.
 */
import { parseArgs } from 'node:util';
import { settingsFor } from './settings.mjs';
import { PEERS } from './systems/index.mjs';
import { WORKLOADS } from './workloads/index.mjs';

export const USAGE = `npm run bench -- [WORKLOAD…] [options]

workloads (default: all)  ${WORKLOADS.map(({ name }) => name).join(' ')}

  --rounds N          measurements per case, interleaved (default: 3)
  --beside NAME       also measure this system, with the same generators and rounds: ${PEERS.join(', ')}
  --baseline DIR      also measure the build in another checkout, such as an earlier commit
  --compare           compare with all other systems
  --case TEXT         run only cases whose label contains TEXT; can be repeated
  --seconds N         duration of one measurement (default: 5)
  --watchers N,N      numbers of subscribers for fanout (10,100,1000,3000)
  --waiters N,N       numbers of waiters for lock (10,100,1000)
  --group-workers N,N numbers of workers for group (20,500)
  --group-keys N,N    numbers of keys for group (1000,10000)
  --nodes N,N         numbers of nodes for memory and restart (200000)
  --catalogs N,N      the small and the large number of instances for growth (500,5000)
  --sessions N        number of sessions for zk-idle (9000)
  --clients N         clients with one instance each in fleet and storm (2000)
  --millicores N      CPU limit of each member in storm (200); control should use a third
  --discover N        services that each client discovers in storm (none)
  --per-client N      instances of each of 100 clients in fleet (1000)
  --settle-seconds N  pause before each measurement in fleet (8)
  --replaced N        instances that deploy replaces (1000)
  --deploy-seconds N  time in which deploy replaces them (60)
  --subscribers N     subscribers in deploy (1000)
  --instances N,N     numbers of instances for million (1000,10000,100000,1000000)
  --churn-changes N   joins and leaves in churn (1000000); below 500000, caches are still filling
  --registered N      registered clients in member-crash (15000)
  --namespaces        run clients with sessions in network namespaces, like remote hosts (Linux, root)
  --kills N           kills per round in failover, member-crash and removal (default: 5)
  --changes N         changes per round in fanout (default: 100)
  --apart MS          add this one-way latency between members
  --quick             smoke test with minimal sizes; the results are meaningless
  --json FILE         write the results as JSON
  --markdown FILE     write Markdown tables, between the markers in FILE if it has them
  --profile DIR       write the members' CPU profiles there and summarize the leader's
  --dir DIR           directory for member data (default: a temporary directory on disk)
  --no-build          measure dist/ as it is
  --node WHICH        Node.js version or /path/to/node
`;

/** The flags that override a setting, which has the flag's name in camel case, with their parsers. */
const SETTING_FLAGS = {
  seconds: parsePositiveNumber,
  watchers: parseNumberList,
  waiters: parseNumberList,
  'group-workers': parseNumberList,
  'group-keys': parseNumberList,
  nodes: parseNumberList,
  catalogs: parseNumberList,
  sessions: parsePositiveNumber,
  clients: parsePositiveNumber,
  millicores: parsePositiveNumber,
  discover: parsePositiveNumber,
  'per-client': parsePositiveNumber,
  'settle-seconds': parsePositiveNumber,
  replaced: parsePositiveNumber,
  'deploy-seconds': parsePositiveNumber,
  subscribers: parsePositiveNumber,
  instances: parseNumberList,
  'churn-changes': parsePositiveNumber,
  registered: parsePositiveNumber,
  kills: parsePositiveNumber,
  changes: parsePositiveNumber,
};

/** @satisfies {import('node:util').ParseArgsConfig['options']} */
const OPTIONS = {
  ...Object.fromEntries(Object.keys(SETTING_FLAGS).map((name) => [name, { type: 'string' }])),
  baseline: { type: 'string' },
  rounds: { type: 'string' },
  beside: { type: 'string', multiple: true },
  compare: { type: 'boolean', default: false },
  case: { type: 'string', multiple: true },
  namespaces: { type: 'boolean', default: false },
  apart: { type: 'string' },
  quick: { type: 'boolean', default: false },
  json: { type: 'string' },
  markdown: { type: 'string' },
  profile: { type: 'string' },
  dir: { type: 'string' },
  'no-build': { type: 'boolean', default: false },
  help: { type: 'boolean', short: 'h', default: false },
};

const COMPARABLE = WORKLOADS.filter(({ systems }) => systems.some((name) => PEERS.includes(name)));

/** Parses the arguments. Throws an error that describes any invalid option. */
export function parseOptions(args) {
  const { values: flagValues, positionals } = parseArgs({
    args,
    options: OPTIONS,
    allowPositionals: true,
  });
  const values = flagValues.compare ? { beside: PEERS, ...flagValues } : flagValues;
  const { quick, dir, namespaces } = values;
  return {
    ...values,
    workloads: selectWorkloads(positionals, values.compare ? COMPARABLE : WORKLOADS),
    beside: (values.beside ?? []).map((name) => requireOneOf(name, PEERS)),
    apart: parsePositiveNumber('apart', values.apart),
    rounds: parsePositiveNumber('rounds', values.rounds) ?? (quick || values.profile ? 1 : 3),
    settings: settingsFor({ quick, dir, namespaces, ...parseSettings(values) }),
  };
}

function parseSettings(values) {
  const toCamelCase = (name) => name.replace(/-(.)/g, (_, letter) => letter.toUpperCase());
  const entries = Object.entries(SETTING_FLAGS).map(([name, parse]) => [
    toCamelCase(name),
    parse(name, values[name]),
  ]);
  return Object.fromEntries(entries);
}

/** Returns the command line that reproduces the run, without machine-specific file names. */
export function commandOf({ workloads, rounds, beside, ...values }) {
  const names = workloads.length < WORKLOADS.length ? workloads.map(({ name }) => name) : [];
  const reproducedFlags = ['case', ...Object.keys(SETTING_FLAGS), 'apart'];
  const flags = reproducedFlags.flatMap((name) =>
    [values[name] ?? []].flat().flatMap((value) => [`--${name}`, quoteIfNeeded(value)]),
  );
  const peers = beside.flatMap((name) => ['--beside', name]);
  const switches = ['namespaces', 'quick']
    .filter((name) => values[name])
    .map((name) => `--${name}`);
  const parts = [...names, '--rounds', String(rounds), ...peers, ...flags, ...switches];
  const nodeOptions = process.env.NODE_OPTIONS ? `NODE_OPTIONS='${process.env.NODE_OPTIONS}' ` : '';
  return `${nodeOptions}npm run bench -- ${parts.join(' ')}`;
}

const quoteIfNeeded = (value) => (String(value).includes(' ') ? `'${value}'` : value);

function selectWorkloads(names, all) {
  if (names.length === 0) return all;
  for (const name of names)
    requireOneOf(
      name,
      all.map((workload) => workload.name),
    );
  return all.filter(({ name }) => names.includes(name));
}

function requireOneOf(name, all) {
  if (all.includes(name)) return name;
  throw new Error(`unknown name ${name}; expected one of: ${all.join(', ')}`);
}

function parsePositiveNumber(name, text) {
  if (text === undefined) return undefined;
  const number = Number(text);
  if (number > 0) return number;
  throw new Error(`--${name} must be a number above 0`);
}

function parseNumberList(name, text) {
  return text?.split(',').map((part) => parsePositiveNumber(name, part));
}
