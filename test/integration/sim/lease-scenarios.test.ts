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

const SCENARIOS: Record<string, readonly Step[]> = {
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
