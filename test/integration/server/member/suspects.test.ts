/**
 * Tests when timed-out instances are still served to clients as suspects, meaning that they may
 * still be alive (guarantees M1 to M5). Uses one real member in virtual time.
 */

import { describe, expect, it } from 'vitest';
import { applySpecDefaults } from '../../../../src/common/catalog/registration-spec.js';
import { promote, undo } from '../../../../src/common/catalog/rollout.js';
import {
  decodeInstance,
  encodeInstance,
  servicePath,
} from '../../../../src/common/codec/instance.js';
import { decodeServiceNode } from '../../../../src/common/codec/service-node.js';
import { encodeSettings } from '../../../../src/common/codec/service-settings.js';
import { ANY_VERSION, type CommandBody } from '../../../../src/common/model/command.js';
import type { SessionId } from '../../../../src/common/model/id-types.js';
import type { InstanceSpec } from '../../../../src/common/model/instance.js';
import { EXPIRY_POSTPONEMENT_MS_MAX } from '../../../../src/common/model/limits.js';
import { toNamespaceRoot } from '../../../../src/common/model/namespace.js';
import type { TreeNode } from '../../../../src/common/model/node.js';
import { lastPathSegment } from '../../../../src/common/model/path.js';
import type { Release } from '../../../../src/common/model/release.js';
import { NO_SETTINGS, type ServiceSettings } from '../../../../src/common/model/settings.js';
import { setRelease } from '../../../support/builders/release.js';
import { INITIAL_ROLLOUT } from '../../../support/builders/rollouts.js';
import { create, register } from '../../../support/state/driver.js';
import { TCP_PROBE } from '../../../support/state/managed.js';
import { registerManaged, reportCheck } from '../../../support/state/managed-instances.js';
import { SingleMemberCluster, type TestClient } from '../../../unit/server/member/support.js';

const TIMEOUT_MS = 2_000;
const STEP_MS = 50;
const STEPS_PER_HEARTBEAT = 12;
/** Time needed for a session to expire and for the leader to act on the expiry. */
const SETTLE_MS = TIMEOUT_MS + 600;
const NEW_VERSION = { tags: { version: '8' } };

type Server = TestClient & { readonly session: SessionId; seq: number };

interface StartOptions extends Partial<InstanceSpec> {
  readonly namespace?: string;
  readonly graceMs?: number;
}

/**
 * A group of simulated service instances with one session each. Their heartbeats are staggered,
 * like those of real servers.
 */
class Fleet {
  readonly solo = SingleMemberCluster.elected();
  /** Every distinct instance list of the service `web` seen so far, sampled at each time step. */
  readonly lists = new Set<string>();
  readonly #connected = new Set<Server>();
  #step = 0;
  #sessions = 0;

