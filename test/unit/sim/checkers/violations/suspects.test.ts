/**
 * Tests the simulator's checker of guarantees M1 to M5, which cover suspects (timed-out instances
 * that may still be alive). It must report each violation, and accept the same history when the
 * leader acts in time. The tests play the leader on a real state machine.
 */
import { describe, expect, it } from 'vitest';
import type {
  CommandBody,
  ExpireSession,
  UpdateSuspect,
} from '../../../../../src/common/model/command.js';
import { asTerm } from '../../../../../src/common/model/id-types.js';
import { CheckerFixture } from '../../../../sim/checkers/fixtures/checker-fixture.js';
import { SuspectChecker } from '../../../../sim/checkers/inside/suspects.js';
import {
  bytes,
  Driver,
  type EnvelopeOptions,
  openBody,
  register,
} from '../../../../support/state/driver.js';

const TIMEOUT_MS = 2_000;
const ALL_IDS = ['a', 'b', 'c'];

class Cluster {
  readonly driver = new Driver();
  readonly #fixture = new CheckerFixture();
  readonly checker = new SuspectChecker(this.driver.tree, this.#fixture.problem, () => {});
  /** The timeout of the sessions that `register` opens. */
  timeoutMs = TIMEOUT_MS;
  /** The time that each entry has spent in the log before it is committed. */
  commitLatencyMs = 0;
  #nowMs = 0;

  constructor(ids = ALL_IDS, settings: object = {}) {
    const data = bytes(JSON.stringify(settings));
    this.#apply({ kind: 'setSettings', service: 'web', data, version: -1, actor: '', reason: '' });
    this.register(...ids).wait(TIMEOUT_MS);
  }

  wait(ms: number): this {
    this.#nowMs += ms;
    return this;
  }

  register(...ids: string[]): this {
    for (const id of ids) {
      this.#apply(openBody({ timeoutMs: this.timeoutMs, graceMs: 1_000 }));
      const sender = { session: this.driver.tree.revision, epoch: 1 };
      this.#apply(register('web', id, { address: id }), sender);
    }
    return this;
  }

  expire(
    ids: string[],
    suspects: ExpireSession['suspects'],
    cause: ExpireSession['cause'] = 'expiry',
  ) {
    const { tree, term } = this.driver;
    for (const id of ids) {
      const entryFields = {
        session: tree.get(`/services/web/${id}`)!.stat.owner,
        epoch: 1,
        term: asTerm(term),
      };
      if (cause === 'grace') this.#apply({ kind: 'detachSession', ...entryFields });
      this.#apply({
        kind: 'expireSession',
        ...entryFields,
        lastRevision: tree.revision,
        cause,
        suspects,
      });
    }
    return this;
  }

  update(action: UpdateSuspect['action']): this {
    for (const { path, row } of this.driver.tree.members.suspects('/services/web'))
      this.#apply({ kind: 'updateSuspect', path, revision: row.revision, action });
    return this;
  }

  elect(): this {
    this.driver.term++;
    this.#apply({ kind: 'skip' });
    return this;
  }

  endEmptyPlaceholders(): this {
    for (const { session, epoch, lastRevision, instanceCount } of [
      ...this.driver.tree.placeholderSessions(),
    ]) {
      const entryFields = { session, epoch, lastRevision, term: asTerm(this.driver.term) };
      if (instanceCount === 0)
        this.#apply({ kind: 'expireSession', ...entryFields, cause: 'expiry', suspects: 'none' });
    }
    return this;
  }

  violations(faultFreeFromMs = 0): string {
    this.checker.final({ fromMs: faultFreeFromMs, untilMs: this.#nowMs });
    return this.#fixture.violationText;
  }

  #apply(body: CommandBody, sender?: EnvelopeOptions): void {
    const { events } = this.driver.apply(body, sender);
    const { tree, term } = this.driver;
    const entryFields = { revision: tree.revision, term: asTerm(term), time: this.#nowMs };
    const appendedAtMs = this.#nowMs - this.commitLatencyMs;
    this.checker.observe({ ...entryFields, body, events, appendedAtMs, atMs: this.#nowMs });
  }
}

describe('M1: only a timeout creates a suspect', () => {
  it('M1: the checker reports an instance marked as possibly alive after a disconnect, and accepts that after a timeout', () => {
    expect(new Cluster().expire(['a'], 'unlisted', 'grace').violations()).toMatch(
      /^M1: .* by grace/,
    );
    expect(new Cluster().expire(['a'], 'unlisted').violations()).toBe('');
  });

  it('M1: the checker reports a timed-out instance that is retained after another instance registers at its address', () => {
    const cluster = new Cluster().expire(['a'], 'unlisted');
    // Apply the registration to a separate state machine, so that the checker sees it while the
    // timed-out instance wrongly remains in the checked state.
    const body = register('billing', 'x', { address: 'a', isStatic: true });
    const { events } = new Driver().apply(body);
    const { revision } = cluster.driver.tree;
    cluster.checker.observe({
      revision,
      term: asTerm(1),
      time: 0,
      body,
      events,
      appendedAtMs: 0,
      atMs: 0,
    });
    expect(cluster.violations()).toMatch(/^M1: \/services\/web\/a is still a suspect/);
  });
});

describe('M2: suspects are not served beside healthy instances', () => {
  const withListedSuspect = (settings = {}) =>
    new Cluster(ALL_IDS, settings).expire(['a'], 'listed');

  it('M2: the checker reports a timed-out instance that stays listed beside healthy ones for more than one session timeout', () => {
    expect(withListedSuspect().wait(TIMEOUT_MS).violations()).toBe('');
    expect(
      withListedSuspect()
        .wait(2 * TIMEOUT_MS)
        .violations(),
    ).toMatch(/^M2: /);
  });

  it('M2: the checker accepts a listed timed-out instance if the service is below minimumHealthy, during faults, or after an election', () => {
    expect(withListedSuspect({ minimumHealthy: 70 }).wait(10_000).violations()).toBe('');
    expect(withListedSuspect().wait(10_000).violations(10_000)).toBe('');
    expect(withListedSuspect().wait(10_000).elect().wait(TIMEOUT_MS).violations()).toBe('');
  });
});

describe('M3: when suspects must be served', () => {
  const expireOneByOne = (apartMs: number) =>
    ALL_IDS.reduce((cluster, id) => cluster.wait(apartMs).expire([id], 'unlisted'), new Cluster());

  it('M3: the checker reports a violation when all three instances time out and none stays listed', () => {
    expect(expireOneByOne(20_000).wait(2_000).violations()).toMatch(
      /^M3: .* not listed as a last resort/,
    );
    const lastListed = new Cluster()
      .expire(['a', 'b'], 'unlisted')
      .wait(20_000)
      .expire(['c'], 'listed');
    expect(lastListed.wait(300).update('list').wait(10_000).violations()).toBe('');
    expect(expireOneByOne(40_000).wait(2_000).violations()).toMatch(/^M3: /);
  });

  it('M3: the checker reports the only instance of a service if it times out and is not listed', () => {
    const expire = (listing) => new Cluster(['a']).expire(['a'], listing).wait(10_000);
    expect(expire('unlisted').violations()).toMatch(/^M3: .* not listed as a last resort/);
    expect(expire('listed').violations()).toBe('');
  });

  it('M3: the checker reports a timed-out instance that is unlisted although its service is below minimumHealthy', () => {
    const cluster = new Cluster(ALL_IDS, { minimumHealthy: 70 })
      .expire(['a'], 'unlisted')
      .wait(2_000);
    expect(cluster.violations()).toMatch(/^M3: .* protection threshold/);
  });
});

describe('M4: the instance list does not shrink during a partition', () => {
  it('the M4 checker reports an instance list that shrinks while the whole service times out', () => {
    const partitionService = (apartMs: number) =>
      new Cluster().expire(['a'], 'unlisted').wait(apartMs).expire(['b', 'c'], 'listed');
    expect(partitionService(500).violations()).toMatch(/^M4: \/services\/web\/a .* whole service/);
    expect(partitionService(1_500).violations()).toBe('');
  });

  it('M4: the checker reports timed-out instances that are unlisted as soon as the first one re-registers', () => {
    const recovered = () => new Cluster().expire(ALL_IDS, 'listed').wait(5_000).register('a');
    expect(recovered().wait(200).update('unlist').violations()).toMatch(/^M4: .* registered again/);
    expect(recovered().wait(TIMEOUT_MS).update('unlist').violations()).toBe('');
  });

  it('M4: the checker accepts unlisted instances if one with a shorter timeout was still sending heartbeats', () => {
    const expireLast = (timeoutMs: number) => {
      const cluster = Object.assign(new Cluster([]), { timeoutMs: 4_000 }).register('a', 'b');
      Object.assign(cluster, { timeoutMs }).register('c');
      return cluster.expire(['a', 'b'], 'unlisted').wait(1_400).expire(['c'], 'listed');
    };
    expect(expireLast(4_000).violations()).toMatch(/^M4: .* whole service/);
    expect(expireLast(2_000).violations()).toBe('');
  });

  it('M4: the checker accepts an unlisting that was proposed before the leader could notice the outage', () => {
    const recover = (commitLatencyMs: number) => {
      const cluster = new Cluster().expire(ALL_IDS, 'listed').wait(1_000);
      return Object.assign(cluster, { commitLatencyMs }).register('a').update('unlist');
    };
    expect(recover(100).violations()).toMatch(/^M4: .* registered again/);
    expect(recover(2_000).violations()).toBe('');
  });
});

describe('M5: suspects are removed on time', () => {
  const suspect = () =>
    new Cluster(ALL_IDS, { fields: { suspectTimeoutMs: '10000' } }).expire(['a'], 'unlisted');

  it('M5: the checker reports a timed-out instance that is removed well before or after its suspectTimeoutMs', () => {
    expect(suspect().wait(10_200).update('end').wait(10_000).violations()).toBe('');
    expect(suspect().wait(12_000).violations()).toMatch(/^M5: .* outlived/);
    expect(suspect().wait(5_000).update('end').violations()).toMatch(/^M5: .* too early/);
  });

  it('M5: the checker reports a new leader that restarts the removal timer of a timed-out instance', () => {
    expect(suspect().wait(8_000).elect().wait(2_000).update('end').violations()).toBe('');
    expect(suspect().wait(8_000).elect().wait(10_000).update('end').violations()).toMatch(/^M5: /);
  });

  it('M5: the checker reports a placeholder session that is never ended after its last timed-out instance re-registers', () => {
    const reclaimed = () => new Cluster().expire(['a'], 'listed').register('a').wait(1_000);
    expect(reclaimed().endEmptyPlaceholders().wait(5_000).violations()).toBe('');
    expect(reclaimed().wait(5_000).violations()).toMatch(/^M5: placeholder session/);
  });
});
