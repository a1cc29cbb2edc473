/** Hand-written scenarios of ordinary life, in which a plain lease registry routes to every healthy server (J). */
import { expect, test } from 'vitest';
import { describeScenario } from '../../sim/scenario/operations/index.js';
import { describeViolation } from '../../sim/scenario/run-seed.js';
import type { Kind, Operation, ServerSpec, Step } from '../../sim/scenario/scenario.js';
import { runScenario } from '../../sim/scenario/simulation.js';

const at = (seconds: number, operation: Operation): Step => ({
  atMs: seconds * 1_000,
  ...operation,
});

const start = (id: number, kind: Kind, fields: Partial<ServerSpec> = {}): Operation => {
  return {
    do: 'start',
    server: `db/${id}`,
    host: `h${1 + (id % 4)}`,
    port: 8_000 + id,
    kind,
    ...fields,
  };
};
const startPrimary = (id: number) => start(id, 'session', { role: 'primary' });
const CALL = at(0, { do: 'call', service: 'db', host: 'c1', via: 'dns' });
const CALL_PRIMARY = at(0, { do: 'call', service: 'db', host: 'c1', via: 'dns', role: 'primary' });

interface Machine {
  readonly agentName?: string;
  readonly server?: string;
}

/** A machine is drained and terminated, and a new one gets its address a second later. */
function recycleAddress(old: Machine, next: Machine): Step[] {
  const launch = (seconds: number, id: number, { agentName, server = `db/${id}` }: Machine) => [
    at(seconds, {
      do: 'launch',
      host: `vm${id}`,
      ...(agentName && { agentName }),
      ...(id > 0 && { replaces: 'vm0' }),
    }),
    at(seconds + 0.5, start(id, agentName ? 'agent-file' : 'session', { host: `vm${id}`, server })),
  ];
  return [
    CALL,
    ...launch(0, 0, old),
    at(18, { do: 'drain', host: 'vm0', force: true }),
    at(40, { do: 'terminate', host: 'vm0' }),
    ...launch(41, 1, next),
  ];
}

const SCENARIOS: Record<string, readonly Step[]> = {
  'a new agent gets the name of a drained one': recycleAddress(
    { agentName: 'a' },
    { agentName: 'a' },
  ),
  'a new agent gets the address of a drained one': recycleAddress(
    { agentName: 'a' },
    { agentName: 'b' },
  ),
  'an agent gets a drained address': recycleAddress({}, { agentName: 'a' }),
  'another service gets a drained address': recycleAddress({ server: 'web/0' }, {}),
  'one of two servers registers into a drain': [
    at(0, start(2, 'session')),
    ...recycleAddress({}, {}),
  ],
  'a restore brings back the drain of a replaced machine': [
    ...recycleAddress({ agentName: 'a' }, { agentName: 'a' }),
    at(39, { do: 'backup' }),
    at(50, { do: 'restore' }),
  ].sort((a, b) => a.atMs - b.atMs),
  'the new primary starts before the old one stops': [
    CALL_PRIMARY,
    at(0, startPrimary(0)),
    at(5, startPrimary(1)),
    at(7, { do: 'stop', server: 'db/0' }),
  ],
  'the successor of a primary starts one second after its crash': [
    CALL_PRIMARY,
    at(0, startPrimary(0)),
    at(5, { do: 'crash', server: 'db/0' }),
    at(6, startPrimary(1)),
  ],
  'a primary fails over and back': [
    CALL_PRIMARY,
    at(0, startPrimary(0)),
    at(5, { do: 'stop', server: 'db/0', forMs: 10_000 }),
    at(8, startPrimary(1)),
    at(12, { do: 'stop', server: 'db/1' }),
  ],
  'a primary is deployed a hundred times': [
    CALL_PRIMARY,
    ...Array.from({ length: 100 }, (_, i) => [
      at(i / 2, startPrimary(i)),
      at(i / 2 + 0.3, { do: 'stop', server: `db/${i}` }),
    ]).flat(),
    at(50, startPrimary(100)),
  ],
  ...Object.fromEntries(
    (['consul-probe', 'agent-file'] as const).map((kind) => [
      `a restarted ${kind} server gains a second name`,
      [
        CALL,
        at(0, start(0, kind)),
        at(8, { do: 'crash', server: 'db/0', forMs: 5_000 }),
        at(20, { do: 'add-name', server: 'db/0', forMs: 25_000 }),
      ],
    ]),
  ),
  ...Object.fromEntries(
    (['session', 'stream', 'agent-file'] as const).map((kind) => [
      `a ${kind} server is started a second time`,
      [CALL, at(0, start(0, kind)), at(5, { do: 'start-twice', server: 'db/0' })],
    ]),
  ),
};

test.each(Object.entries(SCENARIOS))(
  'callers reach the healthy server after %s',
  async (_, steps) => {
    const scenario = { seed: 1, isSecured: false, steps };
    const { violations, cluster } = await runScenario(scenario);
    expect(violations.map(describeViolation), describeScenario(scenario).join('\n')).toEqual([]);
    expect(cluster.world.counts.get('inspections')).toBeGreaterThan(0);
  },
);

test.each(['session', 'session-check', 'ttl', 'consul-ttl', 'agent-file'] as const)(
  'callers follow a %s replica that restarts as the primary',
  async (kind) => {
    const steps = [
      CALL_PRIMARY,
      at(0, start(0, kind, { role: 'primary' })),
      at(0, start(1, kind, { role: 'replica' })),
      at(30, { do: 'stop', server: 'db/1', forMs: 8_000, version: 1, role: 'primary' }),
    ];
    const scenario = { seed: 1, isSecured: false, steps };
    const { violations, cluster } = await runScenario(scenario);
    expect(violations.map(describeViolation), describeScenario(scenario).join('\n')).toEqual([]);
    expect(cluster.world.counts.get('primaries replaced')).toBe(1);
  },
);
