/** Tests how three members turn signals into shared penalties, in virtual time. */
import { describe, expect, test } from 'vitest';
import { encodeInstance } from '../../../../src/common/codec/instance.js';
import { SHARED_PENALTY_VERSION } from '../../../../src/common/model/cluster-version.js';
import { PERMISSIONS_ALL } from '../../../../src/common/model/node.js';
import type { Core } from '../../../../src/server/member/member-core.js';
import { spec } from '../../../support/builders/instance.js';
import { register, setAcl } from '../../../support/state/driver.js';
import { ROOT_USER, roleBinding, setRule } from '../../../support/state/rbac-driver.js';
import type { TestClient } from './support.js';
import { ThreeMemberCluster } from './three-member-cluster.js';

/** The servers of `web` are on one follower, and the caller is on the other. */
function setUp({
  count = 5,
  version = SHARED_PENALTY_VERSION,
  answersPings = true,
  zones = [''],
} = {}) {
  const trio = new ThreeMemberCluster();
  const [owner, other] = trio.followers as [Core, Core];
  trio.leader.parts.leaderDuties.propose({ kind: 'raiseVersion', version });
  const servers = Array.from({ length: count }, (_, i) => {
    const client = trio.connect(owner, [ROOT_USER]);
    if (answersPings) client.submit({ type: 'optIn', delivery: 'ping' });
    client.open(i + 1);
    trio.turn();
    const [id, port] = [`s${i}`, 8_000 + i];
    const data = encodeInstance(spec({ service: 'web', id, port, zone: zones[i % zones.length]! }));
    client.write(register('web', id, { port, data }), 1);
    trio.turn();
    return client;
  });
  const subscribe = (identities = [ROOT_USER], optsIn = true) => {
    const client = trio.connect(other, identities);
    if (optsIn) client.submit({ type: 'optIn', delivery: 'penalties' });
    client.watch('/services/web', 'now', 1, 'subtree');
    trio.turn();
    return client;
  };
  const signal = (client: TestClient, kind: string, id: string, service = 'web') => {
    client.submit({ type: 'signals', signals: [{ service, id, kind }] });
    trio.turn();
  };
  let touches = 0;
  /** Advances the time while the servers keep their sessions alive. */
  const advance = (ms: number, each = () => {}) => {
    for (let leftMs = ms; leftMs > 0; leftMs -= 450) {
      for (const server of servers) server.submit({ type: 'touch', number: ++touches });
      each();
      trio.advance(Math.min(leftMs, 450));
    }
  };
  advance(150);
  return { trio, owner, other, servers, caller: subscribe(), subscribe, signal, advance };
}

const listPenalties = ({ deliveries }: TestClient) =>
  deliveries.flatMap((delivery) => (delivery.type === 'penalties' ? [delivery.ids.join()] : []));
const countPings = ({ deliveries }: TestClient) =>
  deliveries.filter(({ type }) => type === 'ping').length;

test('a server raises and ends its penalty at once, without a write or an event', () => {
  const { trio, servers, caller, subscribe, signal } = setUp();
  const olderClient = subscribe([ROOT_USER], false);
  const { revision } = trio.leader.tree;
  signal(servers[0]!, 'failing', 's0');
  expect(listPenalties(caller)).toEqual(['s0']);
  trio.advance(120);
  signal(servers[0]!, 'recovered', 's0');
  expect(listPenalties(caller)).toEqual(['s0', '']);
  expect(trio.leader.tree.revision).toBe(revision);
  expect(olderClient.takeDeliveries().filter((it) => it !== 'bookmark')).toEqual(['1 done']);
});

test('callers do not avoid a half-open server, but it still counts as failing', () => {
  const { trio, other, servers, caller, signal } = setUp();
  const counts = ['failing', 'half-open', 'failing', 'recovered'].map((kind) => {
    signal(servers[0]!, kind, 's0');
    trio.advance(120);
    return other.parts.clients.penalties.countFailing('web');
  });
  expect(listPenalties(caller)).toEqual(['s0', '', 's0', '']);
  expect(counts).toEqual([1, 1, 1, 0]);
});

