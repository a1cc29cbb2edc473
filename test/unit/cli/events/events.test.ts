/**
 * Tests merging the recent events of several members into one timeline, with descriptions that name
 * the likely cause first.
 */
import { describe, expect, it } from 'vitest';
import { toEventJson } from '../../../../src/cli/json-output.js';
import type {
  BulkChangeEvent,
  Instance,
  LeaderEvent,
  MemberEvents,
} from '../../../../src/client/index.js';
import {
  annotateSurvivors,
  describeEvent,
  mergeEvents,
} from '../../../../src/format/cluster-events.js';
import { asRevision } from '../../../../src/model/ids.js';
import { NOW } from '../why/departures.js';

const CROWD: BulkChangeEvent = {
  type: 'lost',
  time: NOW,
  until: NOW + 8_000,
  revision: asRevision(900),
  count: 200,
  names: ['web/a', 'web/b', 'web/c'],
  sample: 200,
  commonAttributes: [
    { name: 'service', value: 'web', count: 150 },
    { name: 'service', value: 'api', count: 50 },
    { name: 'reason', value: 'expired', count: 200 },
    { name: 'zone', value: 'b', count: 200 },
    { name: 'host', value: '10.0.0.1', count: 4 },
    { name: 'member', value: 'r1', count: 187 },
  ],
  isPartial: false,
};

const leads = (leader: string, term: number, time: number, leaderlessMs = 0): LeaderEvent => {
  return { type: 'leader', time, term, leader, leaderlessMs };
};

const seenBy = (member: string, since: number, ...events: MemberEvents['events']): MemberEvents => {
  return { member, since, events };
};

const past = (...members: MemberEvents[]) =>
  mergeEvents({ members, auditEntries: [], since: NOW - 60_000 });

describe('what members remember', () => {
  it('is told once, by the one that saw all of it', () => {
    const rest = { ...CROWD, time: NOW + 5_000, count: 80, sample: 80 };
    expect(past(seenBy('r1', 0, CROWD), seenBy('r2', 0, CROWD), seenBy('r3', 0, rest))).toEqual([
      CROWD,
    ]);
  });

  it('keeps apart what one member saw as two', () => {
    const next = { ...CROWD, time: NOW + 60_000, until: NOW + 61_000 };
    expect(past(seenBy('r1', 0, CROWD, next), seenBy('r2', 0, CROWD, next))).toHaveLength(2);
  });

  it('dates a leader by the first that followed it', () => {
    const first = leads('r2', 8, NOW, 620);
    const late = leads('r2', 8, NOW + 9_000);
    expect(past(seenBy('r3', 0, late), seenBy('r1', 0, first))).toEqual([first]);
  });

  it('does not tell of a leader that led before, and whom a member found when it started', () => {
    const found = leads('r2', 8, NOW);
    const started = seenBy('r3', NOW - 1_000, found);
    expect(
      past(seenBy('r1', 0), seenBy('r2', 0), started).map(describeEvent),
    ).toMatchInlineSnapshot(`
      [
        "r3 started",
      ]
    `);
    expect(past(seenBy('r1', 0, found), seenBy('r2', 0), started)).toContainEqual(found);
    expect(past(started)).toContainEqual(found);
  });

  it('tells how long there was no leader by whoever was awake all the time', () => {
    const awake = seenBy('r3', 0, leads('', 3, NOW - 14_000), leads('r3', 4, NOW + 20, 14_020));
    const asleep = ['r1', 'r2'].map((name) => seenBy(name, 0, leads('r3', 4, NOW, 9)));
    expect(past(...asleep, awake).map(describeEvent)).toMatchInlineSnapshot(`
      [
        "r3 leads, term 4, after 14s without a leader",
      ]
    `);
  });

  it('tells of a leader that was asleep, and comes back in its term', () => {
    const since = NOW - 50_000;
    const elected = leads('r2', 2, since + 400, 300);
    const back = leads('r2', 2, NOW, 23_000);
    const asleep = seenBy('r1', since, leads('r2', 2, NOW + 8));
    const awake = seenBy('r3', since, elected, leads('', 2, NOW - 23_000), back);
    const events = past(seenBy('r2', since, elected), awake, asleep);
    expect(
      events.filter(({ type }) => type === 'leader').map(describeEvent),
    ).toMatchInlineSnapshot(`
      [
        "r2 leads, term 2, after 300ms without a leader",
        "r3: r2 leads, term 2, after 23s without a leader",
      ]
    `);
  });

  it('does not take a member that starts for a leader that comes back', () => {
    const elected = leads('r2', 2, NOW - 30_000, 300);
    const started = seenBy('r3', NOW - 1_000, leads('r2', 2, NOW, 17));
    for (const since of [0, NOW - 31_000]) {
      const events = past(seenBy('r1', since, elected), seenBy('r2', since, elected), started);
      expect(events.filter(({ type }) => type === 'leader')).toEqual([elected]);
    }
  });

  it('says that nobody leads only when nobody knows a leader', () => {
    const none = leads('', 9, NOW + 1);
    expect(past(seenBy('r1', 0, leads('r2', 8, NOW)), seenBy('r3', 0, none))).toHaveLength(1);
    expect(past(seenBy('r1', 0, none), seenBy('r3', 0, none))).toEqual([none]);
  });

  it('shows who started meanwhile, and what operators did', () => {
    const act = {
      revision: 7,
      time: NOW,
      action: 'drain',
      subject: 'web/a',
      actor: 'ann',
      reason: 'x',
    };
    const members = [seenBy('r1', NOW - 5_000), seenBy('r2', 0)];
    const auditEntries = [{ ...act, action: 'drain' as const }, { ...act, time: 0 } as never];
    const events = mergeEvents({ members, auditEntries, since: NOW - 60_000 });
    expect(events.map(describeEvent)).toMatchInlineSnapshot(`
      [
        "r1 started",
        "web/a by ann "x"",
      ]
    `);
  });
});

