/**
 * Checks that `rollcall why` gives a clear and accurate explanation for every way in which an
 * instance can leave.
 */

import { describe, expect, it } from 'vitest';
import { describeWhy, type InstanceDetails } from '../../../../src/cli/commands/why.js';
import { findLostTokens } from '../../../../src/cli/explain-authentication.js';
import { findBulkChange } from '../../../../src/cli/explain-bulk-departure.js';
import type { AuditView, BulkChangeEvent, DepartureView } from '../../../../src/client/index.js';
import { getDepartureHint } from '../../../../src/common/format/deregistration-reasons.js';
import { describeTraffic } from '../../../../src/common/format/traffic-reasons.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import { instance } from '../../../support/builders/instance.js';
import { departure, NOW, override } from './departures.js';

function makeWhyInput(fields: Partial<InstanceDetails> = {}): InstanceDetails {
  const departures = fields.departures ?? [];
  const record = {
    departures: departures.length,
    oldestTime: departures[0]?.time,
    ids: departures.map(({ id }) => id),
  };
  const hints = { lostTokens: [], rejections: [] };
  const defaults = { current: undefined, override: undefined, departures, ...hints };
  return { service: 'web', id: 'a', ...defaults, record, ...fields };
}

function registeredSince(joinedTime: number, revision: number): InstanceDetails['current'] {
  const fields = { id: 'a', revision: asRevision(revision), createRevision: asRevision(revision) };
  return { instance: instance(fields), joinedTime, changedTime: joinedTime, session: 400 };
}

describe('an instance that is STARTING', () => {
  it.each(['connection refused', undefined])(
    'explains why an instance is STARTING and names its registrar (check error: %s)',
    (connectError) => {
      const starting = { connectError, registrar: 'rollcall register pid 7 on host1' };
      const current = { ...registeredSince(NOW, 5000)!, starting };
      const [, line] = describeWhy(makeWhyInput({ current }), NOW);
      expect(line).toMatchSnapshot();
      expect(line).toContain('rollcall register pid 7 on host1');
    },
  );
});

it('explains why callers cannot reach the address of an instance', () => {
  const { instance: registeredInstance, ...rest } = registeredSince(NOW, 5000)!;
  const current = { ...rest, instance: { ...registeredInstance, address: 'fe80::1%eth0' } };
  const [, line] = describeWhy(makeWhyInput({ current }), NOW);
  expect(line).toMatchInlineSnapshot(
    `"Callers cannot reach the address in its node: address "fe80::1%eth0": an IPv6 zone id is only valid locally; specify an address without one."`,
  );
});

it.each([
  ['UP', 'passing', ', last written 10s ago ('],
  ['DOWN', 'critical', ', failing for 5s (since '],
] as const)('dates the state %s only if a critical check proves it', (state, status, text) => {
  const { instance: registered, ...rest } = registeredSince(NOW - 10_000, 5000)!;
  const check = { id: 'c', name: 'c', kind: 'ttl', status, output: '', since: NOW - 5000 } as const;
  const current = { ...rest, instance: { ...registered, state, checks: [check] } };
  expect(describeWhy(makeWhyInput({ current }), NOW)[0]).toContain(text);
});

it('explains why a restored instance without a session is a suspect', () => {
  const { instance: registered, ...rest } = registeredSince(NOW, 5000)!;
  const restored = { ...registered, suspect: true, reasons: ['restored'] } as const;
  const current = { ...rest, session: 0, instance: restored };
  expect(describeWhy(makeWhyInput({ current }), NOW)[1]).toMatch(/suspect: it was restored/);
});

it.each(['expired', 'restored'] as const)(
  'names the critical check of a managed instance that left with reason %s',
  (reason) => {
    const actorReason = 'check "x" was critical for 60 s';
    const departures = [departure({ reason, session: 0, sessionTimeoutMs: 0, actorReason })];
    const text = describeWhy(makeWhyInput({ departures }), NOW).join('\n');
    expect(text).toContain(`its ${actorReason}`);
    expect(text.includes('restored from a backup')).toBe(reason === 'restored');
    expect(text).not.toMatch(/session|without it/);
  },
);