test('a later caller gets the penalty, and one that stops watching an empty list', () => {
  const { servers, caller, subscribe, signal, advance } = setUp();
  signal(servers[0]!, 'failing', 's0');
  const later = subscribe();
  caller.submit({ type: 'unwatch', watch: 1 });
  advance(1_200);
  expect([listPenalties(later), listPenalties(caller)]).toEqual([['s0'], ['s0', '']]);
});

test('a server that does not respond to a ping has a penalty until it does', () => {
  const { servers, caller, signal, advance } = setUp();
  signal(caller, 'overdue', 's0');
  advance(150);
  expect([countPings(servers[0]!), listPenalties(caller)]).toEqual([1, []]);
  advance(7_000);
  expect(listPenalties(caller)).toEqual(['s0']);
  signal(servers[0]!, 'responsive', 's0');
  expect(listPenalties(caller)).toEqual(['s0', '']);
});

test('an unresponsive server keeps its penalty without a connection, until it has a new one', () => {
  const { trio, owner, other, servers, caller, signal, advance } = setUp();
  for (const id of ['s0', 's1']) signal(caller, 'overdue', id);
  advance(600);
  for (const server of servers.slice(0, 2)) server.attachment.close('local');
  advance(450);
  expect(listPenalties(caller).at(-1)).toBe('s0,s1');
  for (const [i, core] of [owner, other].entries()) {
    const client = trio.connect(core, [ROOT_USER]);
    client.submit({ type: 'optIn', delivery: 'ping' });
    client.attachSession(owner.tree.stat(`/services/web/s${i}`)!.owner, i + 1);
  }
  advance(450);
  expect(listPenalties(caller).at(-1)).toBe('');
});

test('lying callers cause one ping a second, and no penalty', () => {
  const { trio, servers, caller, subscribe, signal, advance } = setUp();
  const liars = [caller, subscribe(), subscribe()];
  advance(4_500, () => {
    for (const liar of liars) for (const kind of ['overdue', 'failing']) signal(liar, kind, 's0');
    trio.advance(15);
    signal(servers[0]!, 'responsive', 's0');
  });
  expect(countPings(servers[0]!)).toSatisfy((count) => count > 1 && count <= 5);
  expect(listPenalties(caller)).toEqual([]);
});

test('no other client can end a penalty', () => {
  const { servers, caller, signal, advance } = setUp();
  signal(servers[0]!, 'failing', 's0');
  for (const client of [caller, servers[1]!]) signal(client, 'recovered', 's0');
  advance(1_200);
  expect(listPenalties(caller)).toEqual(['s0']);
});

test('a connection gets five reports at once', () => {
  const { servers, caller, signal } = setUp({ count: 8 });
  for (const i of servers.keys()) signal(caller, 'overdue', `s${i}`);
  expect(servers.map(countPings)).toEqual([1, 1, 1, 1, 1, 0, 0, 0]);
});

test('invalid signals are ignored', () => {
  const { servers, caller, signal } = setUp();
  for (const kind of ['overdue', 'failing'])
    for (const name of ['', '../web', 'absent', 'x'.repeat(10_000)]) {
      signal(servers[0]!, kind, name);
      signal(servers[0]!, kind, 's0', name);
    }
  signal(servers[0]!, 'unknown', 's0');
  expect([countPings(servers[0]!), listPenalties(caller)]).toEqual([0, []]);
});

test('a client that may not read an instance causes no ping, and does not see its penalty', () => {
  const { trio, other, servers, subscribe, signal } = setUp();
  const root = trio.connect(trio.leader, [ROOT_USER]);
  root.write(setRule(ROOT_USER, roleBinding('admin')));
  root.write(setRule('cert:app', roleBinding('caller')));
  root.write(setRule('', { kind: 'mode', mode: 'enforce' }));
  root.write(
    setAcl('/services/web/s1', [{ scheme: 'cert', id: 'root', permissions: PERMISSIONS_ALL }]),
  );
  trio.advance(30);
  const app = subscribe(['cert:app']);
  signal(trio.connect(other, ['cert:other']), 'overdue', 's0');
  for (const id of ['s1', 's2']) signal(app, 'overdue', id);
  expect(servers.map(countPings)).toEqual([0, 0, 1, 0, 0]);
  signal(servers[1]!, 'failing', 's1');
  expect(listPenalties(app)).toEqual(['']);
});

