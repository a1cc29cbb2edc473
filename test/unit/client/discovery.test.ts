/**
 * Tests which instances a discovery view reports after connection losses, resyncs and empty
 * responses.
 */

import { describe, expect, test } from 'vitest';
import { NOOP_LOGGER } from '../../../src/client/core/log.js';
import { toTreeNode } from '../../../src/client/core/responses.js';
import { TreeWatch } from '../../../src/client/core/watch.js';
import { ServiceDiscovery } from '../../../src/client/discovery/discovery.js';
import type { DiscoveryState, InstanceFilter, InstanceList } from '../../../src/client/index.js';
import { decodeInstance } from '../../../src/common/codec/instance.js';
import type * as wire from '../../../src/common/gen/index.js';
import { EventType } from '../../../src/common/gen/index.js';
import { STALE_LIST_DELAY_MS } from '../../../src/common/model/client-limits.js';
import { RollcallError } from '../../../src/common/model/errors.js';
import { asRevision } from '../../../src/common/model/id-types.js';
import type { InstanceState } from '../../../src/common/model/instance.js';
import { errorWith } from '../../support/assertions/errors.js';
import { instanceNode } from '../../support/builders/instance.js';
import { suspectNode, timedOutSuspectNode } from '../../support/client/service-cache-setup.js';
import { firstChoice, settle, TestTime } from '../../support/client/test-time.js';

function setUp(filter?: InstanceFilter, signal?: AbortSignal) {
  const time = new TestTime();
  const reads: { resolve: (list: InstanceList) => void; reject: (error: unknown) => void }[] = [];
  let watch: TreeWatch | undefined;
  const deps = {
    time,
    random: firstChoice,
    getSubsetSeed: () => 0,
    watch: (path: string, signal: AbortSignal | undefined) => {
      const ignore = () => undefined;
      const calls = {
        clusterEpoch: '',
        startWatch: ignore,
        stopWatch: ignore,
        checkStaleness: ignore,
      };
      watch = new TreeWatch(calls, path, { scope: 'subtree', signal });
      return watch;
    },
    getUnconfirmedMs: () => Number.POSITIVE_INFINITY,
    read: () =>
      new Promise<InstanceList>((resolve, reject) => {
        reads.push({ resolve, reject });
      }),
    onClosed: () => undefined,
    zone: '',
    calls: { track: () => {}, reportSoon: () => {} },
    activeRequests: { track: () => {} },
    log: NOOP_LOGGER,
    createTimeoutError: (message: string) => new RollcallError('TIMEOUT', message),
  };
  const discovery = new ServiceDiscovery(deps, 's', { filter, signal, policy: 'round-robin' });
  const updates: string[] = [];
  discovery.subscribe(({ state, instances }) => {
    updates.push(`${state} ${instances.map(({ id }) => id)}`);
  });
  return { discovery, time, reads, watch: watch!, updates };
}

function node(id: string, state: InstanceState = 'UP'): wire.Node {
  const treeNode = instanceNode({ service: 's', id, state });
  return { ...treeNode, stat: treeNode.stat as unknown as wire.Stat, nullData: false };
}

function snapshot(revision: number, nodes: readonly wire.Node[]): wire.WatchResponse {
  const entries = nodes.map((item) => ({ node: item, override: undefined }));
  return { snapshot: { nodes: entries, revision, complete: true, resync: false } } as never;
}

function event(revision: number, type: number, changedNode: wire.Node): wire.WatchResponse {
  const events = [{ type, node: changedNode, cause: 'expiry', override: undefined }];
  return { events: { revision, events } } as never;
}

const extractStates = (updates: readonly string[]) =>
  updates.map((item) => item.split(' ')[0] as DiscoveryState);