it('blames the agent of the host only if it went down together with the instance', () => {
  const explain = (since: number, isUp = false) => {
    const host = {
      name: 'one',
      agents: [{ address: '10.0.0.5', isUp, since, problems: [], refusals: [] }],
      instances: [],
    };
    return describeWhy(makeWhyInput({ host, departures: [departure()] }), NOW).join('\n');
  };
  const { time } = departure();
  expect(explain(time)).toMatch(/agent of its host one has been down.*Hint: check that one/s);
  expect(explain(time)).not.toContain('long pauses');
  expect(explain(time - 3_600_000)).toMatch(/has been down.*long pauses/s);
  expect(explain(time, true)).not.toContain('agent');
});

type Case = readonly [DepartureView['reason'], Partial<DepartureView>];

const REASONS: readonly Case[] = [
  ['closed', {}],
  ['disconnected', {}],
  ['expired', {}],
  ['deregistered', {}],
  ['deregistered', { actor: 'ann@ops1', actorReason: 'bad build' }],
  ['deregistered', { actor: 'ann@ops1' }],
  ['deregistered', { session: 0, member: '' }],
  ['revoked', { actor: 'ann@ops1', actorReason: 'runaway' }],
  ['restored', {}],
];

describe('an instance that left', () => {
  it.each(REASONS)(
    'explains a departure with reason %s and fields %j, and gives a hint',
    (reason, fields) => {
      const lastDeparture = departure({ reason, ...fields });
      const lines = describeWhy(makeWhyInput({ departures: [lastDeparture] }), NOW);
      expect(lines).toMatchSnapshot();
      expect(lines[3]).toContain(getDepartureHint(lastDeparture));
      expect(getDepartureHint(lastDeparture).length).toBeGreaterThan(20);
    },
  );

  it('`rollcall why` gives a distinct explanation and hint for each way in which an instance can leave', () => {
    const reasons = [
      'closed',
      'disconnected',
      'expired',
      'revoked',
      'replaced',
      'restored',
    ] as const;
    const explanations = reasons.map((reason) => {
      return describeWhy(makeWhyInput({ departures: [departure({ reason })] }), NOW)[1];
    });
    expect(new Set(explanations).size).toBe(reasons.length);
    const hints = reasons.map((reason) => getDepartureHint(departure({ reason })));
    expect(new Set(hints).size).toBe(reasons.length);
  });

  it('an unknown departure reason from a newer member is shown by name, with a hint to upgrade', () => {
    const lastDeparture = departure({ reason: 'abducted' as 'closed' });
    const lines = describeWhy(makeWhyInput({ departures: [lastDeparture] }), NOW);
    expect(lines[1]).toContain('abducted');
    expect(lines[3]).toMatchInlineSnapshot(
      `"Hint: the member is newer than this CLI: upgrade the CLI."`,
    );
  });

  it('an instance that left and returned is shown as registered, with the length of its absence', () => {
    const current = registeredSince(NOW - 191_000, 5320);
    const lines = describeWhy(makeWhyInput({ departures: [departure()], current }), NOW);
    expect(lines[0]).toMatchInlineSnapshot(
      `"It is registered: UP at 127.0.0.1:41873, last written 3m11s ago (14:02:20), revision 5320; session 0x190."`,
    );
    expect(lines.slice(1)).toMatchInlineSnapshot(`
      [
        "It left 3m20s ago (14:02:11), revision 5312: its session 0x14c expired: no heartbeat for 10s, last attached through r2.",
        "It registered again 9s later, at 14:02:20.",
      ]
    `);
  });

  it('an instance that left and returned gets a hint only if it is flapping', () => {
    const current = registeredSince(NOW - 1_000, 5320);
    const includesHint = (departures: DepartureView[]) =>
      describeWhy(makeWhyInput({ departures, current }), NOW)
        .join('\n')
        .includes(getDepartureHint(departure()));
    expect(includesHint([departure()])).toBe(false);
    expect(includesHint([departure(), departure(), departure()])).toBe(true);
  });

  it('an instance that replaced its own registration is explained as a normal restart', () => {
    const current = registeredSince(NOW - 500_000, 4000);
    const lastDeparture = departure({ reason: 'replaced', actor: '10.0.0.5:8080' });
    const lines = describeWhy(makeWhyInput({ departures: [lastDeparture], current }), NOW);
    expect(lines[1]).toMatchInlineSnapshot(
      `"It was replaced 3m20s ago (14:02:11), revision 5312: it registered again from the same address and port."`,
    );
    expect(lines.at(-1)).toMatchInlineSnapshot(
      `"Hint: this is normal if its process was restarted, or could not reach the cluster for longer than its session timeout."`,
    );
  });

  it('`rollcall why` says that an instance whose ID another server took over was replaced, and that the ID kept its place in the registration order', () => {
    const current = registeredSince(NOW - 500_000, 4000);
    const lastDeparture = departure({ reason: 'replaced', actor: '10.0.0.6:8080' });
    const lines = describeWhy(makeWhyInput({ departures: [lastDeparture], current }), NOW);
    expect(lines).toMatchInlineSnapshot(`
      [
        "It is registered: UP at 127.0.0.1:41873, last written 8m20s ago (13:57:11), revision 4000; session 0x190.",
        "It was replaced 3m20s ago (14:02:11), revision 5312: another registration (at 10.0.0.6:8080) took over its id.",
        "It kept its position in the join order.",
        "Hint: two processes use the id a: if both should run, give each its own with --id.",
      ]
    `);
  });

  it('`rollcall why` reports an instance that left three times within an hour as flapping, not counting takeovers of its ID', () => {
    const times = [3_000_000, 200_000, 100_000].map((ageMs) => NOW - ageMs);
    const reasons = ['expired', 'disconnected', 'expired'] as const;
    const departures = times.map((time, i) => departure({ time, reason: reasons[i]! }));
    const lines = describeWhy(makeWhyInput({ departures }), NOW);
    expect(lines).toMatchInlineSnapshot(`
      [
        "web/a receives no traffic, because it is not registered.",
        "It left 1m40s ago (14:03:51), revision 5312: its session 0x14c expired: no heartbeat for 10s, last attached through r2.",
        "It was at 10.0.0.5:8080, and had joined at revision 4000.",
        "Hint: its process, machine or network was stuck: check 10.0.0.5:8080 for long pauses (a stopped process, garbage collection, a suspended machine) or network problems; a longer --session-timeout tolerates longer pauses.",
        "It is flapping: it left 3 times within 50m (2 expired, 1 disconnected).",
      ]
    `);
    const nonFlappingDepartures = [
      departures[0]!,
      departures[1]!,
      departure({ reason: 'replaced' }),
    ];
    expect(
      describeWhy(makeWhyInput({ departures: nonFlappingDepartures }), NOW),
    ).toMatchInlineSnapshot(`
      [
        "web/a receives no traffic, because it is not registered.",
        "It was replaced 3m20s ago (14:02:11), revision 5312: another registration took over its id.",
        "It was at 10.0.0.5:8080, and had joined at revision 4000.",
        "Hint: two processes use the id a: if both should run, give each its own with --id.",
      ]
    `);
    const oldDepartures = departures.map((recentDeparture) => ({
      ...recentDeparture,
      time: recentDeparture.time - 3_600_000,
    }));
    expect(describeWhy(makeWhyInput({ departures: oldDepartures }), NOW)).toMatchInlineSnapshot(`
      [
        "web/a receives no traffic, because it is not registered.",
        "It left 1h1m ago (13:03:51), revision 5312: its session 0x14c expired: no heartbeat for 10s, last attached through r2.",
        "It was at 10.0.0.5:8080, and had joined at revision 4000.",
        "Hint: its process, machine or network was stuck: check 10.0.0.5:8080 for long pauses (a stopped process, garbage collection, a suspended machine) or network problems; a longer --session-timeout tolerates longer pauses.",
      ]
    `);
  });
});

