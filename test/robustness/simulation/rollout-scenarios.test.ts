/** Runs hand-written rollouts in the scenario simulator, under all its invariants. */
import { expect, test } from 'vitest';
import { describeScenario } from '../../sim/scenario/operations/index.js';
import { describeViolation } from '../../sim/scenario/run-seed.js';
import {
  MEMBERS,
  type Operation,
  type ServerSpec,
  type Step,
} from '../../sim/scenario/scenario.js';
import { runScenario } from '../../sim/scenario/simulation.js';

const service = 'web';

function at(seconds: number, ...operations: Operation[]): Step[] {
  return operations.map((operation) => ({ atMs: seconds * 1_000, ...operation }));
}

function listNames(version: number, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `web/v${version}-${i}`);
}

/** Each version runs on the host with its number. */
function start(version: number, count: number, fields: Partial<ServerSpec> = {}): Operation[] {
  const shared = { do: 'start', host: `h${version}`, kind: 'session-check', version } as const;
  return listNames(version, count).map((server, i) => ({
    ...shared,
    server,
    port: 8_000 + i,
    ...fields,
  }));
}

function stop(version: number, count: number): Operation[] {
  return listNames(version, count).map((server) => ({ do: 'stop', server }));
}

function failChecks(count: number): Operation[] {
  return listNames(2, count).map((server) => ({ do: 'fail', server, forMs: 50_000 }));
}

interface Row {
  /** Default: three servers of version 1. */
  readonly old?: Operation[];
  /** Default: three good servers of version 2. They start at 9 s, and their rollout at 18 s. */
  readonly new?: Operation[];
  readonly caller?: Operation;
  readonly flags?: Partial<Operation<'rollout'>>;
  readonly steps?: Step[][];
  /** The phases after `running`, in the order of their first occurrence. */
  readonly phases: string[];
}

const ROLLOUT = { do: 'rollout', service, version: 2, steps: [50, 100] } as const;
const TCP_CALLER = { do: 'call', service, host: 'c2', via: 'proxy' } as const;
/** Leaves the health of the instances as the only evidence against a version. */
const WITHOUT_REQUESTS = { caller: TCP_CALLER, flags: { verify: 'true' } } as const;
const REQUIRE_ROLLOUT = at(1, { do: 'require-rollout', service, version: 1 });
const FAILING = start(2, 3, { defect: 'failing' });

