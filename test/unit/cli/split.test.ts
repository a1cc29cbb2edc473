/**
 * Tests `rollcall split`: a split that would have unintended effects is rejected, and its effect is
 * described in percentages.
 */

import { describe, expect, test, vi } from 'vitest';
import { listInstances, withUsersColumn } from '../../../src/cli/commands/instances.js';
import { readServiceSnapshot } from '../../../src/cli/service-settings.js';
import type { Client } from '../../../src/client/index.js';
import { describeSplit } from '../../../src/common/format/traffic-split.js';
import type { Instance } from '../../../src/common/model/instance.js';
import {
  EMPTY_SERVICE_NODE,
  type Release,
  type SplitChange,
} from '../../../src/common/model/release.js';
import type { Split } from '../../../src/common/model/split.js';
import type { ServiceSnapshot } from '../../../src/protocols/api/release/change-context.js';
import { changeSplit } from '../../../src/protocols/api/release/split-changes.js';
import { instance } from '../../support/builders/instance.js';
import { toServiceNode } from '../../support/builders/release.js';

function makeService(
  versions: Readonly<Record<string, number>>,
  fields: Partial<Instance> = {},
): ServiceSnapshot {
  const instances = Object.entries(versions).flatMap(([version, count]) =>
    Array.from({ length: count }, (_, i) =>
      instance({ id: `v${version}-${i}`, tags: { version }, ...fields }),
    ),
  );
  return { service: 'web', settings: EMPTY_SERVICE_NODE, instances, suspects: [] };
}

const describeUnder = (service: ServiceSnapshot, split: Split | undefined) =>
  describeSplit({ ...service, settings: toServiceNode({ split }) });

const twoVersionService = makeService({ 7: 18, 8: 2 });
const setVersionWeight = (version: string, weight: number) => ({ version, weight });
const endSplit = { end: true } as const;
let seedCount = 0;

/** Applies changes to an empty release state. A step that is a split replaces the state. */
function applySplitSteps(service: ServiceSnapshot, ...steps: readonly (SplitChange | Split)[]) {
  return steps.reduce((release: Release, step) => {
    if ('seed' in step) return { split: step };
    const context = {
      isForced: false,
      isDryRun: false,
      reason: '',
      seed: `${++seedCount}`,
      now: 0,
    };
    return changeSplit({ ...service, settings: toServiceNode(release) }, step, context).release;
  }, {}).split;
}

test('a traffic split keeps the hash seed that assigns users when its weight changes, and gets a new seed for the next version', () => {
  const fivePercentSplit = applySplitSteps(twoVersionService, setVersionWeight('version=8', 5))!;
  expect(fivePercentSplit).toMatchObject({
    tag: 'version',
    value: '8',
    oldValues: ['7'],
    weight: 5,
  });
  const steps = [fivePercentSplit, setVersionWeight('version=8', 25)];
  expect(applySplitSteps(twoVersionService, ...steps)).toEqual({
    ...fivePercentSplit,
    weight: 25,
  });
  const next = applySplitSteps(
    makeService({ 8: 2, 9: 1 }),
    ...steps,
    setVersionWeight('version=8', 100),
    setVersionWeight('version=9', 5),
  )!;
  expect(next.value).toBe('9');
  expect(next.seed).not.toBe(fivePercentSplit.seed);
});

test('a split can be ended once only one version runs', () => {
  const newVersionOnly = makeService({ 8: 2 });
  const split = applySplitSteps(newVersionOnly, setVersionWeight('version=8', 100), endSplit);
  expect(split).toBeUndefined();
});