describe('a server whose token was revoked or replaced', () => {
  const entry = (subject: string, revision: number): AuditView => {
    const auditFields = { actor: 'ann@ops1', reason: '', time: NOW };
    return { action: 'access', subject, revision: asRevision(revision), ...auditFields };
  };
  const tokenCreated = entry('token web', 3_000);
  const lastDeparture = departure({ createRevision: 4_000, revision: 5_312 });

  it.each([
    ['revoked', entry('token web removed', 5_000)],
    ['replaced', entry('token web', 5_000)],
  ])(
    'an expired session is attributed to the token, not to a hung process, when the token was %s',
    (_, tokenLoss) => {
      const tokenLosses = findLostTokens(
        [entry('token shop removed', 5_001), tokenLoss, tokenCreated],
        lastDeparture,
      );
      expect(tokenLosses.map(({ revision }) => revision)).toEqual([5_001, 5_000]);
      const lines = describeWhy(
        makeWhyInput({ departures: [lastDeparture], lostTokens: tokenLosses }),
        NOW,
      );
      expect(lines[3]).toMatchSnapshot();
    },
  );

  it('`rollcall why` does not blame a token that was only created, or was revoked before the instance registered or after it left', () => {
    expect(findLostTokens([entry('token shop', 5_000), tokenCreated], lastDeparture)).toEqual([]);
    const recreatedToken = [
      entry('token web', 5_000),
      entry('token web removed', 3_500),
      tokenCreated,
    ];
    expect(findLostTokens(recreatedToken, lastDeparture)).toEqual([]);
    expect(
      findLostTokens([entry('token web removed', 6_000), tokenCreated], lastDeparture),
    ).toEqual([]);
    expect(
      findLostTokens([entry('token web removed', 3_900), tokenCreated], lastDeparture),
    ).toEqual([]);
  });
});

