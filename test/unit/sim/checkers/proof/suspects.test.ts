/**
 * Tests that the checker of the suspect guarantees M1 to M5 reports each violation, and accepts the
 * same history when the leader acts in time. The tests act as the leader on a real state machine.
 */
import { describe, expect, it } from 'vitest';
import type {
  CommandBody,
  ExpireSession,
  UpdateSuspect,
} from '../../../../../src/model/command.js';
import { asTerm } from '../../../../../src/model/ids.js';
import { Suspects } from '../../../../sim/checkers/inside/suspects.js';
import { Setting } from '../../../../sim/checkers/proof/setting.js';
import {
  bytes,
  Driver,
  type EnvelopeOptions,
  openBody,
  register,
} from '../../../../support/state/driver.js';

const TIMEOUT_MS = 2_000;
const ALL = ['a', 'b', 'c'];

class Cluster {
  readonly driver = new Driver();
  readonly #setting = new Setting();
  readonly checker = new Suspects(this.driver.tree, this.#setting.problem, () => {});
  #nowMs = 0;

  constructor(ids = ALL, settings: object = {}) {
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
      this.#apply(openBody({ timeoutMs: TIMEOUT_MS, graceMs: 1_000 }));
      const own = { session: this.driver.tree.revision, epoch: 1 };
      this.#apply(register('web', id, { address: id }), own);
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
      const at = {
        session: tree.get(`/services/web/${id}`)!.stat.owner,
        epoch: 1,
        term: asTerm(term),
      };
      if (cause === 'grace') this.#apply({ kind: 'detachSession', ...at });
      this.#apply({ kind: 'expireSession', ...at, lastRevision: tree.revision, cause, suspects });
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
    for (const { session, epoch, lastRevision, paths } of [
      ...this.driver.tree.placeholderSessions(),
    ]) {
      const at = { session, epoch, lastRevision, term: asTerm(this.driver.term) };
      if (paths.length === 0)
        this.#apply({ kind: 'expireSession', ...at, cause: 'expiry', suspects: 'none' });
    }
    return this;
  }

  problems(calmFromMs = 0): string {
    this.checker.final({ fromMs: calmFromMs, untilMs: this.#nowMs });
    return this.#setting.found;
  }

  #apply(body: CommandBody, asking?: EnvelopeOptions): void {
    const { events } = this.driver.apply(body, asking);
    const { tree, term } = this.driver;
    const at = { revision: tree.revision, term: asTerm(term), time: this.#nowMs };
    this.checker.observe({ ...at, body, events, atMs: this.#nowMs });
  }
}

describe('M1: only a timeout creates a suspect', () => {
  it('the M1 checker reports a suspect created by a grace expiry, and accepts one created by a timeout', () => {
    expect(new Cluster().expire(['a'], 'unlisted', 'grace').problems()).toMatch(/^M1: .* by grace/);
    expect(new Cluster().expire(['a'], 'unlisted').problems()).toBe('');
  });

  it('the M1 checker reports a suspect that survives a registration at its address', () => {
    const cluster = new Cluster().expire(['a'], 'unlisted');
    // Another state machine applies the registration, so the suspect stays in the observed one.
    const body = register('billing', 'x', { address: 'a', isStatic: true });
    const { events } = new Driver().apply(body);
    const { revision } = cluster.driver.tree;
    cluster.checker.observe({ revision, term: asTerm(1), time: 0, body, events, atMs: 0 });
    expect(cluster.problems()).toMatch(/^M1: \/services\/web\/a is still a suspect/);
  });
});

describe('M2: suspects are not served beside healthy instances', () => {
  const held = (settings = {}) => new Cluster(ALL, settings).expire(['a'], 'listed');

  it('the M2 checker reports a suspect that is listed beside healthy instances beyond one timeout', () => {
    expect(held().wait(TIMEOUT_MS).problems()).toBe('');
    expect(
      held()
        .wait(2 * TIMEOUT_MS)
        .problems(),
    ).toMatch(/^M2: /);
  });

  it('the M2 checker accepts a listed suspect below minimumHealthy, during faults, and after an election', () => {
    expect(held({ minimumHealthy: 70 }).wait(10_000).problems()).toBe('');
    expect(held().wait(10_000).problems(10_000)).toBe('');
    expect(held().wait(10_000).elect().wait(TIMEOUT_MS).problems()).toBe('');
  });
});

describe('M3: when suspects must be served', () => {
  const oneByOne = (apartMs: number) =>
    ALL.reduce((cluster, id) => cluster.wait(apartMs).expire([id], 'unlisted'), new Cluster());

  it('the M3 checker reports three instances that time out within a minute and are not listed', () => {
    expect(oneByOne(20_000).wait(2_000).problems()).toMatch(/^M3: .* not listed as a last resort/);
    expect(oneByOne(20_000).wait(300).update('list').wait(10_000).problems()).toBe('');
    expect(oneByOne(40_000).wait(2_000).problems()).toBe('');
  });

  it('the M3 checker reports suspects that are listed after only two timeouts', () => {
    const cluster = new Cluster(['a', 'b']).expire(['a', 'b'], 'listed').wait(10_000);
    expect(cluster.problems()).toMatch(/^M3: .* fewer than 3/);
  });

  it('the M3 checker reports a suspect that is not listed although the service is below minimumHealthy', () => {
    const cluster = new Cluster(ALL, { minimumHealthy: 70 }).expire(['a'], 'unlisted').wait(2_000);
    expect(cluster.problems()).toMatch(/^M3: .* protection threshold/);
  });
});

describe('M4: the instance list does not shrink during a partition', () => {
  it('the M4 checker reports an instance list that shrinks while the whole service times out', () => {
    const cut = (apartMs: number) =>
      new Cluster().expire(['a'], 'unlisted').wait(apartMs).expire(['b', 'c'], 'listed');
    expect(cut(500).problems()).toMatch(/^M4: \/services\/web\/a .* whole service/);
    expect(cut(1_500).problems()).toBe('');
  });

  it('the M4 checker reports suspects that are unlisted as soon as the first instance re-registers', () => {
    const recovered = () => new Cluster().expire(ALL, 'listed').wait(5_000).register('a');
    expect(recovered().wait(200).update('unlist').problems()).toMatch(/^M4: .* registered again/);
    expect(recovered().wait(TIMEOUT_MS).update('unlist').problems()).toBe('');
  });
});

describe('M5: suspects are removed on time', () => {
  const suspect = () =>
    new Cluster(ALL, { fields: { suspectTimeoutMs: '10000' } }).expire(['a'], 'unlisted');

  it('the M5 checker reports a suspect that is removed too late or too early', () => {
    expect(suspect().wait(10_200).update('end').wait(10_000).problems()).toBe('');
    expect(suspect().wait(12_000).problems()).toMatch(/^M5: .* outlived/);
    expect(suspect().wait(5_000).update('end').problems()).toMatch(/^M5: .* too early/);
  });

  it('the M5 checker reports a suspect timeout that a new leader restarts', () => {
    expect(suspect().wait(8_000).elect().wait(2_000).update('end').problems()).toBe('');
    expect(suspect().wait(8_000).elect().wait(10_000).update('end').problems()).toMatch(/^M5: /);
  });

  it('the M5 checker reports an empty placeholder session that is never ended', () => {
    const reclaimed = () => new Cluster().expire(['a'], 'listed').register('a').wait(1_000);
    expect(reclaimed().endEmptyPlaceholders().wait(5_000).problems()).toBe('');
    expect(reclaimed().wait(5_000).problems()).toMatch(/^M5: placeholder session/);
  });
});
