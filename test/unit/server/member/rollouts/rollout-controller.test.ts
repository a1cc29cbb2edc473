/** Tests the leader's rollout controller on a real state machine, in virtual time. */

import { describe, expect, test } from 'vitest';
import { decodeInstances } from '../../../../../src/common/catalog/instance-filter.js';
import { rollBack, withRollout, withState } from '../../../../../src/common/catalog/rollout.js';
import { route } from '../../../../../src/common/catalog/routing.js';
import { parseVersionTag } from '../../../../../src/common/catalog/traffic-split.js';
import {
  getVersionPolicy,
  withApproved,
  withSplit,
} from '../../../../../src/common/catalog/version-policy.js';
import { encodeInstance } from '../../../../../src/common/codec/instance.js';
import {
  encodeSettings,
  validateSettings,
} from '../../../../../src/common/codec/service-settings.js';
import type { CommandBody } from '../../../../../src/common/model/command.js';
import { asMemberId, asTerm, type MemberId } from '../../../../../src/common/model/id-types.js';
import type { Instance } from '../../../../../src/common/model/instance.js';
import { NAME_BYTES_MAX, SETTINGS_FIELDS_MAX } from '../../../../../src/common/model/limits.js';
import type { PeerMessage } from '../../../../../src/common/model/peer-messages.js';
import type { Release } from '../../../../../src/common/model/release.js';
import type { Rollout } from '../../../../../src/common/model/rollout.js';
import { NO_SETTINGS } from '../../../../../src/common/model/settings.js';
import { getStageKey } from '../../../../../src/common/model/split.js';
import { AppliedEntry } from '../../../../../src/server/member/indexes/service-index.js';
import { VersionTracker } from '../../../../../src/server/member/indexes/version-tracker.js';
import { RolloutController } from '../../../../../src/server/member/rollouts/rollout-controller.js';
import { spec } from '../../../../support/builders/instance.js';
import { setRelease, toServiceData } from '../../../../support/builders/release.js';
import { calls, INITIAL_ROLLOUT, toSplitReports } from '../../../../support/builders/rollouts.js';
import {
  create,
  Driver,
  MEMBER,
  register,
  remove,
  setQuota,
} from '../../../../support/state/driver.js';

const PEER = asMemberId('00000000000000bb');
const [EVERY_S, DEADLINE_S, EXPIRY_S] = [10, 60, 100];
const TICK_MS = 500;
const GOOD = toSplitReports([{ old: calls(1_000), new: calls(1_000) }]);
const BAD = toSplitReports([{ old: calls(1_000), new: calls(1_000, { failures: 500 }) }]);

/** A leader with one peer, and the service `web` with the instances a to e of version 7. */
class Leader {
  reports = GOOD;
  peer: 'up' | 'hung' | 'down' = 'up';
  peerBoot = 1;
  readonly proposals: CommandBody[] = [];
  readonly #driver = new Driver();
  #nowMs = 0;
  #versions!: VersionTracker;
  #successor: VersionTracker | undefined;
  #controller!: RolloutController;
  readonly #clock = { nowMs: () => this.#nowMs, wallMs: () => this.#nowMs };

  constructor() {
    this.restart();
    this.put('abcde', '7');
    this.advance(1);
  }

  /** Replaces the leader by one that knows only the replicated state. */
  restart(): void {
    this.restartFollower();
    this.electFollower();
  }

  /** Starts a member that knows only the replicated state, and applies the log from here on. */
  restartFollower(): void {
    this.#successor = new VersionTracker(this.#driver, this.#clock);
  }

