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

describe('merging the events of several members', () => {
  it('a bulk change seen by several members is reported once, from the member that saw all of it', () => {
    const rest = { ...CROWD, time: NOW + 5_000, count: 80, sample: 80 };
    expect(past(seenBy('r1', 0, CROWD), seenBy('r2', 0, CROWD), seenBy('r3', 0, rest))).toEqual([
      CROWD,
    ]);
  });

  it('two bulk changes that one member saw separately stay separate after merging', () => {
    const next = { ...CROWD, time: NOW + 60_000, until: NOW + 61_000 };
    expect(past(seenBy('r1', 0, CROWD, next), seenBy('r2', 0, CROWD, next))).toHaveLength(2);
  });

  it('a leader change gets the time of the first member that observed it', () => {
    const first = leads('r2', 8, NOW, 620);
    const late = leads('r2', 8, NOW + 9_000);
    expect(past(seenBy('r3', 0, late), seenBy('r1', 0, first))).toEqual([first]);
  });

  it('reports no leader change when a starting member merely discovers the existing leader', () => {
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

  it('takes the leaderless duration from the member that was not paused', () => {
    const awake = seenBy('r3', 0, leads('', 3, NOW - 14_000), leads('r3', 4, NOW + 20, 14_020));
    const asleep = ['r1', 'r2'].map((name) => seenBy(name, 0, leads('r3', 4, NOW, 9)));
    expect(past(...asleep, awake).map(describeEvent)).toMatchInlineSnapshot(`
      [
        "r3 leads, term 4, after 14s without a leader",
      ]
    `);
  });

  it('reports a leader that resumes in the same term after a pause', () => {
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

  it('does not report a leader as resumed when another member starts', () => {
    const elected = leads('r2', 2, NOW - 30_000, 300);
    const started = seenBy('r3', NOW - 1_000, leads('r2', 2, NOW, 17));
    for (const since of [0, NOW - 31_000]) {
      const events = past(seenBy('r1', since, elected), seenBy('r2', since, elected), started);
      expect(events.filter(({ type }) => type === 'leader')).toEqual([elected]);
    }
  });

  it('reports a leaderless cluster only when no member knows a leader', () => {
    const none = leads('', 9, NOW + 1);
    expect(past(seenBy('r1', 0, leads('r2', 8, NOW)), seenBy('r3', 0, none))).toHaveLength(1);
    expect(past(seenBy('r1', 0, none), seenBy('r3', 0, none))).toEqual([none]);
  });

  it('the merged events include member starts and operator actions within the time range', () => {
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

describe('merging warnings from member logs', () => {
  const text = 'refused: token:shop lacks "write /x"';
  const warned = (time: number) => {
    return { type: 'log', time, level: 'warn', event: 'access.denied', text } as const;
  };

  it('a repeated warning is merged into one row with the reporting members and a count', () => {
    const often = [0, 60_000, 120_000].map((after) => warned(NOW + after));
    const events = past(seenBy('r1', 0, ...often), seenBy('r3', 0, warned(NOW + 1_000)));
    expect(events.map(describeEvent)).toMatchInlineSnapshot(`
      [
        "r1, r3: refused: token:shop lacks "write /x" (4 times within 2m)",
      ]
    `);
    expect(toEventJson(events[0]!)).toMatchObject({ members: ['r1', 'r3'], count: 4 });
  });

  it('a warning that recurs after a long gap gets a new row', () => {
    const events = past(seenBy('r1', 0, warned(NOW), warned(NOW + 600_000)));
    expect(events.map(describeEvent)).toEqual([`r1: ${text}`, `r1: ${text}`]);
  });
});

describe('event descriptions', () => {
  it('the description of a bulk change starts with the attributes that its instances share', () => {
    expect(describeEvent(CROWD)).toMatchInlineSnapshot(
      `"200 instances within 8s: zone b; attached through r1 (187 of 200); expired; web 150, api 50"`,
    );
  });

  it('a bulk loss says "all of" an attribute when no instance with that attribute remains registered', async () => {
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

  it('a bulk loss is shown without remaining-instance counts if the caller may not read its services', async () => {
    const instances = async (service: string) => {
      if (service === 'api') throw new Error('denied');
      return [];
    };
    expect(await annotateSurvivors(instances, [CROWD])).toEqual([CROWD]);
  });

  it('remaining instances are not looked up when a bulk loss does not list all its services', async () => {
    const crowd = { ...CROWD, sample: 300, count: 300 };
    expect(await annotateSurvivors(undefined as never, [crowd])).toEqual([crowd]);
  });

  it('the loss of a single instance is described by the name of the instance', () => {
    const commonAttributes = CROWD.commonAttributes
      .slice(2, 4)
      .map((share) => ({ ...share, count: 1 }));
    const one = { ...CROWD, until: NOW, count: 1, sample: 1, names: ['web/a'], commonAttributes };
    expect(describeEvent(one)).toMatchInlineSnapshot(`"web/a: zone b; expired"`);
  });

  it('a bulk change rebuilt from partial records is described as "at least" its count', () => {
    expect(describeEvent({ ...CROWD, isPartial: true })).toMatchInlineSnapshot(
      `"at least 200 instances within 8s: zone b; attached through r1 (187 of 200); expired; web 150, api 50"`,
    );
  });

  it('a leader change is described with the preceding leaderless duration', () => {
    expect(describeEvent(leads('r2', 8, NOW, 620))).toMatchInlineSnapshot(
      `"r2 leads, term 8, after 620ms without a leader"`,
    );
  });
});

it('JSON event rows start with the fields time, type and text for every event type', () => {
  for (const event of [CROWD, leads('r1', 1, NOW), { type: 'start', time: NOW, member: 'r1' }])
    expect(Object.keys(toEventJson(event as never)).slice(0, 3)).toEqual(['time', 'type', 'text']);
});