describe('operator overrides', () => {
  it('`rollcall why` shows who blocked an instance, why and until when, and the command that lifts the block', () => {
    const blockOverride = override({ action: 'block' });
    const lines = describeWhy(
      makeWhyInput({ override: blockOverride, departures: [departure()] }),
      NOW,
    );
    expect(lines[1]).toMatchInlineSnapshot(
      `"An operator has blocked it from registering, until 14:15:31 (10m) (ann@ops1, "new disk", revision 5400); undo it with \`rollcall undrain web/a\`."`,
    );
  });

  it('`rollcall why` shows an instance that an operator drained without traffic, along with its self-reported state', () => {
    const current = registeredSince(NOW - 191_000, 5320);
    const reasons = ['drained', 'reported_down'] as const;
    const traffic = describeTraffic(current!.instance, { receivesTraffic: false, reasons });
    const lines = describeWhy(
      makeWhyInput({ override: override({ until: 0 }), current, traffic }),
      NOW,
    );
    expect(lines[0]).toMatchInlineSnapshot(
      `"web/a receives no traffic, because an operator has drained it, and it reports DOWN."`,
    );
    expect(lines[1]).toContain('`rollcall undrain web/a`');
    expect(lines[3]).toContain('`rollcall undrain`');
  });
});

it('for an instance that never left, `rollcall why` shows how far back the record of deregistrations goes', () => {
  const current = registeredSince(NOW - 1_000, 5320);
  const record = { departures: 12, oldestTime: NOW - 7_200_000, ids: [] };
  const lines = describeWhy(makeWhyInput({ current, record }), NOW);
  expect(lines[1]).toMatchInlineSnapshot(
    `"The cluster records the last 50 departures of web; it has 12, the oldest from 2h ago."`,
  );
});