  electFollower(): void {
    const clock = this.#clock;
    this.#versions = this.#successor!;
    this.#successor = undefined;
    const getSplitStats = () => ({ split: getStageKey(this.rollout.split), reports: this.reports });
    this.#controller = new RolloutController({
      self: MEMBER,
      boot: 1,
      clock,
      versions: this.#versions,
      calls: { getSplitStats },
      peers: { others: [PEER], isReachable: () => this.peer !== 'down' },
      outgoing: { send: (to, message) => this.#deliver(to, message) },
      leaderDuties: {
        isOpen: true,
        observeHeartbeats: () => () => true,
        propose: (body) => void this.proposals.push(body),
      },
      log: { term: asTerm(1), stampMs: clock.wallMs },
      splitExpiryMs: 1_000 * EXPIRY_S,
    });
  }

  #deliver(to: MemberId, message: PeerMessage): void {
    if (message.type === 'splitReportsReply') return this.#controller.handleReply(MEMBER, message);
    if (message.type !== 'splitReports') return;
    if (to === MEMBER) return this.#controller.handleRequest(MEMBER, message);
    const reply = {
      type: 'splitReportsReply',
      boot: this.peerBoot,
      split: '',
      reports: [],
    } as const;
    if (this.peer === 'up') this.#controller.handleReply(PEER, { ...message, ...reply });
  }

  apply(body: CommandBody): void {
    const entry = new AppliedEntry(this.#driver.apply(body), this.#driver.time);
    this.#versions.onApplied(entry);
    this.#successor?.onApplied(entry);
  }

  /** A proposal is applied one tick after it was made. */
  advance(seconds: number): void {
    for (let ms = 0; ms < 1_000 * seconds; ms += TICK_MS) {
      for (const body of this.proposals.splice(0)) this.apply(body);
      this.#nowMs += TICK_MS;
      this.#controller.tick();
    }
  }

  put(ids: string, version: string, state: Instance['state'] = 'UP', weight = 100): void {
    for (const id of ids) {
      const data = encodeInstance(spec({ service: 'web', id, tags: { version }, state, weight }));
      this.apply(register('web', id, { data, isStatic: true, takeover: true }));
    }
  }

  stop(ids: string): void {
    for (const id of ids) this.apply(remove(`/services/web/${id}`));
  }

  crash(ids: string, version: string): void {
    this.put(ids, version, 'DOWN');
    this.stop(ids);
  }

  write(release: Release): void {
    this.apply(setRelease(this.#driver.tree, release));
  }

  start(ids: string, value = '8', oldValue = '7'): void {
    this.put(ids, value);
    const split = { tag: 'version', value, oldValues: [oldValue], weight: 0, seed: value };
    const times = { everyMs: 1_000 * EVERY_S, progressDeadlineMs: 1_000 * DEADLINE_S };
    const plan = { ...times, since: this.#nowMs, steps: [20, 100], oldCount: 5, split };
    this.write(withRollout(this.release, { ...INITIAL_ROLLOUT, ...plan }));
    this.advance(2);
  }

  get release(): Release {
    return this.#driver.tree.settings('web').release;
  }

  get rollout(): Rollout {
    return this.release.rollout!;
  }

  /** Returns the rollout's progress after this time, such as "running 20 capacity held". */
  after(seconds: number): string {
    this.advance(seconds);
    const { state, split, wait } = this.rollout;
    return `${state} ${split.weight} ${wait?.cause ?? ''} ${wait?.isHeld ? 'held' : ''}`.trim();
  }

  /** Returns the IDs of the instances that have traffic, once the leader has caught up. */
  listServing(): string {
    this.advance(2);
    const all = { limit: 100, bytesMax: 1e6, withData: true };
    const instances = decodeInstances(this.#driver.tree.children('/services/web', all)!.nodes);
    const { endpoints } = route(instances, getVersionPolicy(this.release));
    return endpoints
      .map(({ id }) => id)
      .sort()
      .join('');
  }
}

function startRollout(ids = 'vwxyz', reports = GOOD): Leader {
  const leader = new Leader();
  leader.reports = reports;
  leader.start(ids);
  return leader;
}

describe('the instances of the new version', () => {
  test.each(['vw', 'vwxy', 'vwxyz'])(
    'roll it back at the deadline if %s fail their checks',
    (ids) => {
      const leader = startRollout();
      leader.put(ids, '8', 'DOWN');
      expect(leader.after(EVERY_S + DEADLINE_S - 1)).toBe('running 20 unhealthy');
      expect(leader.after(4)).toBe('rolled_back 0');
    },
  );

  test('roll it back if they keep crashing, although each is replaced at once', () => {
    const leader = startRollout('pyz');
    for (const [crashed, next] of ['pq', 'qr', 'rs', 'st', 'tu']) {
      expect(leader.rollout.split.weight).toBe(20);
      leader.put(crashed!, '8', 'DOWN');
      leader.stop(crashed!);
      leader.put(next!, '8');
      leader.advance(20);
    }
    expect(leader.rollout.state).toBe('rolled_back');
  });

  test('only delay it if one crashes and is replaced before it has timed out', () => {
    const leader = startRollout();
    leader.put('n', '8');
    leader.advance(5);
    leader.put('v', '8', 'DOWN');
    leader.stop('v');
    expect(leader.after(25)).toBe('running 20 unhealthy');
    expect(leader.after(2 * DEADLINE_S)).toBe('done 100');
  });

  test('roll it back if some of those that started together crash', () => {
    const leader = startRollout('z');
    leader.put('vwxy', '8');
    leader.put('vw', '8', 'DOWN');
    leader.stop('vw');
    expect(leader.after(2 * DEADLINE_S)).toBe('rolled_back 0');
  });

  test('are not excused by old ones that were killed to be upgraded under the same ID', () => {
    const leader = startRollout('z');
    leader.put('abcd', '7', 'DOWN');
    leader.stop('abcd');
    leader.put('abcd', '8', 'DOWN');
    expect(leader.after(2 * DEADLINE_S)).toBe('rolled_back 0');
  });

  test('only delay it if a failure ends before the deadline', () => {
    const leader = startRollout();
    leader.put('vw', '8', 'DOWN');
    leader.advance(DEADLINE_S);
    leader.put('vw', '8');
    expect(leader.after(25)).toBe('running 20 unhealthy held');
    expect(leader.after(25)).toBe('done 100');
  });

  test('are not blamed for a failure that the old ones share', () => {
    const leader = startRollout();
    leader.put('vwxyz', '8', 'DOWN');
    leader.put('abcde', '7', 'DOWN');
    expect(leader.after(3 * DEADLINE_S)).toBe('running 20 unhealthy held');
    leader.put('abcde', '7');
    leader.advance(10);
    leader.put('vwxyz', '8');
    expect(leader.after(50)).toBe('done 100');
  });

  test('have no deadline while the rollout is paused', () => {
    const leader = startRollout();
    leader.put('vwxy', '8', 'DOWN');
    leader.write(withRollout(leader.release, withState(leader.rollout, 'paused')));
    expect(leader.after(3 * DEADLINE_S)).toBe('paused 20');
    leader.write(withRollout(leader.release, withState(leader.rollout, 'running')));
    expect(leader.after(DEADLINE_S - 1)).toBe('running 20 unhealthy');
    expect(leader.after(4)).toBe('rolled_back 0');
  });

  test('must be enough to carry the next step, also under a new leader', () => {
    const leader = startRollout('yz');
    expect(leader.after(DEADLINE_S)).toBe('running 20 capacity');
    leader.restart();
    expect(leader.after(EVERY_S + 3)).toBe('running 20 capacity held');
    leader.put('x', '8');
    expect(leader.after(30)).toBe('done 100');
  });
});

describe.each([
  ['a restarted leader', 0],
  ['a restarted member that is elected later', 3],
])('%s', (_, followerSeconds) => {
  function replaceLeader(leader: Leader): void {
    leader.advance(2);
    leader.restartFollower();
    leader.advance(followerSeconds);
    leader.electFollower();
  }

  test('rolls back a version of which half has crashed', () => {
    const leader = startRollout('uvwxyz');
    leader.crash('uvw', '8');
    replaceLeader(leader);
    expect(leader.after(DEADLINE_S - 1)).toBe('running 20 unhealthy');
    replaceLeader(leader);
    expect(leader.after(DEADLINE_S + 5)).toBe('rolled_back 0');
  });

  test('promotes a version of which half was stopped gracefully', () => {
    const leader = startRollout('uvwxyz');
    leader.stop('uvw');
    replaceLeader(leader);
    expect(leader.after(45)).toBe('done 100');
  });

  test('promotes a version once its crashed instances are replaced', () => {
    const leader = startRollout('uvwxyz');
    leader.crash('uvw', '8');
    replaceLeader(leader);
    leader.put('mno', '8');
    expect(leader.after(25)).toBe('running 20 unhealthy');
    expect(leader.after(25)).toBe('done 100');
  });

  test('waits after a crash whose instances were already replaced', () => {
    const leader = startRollout('uvwxyz');
    leader.crash('uvw', '8');
    leader.put('mno', '8');
    replaceLeader(leader);
    expect(leader.after(24)).toBe('running 20 unhealthy');
    expect(leader.after(25)).toBe('done 100');
  });

  test('still needs capacity for the old instances that have crashed', () => {
    const leader = startRollout('z');
    leader.crash('abc', '7');
    replaceLeader(leader);
    expect(leader.after(45)).toBe('running 20 capacity');
  });

  test('does not take a later scale-in for a crash', () => {
    const leader = startRollout('stuvwxyz');
    replaceLeader(leader);
    for (const id of 'stuvw') {
      leader.advance(TICK_MS / 1_000);
      leader.stop(id);
    }
    expect(leader.after(45)).toBe('done 100');
  });
});

test('a restarted follower learns of a scale-in that the leader had not yet recorded', () => {
  const leader = startRollout('uvwxyz');
  leader.stop('uvw');
  leader.restartFollower();
  leader.advance(3);
  leader.electFollower();
  expect(leader.after(45)).toBe('done 100');
});

describe('the reports of members', () => {
  test.each<[string, (leader: Leader) => unknown]>([
    ['a member fails', (leader) => Object.assign(leader, { peer: 'down' })],
    ['a member restarts', (leader) => leader.peerBoot++],
    ['the leader changes', (leader) => leader.restart()],
  ])('are awaited again when %s', (_, fault) => {
    const leader = startRollout();
    leader.advance(EVERY_S - 2);
    fault(leader);
    expect(leader.after(19)).toBe('running 20 reports');
    expect(leader.after(5)).toBe('running 100');
  });

  test('are all needed to advance, but not to roll back', () => {
    const leader = startRollout();
    leader.peer = 'hung';
    expect(leader.after(2 * DEADLINE_S)).toBe('running 20 reports held');
    leader.apply(setQuota('/services', { bytes: 1 }));
    leader.reports = BAD;
    expect(leader.after(4)).toBe('rolled_back 0');
  });
});

test("a step that the leader has proposed does not undo an operator's rollback", () => {
  const leader = startRollout();
  leader.advance(1);
  while (leader.proposals.length === 0) leader.advance(TICK_MS / 1_000);
  leader.write(rollBack(leader.release, leader.rollout, { reason: 'undo', now: 0 }));
  expect(leader.after(5)).toBe('rolled_back 0');
});

test('a graceful scale-in lowers the capacity that a step needs, and a crash does not', () => {
  const [scaled, crashed] = [startRollout(), startRollout()];
  crashed.put('abc', '7', 'DOWN');
  for (const leader of [scaled, crashed]) leader.stop('abcvwxy');
  expect(scaled.after(30)).toBe('done 100');
  expect(crashed.after(30)).toBe('running 20 capacity');
});

describe('the split of a finished rollout', () => {
  test('idles the old version and no other, until `undo`', () => {
    const leader = startRollout('xyz');
    expect(leader.after(30)).toBe('done 100');
    leader.put('af', '7');
    leader.put('n', '9');
    leader.advance(2 * EXPIRY_S);
    expect(leader.listServing()).toBe('nxyz');
    leader.write(rollBack(leader.release, leader.rollout, { reason: 'undo', now: 0 }));
    expect(leader.listServing()).toBe('abcdefn');
  });

  test('applies only while the winning version is available, and expires without it', () => {
    const leader = startRollout('yz', BAD);
    expect(leader.after(3)).toBe('rolled_back 0');
    leader.put('n', '9');
    expect(leader.listServing()).toBe('abcden');
    leader.stop('abcde');
    expect(leader.listServing()).toBe('nyz');
    leader.advance(EXPIRY_S);
    leader.put('a', '7');
    expect(leader.listServing()).toBe('anyz');
  });

  test('names the version that an ordinary deploy has replaced the old one with', () => {
    const leader = startRollout('z');
    leader.put('abcde', '7.1');
    leader.reports = BAD;
    expect(leader.after(3)).toBe('rolled_back 0');
    expect(leader.listServing()).toBe('abcde');
  });

  test('does not expire once an operator has set its weight', () => {
    const leader = startRollout('z', BAD);
    leader.advance(3);
    leader.write(withSplit(leader.release, leader.rollout.split));
    leader.stop('z');
    leader.advance(2 * EXPIRY_S);
    leader.put('z', '8');
    expect(leader.listServing()).toBe('abcde');
  });

  test('ends once the version has had no instance for its whole duration', () => {
    const leader = startRollout('z', BAD);
    const redeployAfter = (seconds: number): string => {
      leader.advance(3);
      leader.stop('z');
      leader.advance(seconds);
      leader.put('z', '8');
      return leader.listServing();
    };
    const pauses = [EXPIRY_S - 5, EXPIRY_S - 5, EXPIRY_S + 5];
    expect(pauses.map(redeployAfter)).toEqual(['abcde', 'abcde', 'abcdez']);
  });
});

test('a service that requires rollouts records a shortage when it is deployed without one', () => {
  const leader = new Leader();
  leader.write(withApproved(leader.release, parseVersionTag('version=7')));
  leader.put('ab', '8');
  expect(leader.listServing()).toBe('cde');
  expect(leader.release.shortage).toBeUndefined();
  leader.advance(1_000);
  leader.put('c', '8');
  leader.advance(2);
  leader.restart();
  expect(leader.listServing()).toBe('de');
  expect(leader.release.shortage).toBe(5);
  leader.start('');
  expect(leader.after(30)).toBe('done 100');
  leader.put('n', '9');
  expect(leader.listServing()).toBe('abc');
  expect(leader.release.shortage).toBeUndefined();
});

describe('a new version that clients without weights omit', () => {
  test.each([
    ['is a shortage once it has replaced most instances', 'abc', 50, 5],
    ['is no shortage once its share lets those clients list it', 'abc', 60, undefined],
    ['is no shortage while most instances remain', 'ab', 5, undefined],
    ['is no shortage beside all old instances', 'uvwxyz', 5, undefined],
  ])('%s', (_, ids, weight, shortage) => {
    const leader = new Leader();
    leader.write({ split: { tag: 'version', value: '8', oldValues: ['7'], weight, seed: '8' } });
    for (const id of ids) {
      leader.put(id, '8');
      leader.advance(2);
    }
    expect(leader.release.shortage).toBe(shortage);
  });

  test('does not make a scale-in a shortage if it is a single canary', () => {
    const leader = new Leader();
    leader.write({ split: { tag: 'version', value: '8', oldValues: ['7'], weight: 5, seed: '8' } });
    leader.put('z', '8');
    leader.stop('abc');
    leader.advance(2);
    expect(leader.release.shortage).toBeUndefined();
  });
});

describe('the leader proposes nothing', () => {
  const listProposals = (leader: Leader) =>
    [1, 2, 3, 4].flatMap(() => {
      leader.advance(TICK_MS / 1_000);
      return leader.proposals.splice(0).map(({ kind }) => kind);
    });

  test('for a node whose name is too long for a service', () => {
    const leader = new Leader();
    const data = toServiceData({ shortage: 1 });
    leader.apply(create(`/services/${'x'.repeat(2 * NAME_BYTES_MAX)}`, { data }));
    expect(listProposals(leader)).toEqual([]);
  });
});

test('the leader records a shortage even if the settings are at their limits', () => {
  const leader = new Leader();
  const entries = Array.from({ length: SETTINGS_FIELDS_MAX }, (_, i) => [
    `x-${i}`,
    'x'.repeat(242),
  ]);
  const settings = { ...NO_SETTINGS, fields: Object.fromEntries(entries) };
  expect(validateSettings(settings)).toBeUndefined();
  const data = encodeSettings(settings);
  leader.apply({ kind: 'setSettings', service: 'web', data, version: -1, actor: '', reason: '' });
  leader.write({ approved: parseVersionTag('version=6') });
  leader.advance(10);
  expect(leader.release.shortage).toBe(5);
});

test.each([
  ['new', 'vwxyz', '8'],
  ['old', 'abcde', '7'],
])('a rollout takes no step while the whole %s version has weight 0', (_, ids, version) => {
  const leader = new Leader();
  leader.put('vwxyz', '8');
  leader.put(ids, version, 'UP', 0);
  leader.start('');
  expect(leader.listServing()).toBe('abcde');
  expect(leader.after(DEADLINE_S)).toBe('running 0 capacity held');
  leader.put(ids, version);
  expect(leader.after(30)).toBe('done 100');
});

describe('in a service that requires rollouts', () => {
  const approve = (leader: Leader, version: string) =>
    leader.write(withApproved(leader.release, parseVersionTag(version)));

  test('`undo` keeps the approval of a later version', () => {
    const leader = startRollout();
    expect(leader.after(30)).toBe('done 100');
    leader.put('mno', '9');
    approve(leader, 'version=9');
    leader.write(rollBack(leader.release, leader.rollout, { reason: 'undo', now: 0 }));
    expect(leader.listServing()).toBe('mno');
  });

  test('all versions serve for lack of the approved one, which is a shortage', () => {
    const leader = new Leader();
    approve(leader, 'version=7');
    leader.put('abcde', '8');
    leader.put('an', '9');
    expect(leader.listServing()).toBe('abcden');
    expect(leader.release.shortage).toBeDefined();
    leader.put('z', '7');
    expect(leader.listServing()).toBe('z');
  });

  test('a rolled back version does not take all traffic when its fix replaces the old one', () => {
    const leader = startRollout('z', BAD);
    approve(leader, 'version=7');
    expect(leader.after(3)).toBe('rolled_back 0');
    leader.put('abcde', '9');
    expect(leader.listServing()).toBe('abcdez');
  });

  test('the approval of a rolled back version ends its split', () => {
    const leader = startRollout('z', BAD);
    expect(leader.after(3)).toBe('rolled_back 0');
    approve(leader, 'version=8');
    expect(leader.listServing()).toBe('z');
  });

  test('the promoted version serves until a version that was approved later is healthy', () => {
    const leader = startRollout();
    expect(leader.after(30)).toBe('done 100');
    approve(leader, 'version=9');
    expect(leader.listServing()).toBe('vwxyz');
    expect(withSplit(leader.release, undefined).approved?.value).toBe('9');
    leader.put('n', '9');
    expect(leader.listServing()).toBe('n');
  });

  test('a split by another tag gives no traffic to a version that awaits its rollout', () => {
    const leader = new Leader();
    approve(leader, 'version=7');
    leader.put('n', '9');
    const split = { tag: 'canary', value: 'yes', oldValues: [''], weight: 0, seed: 's' };
    leader.write(withSplit(leader.release, split));
    expect(leader.listServing()).toBe('abcde');
  });
});

test('a pause restarts the deadline even if it ends before the leader looks', () => {
  const leader = startRollout('yz');
  expect(leader.after(2 * DEADLINE_S)).toBe('running 20 capacity held');
  for (const state of ['paused', 'running'] as const)
    leader.write(withRollout(leader.release, withState(leader.rollout, state)));
  expect(leader.after(DEADLINE_S - 1)).toBe('running 20 capacity');
});

test('an instance whose version is too long for the release state does not block a rollback', () => {
  const leader = startRollout();
  leader.put('m', '7.1');
  leader.put('n', 'x'.repeat(40_000));
  leader.reports = BAD;
  expect(leader.after(EVERY_S)).toBe('rolled_back 0');
  expect(leader.rollout.split.oldValues).toEqual(['7', '7.1']);
});
