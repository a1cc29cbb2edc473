/**
 * Tests the reaper, with which the leader expires empty containers, idle TTL nodes and timed
 * overrides.
 */
import { describe, expect, it } from 'vitest';
import type { CommandBody, SetOverride } from '../../../src/model/command.js';
import { REAPS_PER_TICK_MAX } from '../../../src/model/limits.js';
import { Reaper } from '../../../src/server/leader/expiry-timers.js';
import { create, Driver, register, remove, set } from '../../support/state/driver.js';
import { rev } from './support.js';

const TICK_MS = 100;
const IDLE_MS = 3_000;

class Setting {
  readonly driver = new Driver();
  proposed: CommandBody[] = [];
  stampMs = 0;
  reaper = this.#create();

  /** If true, proposals are held back. Otherwise each proposal is applied immediately. */
  isHeld = false;

  tick(elapsedMs = TICK_MS): void {
    this.reaper.tick(elapsedMs);
    if (!this.isHeld) this.applyProposed();
  }

  pass(ms: number): void {
    for (let left = ms; left > 0; left -= TICK_MS) this.tick();
  }

  lead(): void {
    this.reaper = this.#create();
  }

  applyProposed(): void {
    for (const body of this.proposed.splice(0)) {
      this.driver.apply(body);
      if (body.kind === 'reap') this.reaper.reapApplied(body.path);
      if (body.kind === 'expireOverride') this.reaper.overrideApplied(body);
    }
  }

  do(...bodies: readonly CommandBody[]): void {
    for (const body of bodies) this.driver.apply(body);
  }

  has(path: string): boolean {
    return this.driver.tree.get(path) !== undefined;
  }

  #create(): Reaper {
    const ports = {
      state: this.driver,
      stampMs: () => this.stampMs,
      propose: (body: CommandBody) => void this.proposed.push(body),
    };
    return new Reaper(ports, { tickMs: TICK_MS, containerIdleMs: IDLE_MS });
  }
}

const container = (path: string) => create(path, { nodeKind: 'container' });
const ttl = (path: string, ttlMs: number) => create(path, { nodeKind: 'ttl', ttlMs });
/** Time between two full scans by the reaper. */
const LOOK_MS = 1_100;

describe('reaping of containers', () => {
  it('a container is deleted only after it has been empty for the idle period', () => {
    const setting = new Setting();
    setting.do(container('/c'), create('/c/x'));
    setting.pass(2 * IDLE_MS);
    setting.do(remove('/c/x'));
    setting.pass(IDLE_MS - TICK_MS);
    expect(setting.has('/c')).toBe(true);
    setting.pass(2 * LOOK_MS);
    expect(setting.has('/c')).toBe(false);
  });

  it('a container that never had a child is not deleted', () => {
    const setting = new Setting();
    setting.do(container('/c'));
    setting.pass(3 * IDLE_MS);
    expect(setting.has('/c')).toBe(true);
  });

  it("a container's idle period restarts when it gets a child again", () => {
    const setting = new Setting();
    setting.do(container('/c'), create('/c/x'), remove('/c/x'));
    for (let i = 0; i < 5; i++) {
      setting.pass(IDLE_MS - LOOK_MS);
      setting.do(create('/c/x'), remove('/c/x'));
    }
    expect(setting.has('/c')).toBe(true);
  });

  it("a service's container is deleted after its last instance, unless the service has settings", () => {
    const setting = new Setting();
    const data = new TextEncoder().encode('{"policy":"p2c"}');
    const settings = { kind: 'setSettings', version: -1, actor: '', reason: '' } as const;
    for (const service of ['bare', 'set'])
      setting.do(register(service, 'a', { isStatic: true }), remove(`/services/${service}/a`));
    setting.do({ ...settings, service: 'set', data });
    setting.pass(IDLE_MS + 2 * LOOK_MS);
    expect([setting.has('/services/bare'), setting.has('/services/set')]).toEqual([false, true]);
    setting.do({ ...settings, service: 'set', data: new Uint8Array(0) });
    setting.pass(IDLE_MS + 2 * LOOK_MS);
    expect(setting.has('/services/set')).toBe(false);
    expect(setting.has('/services')).toBe(true);
  });
});