describe('an instance that was lost together with many others, and has no individual record', () => {
  const bulkChange: BulkChangeEvent = {
    type: 'lost',
    time: NOW - 200_000,
    until: NOW - 197_000,
    revision: asRevision(900),
    count: 200,
    names: ['web/a'],
    sample: 200,
    isPartial: false,
    commonAttributes: [
      { name: 'service', value: 'web', count: 200 },
      { name: 'reason', value: 'disconnected', count: 200 },
      { name: 'zone', value: 'b', count: 200 },
    ],
  };

  it('`rollcall why` shows when and why an instance was lost in a mass failure, and with how many others', () => {
    const lines = describeWhy(makeWhyInput({ bulkChange }), NOW);
    expect(lines.slice(0, 3)).toMatchInlineSnapshot(`
      [
        "web/a receives no traffic, because it is not registered.",
        "It was lost 3m20s ago (14:02:11), with 199 others within 3s: zone b; disconnected; web.",
        "For other events at that time, run \`rollcall events --since 5m\`.",
      ]
    `);
  });

  it("`rollcall why` uses the latest and most complete of the members' reports of a mass failure", () => {
    const earlier = { ...bulkChange, time: NOW - 900_000, until: NOW - 900_000, count: 1 };
    const partialEvent = { ...bulkChange, count: 80 };
    const responses = [[partialEvent], [bulkChange], [earlier], []].map((events, i) => {
      return { member: `r${i}`, since: 0, events };
    });
    expect(findBulkChange(responses)).toEqual(bulkChange);
    expect(findBulkChange(responses.slice(3))).toBeUndefined();
  });
});

describe('a cause that is no longer current', () => {
  const current = registeredSince(NOW - 1_000, 5320)!;
  const explain = (fields: Partial<InstanceDetails>) =>
    describeWhy(makeWhyInput({ current, ...fields }), NOW).join('\n');
  const withCheck = (fields: object) => {
    const check = {
      id: 'db',
      kind: 'http',
      status: 'critical',
      output: '503',
      since: NOW - 5_000,
    } as const;
    const checks = [{ ...check, ...fields }];
    return { ...current, instance: { ...current.instance, state: 'DOWN', checks } } as const;
  };
  const change = (status: 'critical' | 'passing', ageMs: number, count = 1) => {
    const times = { time: NOW - ageMs, firstTime: NOW - ageMs * count };
    const check = { service: 'web', id: 'a', check: 'db', status, output: '503' };
    return {
      type: 'health',
      ...times,
      revision: asRevision(1e6 - ageMs),
      count,
      ...check,
    } as const;
  };

  it('a failure that has ended is listed once, with its time and its output', () => {
    const text = explain({ checkEvents: [change('critical', 60_000), change('passing', 20_000)] });
    expect(text.match(/The check.*/g)).toEqual([
      'The check "db" of web/a got status critical 1m ago (14:04:31), and recovered 40s later: 503',
    ]);
  });

  it('a recovery without a recorded failure, and a flapping check, are dated', () => {
    const text = explain({
      checkEvents: [change('passing', 90_000), change('passing', 10_000, 4)],
    });
    expect(text).toMatch(
      /had failed until 1m30s ago.*\n.*changed 4 times from 40s ago.* until 10s/,
    );
  });

  it('a failure that lasts is not also listed as past, and its output is marked as old', () => {
    const text = explain({ current: withCheck({}), checkEvents: [change('critical', 5_000)] });
    expect(text.match(/.*503/g)).toEqual([
      'Its http check "db" has had status critical for 5s. Its output at the last change was: 503',
    ]);
  });

  it('an instance that awaits a result is not described as failing', () => {
    expect(explain({ current: withCheck({ pending: true }) })).not.toContain('failing for');
  });

  it('flapping that has stopped is in the past tense, and gets no hint', () => {
    const departures = [50, 49, 48].map((minutes) => departure({ time: NOW - minutes * 60_000 }));
    expect(explain({ departures })).toContain('It was flapping until 48m ago');
    expect(explain({ departures })).not.toContain('Hint');
  });

  it('the count of flaps is a minimum if the record does not cover the hour', () => {
    const departures = Array.from({ length: 50 }, () => departure());
    expect(explain({ departures })).toContain('left at least 50 times');
  });

  it('a takeover of yesterday does not suggest that two processes use the ID', () => {
    const departures = [departure({ reason: 'replaced', time: NOW - 86_400_000 })];
    expect(explain({ departures })).not.toContain('two processes');
  });

  it('a revoked token is not blamed once the instance has registered again', () => {
    const lostTokens = [
      { subject: 'token web removed', revision: 5_000, actor: 'ann' } as AuditView,
    ];
    expect(explain({ departures: [departure()], lostTokens })).not.toContain('token');
  });
});
