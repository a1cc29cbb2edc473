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
  --compare           compare with all other systems; a full run updates docs/reference/performance.md
  --case TEXT         run only cases whose label contains TEXT
  --seconds N         duration of one measurement (default: 5)
  --watchers N,N      numbers of subscribers for fanout and zk-fanout (10,100,1000,3000)
  --nodes N,N         numbers of nodes for memory and restart (200000)
  --sessions N        number of sessions for zk-idle and sdk-idle (9000)
  --namespaces        run those clients in network namespaces, like remote hosts (Linux, root)
  --kills N           kills per round in failover (default: 5)
  --changes N         changes per round in fanout and zk-fanout (default: 100)
  --apart MS          add this one-way latency between members
  --quick             smoke test with minimal sizes; the results are meaningless
  --json FILE         write the results as JSON
  --markdown FILE     write Markdown tables, between the markers in FILE if it has them
  --profile DIR       write the members' CPU profiles there and summarize the leader's
  --dir DIR           directory for member data (default: a temporary directory on disk)
  --no-build          measure dist/ as it is
  --node WHICH        Node.js version or /path/to/node; published results use 24
`;

const OPTIONS = {
  rounds: { type: 'string' },
  beside: { type: 'string', multiple: true },
  compare: { type: 'boolean', default: false },
  case: { type: 'string' },
  seconds: { type: 'string' },
  watchers: { type: 'string' },
  nodes: { type: 'string' },
  sessions: { type: 'string' },
  namespaces: { type: 'boolean', default: false },
  kills: { type: 'string' },
  changes: { type: 'string' },
  apart: { type: 'string' },
  quick: { type: 'boolean', default: false },
  json: { type: 'string' },
  markdown: { type: 'string' },
  profile: { type: 'string' },
  dir: { type: 'string' },
  'no-build': { type: 'boolean', default: false },
  help: { type: 'boolean', short: 'h', default: false },
};

const PERFORMANCE_DOC = 'docs/reference/performance.md';
const COMPARABLE = WORKLOADS.filter(({ systems }) => systems.some((name) => PEERS.includes(name)));

/** Parses the arguments. Throws an error that describes any invalid option. */
export function parseOptions(args) {
  const { values: flagValues, positionals } = parseArgs({
    args,
    options: OPTIONS,
    allowPositionals: true,
  });
  const values = flagValues.compare
    ? { ...compareDefaults(flagValues, positionals), ...flagValues }
    : flagValues;
  const { seconds, watchers, nodes, sessions, kills, changes, quick, dir, namespaces } = values;
  return {
    ...values,
    workloads: selectWorkloads(positionals, values.compare ? COMPARABLE : WORKLOADS),
    beside: (values.beside ?? []).map((name) => requireOneOf(name, PEERS)),
    apart: parsePositiveNumber('apart', values.apart),
    rounds: parsePositiveNumber('rounds', values.rounds) ?? (quick || values.profile ? 1 : 3),
    settings: settingsFor({
      quick,
      dir,
      namespaces,
      seconds: parsePositiveNumber('seconds', seconds),
      watchers: parseNumberList('watchers', watchers),
      nodes: parseNumberList('nodes', nodes),
      sessions: parsePositiveNumber('sessions', sessions),
      kills: parsePositiveNumber('kills', kills),
      changes: parsePositiveNumber('changes', changes),
    }),
  };
}

/**
 * Returns the defaults that `--compare` implies. Only a full comparison writes the performance
 * document, so that a partial run cannot overwrite it.
 */
function compareDefaults({ case: text, quick, apart }, names) {
  const isFullComparison =
    names.length === 0 && text === undefined && apart === undefined && !quick;
  return {
    beside: PEERS,
    section: 'comparison',
    ...(isFullComparison ? { markdown: PERFORMANCE_DOC } : {}),
  };
}

/** Returns the command line that reproduces the run, without machine-specific file names. */
export function commandOf({ workloads, rounds, beside, ...values }) {
  const names = workloads.length < WORKLOADS.length ? workloads.map(({ name }) => name) : [];
  const reproducedFlags = [
    'case',
    'seconds',
    'watchers',
    'nodes',
    'sessions',
    'kills',
    'changes',
    'apart',
  ];
  const flags = reproducedFlags.flatMap((name) =>
    values[name] === undefined ? [] : [`--${name}`, quoteIfNeeded(values[name])],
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