describe('discovery view', () => {
  test('a discovery view is PENDING until the first snapshot, then LIVE', () => {
    const { discovery, watch, updates } = setUp();
    expect(discovery.state).toBe('PENDING');
    expect(() => discovery.pick()).toThrow(errorWith('NO_INSTANCE', 'ready'));
    watch.receive(snapshot(5, [node('a'), node('b')]));
    expect(updates).toEqual(['LIVE a,b']);
    expect([discovery.revision, discovery.ageMs]).toEqual([5, 0]);
  });

  test('a STALE discovery view keeps its instances and reports its age', async () => {
    const { discovery, time, watch, updates } = setUp();
    watch.receive(snapshot(5, [node('a')]));
    watch.markStale(1_600);
    await time.advance(400);
    expect([discovery.state, discovery.ageMs]).toEqual(['STALE', 2_000]);
    expect(discovery.pick().id).toBe('a');
    watch.confirm(6);
    expect(extractStates(updates)).toEqual(['LIVE', 'STALE', 'LIVE']);
  });

  test('a STALE instance list becomes LIVE only when a leader confirms it, not when delayed events or snapshots arrive', () => {
    const { discovery, watch } = setUp();
    watch.receive(snapshot(5, [node('a')]));
    watch.markStale(1_600);
    watch.receive(event(6, EventType.CREATED, node('b')));
    expect([discovery.state, discovery.instances.length]).toEqual(['STALE', 2]);
    watch.receive(snapshot(7, [node('b')]));
    expect([discovery.state, discovery.instances.length]).toEqual(['STALE', 1]);
    watch.confirm(8);
    expect(discovery.state).toBe('LIVE');
  });

  test('a view whose first snapshot comes from a leaderless member waits, and then starts as STALE', async () => {
    const { discovery, watch, time } = setUp();
    watch.markStale(1_600);
    expect(discovery.state).toBe('PENDING');
    watch.receive(snapshot(5, [node('a')]));
    await time.advance(STALE_LIST_DELAY_MS - 1);
    expect([discovery.state, discovery.instances]).toEqual(['PENDING', []]);
    await time.advance(1);
    expect(discovery.state).toBe('STALE');
  });

  test('an instance list updated by a linearizable read ignores older events and snapshots from a lagging watch', async () => {
    const { discovery, watch, reads, updates } = setUp();
    watch.receive(snapshot(5, []));
    const read = { ...decodeInstance(toTreeNode(node('b')))!, createRevision: asRevision(20) };
    reads[0]!.resolve({ instances: [read], revision: 20 });
    await settle();
    watch.receive(event(12, EventType.CREATED, node('a')));
    watch.receive(event(14, EventType.DELETED, node('a')));
    expect(updates.at(-1)).toBe('LIVE b');
    expect(updates.some((item) => item.includes('a'))).toBe(false);
    watch.receive(snapshot(18, [node('a')]));
    expect([discovery.revision, discovery.instances.map(({ id }) => id)]).toEqual([20, ['b']]);
    watch.receive(event(21, EventType.CREATED, node('c')));
    expect(discovery.instances.map(({ id }) => id).sort()).toEqual(['b', 'c']);
  });

  test('a discovery view picks only instances that are UP', () => {
    const { discovery, watch } = setUp();
    const nonUpNodes = (['STARTING', 'DRAINING', 'DOWN'] as const).map((state) =>
      node(state, state),
    );
    watch.receive(snapshot(5, [...nonUpNodes, node('a')]));
    expect(discovery.instances.length).toBe(4);
    for (let i = 0; i < 8; i++) expect(discovery.pick().id).toBe('a');
    watch.receive(event(6, EventType.DELETED, node('a')));
    expect(() => discovery.pick()).toThrow(
      errorWith('NO_INSTANCE', '3', 'STARTING, DRAINING, DOWN'),
    );
    for (const [i, item] of nonUpNodes.entries())
      watch.receive(event(7 + i, EventType.DELETED, item));
    expect(() => discovery.pick()).toThrowErrorMatchingInlineSnapshot(
      `[RollcallError: NO_INSTANCE: s: no instances are registered]`,
    );
  });
});

