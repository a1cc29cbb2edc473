/**
 * Tests how the CLI describes the impact of an operator action, changes to service settings, and
 * tree usage.
 */
import { describe, expect, it } from 'vitest';
import {
  applySettingsFlags,
  describeDepartures,
  describeDifference,
  describeInstances as describeStates,
} from '../../../src/cli/commands/services.js';
import { describeRemovedNodes } from '../../../src/cli/commands/sessions.js';
import { describeQuota, UsageAggregator } from '../../../src/cli/commands/tree/quota.js';
import { splitCommand } from '../../../src/cli/commands/tree/write.js';
import {
  describeImpact,
  getOverrideExpiry,
  toInstanceNames,
} from '../../../src/cli/instance-actions.js';
import { instance } from '../../support/builders/instance.js';
import { departure, NOW } from './why/departures.js';

describe('impact of an operator action', () => {
  const impact = {
    service: 'web',
    up: 3,
    remaining: 2,
    withoutTraffic: 0,
    warning: '',
    subscribers: 14,
    drainWaitMs: 250,
  };

  it('the impact summary shows how many instances remain UP and how many subscribers are affected', () => {
    expect(describeImpact(impact)).toMatchInlineSnapshot(`"web: 2 of 3 remain UP; 14 subscribers"`);
    expect(describeImpact({ ...impact, subscribers: 1 })).toMatchInlineSnapshot(
      `"web: 2 of 3 remain UP; 1 subscriber"`,
    );
    expect(describeImpact({ ...impact, withoutTraffic: 1 })).toContain('1 of them without traffic');
    expect(describeImpact({ ...impact, up: 0, remaining: 0 })).toMatchInlineSnapshot(
      `"web: none was UP; 14 subscribers"`,
    );
  });

  it('the impact of closing a session counts its nodes and the instances among them', () => {
    const paths = ['/services/web/a', '/services/web', '/locks/x', '/services/web/a/deep'];
    expect(toInstanceNames(paths)).toEqual([{ service: 'web', id: 'a' }]);
    expect(describeRemovedNodes(3, 1)).toMatchInlineSnapshot(
      `"3 nodes deleted, including 1 instance"`,
    );
    expect(describeRemovedNodes(1, 0)).toMatchInlineSnapshot(`"1 node deleted"`);
    expect(describeRemovedNodes(0, 0)).toMatchInlineSnapshot(`"it has no nodes"`);
  });

  it('a drain or block expires after the given duration, and never if the duration is "forever" or omitted', () => {
    expect(getOverrideExpiry(600_000, NOW)).toBe(NOW + 600_000);
    expect(getOverrideExpiry('forever', NOW)).toBe(0);
    expect(getOverrideExpiry(undefined, NOW)).toBe(0);
  });
});

describe('changes to service settings', () => {
  const before = { policy: '', minimumHealthy: 50, fields: { owner: 'ann', oncall: 'bob' } };

  it('a settings change keeps the values that no flag mentions', () => {
    expect(applySettingsFlags(before, {})).toEqual(before);
    const after = applySettingsFlags(before, {
      policy: 'p2c',
      field: { tier: '1' },
      unset: ['oncall'],
    });
    expect(after).toEqual({
      policy: 'p2c',
      minimumHealthy: 50,
      fields: { owner: 'ann', tier: '1' },
    });
  });

  it('a settings diff has one line per changed setting', () => {
    const flags = { policy: 'p2c', minimumHealthy: 0, field: { owner: 'eve' }, unset: ['oncall'] };
    expect(describeDifference(before, applySettingsFlags(before, flags))).toMatchInlineSnapshot(`
      [
        "policy: chosen by each caller -> p2c",
        "minimum healthy: 50% -> none",
        "field oncall: "bob" -> unset",
        "field owner: "ann" -> "eve"",
      ]
    `);
    expect(describeDifference(before, before)).toEqual([]);
  });

  it('--expect sets the expected instance count, and 0 clears it', () => {
    const expectingTen = applySettingsFlags(before, { expect: 10 });
    expect(expectingTen.fields.expected).toBe('10');
    expect(describeDifference(before, expectingTen)).toMatchInlineSnapshot(`
      [
        "expected instances: any number -> 10",
      ]
    `);
    expect(applySettingsFlags(expectingTen, { expect: 0 })).toEqual(before);
  });
});