describe('reaping of TTL nodes', () => {
  it('a TTL node is deleted once it has been unmodified and childless for its TTL', () => {
    const setting = new Setting();
    setting.do(ttl('/t', 2_000));
    setting.pass(1_500);
    setting.do(set('/t', 'x'));
    setting.pass(1_800);
    expect(setting.has('/t')).toBe(true);
    setting.do(create('/t/child'));
    setting.pass(5_000);
    setting.do(remove('/t/child'));
    setting.pass(1_900);
    expect(setting.has('/t')).toBe(true);
    setting.pass(2 * LOOK_MS);
    expect(setting.has('/t')).toBe(false);
  });

  it("a TTL node does not age while the leader is stalled, whatever the leader's clock reports", () => {
    const setting = new Setting();
    setting.do(ttl('/t', 2_000));
    setting.tick();
    for (let i = 0; i < 9; i++) setting.tick(3_600_000);
    expect(setting.has('/t')).toBe(true);
    setting.tick(-5_000);
    expect(setting.has('/t')).toBe(true);
  });

  it("a TTL node's expiry timer restarts under a new leader", () => {
    const setting = new Setting();
    setting.do(ttl('/t', 2_000));
    for (let i = 0; i < 5; i++) {
      setting.pass(1_900);
      setting.lead();
    }
    expect(setting.has('/t')).toBe(true);
  });

  it("a TTL node's deletion is proposed once while pending, and again if a write prevented it", () => {
    const setting = new Setting();
    setting.do(ttl('/t', 1_000));
    setting.isHeld = true;
    setting.pass(10_000);
    expect(setting.proposed).toHaveLength(1);
    setting.do(set('/t', 'saved'));
    setting.applyProposed();
    expect(setting.has('/t')).toBe(true);
    setting.pass(1_000 + 2 * LOOK_MS);
    expect(setting.proposed).toHaveLength(1);
  });
});

describe('reaping of many nodes', () => {
  it('the reaper deletes a bounded number of nodes per tick, and eventually all that are due', () => {
    const setting = new Setting();
    setting.driver.checksInvariants = false;
    const count = 3 * REAPS_PER_TICK_MAX + 1;
    for (let i = 0; i < count; i++) setting.do(ttl(`/t${i}`, 500));
    const perTick: number[] = [];
    setting.isHeld = true;
    for (let i = 0; i < 40; i++) {
      setting.tick();
      perTick.push(setting.proposed.length);
      setting.applyProposed();
    }
    expect(Math.max(...perTick)).toBe(REAPS_PER_TICK_MAX);
    expect(perTick.reduce((a, b) => a + b)).toBe(count);
    expect(setting.driver.tree.nodeCount).toBe(1);
  });

  it('the reaper scans a bounded number of nodes per tick, and eventually all of them', () => {
    let looks = 0;
    const reapables = function* () {
      const idle = { kind: 'ttl', modifyRevision: rev(1), childrenRevision: rev(1) } as const;
      for (let i = 0; i < 100_000; i++, looks++)
        yield { ...idle, path: `/${i}`, createRevision: rev(1), createCount: 0, ttlMs: 600_000 };
    };
    const state = { tree: { reapables, expiringOverrides: () => [] } };
    const propose = () => expect.unreachable();
    const ports = { state, stampMs: () => 0, propose };
    const reaper = new Reaper(ports, { tickMs: TICK_MS, containerIdleMs: IDLE_MS });
    let most = 0;
    for (let i = 0; i < 40; i++) {
      const before = looks;
      reaper.tick(TICK_MS);
      most = Math.max(most, looks - before);
    }
    expect(most).toBeLessThanOrEqual(5_000);
    expect(looks).toBeGreaterThanOrEqual(100_000);
  });
});

describe('expiry of overrides', () => {
  const drain = (id: string, until: number): SetOverride => ({
    kind: 'setOverride',
    service: 'web',
    id,
    action: 'drain',
    actor: 'ann',
    reason: 'test',
    until,
  });
  const standing = ({ driver }: Setting) =>
    driver.tree.overridesPage({ service: 'web', after: '', limit: 10 }).overrides.map((o) => o.id);

  it("an override expires when the log's timestamp reaches its expiry time, and other overrides remain", () => {
    const setting = new Setting();
    setting.do(drain('a', 5_000), drain('b', 0), drain('c', 9_000));
    setting.stampMs = 4_999;
    setting.pass(2 * LOOK_MS);
    expect(standing(setting)).toEqual(['a', 'b', 'c']);
    setting.stampMs = 5_000;
    setting.pass(LOOK_MS);
    expect(standing(setting)).toEqual(['b', 'c']);
  });

  it("an override's expiry is proposed once, and does not remove an override that was set again meanwhile", () => {
    const setting = new Setting();
    setting.do(drain('a', 5_000));
    setting.stampMs = 5_000;
    setting.isHeld = true;
    setting.pass(5 * LOOK_MS);
    expect(setting.proposed).toHaveLength(1);
    setting.do(drain('a', 60_000));
    setting.applyProposed();
    expect(standing(setting)).toEqual(['a']);
  });
});