test.each([
  ['a server of an older release', { answersPings: false }],
  ['a cluster of an older version', { version: SHARED_PENALTY_VERSION - 1 }],
])('%s gets no ping', (_, options) => {
  const { servers, caller, signal, advance } = setUp(options);
  signal(caller, 'overdue', 's0');
  advance(450);
  expect([countPings(servers[0]!), listPenalties(caller)]).toEqual([0, []]);
});

describe('a member raises no penalty', () => {
  test('for the time that it was frozen', () => {
    const { trio, servers, caller, signal, advance } = setUp();
    signal(caller, 'overdue', 's0');
    trio.nowMs += 1_000;
    trio.advance(15);
    signal(servers[0]!, 'responsive', 's0');
    advance(450);
    expect([countPings(servers[0]!) > 0, listPenalties(caller)]).toEqual([true, []]);
  });

  test('while it is saturated', () => {
    const { trio, owner, servers, caller, signal, advance } = setUp();
    trio.saturated.add(owner);
    advance(2_250);
    signal(caller, 'overdue', 's0');
    advance(900);
    expect([countPings(servers[0]!) > 0, listPenalties(caller)]).toEqual([true, []]);
  });
});

describe('a penalty ends', () => {
  type Fixture = ReturnType<typeof setUp>;
  test.each<[string, (fixture: Fixture) => unknown, number]>([
    ['if the server does not renew it', () => {}, 5_300],
    [
      'with the connection of its server',
      ({ servers }) => servers[0]!.attachment.close('local'),
      250,
    ],
    [
      'if its member is cut off',
      ({ trio, owner }) => trio.partitioned.add(trio.idOf(owner)),
      6_200,
    ],
    [
      'if another server takes the ID',
      ({ servers }) => servers[1]!.write(register('web', 's0', { takeover: true }), 2),
      250,
    ],
  ])('%s', (_, act, withinMs) => {
    const fixture = setUp();
    fixture.signal(fixture.servers[0]!, 'failing', 's0');
    act(fixture);
    fixture.advance(withinMs);
    expect(listPenalties(fixture.caller)).toEqual(['s0', '']);
  });
});

test('the penalties of a shared outage are void, also for the last server to recover', () => {
  const { servers, caller, signal, advance } = setUp();
  for (const [i, server] of servers.entries()) signal(server, 'failing', `s${i}`);
  advance(150);
  for (const i of [1, 2, 3, 4]) signal(servers[i]!, 'recovered', `s${i}`);
  for (const kind of ['half-open', 'failing']) signal(servers[0]!, kind, 's0');
  advance(2_250);
  expect(listPenalties(caller)).toEqual(['s0', '']);
});

test('two penalties in one zone are void, but not those in other zones', () => {
  const { servers, caller, signal, advance } = setUp({ count: 9, zones: ['a', 'b', 'c'] });
  for (const i of [0, 1, 3]) signal(servers[i]!, 'failing', `s${i}`);
  advance(150);
  signal(servers[0]!, 'recovered', 's0');
  advance(1_200);
  expect(listPenalties(caller)).toEqual(['s0', 's1']);
});

test('one of two servers gets no penalty, because the other may lack the capacity', () => {
  const { servers, caller, signal } = setUp({ count: 2 });
  signal(servers[0]!, 'failing', 's0');
  expect(listPenalties(caller)).toEqual([]);
});

test('servers that flap cost each caller about two messages a second', () => {
  const { trio, servers, caller, signal } = setUp();
  for (let i = 0; i < 15; i++)
    for (const kind of ['failing', 'recovered']) {
      signal(servers[i % 5]!, kind, `s${i % 5}`);
      trio.advance(60);
      for (const server of servers) server.submit({ type: 'label', label: 'alive' });
    }
  expect(listPenalties(caller).length).toSatisfy((count) => count > 2 && count <= 14);
});

test('the members forget a service soon after its last penalty', () => {
  const { trio, servers, caller, signal, advance } = setUp();
  signal(caller, 'overdue', 's1');
  signal(servers[1]!, 'responsive', 's1');
  for (const kind of ['failing', 'recovered']) signal(servers[0]!, kind, 's0');
  advance(6_500);
  for (const { parts } of trio.cores)
    expect([parts.clients.penalties.isEmpty, parts.clients.signals.isIdle]).toEqual([true, true]);
});
