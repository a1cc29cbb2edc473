/**
 * Checks that the leader never treats a member as dead for a period in which the leader itself
 * could not have heard from it. Tests the membership logic alone, with a manual clock.
 */
import { expect, test } from 'vitest';
import { asMemberId } from '../../../src/model/ids.js';
import type { MembershipRequest } from '../../../src/model/membership.js';
import type { MembershipReply } from '../../../src/model/peer-messages.js';
import type { Configuration, ConfiguredMember } from '../../../src/model/raft-log.js';
import {
  MemberChanges,
  type MembershipChangesDeps,
} from '../../../src/server/membership/changes.js';

const member = (name: string, id = name): ConfiguredMember => ({
  id: asMemberId(id),
  name,
  peerAddress: `${id}:1`,
});
const TICK_MS = 100;
const SILENT_MS = 5_000;

function create() {
  const configuration: Configuration = {
    voters: [member('r1'), member('r2'), member('r3')],
    learners: [member('r2', 'successor')],
    barred: ['r4'],
  };
  const proposed: Configuration[] = [];
  const answers: (string | undefined)[] = [];
  const clock = { nowMs: 0 };
  const role = { isLeader: true };
  const heardAtMs = new Map<string, number>();
  const raft = { configuration, configurationIndex: 1, commitIndex: 1 };
  const ports = {
    raft: {
      get isReady() {
        return role.isLeader;
      },
      ...raft,
      followers: [],
      hasCaughtUp: () => true,
      proposeConfiguration: (next: Configuration) => void proposed.push(next),
    },
    peers: {
      isReachable: (id: string) => clock.nowMs - heardAtMs.get(id)! < 2_000,
      lastContactMs: (id: string) => heardAtMs.get(id),
      getAdvertisedAddress: () => undefined,
    },
    state: {},
    clock: { nowMs: () => clock.nowMs, wallMs: () => 0 },
    status: () => ({ name: 'r1', peerAddress: 'r1:1' }),
    outgoing: {
      send: (_to: string, { answer }: MembershipReply) => void answers.push(answer.code),
    },
  } as unknown as MembershipChangesDeps;
  const changes = new MemberChanges(member('r1').id, ports, { silentMs: SILENT_MS });
  const pass = (ms: number, speaking: readonly string[]): void => {
    for (const untilMs = clock.nowMs + ms; clock.nowMs < untilMs; ) {
      clock.nowMs += TICK_MS;
      for (const id of speaking) heardAtMs.set(id, clock.nowMs);
      changes.tick(clock.nowMs);
    }
  };
  const ask = (request: MembershipRequest): string | undefined => {
    changes.handleRequest(member('r1').id, { type: 'membership', number: 1, request });
    return answers.pop();
  };
  return { proposed, clock, role, pass, ask };
}

test('a voter that is unreachable for long enough is removed in favor of its replacement', () => {
  const { proposed, pass } = create();
  pass(SILENT_MS - TICK_MS, ['r3', 'successor']);
  expect(proposed).toEqual([]);
  pass(TICK_MS, ['r3', 'successor']);
  expect(proposed[0]?.voters.map(({ id }) => id)).toEqual(['r1', 'r3']);
  expect(proposed[0]?.act).toMatchObject({ action: 'memberRemove', actor: 'as member:r1' });
});

test('a live voter is not removed when the leader itself stalled and then hears from the others first', () => {
  const { proposed, clock, pass } = create();
  pass(SILENT_MS, ['r2', 'r3', 'successor']);
  clock.nowMs += 2 * SILENT_MS;
  pass(SILENT_MS / 2, ['r3', 'successor']);
  pass(SILENT_MS, ['r2', 'r3', 'successor']);
  expect(proposed).toEqual([]);
});

test('a voter is not removed for being unreachable before this member became leader', () => {
  const { proposed, role, pass } = create();
  role.isLeader = false;
  pass(2 * SILENT_MS, ['r3', 'successor']);
  role.isLeader = true;
  pass(SILENT_MS / 2, ['r3', 'successor']);
  pass(SILENT_MS, ['r2', 'r3', 'successor']);
  expect(proposed).toEqual([]);
});

test('a removed name can be readmitted for as long as its joining member may be retrying through dead members', () => {
  const { pass, ask } = create();
  const by = { actor: 'ada', reason: '' };
  const add = { action: 'add', name: 'r4', isDryRun: true, by } as const;
  expect(ask(add)).toBe('INVALID_ARGUMENT');
  expect(ask({ action: 'join', member: member('r4'), by })).toBe('DENIED');
  // The joining member waits three seconds for each dead member.
  pass(6_500, ['r2', 'r3']);
  expect(ask(add)).toBeUndefined();
  pass(60_000, ['r2', 'r3']);
  expect(ask(add)).toBe('INVALID_ARGUMENT');
});