describe('service summary', () => {
  it('a service summary shows instance counts by state, and recent deregistrations by reason', () => {
    const states = ['UP', 'DRAINING', 'UP'] as const;
    const instances = states.map((state) => instance({ state }));
    expect(describeStates(instances)).toMatchInlineSnapshot(`"3: 2 UP, 1 DRAINING"`);
    expect(describeStates([])).toMatchInlineSnapshot(`"none"`);
    const departures = [departure({ id: 'b' }), departure({ reason: 'closed' }), departure({})];
    expect(describeDepartures(departures, NOW)).toMatchInlineSnapshot(
      `"2 expired, 1 closed; most recently a, 3m20s ago: see \`rollcall why web/a\`"`,
    );
    expect(describeDepartures([], NOW)).toMatchInlineSnapshot(`"none recorded"`);
  });
});

describe('tree usage by branch', () => {
  function usageByBranch(root: string, depth: number) {
    const sums = new UsageAggregator(root, depth);
    for (const [path, bytes] of [
      ['/', 0],
      ['/a', 1],
      ['/a/x', 10],
      ['/a/x/deep', 100],
      ['/ab', 500],
    ] as const) {
      sums.add(path, bytes);
    }
    return sums.list().map(({ path, nodes, bytes }) => [path, nodes, bytes]);
  }

  it('tree usage sums each subtree, lists the largest first and ends with the total', () => {
    expect(usageByBranch('/', 1)).toEqual([
      ['/ab', 1, 500],
      ['/a', 3, 111],
      ['/', 5, 611],
    ]);
  });

  it('tree usage stops at the requested depth and excludes siblings that only share a name prefix', () => {
    expect(usageByBranch('/a', 2)).toEqual([
      ['/a/x', 2, 110],
      ['/a/x/deep', 1, 100],
      ['/a', 3, 111],
    ]);
    expect(usageByBranch('/a', 0)).toEqual([['/a', 3, 111]]);
  });
});

describe('quota formatting', () => {
  const quota = { path: '/a', maxNodes: 1000, maxBytes: 10_485_760, nodes: 12, bytes: 3_482 };

  it('a quota is shown as usage against each limit that is set', () => {
    expect(describeQuota(quota)).toMatchInlineSnapshot(`"12 of 1000 nodes, 3.4 KiB of 10.0 MiB"`);
    expect(describeQuota({ ...quota, maxNodes: 0 })).toMatchInlineSnapshot(`"3.4 KiB of 10.0 MiB"`);
  });
});

describe('parsing the command that `tree create --ephemeral` runs', () => {
  const buildArgv = (...args: string[]) => ['node', 'rollcall', 'tree', 'create', '/x', ...args];

  it.each([
    [['data'], buildArgv('data'), 'data', []],
    [['sleep', '5'], buildArgv('--ephemeral', '--', 'sleep', '5'), undefined, ['sleep', '5']],
    [['data', 'sleep', '5'], buildArgv('data', '--', 'sleep', '5'), 'data', ['sleep', '5']],
    [['a', '--', 'b'], buildArgv('--', 'a', '--', 'b'), undefined, ['a', '--', 'b']],
    [[], buildArgv(), undefined, []],
  ])(
    'splits the arguments %j into node data and the command after "--"',
    (positionals, argv, data, commandLine) => {
      expect(splitCommand(positionals, argv)).toEqual({ text: data, commandLine });
    },
  );

  it('rejects several data arguments without "--" instead of treating them as a command', () => {
    expect(() => splitCommand(['a', 'b'], buildArgv('a', 'b'))).toThrowErrorMatchingInlineSnapshot(
      `[UsageError: DATA must be one argument, got 2]`,
    );
  });

  it('`tree create` treats an argument such as -5 as node data when it is not asked to run a command', () => {
    expect(splitCommand(['-5'], [])).toEqual({ text: '-5', commandLine: [] });
  });
});
