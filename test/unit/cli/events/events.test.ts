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
} from '../../../../src/common/format/cluster-events.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import { NOW } from '../why/departures.js';

const BULK_LOSS: BulkChangeEvent = {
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

const leaderEvent = (leader: string, term: number, time: number, leaderlessMs = 0): LeaderEvent => {
  return { type: 'leader', time, term, leader, leaderlessMs };
};

const memberEvents = (
  member: string,
  since: number,
  ...events: MemberEvents['events']
): MemberEvents => {
  return { member, since, events };
};

const past = (...members: MemberEvents[]) =>
  mergeEvents({ members, auditEntries: [], since: NOW - 60_000 });

describe('merging the events of several members', () => {
  it('a mass loss of instances that several members report appears once in the events, with the most complete count', () => {
    const partialEvent = { ...BULK_LOSS, time: NOW + 5_000, count: 80, sample: 80 };
    expect(
      past(
        memberEvents('r1', 0, BULK_LOSS),
        memberEvents('r2', 0, BULK_LOSS),
        memberEvents('r3', 0, partialEvent),
      ),
    ).toEqual([BULK_LOSS]);
  });

  it("two mass losses of instances a minute apart stay separate when the members' events are merged", () => {
    const laterEvent = { ...BULK_LOSS, time: NOW + 60_000, until: NOW + 61_000 };
    expect(
      past(
        memberEvents('r1', 0, BULK_LOSS, laterEvent),
        memberEvents('r2', 0, BULK_LOSS, laterEvent),
      ),
    ).toHaveLength(2);
  });

  it('a leader change gets the time of the first member that observed it', () => {
    const first = leaderEvent('r2', 8, NOW, 620);
    const lateObservation = leaderEvent('r2', 8, NOW + 9_000);
    expect(past(memberEvents('r3', 0, lateObservation), memberEvents('r1', 0, first))).toEqual([
      first,
    ]);
  });

  it('reports no leader change when a starting member merely discovers the existing leader', () => {
    const observedAtStart = leaderEvent('r2', 8, NOW);
    const restartedMember = memberEvents('r3', NOW - 1_000, observedAtStart);
    expect(
      past(memberEvents('r1', 0), memberEvents('r2', 0), restartedMember).map(describeEvent),
    ).toMatchInlineSnapshot(`
      [
        "r3 started",
      ]
    `);
    expect(
      past(memberEvents('r1', 0, observedAtStart), memberEvents('r2', 0), restartedMember),
    ).toContainEqual(observedAtStart);
    expect(past(restartedMember)).toContainEqual(observedAtStart);
  });

  it('the events show the time without a leader as seen by a member that kept running, not by one that was paused', () => {
    const runningMember = memberEvents(
      'r3',
      0,
      leaderEvent('', 3, NOW - 14_000),
      leaderEvent('r3', 4, NOW + 20, 14_020),
    );
    const pausedMembers = ['r1', 'r2'].map((name) =>
      memberEvents(name, 0, leaderEvent('r3', 4, NOW, 9)),
    );
    expect(past(...pausedMembers, runningMember).map(describeEvent)).toMatchInlineSnapshot(`
      [
        "r3 is leader, term 4, after 14s without a leader",
      ]
    `);
  });

  it('the events show a paused leader that resumes in the same term as a separate leader event', () => {
    const since = NOW - 50_000;
    const elected = leaderEvent('r2', 2, since + 400, 300);
    const reconnected = leaderEvent('r2', 2, NOW, 23_000);
    const pausedMember = memberEvents('r1', since, leaderEvent('r2', 2, NOW + 8));
    const runningMember = memberEvents(
      'r3',
      since,
      elected,
      leaderEvent('', 2, NOW - 23_000),
      reconnected,
    );
    const events = past(memberEvents('r2', since, elected), runningMember, pausedMember);
    expect(
      events.filter(({ type }) => type === 'leader').map(describeEvent),
    ).toMatchInlineSnapshot(`
      [
        "r2 is leader, term 2, after 300ms without a leader",
        "r3: r2 is leader, term 2, after 23s without a leader",
      ]
    `);
  });

  it("a restarted member that rediscovers the current leader adds no leader event to the cluster's events", () => {
    const elected = leaderEvent('r2', 2, NOW - 30_000, 300);
    const restartedMember = memberEvents('r3', NOW - 1_000, leaderEvent('r2', 2, NOW, 17));
    for (const since of [0, NOW - 31_000]) {
      const events = past(
        memberEvents('r1', since, elected),
        memberEvents('r2', since, elected),
        restartedMember,
      );
      expect(events.filter(({ type }) => type === 'leader')).toEqual([elected]);
    }
  });

  it('reports a leaderless cluster only when no member knows a leader', () => {
    const noLeaderEvent = leaderEvent('', 9, NOW + 1);
    expect(
      past(memberEvents('r1', 0, leaderEvent('r2', 8, NOW)), memberEvents('r3', 0, noLeaderEvent)),
    ).toHaveLength(1);
    expect(
      past(memberEvents('r1', 0, noLeaderEvent), memberEvents('r3', 0, noLeaderEvent)),
    ).toEqual([noLeaderEvent]);
  });

  it('the merged events include member starts and operator actions within the time range', () => {
    const auditEntry = {
      revision: 7,
      time: NOW,
      action: 'drain',
      subject: 'web/a',
      actor: 'ann',
      reason: 'x',
    };
    const members = [memberEvents('r1', NOW - 5_000), memberEvents('r2', 0)];
    const auditEntries = [
      { ...auditEntry, action: 'drain' as const },
      { ...auditEntry, time: 0 } as never,
    ];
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
  const text = 'refused: token:shop does not have the permission "write /x"';
  const warningEvent = (time: number) => {
    return { type: 'log', time, level: 'warn', event: 'access.denied', text } as const;
  };

  it('a repeated warning is merged into one row with the reporting members and a count', () => {
    const repeatedWarnings = [0, 60_000, 120_000].map((offsetMs) => warningEvent(NOW + offsetMs));
    const events = past(
      memberEvents('r1', 0, ...repeatedWarnings),
      memberEvents('r3', 0, warningEvent(NOW + 1_000)),
    );
    expect(events.map(describeEvent)).toMatchInlineSnapshot(`
      [
        "r1, r3: refused: token:shop does not have the permission "write /x" (4 times within 2m)",
      ]
    `);
    expect(toEventJson(events[0]!)).toMatchObject({ members: ['r1', 'r3'], count: 4 });
  });

  it('a warning that recurs after a long gap gets a new row', () => {
    const events = past(memberEvents('r1', 0, warningEvent(NOW), warningEvent(NOW + 600_000)));
    expect(events.map(describeEvent)).toEqual([`r1: ${text}`, `r1: ${text}`]);
  });
});

describe('event descriptions', () => {
  it('an event for many lost instances is described first by what they have in common, such as their zone', () => {
    expect(describeEvent(BULK_LOSS)).toMatchInlineSnapshot(
      `"200 instances within 8s: zone b; attached through r1 (187 of 200); expired; web 150, api 50"`,
    );
  });

  it('an event for many lost instances says for each attribute whether instances of the same services have stayed', async () => {
    const commonAttributes = [
      ...BULK_LOSS.commonAttributes,
      { name: 'version', value: '4', count: 200 } as const,
    ];
    const remainingInstance = (id: string, zone: string, createRevision = 1) => {
      return { id, zone, address: '10.0.0.9', tags: { version: '4' }, createRevision };
    };
    const instancesByService: Record<string, object[]> = {
      web: [
        remainingInstance('x', 'a'),
        remainingInstance('y', 'a'),
        remainingInstance('back', 'b', 901),
      ],
      api: [remainingInstance('z', 'c')],
    };
    const queriedServices: string[] = [];
    const instances = async (service: string) => {
      queriedServices.push(service);
      return instancesByService[service] as readonly Instance[];
    };
    const events = [
      { ...BULK_LOSS, commonAttributes },
      { ...BULK_LOSS, commonAttributes },
    ];
    const annotatedEvents = await annotateSurvivors(instances, events);
    expect(describeEvent(annotatedEvents[0]!)).toMatchInlineSnapshot(
      `"200 instances within 8s: zone b (no other of these services stayed); version 4 (3 others of these services are still registered); attached through r1 (187 of 200); expired; web 150, api 50"`,
    );
    expect(queriedServices).toEqual(['web', 'api']);
  });

  it.each([
    ['web', false],
    ['mail', true],
  ])('after later departures from %s, an event says that none stayed: %s', async (value, says) => {
    const later = {
      ...BULK_LOSS,
      type: 'left',
      revision: asRevision(990),
      commonAttributes: [{ name: 'service', value, count: 200 }],
    } as const;
    const [first] = await annotateSurvivors(async () => [], [BULK_LOSS, later]);
    expect(describeEvent(first!).includes('stayed')).toBe(says);
  });

  it('an event for many lost instances omits how many stayed registered if the user may not read the affected services', async () => {
    const instances = async (service: string) => {
      if (service === 'api') throw new Error('denied');
      return [];
    };
    expect(await annotateSurvivors(instances, [BULK_LOSS])).toEqual([BULK_LOSS]);
  });

  it('the CLI does not count the surviving instances when an event for many lost instances does not name all affected services', async () => {
    const incompleteEvent = { ...BULK_LOSS, sample: 300, count: 300 };
    expect(await annotateSurvivors(undefined as never, [incompleteEvent])).toEqual([
      incompleteEvent,
    ]);
  });

  it('the loss of a single instance is described by the name of the instance', () => {
    const commonAttributes = BULK_LOSS.commonAttributes
      .slice(2, 4)
      .map((attribute) => ({ ...attribute, count: 1 }));
    const singleLoss = {
      ...BULK_LOSS,
      until: NOW,
      count: 1,
      sample: 1,
      names: ['web/a'],
      commonAttributes,
    };
    expect(describeEvent(singleLoss)).toMatchInlineSnapshot(`"web/a: zone b; expired"`);
  });

  it('an event for many lost instances says "at least 200 instances" when its count is based on incomplete records', () => {
    expect(describeEvent({ ...BULK_LOSS, isPartial: true })).toMatchInlineSnapshot(
      `"at least 200 instances within 8s: zone b; attached through r1 (187 of 200); expired; web 150, api 50"`,
    );
  });

  it('a leader change is described with the preceding leaderless duration', () => {
    expect(describeEvent(leaderEvent('r2', 8, NOW, 620))).toMatchInlineSnapshot(
      `"r2 is leader, term 8, after 620ms without a leader"`,
    );
  });
});

it('JSON event rows start with the fields time, type and text for every event type', () => {
  for (const event of [
    BULK_LOSS,
    leaderEvent('r1', 1, NOW),
    { type: 'start', time: NOW, member: 'r1' },
  ])
    expect(Object.keys(toEventJson(event as never)).slice(0, 3)).toEqual(['time', 'type', 'text']);
});