describe('rejected split changes', () => {
  test.each([
    ['a split to a version that no instance runs', setVersionWeight('version=9', 5)],
    ['a split on a misspelled tag', setVersionWeight('versoin=8', 5)],
    ['ending a split when none exists', endSplit],
  ])('rejects %s', (_, next) => {
    expect(() => applySplitSteps(twoVersionService, next)).toThrowErrorMatchingSnapshot();
  });

  test('rejects a split to a version that has no server yet, and suggests starting with --weight 0', () => {
    const startSplit = () => applySplitSteps(twoVersionService, setVersionWeight('version=9', 5));
    expect(startSplit).toThrowErrorMatchingInlineSnapshot(
      `[RollcallError: FAILED_PRECONDITION: no instance of web has the tag version=9; its instances have version=7, version=8]`,
    );
    expect(startSplit).toThrow(
      expect.objectContaining({
        hint: expect.stringContaining('`rollcall split web version=9 --weight 0`'),
      }),
    );
  });

  test('rejects a split to a version whose servers are all DOWN', () => {
    const downService = makeService({ 8: 2 }, { state: 'DOWN' });
    expect(() =>
      applySplitSteps(downService, setVersionWeight('version=8', 5)),
    ).toThrowErrorMatchingInlineSnapshot(
      `[RollcallError: FAILED_PRECONDITION: no instance of web with the tag version=8 is UP]`,
    );
  });

  test.each([
    [
      'a split to a third version while two versions receive traffic',
      25,
      setVersionWeight('version=9', 5),
    ],
    ['ending a split while two versions receive traffic', 25, endSplit],
    ['ending a split at 100% while old servers are still registered', 100, endSplit],
    [
      'a split to a third version while old servers are still registered',
      100,
      setVersionWeight('version=9', 5),
    ],
    [
      'a split to a third version while a rolled-back version is still registered',
      0,
      setVersionWeight('version=9', 5),
    ],
    ['ending a split while a rolled-back version is still registered', 0, endSplit],
  ])('rejects %s', (_, weight, next) => {
    const threeVersionService = makeService({ 7: 1, 8: 1, 9: 1 });
    expect(() =>
      applySplitSteps(threeVersionService, setVersionWeight('version=8', weight), next),
    ).toThrowErrorMatchingSnapshot();
  });

  test('allows rolling a split back to 0% after the servers of the new version are gone', () => {
    const split = applySplitSteps(twoVersionService, setVersionWeight('version=8', 5))!;
    expect(
      applySplitSteps(makeService({ 7: 18 }), split, setVersionWeight('version=8', 0))?.weight,
    ).toBe(0);
  });
});

test('the error for an unknown service explains that a service exists once its first server registers', async () => {
  const client = {
    get: async () => undefined,
    instances: async () => ({ instances: [] }),
    admin: { suspects: async () => [] },
    services: async () => [{ service: 'web' }],
  } as unknown as Client;
  const { message, hint } = await readServiceSnapshot(client, 'shop').catch((error) => error);
  expect({ message, hint }).toMatchInlineSnapshot(`
    {
      "hint": "list services with \`rollcall services\`; a service appears once its first server has registered",
      "message": "service 'shop' not found",
    }
  `);
});

test("`rollcall split` shows each server's share of the calls, or explains why one version gets none", () => {
  const split = { tag: 'version', value: '8', oldValues: ['7'], weight: 5, seed: 's' };
  expect(describeUnder(twoVersionService, split)).toMatchInlineSnapshot(`
    [
      "web: version=8 gets 5 % of the users",
      "with version=8: 2 servers, each with 2.5 % of the calls",
      "with version=7: 18 servers, each with 5.28 % of the calls",
    ]
  `);
  expect(describeUnder(makeService({ 7: 1, 8: 1 }), split)[1]).toMatchInlineSnapshot(
    `"with version=8: 1 server, with 5 % of the calls"`,
  );
  expect(describeUnder(makeService({ 7: 1 }), split)).toMatchInlineSnapshot(`
    [
      "web: no server with version=8 is UP; until one is, the others serve all users; then version=8 gets 5 % of the users",
    ]
  `);
  const zeroWeightSplit = applySplitSteps(makeService({ 7: 1 }), setVersionWeight('version=8', 0));
  expect(describeUnder(makeService({ 7: 1 }), zeroWeightSplit)[0]).toMatchInlineSnapshot(
    `"web: no server with version=8 is UP; until one is, the others serve all users; then version=8 gets 0 % of the users"`,
  );
  expect(describeUnder(makeService({ 8: 1 }), zeroWeightSplit)).toMatchInlineSnapshot(`
    [
      "web: only servers with version=8 are UP; they serve all users until one of the old version is UP; then version=8 gets 0 % of the users",
      "\`rollcall split web --end\` ends the split",
    ]
  `);
  expect(describeUnder(makeService({}), split)).toMatchInlineSnapshot(`
    [
      "web: no server is UP; version=8 gets 5 % of the users once both versions have one",
    ]
  `);
  expect(describeUnder(twoVersionService, undefined)).toMatchInlineSnapshot(`
    [
      "web: no split",
    ]
  `);
});