const ROWS: Record<string, Row> = {
  'a version that hangs on every second request through the proxy is rolled back': {
    new: start(2, 3, { defect: 'hanging' }),
    caller: { do: 'load', service, via: 'proxy' },
    phases: ['rolled_back'],
  },
  'a slow version is rolled back': {
    new: start(2, 3, { defect: 'slow' }),
    phases: ['rolled_back'],
  },
  'a failing version behind a TCP port is held until a smoke test rolls it back': {
    new: FAILING,
    caller: TCP_CALLER,
    steps: [
      at(1, ...Array<Operation>(20).fill(TCP_CALLER)),
      at(70, { do: 'resume', service, verify: 'smoke-test' }),
    ],
    phases: ['held', 'rolled_back'],
  },
  'a version is rolled back if four of its five servers fail their checks': {
    old: start(1, 2),
    new: [...start(2, 5), ...failChecks(4)],
    phases: ['rolled_back'],
  },
  'a version is rolled back if all its servers fail their checks': {
    ...WITHOUT_REQUESTS,
    steps: [at(20, ...failChecks(3))],
    phases: ['rolled_back'],
  },
  'the split for the next version does not end the rollout of an unhealthy one': {
    ...WITHOUT_REQUESTS,
    steps: [at(20, ...failChecks(3)), at(30, { do: 'split', service, version: 3 })],
    phases: ['rolled_back'],
  },
  'a version that keeps crashing is rolled back': {
    ...WITHOUT_REQUESTS,
    steps: [20, 38, 54].map((seconds) =>
      at(seconds, { do: 'crash', server: 'web/v2-0', forMs: 8_000 }),
    ),
    phases: ['rolled_back'],
  },
  'too few new servers hold the rollout until more start': {
    new: start(2, 1),
    steps: [at(65, ...start(2, 2))],
    phases: ['held', 'done'],
  },
  'an ordinary deploy after a promotion gets traffic': {
    steps: [at(60, ...stop(1, 3), ...start(3, 3)), at(63, ...stop(2, 2))],
    phases: ['done'],
  },
  'an ordinary deploy that lacks its required rollout is reported as a shortage': {
    steps: [REQUIRE_ROLLOUT, at(60, ...start(3, 3)), at(63, ...stop(2, 2))],
    phases: ['done'],
  },
  'servers with weight 0 do not hide a shortage': {
    steps: [at(60, ...start(3, 3, { weight: 0 })), at(63, ...stop(2, 2))],
    phases: ['done'],
  },
  'the version after a rollback gets no traffic until its required rollout': {
    new: FAILING,
    steps: [REQUIRE_ROLLOUT, at(30, ...start(3, 3)), at(50, { ...ROLLOUT, version: 3 })],
    phases: ['rolled_back', 'done'],
  },
  'a rolled back version that has replaced the old one keeps its traffic beside the next': {
    steps: [at(22, { do: 'undo', service }), at(30, ...stop(1, 3)), at(40, ...start(3, 1))],
    phases: ['rolled_back'],
  },
  'all unapproved versions serve when the approved one is gone': {
    steps: [
      REQUIRE_ROLLOUT,
      at(22, { do: 'undo', service }),
      at(30, ...stop(1, 3), ...start(3, 1), ...start(4, 1)),
    ],
    phases: ['rolled_back'],
  },
  'a graceful scale-in of both versions does not hold the rollout': {
    steps: [at(22, ...stop(1, 2), ...stop(2, 2))],
    phases: ['done'],
  },
  'undo is refused after the old machines were powered off': {
    steps: [at(60, { do: 'reboot', host: 'h1', forMs: 40_000 }), at(78, { do: 'undo', service })],
    phases: ['done'],
  },
  'a forced undo leaves the traffic on healthy servers': {
    steps: [
      at(60, { do: 'reboot', host: 'h1', forMs: 40_000 }),
      at(78, { do: 'undo', service, force: true }),
    ],
    phases: ['done', 'rolled_back'],
  },
  'a failing version is rolled back after its command was killed': {
    new: start(2, 3, { defect: 'hanging' }),
    flags: { killAfterMs: 1_000 },
    phases: ['rolled_back'],
  },
  'a rollout whose verifier was killed is held and reported': {
    flags: { verify: 'smoke-test', killAfterMs: 1_000 },
    phases: ['held'],
  },
  'an outage of both versions at 100 % does not roll back': {
    steps: [at(36, { do: 'outage', service, forMs: 5_000 })],
    phases: ['done'],
  },
  'a step that an outage keeps repeating is held at its deadline': {
    steps: [at(34, { do: 'outage', service, forMs: 60_000 })],
    flags: { steps: [25, 50, 100] },
    phases: ['held'],
  },
  'a replaced server stays idle when it is deployed again': {
    steps: [at(60, { do: 'stop', server: 'web/v1-0', version: 1, forMs: 10_000 })],
    phases: ['done'],
  },
  'a rolled back version gets traffic after its split has expired': {
    steps: [
      at(22, { do: 'undo', service }),
      at(30, ...stop(2, 3)),
      at(135, ...start(3, 1, { version: 2 })),
    ],
    phases: ['rolled_back'],
  },
  'replaced ZooKeeper servers stay idle when they take over their suspects': {
    old: start(1, 3, { kind: 'zookeeper' }),
    steps: [
      at(60, ...failChecks(3)),
      at(65, { do: 'cut', hosts: ['h1'], members: MEMBERS, forMs: 15_000 }),
    ],
    phases: ['done'],
  },
  'replaced servers stay idle when their agent restarts': {
    old: start(1, 3, { kind: 'agent-file' }),
    steps: [
      at(60, { do: 'stop-agent', host: 'h1', signal: 'TERM', forMs: 10_000 }),
      at(90, { do: 'stop-agent', host: 'h1', signal: 'KILL', forMs: 10_000 }),
    ],
    phases: ['done'],
  },
};

test.for(Object.entries(ROWS))('%s', async ([, row]) => {
  const steps = [
    ...at(0, ...(row.old ?? start(1, 3)), row.caller ?? { do: 'load', service, via: 'sdk' }),
    ...at(0, { do: 'call', service, host: 'c1', via: 'dns' }),
    ...at(8, { do: 'split', service, version: 2 }),
    ...at(9, ...(row.new ?? start(2, 3))),
    ...at(18, { ...ROLLOUT, ...row.flags }),
    ...(row.steps ?? []).flat(),
  ].sort((a, b) => a.atMs - b.atMs);
  const scenario = { seed: 1, isSecured: false, steps };
  const { violations, cluster } = await runScenario(scenario);
  expect(violations.map(describeViolation), describeScenario(scenario).join('\n')).toEqual([]);
  const { counts } = cluster.world;
  const phases = [...counts.keys()].flatMap((name) => /^rollouts (.*)/.exec(name)?.[1] ?? []);
  expect(phases).toEqual(['running', ...row.phases]);
  expect(counts.get('inspections')).toBeGreaterThan(0);
});
