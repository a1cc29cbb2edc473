/** Runs hand-written failovers in the scenario simulator, under all its invariants. */
import { expect, test } from 'vitest';
import { describeScenario } from '../../sim/scenario/operations/index.js';
import { describeViolation } from '../../sim/scenario/run-seed.js';
import {
  type CallerSpec,
  MEMBERS,
  type Operation,
  type Region,
  type ServerSpec,
  type Step,
} from '../../sim/scenario/scenario.js';
import { runScenario } from '../../sim/scenario/simulation.js';

const service = 'web';

function at(seconds: number, region: Region, ...operations: Operation[]): Step[] {
  return operations.map((operation) => ({ atMs: seconds * 1_000, region, ...operation }));
}

function start(id: number, fields: Partial<ServerSpec> = {}): Operation {
  return {
    do: 'start',
    server: `web/${id}`,
    host: 'h1',
    port: 8_000 + id,
    kind: 'session',
    ...fields,
  };
}

function call(via: CallerSpec['via'], fields: Partial<CallerSpec> = {}): Operation {
  return { do: 'call', service, host: 'c1', via, ...fields };
}

function prefer(...regions: Region[]): Operation {
  return { do: 'set', service, settings: { failover: { regions, minimum: 1 } } };
}

const PRIMARY = { role: 'primary' } as const;
const CUT = { do: 'cut-wan', from: 'west', members: MEMBERS, forMs: 20_000 } as const;

/** Each region starts with the server web/1, and east fails over to west. */
const ROWS: Record<string, Step[][]> = {
  'an evacuated region keeps its primary, reports a second one, and takes its calls back in a cut':
    [
      at(
        0,
        'east',
        start(2, PRIMARY),
        call('sdk', PRIMARY),
        call('dns', PRIMARY),
        call('proxy', PRIMARY),
      ),
      at(0, 'west', start(2, PRIMARY)),
      at(18, 'east', prefer('west', 'east'), start(3, PRIMARY)),
      at(40, 'east', CUT),
    ],
  'a restore that undoes an evacuation never mixes the regions': [
    at(3, 'east', { do: 'backup' }),
    at(5, 'east', prefer('west', 'east')),
    at(6, 'west', start(2)),
    at(10, 'east', { do: 'restore' }),
  ],
  'a restore that brings back an evacuation never mixes the regions': [
    at(2, 'east', prefer('west', 'east')),
    at(5, 'east', { do: 'backup' }),
    at(7, 'east', prefer('east', 'west'), start(2, { kind: 'ttl' })),
    at(10, 'east', { do: 'restore' }, { do: 'hang', server: 'web/2', forMs: 30_000 }),
  ],
  'calls to the same version in another region do not promote a failing one': [
    at(0, 'east', { do: 'load', service, via: 'sdk' }),
    at(0, 'west', start(2, { version: 2 })),
    at(8, 'east', { do: 'split', service, version: 2 }, prefer('west', 'east')),
    at(9, 'east', start(2, { version: 2, defect: 'failing' })),
    at(18, 'east', { do: 'rollout', service, version: 2, steps: [50, 100] }),
  ],
};

test.for(Object.entries(ROWS))('%s', async ([, row]) => {
  const steps = [
    ...at(0, 'east', start(1), prefer('east', 'west'), call('sdk', { from: 'west' })),
    ...at(0, 'east', call('sdk'), call('proxy'), call('dns'), call('consul')),
    ...at(0, 'east', call('dns', { from: 'west' }), call('consul', { from: 'west' })),
    ...at(0, 'west', start(1)),
    ...row.flat(),
  ].sort((a, b) => a.atMs - b.atMs);
  const links = [{ region: 'east', from: 'west', services: [service] }] as const;
  const scenario = { seed: 1, isSecured: false, links, steps };
  const { violations, cluster } = await runScenario(scenario);
  expect(violations.map(describeViolation), describeScenario(scenario).join('\n')).toEqual([]);
  const { counts } = cluster.world;
  expect(counts.get('observations of a failover')).toBeGreaterThan(0);
  expect(counts.get('restores')).toBe(counts.get('operation restore'));
});