describe('an empty instance list', () => {
  test('after missed events, the client accepts an empty instance list at once if the service has instances that its filter excludes', () => {
    const { discovery, watch, updates } = setUp({ states: ['UP'] });
    const service = { ...node('a'), path: '/services/s', data: Buffer.alloc(0) };
    watch.receive(snapshot(5, [service, node('a')]));
    watch.assembler.requireResync();
    const stat = { ...service.stat!, childCount: 1 };
    watch.receive(snapshot(9, [{ ...service, stat }]));
    expect([discovery.state, updates.at(-1)]).toEqual(['LIVE', 'LIVE ']);
  });

  test('the client reports a service as CONFIRMED_EMPTY only after a linearizable read', async () => {
    const { discovery, watch, reads } = setUp();
    watch.receive(snapshot(5, []));
    expect(discovery.state).not.toBe('CONFIRMED_EMPTY');
    reads[0]!.resolve({ instances: [], revision: 6 });
    await settle();
    expect(discovery.state).toBe('CONFIRMED_EMPTY');
  });

  test('an empty instance list received after missed events does not replace the known instances until a read confirms it', async () => {
    const { discovery, watch, reads } = setUp();
    watch.receive(snapshot(5, [node('a')]));
    watch.receive(snapshot(9, []));
    expect(discovery.pick().id).toBe('a');
    reads[0]!.reject(new RollcallError('UNAVAILABLE', 'not now'));
    await settle();
    expect(discovery.pick().id).toBe('a');
  });

  test('an empty instance list received after missed events leaves the client STALE until a read confirms it, even if the watch is up to date', async () => {
    const { discovery, watch, reads } = setUp();
    watch.receive(snapshot(5, [node('a')]));
    watch.receive(snapshot(9, []));
    watch.confirm(12);
    expect([discovery.state, discovery.revision, discovery.pick().id]).toEqual(['STALE', 5, 'a']);
    reads[0]!.resolve({ instances: [], revision: 10 });
    await settle();
    expect([discovery.state, discovery.instances.length]).toEqual(['CONFIRMED_EMPTY', 0]);
  });

  test('an instance that registers while an empty list awaits confirmation replaces the previously known instances', async () => {
    const { discovery, watch, reads } = setUp();
    watch.receive(snapshot(5, [node('a')]));
    watch.receive(snapshot(9, []));
    watch.receive(event(11, EventType.CREATED, node('b')));
    reads[0]!.resolve({ instances: [], revision: 10 });
    await settle();
    expect([discovery.state, discovery.instances.map(({ id }) => id)]).toEqual(['LIVE', ['b']]);
  });

  test('a read at an older revision does not confirm an empty instance list, so the client keeps its known instances', async () => {
    const { discovery, watch, reads } = setUp();
    watch.receive(snapshot(2, []));
    watch.receive(event(5, EventType.CREATED, node('a')));
    watch.receive(snapshot(9, []));
    reads[0]!.resolve({ instances: [], revision: 3 });
    await settle();
    expect(discovery.pick().id).toBe('a');
  });

  test('the read that confirms an empty list is retried until it succeeds', async () => {
    const { discovery, time, watch, reads } = setUp();
    watch.receive(snapshot(5, [node('a')]));
    watch.receive(snapshot(9, []));
    reads[0]!.reject(new RollcallError('UNAVAILABLE', 'not now'));
    await settle();
    await time.advance(1_000);
    reads[1]!.resolve({ instances: [], revision: 10 });
    await settle();
    expect([discovery.state, discovery.instances.length]).toEqual(['CONFIRMED_EMPTY', 0]);
  });

  test('an outage costs no further read for a service that is confirmed to be empty', async () => {
    const { discovery, watch, reads } = setUp();
    watch.receive(snapshot(5, []));
    reads[0]!.resolve({ instances: [], revision: 6 });
    await settle();
    watch.markStale(2_000);
    expect(discovery.state).toBe('STALE');
    watch.confirm(8);
    expect([discovery.state, reads.length]).toEqual(['CONFIRMED_EMPTY', 1]);
  });

  test('the read that confirms an empty list is not retried until the watch has a leader again', async () => {
    const { discovery, time, watch, reads } = setUp();
    watch.receive(snapshot(5, []));
    watch.markStale(2_000);
    reads[0]!.reject(new RollcallError('UNAVAILABLE', 'not now'));
    await settle();
    await time.advance(10_000);
    expect(reads.length).toBe(1);
    watch.confirm(8);
    reads[1]!.resolve({ instances: [], revision: 8 });
    await settle();
    expect(discovery.state).toBe('CONFIRMED_EMPTY');
  });

  test('a list emptied by leave events takes effect immediately and is then confirmed by a read', async () => {
    const { discovery, watch, reads } = setUp();
    watch.receive(snapshot(5, [node('a')]));
    watch.receive(event(6, EventType.DELETED, node('a')));
    expect(discovery.instances).toEqual([]);
    reads[0]!.resolve({ instances: [], revision: 6 });
    await settle();
    expect(discovery.state).toBe('CONFIRMED_EMPTY');
    watch.receive(event(7, EventType.CREATED, node('b')));
    expect([discovery.state, discovery.pick().id]).toEqual(['LIVE', 'b']);
  });

  test('an empty read result is ignored if an instance joined at a later revision', async () => {
    const { discovery, watch, reads } = setUp();
    watch.receive(snapshot(5, []));
    watch.receive(event(7, EventType.CREATED, node('a')));
    reads[0]!.resolve({ instances: [], revision: 6 });
    await settle();
    expect(discovery.pick().id).toBe('a');
  });
});

