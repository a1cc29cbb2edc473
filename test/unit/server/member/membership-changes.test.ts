/**
 * Checks that the leader never treats a member as dead for a period in which the leader itself
 * could not have heard from it. Tests the membership logic alone, with a manual clock.
 */
import { expect, test } from 'vitest';
import { asMemberId } from '../../../../src/common/model/id-types.js';
import type { MembershipRequest } from '../../../../src/common/model/membership.js';
import type { MembershipReply } from '../../../../src/common/model/peer-messages.js';
import type { Configuration, ConfiguredMember } from '../../../../src/common/model/raft-log.js';
import {
  MemberChanges,
  type MembershipChangesDeps,
} from '../../../../src/server/member/membership/membership-changes.js';

const member = (name: string, id = name): ConfiguredMember => ({
  id: asMemberId(id),
  name,
  peerAddress: `${id}:1`,
});
const TICK_MS = 100;
const UNREACHABLE_MS = 5_000;

function setUp() {
  const configuration: Configuration = {
    voters: [member('r1'), member('r2'), member('r3')],
    learners: [member('r2', 'successor')],
    barred: ['r4'],
  };
  const proposed: Configuration[] = [];
  const responseCodes: (string | undefined)[] = [];
  const clock = { nowMs: 0 };
  const role = { isLeader: true };
  const lastContactMs = new Map<string, number>();
  const raft = { configuration, configurationIndex: 1, commitIndex: 1 };
  const deps = {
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
      isReachable: (id: string) => clock.nowMs - lastContactMs.get(id)! < 2_000,
      lastContactMs: (id: string) => lastContactMs.get(id),
      getAdvertisedAddress: () => undefined,
    },
    state: {},
    clocks: { elapsedSince: () => -1, wallMs: () => 0 },
    clock: { nowMs: () => clock.nowMs, wallMs: () => 0 },
    describeSelf: () => ({ name: 'r1', peerAddress: 'r1:1' }),
    outgoing: {
      send: (_to: string, { response }: MembershipReply) => void responseCodes.push(response.code),
    },
  } as unknown as MembershipChangesDeps;
  const changes = new MemberChanges(member('r1').id, deps, { silentMs: UNREACHABLE_MS });
  const advance = (ms: number, activeIds: readonly string[]): void => {
    for (const untilMs = clock.nowMs + ms; clock.nowMs < untilMs;) {
      clock.nowMs += TICK_MS;
      for (const id of activeIds) lastContactMs.set(id, clock.nowMs);
      changes.tick(clock.nowMs);
    }
  };
  const sendRequest = (request: MembershipRequest): string | undefined => {
    changes.handleRequest(member('r1').id, {
      type: 'membership',
      number: 1,
      request,
      deadline: { boot: 1, ms: 0 },
    });
    return responseCodes.pop();
  };
  return { proposed, clock, role, advance, sendRequest };
}

test('a voter that is unreachable for long enough is removed in favor of its replacement', () => {
  const { proposed, advance } = setUp();
  advance(UNREACHABLE_MS - TICK_MS, ['r3', 'successor']);
  expect(proposed).toEqual([]);
  advance(TICK_MS, ['r3', 'successor']);
  expect(proposed[0]?.voters.map(({ id }) => id)).toEqual(['r1', 'r3']);
  expect(proposed[0]?.change).toMatchObject({ action: 'memberRemove', actor: 'as member:r1' });
});

test('a live voter is not removed when the leader itself stalled and then hears from the others first', () => {
  const { proposed, clock, advance } = setUp();
  advance(UNREACHABLE_MS, ['r2', 'r3', 'successor']);
  clock.nowMs += 2 * UNREACHABLE_MS;
  advance(UNREACHABLE_MS / 2, ['r3', 'successor']);
  advance(UNREACHABLE_MS, ['r2', 'r3', 'successor']);
  expect(proposed).toEqual([]);
});

test('a voter is not removed for being unreachable before this member became leader', () => {
  const { proposed, role, advance } = setUp();
  role.isLeader = false;
  advance(2 * UNREACHABLE_MS, ['r3', 'successor']);
  role.isLeader = true;
  advance(UNREACHABLE_MS / 2, ['r3', 'successor']);
  advance(UNREACHABLE_MS, ['r2', 'r3', 'successor']);
  expect(proposed).toEqual([]);
});

test('an operator can re-add a removed member for a limited time after its rejected join, long enough to cover join retries', () => {
  const { advance, sendRequest } = setUp();
  const actor = { actor: 'ada', reason: '' };
  const add = { action: 'add', name: 'r4', isDryRun: true, by: actor } as const;
  expect(sendRequest(add)).toBe('INVALID_ARGUMENT');
  expect(sendRequest({ action: 'join', member: member('r4'), by: actor })).toBe('DENIED');
  // A joining member waits three seconds for each dead member that it contacts, so 6.5 s covers two
  // of them.
  advance(6_500, ['r2', 'r3']);
  expect(sendRequest(add)).toBeUndefined();
  advance(60_000, ['r2', 'r3']);
  expect(sendRequest(add)).toBe('INVALID_ARGUMENT');
});