  /**
   * Registers one instance for each character of `ids`. The port defaults to the character's code.
   */
  start(service: string, ids: string, options: StartOptions = {}): Server[] {
    const { namespace, graceMs = 0, ...fields } = options;
    return [...ids].map((id) => {
      const attach = namespace === undefined ? {} : { namespace };
      const client = this.solo.connectSession(++this.#sessions, graceMs, attach);
      const server = Object.assign(client, { seq: 0 });
      const spec = applySpecDefaults({
        service,
        id,
        address: service,
        port: id.charCodeAt(0),
        ...fields,
      });
      const { address, port } = spec;
      this.write(server, register(service, id, { address, port, data: encodeInstance(spec) }));
      this.#connected.add(server);
      return server;
    });
  }

  write(server: Server, body: CommandBody): void {
    server.write(body, ++server.seq);
    this.solo.turn();
  }

  /**
   * Stops the heartbeats of `servers` without closing their connections, then advances time by
   * `forMs`.
   */
  stopHeartbeats(servers: readonly Server[], forMs = SETTLE_MS): void {
    for (const server of servers) this.#connected.delete(server);
    this.advance(forMs);
  }

  /** Simulates `kill -9` on `servers`: their connections close and their heartbeats stop. */
  kill(servers: readonly Server[]): void {
    for (const server of servers) server.attachment.close('peerClosed');
    this.stopHeartbeats(servers);
  }

  advance(ms: number): void {
    for (let remainingMs = ms; remainingMs > 0; remainingMs -= STEP_MS) {
      const number = ++this.#step;
      for (const server of this.#connected)
        if ((server.session / 2 + number) % STEPS_PER_HEARTBEAT < 1)
          server.submit({ type: 'touch', number });
      this.solo.advance(STEP_MS, STEP_MS);
      this.lists.add(this.list());
    }
  }

  writeAsOperator(body: CommandBody): void {
    this.solo.connect().write(body);
    this.solo.turn();
  }

  setRelease(release: Release): void {
    this.writeAsOperator(setRelease(this.solo.core.tree, release));
  }

  configure(settings: Partial<ServiceSettings>): void {
    const data = encodeSettings({ ...NO_SETTINGS, ...settings });
    const author = { actor: 'ann', reason: '' };
    this.writeAsOperator({
      kind: 'setSettings',
      service: 'web',
      data,
      version: ANY_VERSION,
      ...author,
    });
  }

  split(weight: number): void {
    const split = { tag: 'version', value: '8', oldValues: [''], weight, seed: 's' };
    this.setRelease({ split });
  }

  /**
   * Returns the concatenated IDs of the instances in state UP, with a question mark after each
   * suspect (timed-out but still listed).
   */
  list(service = 'web'): string {
    return this.nodes(servicePath(service))
      .map((node) => ({ id: lastPathSegment(node.path), instance: decodeInstance(node)! }))
      .filter(({ instance }) => instance.state === 'UP')
      .map(({ id, instance }) => (instance.suspect ? `${id}?` : id))
      .join('');
  }

  /** Returns the distinct sizes of the instance lists sampled since the last call. */
  takeSizes(): number[] {
    const sizes = new Set([...this.lists].map((list) => list.replaceAll('?', '').length));
    this.lists.clear();
    return [...sizes];
  }

  nodes(path: string): readonly TreeNode[] {
    const listOptions = { limit: 1_000, bytesMax: 1_000_000, withData: true };
    return this.solo.core.tree.children(path, listOptions)?.nodes ?? [];
  }
}

describe('instances that time out', () => {
  it.each([
    { ids: 'abcdef', silent: 3, list: 'def' },
    { ids: 'abcdefghij', silent: 9, list: 'j' },
    { ids: 'a', silent: 1, list: 'a?' },
    { ids: 'ab', silent: 1, list: 'b' },
    { ids: 'ab', silent: 2, list: 'a?b?' },
    { ids: 'abc', silent: 3, list: 'a?b?c?' },
  ])(
    'the instance list is $list after $silent of the instances $ids time out',
    ({ ids, silent, list }) => {
      const fleet = new Fleet();
      fleet.stopHeartbeats(fleet.start('web', ids).slice(0, silent));
      expect(fleet.list()).toBe(list);
    },
  );

  it('timed-out instances are never listed as suspects while another instance sends heartbeats', () => {
    const fleet = new Fleet();
    fleet.stopHeartbeats(fleet.start('web', 'abcdefghij').slice(1));
    expect([...fleet.lists].filter((list) => list.includes('?'))).toEqual([]);
  });

  it('timed-out instances are served as suspects once the last healthy instance is gone', () => {
    const fleet = new Fleet();
    const servers = fleet.start('web', 'abcd');
    fleet.stopHeartbeats(servers.slice(0, 3));
    fleet.kill(servers.slice(3));
    expect(fleet.list()).toBe('a?b?c?');
  });

  it('the time between the timeouts does not matter if no instance is healthy', () => {
    const fleet = new Fleet();
    const servers = fleet.start('web', 'abc');
    fleet.stopHeartbeats(servers.slice(0, 1), 65_000);
    fleet.stopHeartbeats(servers.slice(1));
    expect(fleet.list()).toBe('a?b?c?');
  });

  it.each(['a', 'ab'])('the list of the small service %s never shrinks in a partition', (ids) => {
    const fleet = new Fleet();
    const servers = fleet.start('web', ids);
    fleet.advance(1_000);
    fleet.stopHeartbeats(servers, 10_000);
    expect(fleet.takeSizes()).toEqual([ids.length]);
  });

  it('a healthy instance rules out only the suspects of its own service and namespace', () => {
    const fleet = new Fleet();
    fleet.writeAsOperator({ kind: 'createNamespace', name: 'staging', actor: 'ann', reason: '' });
    const staging = fleet.start('web', 'c', { namespace: 'staging' });
    fleet.stopHeartbeats([fleet.start('web', 'ab')[0]!, ...fleet.start('api', 'a'), ...staging]);
    const lists = ['web', 'api', `${toNamespaceRoot('staging')}/web`].map((name) =>
      fleet.list(name),
    );
    expect(lists).toEqual(['b', 'a?', 'c?']);
  });

  it.each([
    { ids: 'a', gapMs: 0, list: 'x' },
    { ids: 'ab', gapMs: 0, list: 'x' },
    { ids: 'abc', gapMs: 65_000, list: 'x' },
    { ids: 'abc', gapMs: 0, list: 'a?b?c?x' },
  ])(
    'beside the healthy idle version x, the list is $list after $ids time out $gapMs ms apart',
    ({ ids, gapMs, list }) => {
      const fleet = new Fleet();
      const [first, ...others] = fleet.start('web', ids);
      fleet.start('web', 'x', NEW_VERSION);
      fleet.split(0);
      fleet.stopHeartbeats([first!], gapMs);
      fleet.stopHeartbeats(others);
      expect(fleet.list()).toBe(list);
      expect([...fleet.lists].some((it) => it.includes('?'))).toBe(list.includes('?'));
    },
  );

  it('timed-out instances are not kept listed while the service has a static instance', () => {
    const fleet = new Fleet();
    fleet.writeAsOperator(register('web', 'a', { isStatic: true }));
    fleet.stopHeartbeats(fleet.start('web', 'xyz'));
    expect(fleet.list()).toBe('a');
  });

  it('a timed-out instance that is kept listed still loses its locks when its session expires', () => {
    const fleet = new Fleet();
    fleet.writeAsOperator(create('/lock'));
    const servers = fleet.start('web', 'abc');
    fleet.write(servers[0]!, create('/lock/a', { nodeKind: 'ephemeral' }));
    fleet.stopHeartbeats(servers);
    expect([fleet.nodes('/lock'), fleet.list()]).toEqual([[], 'a?b?c?']);
  });

  it('timed-out instances are deregistered immediately when suspectTimeoutMs is 0', () => {
    const fleet = new Fleet();
    fleet.configure({ minimumHealthy: 100, fields: { suspectTimeoutMs: '0' } });
    fleet.stopHeartbeats(fleet.start('web', 'abc'));
    expect([...fleet.lists].join()).not.toContain('?');
    expect(fleet.list()).toBe('');
  });
});

describe('instances that leave without a timeout', () => {
  it.each([0, 500, TIMEOUT_MS])(
    'instances whose connections close are removed, not kept as possibly alive, with a grace period of %i ms',
    (graceMs) => {
      const fleet = new Fleet();
      fleet.kill(fleet.start('web', 'abcd', { graceMs }));
      expect(fleet.list()).toBe('');
      expect(fleet.solo.core.tree.members.hasSuspects).toBe(false);
    },
  );

  it.each([0, 500])(
    'instances stay listed as possibly alive after a mass disconnect, with a grace period of %i ms',
    (graceMs) => {
      const fleet = new Fleet();
      fleet.kill(fleet.start('web', 'abcdefghijklmnopqrstuvwx', { graceMs }));
      expect(fleet.list().replaceAll(/\w/g, '')).toHaveLength(24);
    },
  );

  it('instances are removed, not kept as possibly alive, when their sessions are closed or revoked', () => {
    const fleet = new Fleet();
    const servers = fleet.start('web', 'abcdef');
    for (const server of servers.slice(0, 3)) fleet.write(server, { kind: 'closeSession' });
    for (const { session } of servers.slice(3))
      fleet.writeAsOperator({ kind: 'revokeSession', session, actor: 'ann', reason: '' });
    fleet.stopHeartbeats(servers);
    expect(fleet.list()).toBe('');
  });
});

describe('a partition', () => {
  const IDS = 'abcdefghijkl';

  it('the instance list never shrinks while partitioned instances time out one by one', () => {
    const fleet = new Fleet();
    const servers = fleet.start('web', IDS);
    fleet.advance(1_000);
    fleet.stopHeartbeats(servers, 10_000);
    expect(fleet.lists.size).toBeGreaterThan(3);
    expect(fleet.takeSizes()).toEqual([IDS.length]);
  });

  it('the instance list never shrinks while instances reconnect one by one after a partition', () => {
    const fleet = new Fleet();
    fleet.stopHeartbeats(fleet.start('web', IDS), 10_000);
    fleet.takeSizes();
    for (const id of IDS) {
      fleet.start('web', id);
      fleet.advance(150);
    }
    expect(fleet.takeSizes()).toEqual([IDS.length]);
    fleet.advance(2_000);
    expect(fleet.list()).toBe(IDS);
    expect([...fleet.solo.core.tree.placeholderSessions()]).toEqual([]);
  });

  it('after a partition heals, instances that do not reconnect are served for one more timeout', () => {
    const fleet = new Fleet();
    fleet.stopHeartbeats(fleet.start('web', 'abcde'), 10_000);
    fleet.start('web', 'a');
    fleet.advance(TIMEOUT_MS - 200);
    fleet.start('web', 'b');
    expect(fleet.list()).toBe('abc?d?e?');
    fleet.advance(500);
    expect(fleet.list()).toBe('ab');
  });

  it('timed-out instances stop being served as soon as a new instance registers', () => {
    const fleet = new Fleet();
    fleet.stopHeartbeats(fleet.start('web', 'abc'));
    fleet.start('web', 'x');
    fleet.advance(200);
    expect(fleet.list()).toBe('x');
  });
});

describe('a partition while a member is overloaded (M4, S19)', () => {
  it.each([0, 1_000, 1_500])(
    'the instance list never shrinks while instances time out, if overload begins after %i ms',
    (afterMs) => {
      const fleet = new Fleet();
      const servers = fleet.start('web', 'abcdef');
      fleet.advance(1_000);
      fleet.stopHeartbeats(servers, afterMs);
      fleet.solo.isSaturated = true;
      fleet.advance(EXPIRY_POSTPONEMENT_MS_MAX + 2 * SETTLE_MS);
      expect([fleet.list(), fleet.takeSizes()]).toEqual(['a?b?c?d?e?f?', [6]]);
    },
  );

  it('suspects stay listed after the first has returned, but only up to the limit', () => {
    const fleet = new Fleet();
    fleet.stopHeartbeats(fleet.start('web', 'abcd'), 10_000);
    fleet.start('web', 'a');
    fleet.solo.isSaturated = true;
    fleet.advance(EXPIRY_POSTPONEMENT_MS_MAX);
    expect(fleet.list()).toBe('ab?c?d?');
    fleet.advance(SETTLE_MS);
    expect(fleet.list()).toBe('a');
  });

  it('the instance list never shrinks while TTL checks time out', () => {
    const fleet = new Fleet();
    for (const id of 'abc') {
      fleet.writeAsOperator(registerManaged(id, { ttlMs: 8_000 }));
      fleet.advance(1_500);
    }
    fleet.takeSizes();
    fleet.advance(3_700);
    fleet.solo.isSaturated = true;
    fleet.advance(EXPIRY_POSTPONEMENT_MS_MAX + 8_000);
    expect([fleet.list(), fleet.takeSizes()]).toEqual(['a?b?c?', [3]]);
  });
});

describe('the protection threshold', () => {
  it.each([
    { ids: 'abcdefghij', silent: 5, list: 'fghij' },
    { ids: 'abcdefghij', silent: 6, list: 'a?b?c?d?e?f?ghij' },
    { ids: 'a', silent: 1, list: 'a?' },
  ])(
    'with minimumHealthy 50, the instance list is $list after $silent of $ids time out',
    ({ ids, silent, list }) => {
      const fleet = new Fleet();
      fleet.configure({ minimumHealthy: 50 });
      const servers = fleet.start('web', ids);
      fleet.advance(1_000);
      fleet.stopHeartbeats(servers.slice(0, silent), 10_000);
      expect(fleet.list()).toBe(list);
      if (list.includes('?')) expect(fleet.takeSizes()).toEqual([ids.length]);
    },
  );

  it('a partitioned service does not shrink when an older suspect ends between its timeouts (M4)', () => {
    for (let suspectTimeoutMs = 2_000; suspectTimeoutMs <= 4_000; suspectTimeoutMs += 100) {
      const fleet = new Fleet();
      fleet.configure({ minimumHealthy: 60, fields: { suspectTimeoutMs: `${suspectTimeoutMs}` } });
      const [a, b, c, z] = fleet.start('web', 'abcz');
      fleet.stopHeartbeats([z!]);
      fleet.lists.clear();
      fleet.stopHeartbeats([a!], 300);
      fleet.stopHeartbeats([b!, c!]);
      const lists = [...fleet.lists].map((list) => list.replace(/[z?]/g, ''));
      expect(new Set(lists), `${suspectTimeoutMs} ms`).toEqual(new Set(['abc']));
    }
  });

  it('a newly set minimumHealthy threshold also applies to instances that timed out earlier', () => {
    const fleet = new Fleet();
    fleet.stopHeartbeats(fleet.start('web', 'abc').slice(0, 2));
    fleet.configure({ minimumHealthy: 50 });
    fleet.advance(200);
    expect(fleet.list()).toBe('a?b?c');
  });

  it('a timed-out instance is not served if it was DOWN or drained, and is served again once its drain is removed', () => {
    const fleet = new Fleet();
    fleet.configure({ minimumHealthy: 100 });
    const servers = [...fleet.start('web', 'ab'), ...fleet.start('web', 'c', { state: 'DOWN' })];
    const override = { service: 'web', id: 'a', actor: 'ann', reason: '', until: 0 };
    fleet.writeAsOperator({ kind: 'setOverride', force: true, action: 'drain', ...override });
    fleet.stopHeartbeats(servers);
    expect(fleet.list()).toBe('b?');
    fleet.writeAsOperator({ kind: 'setOverride', action: 'lift', ...override });
    fleet.advance(1_200);
    expect(fleet.list()).toBe('a?b?');
  });
});

describe('suspects under a traffic split', () => {
  it.each([
    { weight: 100, silent: 'xyz', list: 'abc' },
    { weight: 5, silent: 'xyz', list: 'abc' },
    { weight: 5, silent: 'abc', list: 'xyz' },
    { weight: 0, silent: 'abc', list: 'a?b?c?xyz' },
    { weight: 0, silent: 'abcxyz', list: 'a?b?c?' },
    { weight: 5, silent: 'abcxyz', list: 'a?b?c?x?y?z?' },
    { weight: 100, silent: 'abcxyz', list: 'x?y?z?' },
  ])(
    'with split weight $weight, timeouts of instances $silent leave the instance list $list',
    ({ weight, silent, list }) => {
      const fleet = new Fleet();
      fleet.split(weight);
      const servers = [...fleet.start('web', 'abc'), ...fleet.start('web', 'xyz', NEW_VERSION)];
      fleet.advance(1_000);
      fleet.stopHeartbeats(servers.filter((_, i) => silent.includes('abcxyz'[i]!)));
      expect(fleet.list()).toBe(list);
    },
  );

  it('with all traffic on the new version, its timed-out instances stay listed when an old-version instance reconnects first', () => {
    const fleet = new Fleet();
    fleet.split(100);
    const servers = [...fleet.start('web', 'abc'), ...fleet.start('web', 'xyz', NEW_VERSION)];
    fleet.stopHeartbeats(servers, 10_000);
    fleet.start('web', 'a');
    fleet.advance(1_000);
    expect(fleet.list()).toBe('ax?y?z?');
  });
});

describe('a registration at the address and port of a suspect', () => {
  it.each([
    ['after the timeout', SETTLE_MS, {}],
    ['before the timeout', 300, {}],
    ['in another namespace, after the timeout', SETTLE_MS, { namespace: 'staging' }],
    ['in another namespace, before the timeout', 300, { namespace: 'staging' }],
  ])(
    'a timed-out instance is removed when another service registers at its address and port %s',
    (_, afterMs, options) => {
      const fleet = new Fleet();
      fleet.writeAsOperator({ kind: 'createNamespace', name: 'staging', actor: 'ann', reason: '' });
      fleet.stopHeartbeats(fleet.start('web', 'abc'), afterMs);
      fleet.start('billing', 'abc', { address: 'web', ...options });
      fleet.advance(SETTLE_MS);
      expect(fleet.list()).toBe('');
    },
  );

  it('a timed-out instance is removed if its address and port were taken while overload postponed its expiry', () => {
    const fleet = new Fleet();
    fleet.solo.isSaturated = true;
    fleet.stopHeartbeats(fleet.start('web', 'abc'), 300);
    fleet.start('billing', 'abc', { address: 'web' });
    fleet.advance(10_000);
    fleet.solo.isSaturated = false;
    fleet.advance(2 * SETTLE_MS);
    expect(fleet.list()).toBe('');
  });

  it('timed-out instances stay listed when another service at the same address and port times out with them', () => {
    const fleet = new Fleet();
    const servers = [
      ...fleet.start('web', 'abc'),
      ...fleet.start('api', 'abc', { address: 'web' }),
    ];
    fleet.advance(1_000);
    fleet.stopHeartbeats(servers);
    expect([fleet.list(), fleet.list('api')]).toEqual(['a?b?c?', 'a?b?c?']);
  });
});

describe('probes that get no response', () => {
  function startProbed(ids: string): Fleet {
    const fleet = new Fleet();
    for (const id of ids)
      fleet.writeAsOperator(registerManaged(id, { ttlMs: 60_000, probe: TCP_PROBE }));
    fleet.advance(200);
    return fleet;
  }
  const timeOut = (fleet: Fleet, id: string) =>
    fleet.writeAsOperator(reportCheck(id, { status: 'critical', timedOut: true }));
  const pass = (fleet: Fleet, id: string) =>
    fleet.writeAsOperator(reportCheck(id, { status: 'passing' }));

  it('an instance whose probe timed out goes DOWN once another instance responds', () => {
    const fleet = startProbed('abc');
    timeOut(fleet, 'a');
    fleet.advance(1_000);
    expect(fleet.list()).toBe('a?bc');
    pass(fleet, 'b');
    fleet.advance(400);
    expect(fleet.list()).toBe('bc');
    expect(fleet.nodes(servicePath('web')).map(decodeInstance)[0]!.state).toBe('DOWN');
  });

  it('probe timeouts never shrink the instance list when all instances are partitioned', () => {
    const fleet = startProbed('abc');
    for (const id of 'abc') {
      timeOut(fleet, id);
      fleet.advance(400);
    }
    expect([fleet.list(), fleet.takeSizes()]).toEqual(['a?b?c?', [3]]);
  });
});

describe('a suspect', () => {
  it('an operator can remove all timed-out instances of a service, listed or not, which adds an audit entry', () => {
    const fleet = new Fleet();
    const servers = fleet.start('web', 'abcd');
    fleet.stopHeartbeats(servers.slice(0, 3));
    const author = { actor: 'ann', reason: 'rack 7 is off' };
    fleet.writeAsOperator({ kind: 'dropSuspects', service: 'web', ...author });
    fleet.kill(servers.slice(3));
    expect(fleet.list()).toBe('');
    const { entries } = fleet.solo.core.tree.audit({ before: 0 as never, limit: 9 });
    expect(entries).toMatchObject([author]);
  });

  it.each([
    [{}, 300_000],
    [{ suspectTimeoutMs: '20000' }, 20_000],
  ])(
    'with the settings %j, a timed-out instance that is still listed is removed after %i ms with the reason "expired"',
    (fields, ms) => {
      const fleet = new Fleet();
      fleet.configure({ fields });
      fleet.stopHeartbeats(fleet.start('web', 'abc'), ms);
      expect(fleet.list()).toBe('a?b?c?');
      fleet.advance(TIMEOUT_MS + 1_500);
      const { tree } = fleet.solo.core;
      expect([fleet.list(), tree.members.hasSuspects, tree.sessionCount]).toEqual(['', false, 0]);
      expect(tree.departures('web', 'a').at(-1)!.reason).toBe('expired');
    },
  );
});

it.each([
  ['still run', 'rolled_back', 0],
  ['have partly been powered off', 'rolled_back', 2],
  ['have just been powered off', 'done', 3],
])('an undo after a promotion, whose old servers %s, ends as %s', (_, state, poweredOff) => {
  const fleet = new Fleet();
  const old = fleet.start('web', 'abc', { tags: { version: '7' } });
  fleet.start('web', 'xyz', NEW_VERSION);
  const last = { ...INITIAL_ROLLOUT, split: { ...INITIAL_ROLLOUT.split, weight: 100 } };
  const promoted = promote({}, last, 0);
  fleet.stopHeartbeats(old.slice(0, poweredOff), 200);
  fleet.setRelease(undo(promoted, promoted.rollout!, { reason: 'slow', now: 0, isForced: false }));
  fleet.advance(2 * SETTLE_MS);
  const rollout = decodeServiceNode(fleet.nodes('/services')[0]!.data).release.rollout!;
  expect([rollout.state, rollout.pendingUndo]).toEqual([state, undefined]);
});