describe('waiting for a discovery view', () => {
  test('ready() resolves once the minimum number of instances is UP', async () => {
    const { discovery, watch } = setUp();
    const ready = discovery.ready({ min: 2 });
    watch.receive(snapshot(5, [node('a'), node('b', 'STARTING')]));
    await settle();
    watch.receive(event(6, EventType.CHANGED, node('b')));
    expect((await ready).instances.length).toBe(2);
  });

  test('ready() times out with the actual and the required instance count', async () => {
    const { discovery, watch, time } = setUp();
    watch.receive(snapshot(5, [node('a')]));
    const timeoutAssertion = expect(
      discovery.ready({ min: 2, timeoutMs: 5 }),
    ).rejects.toMatchObject({
      code: 'TIMEOUT',
      message: expect.stringMatching(/\b1\b.*\b2\b/),
    });
    await time.advance(5);
    await timeoutAssertion;
  });

  test('ready() does not count timed-out (suspect) instances, and mentions them in its timeout error', async () => {
    const { discovery, watch, time } = setUp();
    watch.receive(
      snapshot(5, [timedOutSuspectNode('a'), timedOutSuspectNode('b'), suspectNode('c')]),
    );
    const timeoutAssertion = expect(discovery.ready({ timeoutMs: 5 })).rejects.toEqual(
      errorWith('TIMEOUT', '0 of 1', '3 listed as suspect'),
    );
    await time.advance(5);
    await timeoutAssertion;
    expect((await discovery.ready({ min: 0 })).pick().suspect).toBe(true);
  });

  test('ready() and iteration reject with DENIED when the watch is denied', async () => {
    const { discovery, watch } = setUp();
    const ready = discovery.ready();
    watch.fail(new RollcallError('DENIED', 'not yours'));
    await expect(ready).rejects.toMatchObject({ code: 'DENIED' });
    const iteration = (async () => {
      for await (const _ of discovery);
    })();
    await expect(iteration).rejects.toMatchObject({ code: 'DENIED' });
  });

  test('a view created with an already aborted signal is CLOSED, and ready() rejects', async () => {
    const { discovery } = setUp(undefined, AbortSignal.abort());
    expect(discovery.state).toBe('CLOSED');
    for await (const _ of discovery) throw new Error('a closed view must not yield anything');
    await expect(discovery.ready()).rejects.toMatchObject({ code: 'CLOSED' });
  });

  test('closing a view ends its iteration and makes ready() reject with CLOSED', async () => {
    const { discovery, watch } = setUp();
    watch.receive(snapshot(5, [node('a')]));
    const iteration = (async () => {
      const instanceCounts = [];
      for await (const set of discovery) instanceCounts.push(set.instances.length);
      return instanceCounts;
    })();
    await settle();
    await discovery.close();
    expect(await iteration).toEqual([1]);
    await expect(discovery.ready()).rejects.toMatchObject({ code: 'CLOSED' });
  });
});