test('a version whose instances all have weight 0 is not described as receiving traffic', () => {
  const instances = [
    ...makeService({ 7: 2 }).instances,
    ...makeService({ 8: 1 }, { weight: 0 }).instances,
  ];
  const split = { tag: 'version', value: '8', oldValues: ['7'], weight: 5, seed: 's' };
  expect(describeUnder({ ...twoVersionService, instances }, split)).toEqual([
    expect.stringContaining('the others serve all users'),
  ]);
});

test("under a traffic split, the instance list shows whether each instance runs the old or new version, and that version's share of users", () => {
  const { instances } = makeService({ 7: 1, 8: 1 });
  const split = { tag: 'version', value: '8', oldValues: ['7'], weight: 0.07, seed: 's' };
  const { columns, row } = withUsersColumn({ split }, instances);
  const cells = instances.map((item) => [
    columns.at(-1)!.value(item),
    (row(item) as { side: string }).side,
  ]);
  expect(cells).toMatchInlineSnapshot(`
    [
      [
        "version=7: 99.93 %",
        "old",
      ],
      [
        "version=8: 0.07 %",
        "new",
      ],
    ]
  `);
});

test.for([
  { version: 7, weight: 100, shown: 'version=7: 100 %' },
  { version: 7, weight: 50, shown: 'version=7: 100 %' },
  { version: 8, weight: 0, shown: 'version=8: 100 %' },
])(
  'the instance list shows 100% for version $version when it is the only one, under a split at $weight percent',
  ({ version, weight, shown }) => {
    const { instances } = makeService({ [version]: 1 });
    const { columns } = withUsersColumn(
      { split: { tag: 'version', value: '8', oldValues: ['7'], weight, seed: 's' } },
      instances,
    );
    expect(instances.map((item) => columns.at(-1)!.value(item))).toEqual([shown]);
  },
);

test("the instance list shows no share for an instance that gets none of its version's traffic", () => {
  const instances = [
    ...makeService({ 7: 1 }).instances,
    ...makeService({ 7: 1 }, { id: 'idle', weight: 0 }).instances,
  ];
  const split = { tag: 'version', value: '8', oldValues: ['7'], weight: 0, seed: 's' };
  const { columns } = withUsersColumn({ split }, instances);
  const cells = instances.map((item) => columns.at(-1)!.value(item));
  expect(cells).toEqual(['version=7: 100 %', 'version=7: none']);
});

test('listing instances queries only one member, so an unresponsive member cannot block it', async () => {
  // The fake client has no `admin.service`, which would wait for the subscriber list of every
  // member.
  const client = {
    get: async () => undefined,
    instances: async () => ({ instances: twoVersionService.instances }),
    admin: { suspects: async () => [] },
  } as unknown as Client;
  const stdoutSpy = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  try {
    await listInstances(client, 'web', { output: 'name' });
    expect(stdoutSpy.mock.calls.flat().join('').split('\n')).toContain('v8-1');
  } finally {
    stdoutSpy.mockRestore();
  }
});

test('a third version shares the users of the old one, and at 100 % those of the new one', () => {
  const service = makeService({ 7: 1, 8: 1, 9: 1 });
  const split = { tag: 'version', value: '8', oldValues: ['7'], seed: 's' };
  expect(
    [10, 100].map((weight) => describeUnder(service, { ...split, weight })),
  ).toMatchInlineSnapshot(`
    [
      [
        "web: version=8 gets 10 % of the users",
        "with version=8: 1 server, with 10 % of the calls",
        "with version=7, version=9: 2 servers, each with 45 % of the calls",
      ],
      [
        "web: version=8 receives 50 % of the traffic instead of 100 %, because it shares the users with a version that the split does not name",
        "with version=8: 1 server, with 50 % of the calls",
        "with version=9: 1 server, with 50 % of the calls",
        "with version=7: 1 server, with 0 % of the calls (idle)",
      ],
    ]
  `);
});