describe('what members warn of', () => {
  const text = 'refused: token:shop lacks "write /x"';
  const warned = (time: number) => {
    return { type: 'log', time, level: 'warn', event: 'access.denied', text } as const;
  };

  it('is one row while it goes on, with who says it and how often', () => {
    const often = [0, 60_000, 120_000].map((after) => warned(NOW + after));
    const events = past(seenBy('r1', 0, ...often), seenBy('r3', 0, warned(NOW + 1_000)));
    expect(events.map(describeEvent)).toMatchInlineSnapshot(`
      [
        "r1, r3: refused: token:shop lacks "write /x" (4 times within 2m)",
      ]
    `);
    expect(toEventJson(events[0]!)).toMatchObject({ members: ['r1', 'r3'], count: 4 });
  });

  it('is told again when it comes back later', () => {
    const events = past(seenBy('r1', 0, warned(NOW), warned(NOW + 600_000)));
    expect(events.map(describeEvent)).toEqual([`r1: ${text}`, `r1: ${text}`]);
  });
});

describe('in words', () => {
  it('a crowd begins with what its instances have in common', () => {
    expect(describeEvent(CROWD)).toMatchInlineSnapshot(
      `"200 instances within 8s: zone b; attached through r1 (187 of 200); expired; web 150, api 50"`,
    );
  });

  it('what they have in common explains the loss when nobody else with it stayed', async () => {
    const commonAttributes = [
      ...CROWD.commonAttributes,
      { name: 'version', value: '4', count: 200 } as const,
    ];
    const stays = (id: string, zone: string, createRevision = 1) => {
      return { id, zone, address: '10.0.0.9', tags: { version: '4' }, createRevision };
    };
    const rolls: Record<string, object[]> = {
      web: [stays('x', 'a'), stays('y', 'a'), stays('back', 'b', 901)],
      api: [stays('z', 'c')],
    };
    const asked: string[] = [];
    const instances = async (service: string) => {
      asked.push(service);
      return rolls[service] as readonly Instance[];
    };
    const events = [
      { ...CROWD, commonAttributes },
      { ...CROWD, commonAttributes },
    ];
    const told = await annotateSurvivors(instances, events);
    expect(describeEvent(told[0]!)).toMatchInlineSnapshot(
      `"200 instances within 8s: all of zone b; version 4 (3 others stayed); attached through r1 (187 of 200); expired; web 150, api 50"`,
    );
    expect(asked).toEqual(['web', 'api']);
  });

  it('is told without that to whoever may not see the services', async () => {
    const instances = async (service: string) => {
      if (service === 'api') throw new Error('denied');
      return [];
    };
    expect(await annotateSurvivors(instances, [CROWD])).toEqual([CROWD]);
  });

  it('nobody can say who stayed where not all services are named', async () => {
    const crowd = { ...CROWD, sample: 300, count: 300 };
    expect(await annotateSurvivors(undefined as never, [crowd])).toEqual([crowd]);
  });

  it('a single one is named', () => {
    const commonAttributes = CROWD.commonAttributes
      .slice(2, 4)
      .map((share) => ({ ...share, count: 1 }));
    const one = { ...CROWD, until: NOW, count: 1, sample: 1, names: ['web/a'], commonAttributes };
    expect(describeEvent(one)).toMatchInlineSnapshot(`"web/a: zone b; expired"`);
  });

  it('what only the record says may be less than it was', () => {
    expect(describeEvent({ ...CROWD, isPartial: true })).toMatchInlineSnapshot(
      `"at least 200 instances within 8s: zone b; attached through r1 (187 of 200); expired; web 150, api 50"`,
    );
  });

  it('a leader is told with the time without one', () => {
    expect(describeEvent(leads('r2', 8, NOW, 620))).toMatchInlineSnapshot(
      `"r2 leads, term 8, after 620ms without a leader"`,
    );
  });
});

it('rows for programs have a time, a type and a text, whatever they speak of', () => {
  for (const event of [CROWD, leads('r1', 1, NOW), { type: 'start', time: NOW, member: 'r1' }])
    expect(Object.keys(toEventJson(event as never)).slice(0, 3)).toEqual(['time', 'type', 'text']);
});
