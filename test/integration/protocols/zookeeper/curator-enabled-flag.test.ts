/**
 * Tests which instances ZooKeeper clients see with Curator's `enabled` flag set after any sequence
 * of changes, and how often the adapter loads a service's instances to compute the flag.
 */

import fc from 'fast-check';
import { expect, test } from 'vitest';
import { effectiveEndpoints } from '../../../../src/common/catalog/routing.js';
import { toSplitFields } from '../../../../src/common/catalog/traffic-split.js';
import { parseVersionPolicy } from '../../../../src/common/catalog/version-policy.js';
import {
  decodeInstance,
  markAsSuspect,
  SERVICES_ROOT,
  servicePath,
} from '../../../../src/common/codec/instance.js';
import { encodeSettings } from '../../../../src/common/codec/service-settings.js';
import type { EventType, TreeEvent } from '../../../../src/common/model/event.js';
import { asRevision, asSessionId } from '../../../../src/common/model/id-types.js';
import type { TreeNode } from '../../../../src/common/model/node.js';
import { NO_SETTINGS } from '../../../../src/common/model/settings.js';
import { fromStatMessage } from '../../../../src/common/rpc/proto-conversions.js';
import { CuratorEnabledFlag } from '../../../../src/protocols/zookeeper/curator-enabled-flag.js';
import type {
  Delivery,
  MemberApi,
  Request,
  Sink,
} from '../../../../src/server/member/member-api.js';
import { instanceNode } from '../../../support/builders/instance.js';

const WEB = servicePath('web');
const READER = asSessionId(7);

interface Fields {
  readonly version: string;
  readonly isUp: boolean;
  readonly weight?: number;
  readonly suspect?: 'restored' | 'probe' | undefined;
}

/**
 * A fake tree with one service, which delivers watch events as a member would to any other client.
 */
class Fixture {
  readonly nodes = new Map<string, TreeNode>();
  /** Paths for which ZooKeeper clients were notified since the test last cleared this list. */
  notifiedPaths: string[] = [];
  readonly enabled: CuratorEnabledFlag;
  #sink: Sink | undefined;
  readonly #watches = new Map<number, string>();
  #deferred: (() => void)[] = [];
  readonly #timers = new Set<() => void>();
  /** Number of snapshots of the service's instances that were requested. */
  snapshotRequests = 0;
  #revision = 1;
  #fields: Record<string, string> = {};

  constructor() {
    const attach = (_: unknown, sink: Sink) => {
      this.#sink = sink;
      const submit = (requests: readonly Request[]) => requests.forEach(this.#handleRequest);
      return { submit, close: () => this.#watches.clear() };
    };
    const after = (_: number, callback: () => void) => {
      this.#timers.add(callback);
      return () => this.#timers.delete(callback);
    };
    const ports = { defer: (callback: () => void) => this.#deferred.push(callback), after };
    const onFault = (error: unknown) => {
      throw error;
    };
    const service = { attach } as unknown as MemberApi;
    this.enabled = new CuratorEnabledFlag({ service, onFault, deps: ports as never }, (paths) => {
      this.notifiedPaths.push(...paths);
    });
    this.enabled.start();
    this.#runDeferred();
  }

  get isWatchingService(): boolean {
    return [...this.#watches.values()].includes(WEB);
  }

  fail(): void {
    this.enabled.fail();
    this.#runDeferred();
  }

  runTimers(): void {
    const due = [...this.#timers];
    this.#timers.clear();
    for (const callback of due) callback();
    this.#runDeferred();
  }

  split(weight: number | undefined): void {
    this.#fields =
      weight === undefined
        ? {}
        : toSplitFields({ tag: 'version', value: '8', oldValues: ['7'], weight, seed: 's' });
    this.#revision++;
    this.#emitEvent('changed', this.#serviceNode);
  }

  /** Creates or updates an instance, or removes it if `fields` is undefined. */
  put(id: string, fields: Fields | undefined): void {
    const modifyRevision = asRevision(++this.#revision);
    const state = fields?.isUp === false ? 'DOWN' : 'UP';
    const tags = { version: fields?.version ?? '' };
    const weight = fields?.weight ?? 100;
    const plainNode = instanceNode({ service: 'web', id, state, tags, weight }, { modifyRevision });
    const suspectMarker = fields?.suspect === 'probe' ? 'probe' : undefined;
    const node = fields?.suspect
      ? { ...plainNode, data: markAsSuspect(plainNode.data, suspectMarker)! }
      : plainNode;
    const previousNode = this.nodes.get(node.path);
    if (fields !== undefined) this.nodes.set(node.path, node);
    else if (!this.nodes.delete(node.path)) return;
    const type = previousNode === undefined ? 'created' : 'changed';
    this.#emitEvent(fields === undefined ? 'deleted' : type, node);
  }

  /**
   * Returns the IDs of the instances that ZooKeeper clients see as enabled, and the endpoints that
   * the routing rules say should be enabled.
   */
  get enabledState() {
    const enabledNodes = [...this.nodes.values()].filter((node) => {
      const response = this.enabled.adjustResult(node.path, { type: 'node', node }, READER);
      return JSON.parse(String(Buffer.from((response as { node: TreeNode }).node.data))).enabled;
    });
    const instances = [...this.nodes.values()].map((node) => decodeInstance(node)!);
    const callable = instances.filter(
      ({ suspect, reasons }) => !suspect || reasons?.includes('restored'),
    );
    const split = parseVersionPolicy({ fields: this.#fields });
    const expectedEndpoints = effectiveEndpoints(callable, split, { maxWeight: 'none' });
    return {
      enabledIds: enabledNodes.map(({ path }) => decodeInstance(this.nodes.get(path)!)!.id),
      expectedEndpoints,
    };
  }

  get #serviceNode(): TreeNode {
    const data = encodeSettings({ ...NO_SETTINGS, fields: this.#fields });
    const modifyRevision = asRevision(this.#revision);
    return { path: WEB, data, stat: { ...fromStatMessage(undefined), modifyRevision, version: 1 } };
  }

  #handleRequest = (request: Request): void => {
    if (request.type === 'unwatch') this.#watches.delete(request.watch);
    if (request.type !== 'watch') return;
    const { watch, path } = request;
    this.#watches.set(watch, path);
    if (path === WEB) this.snapshotRequests++;
    const nodes = [...(path === SERVICES_ROOT ? [this.#serviceNode] : []), ...this.nodes.values()];
    const snapshotFlags = { complete: true, resync: true, isEpochChanged: false, restarted: false };
    const revision = asRevision(this.#revision);
    this.#deferred.push(() =>
      this.#deliver({ type: 'snapshot', watch, nodes, revision, ...snapshotFlags }),
    );
  };

  #emitEvent(type: EventType, node: TreeNode): void {
    const revision = asRevision(this.#revision);
    const event: TreeEvent = { ...node, type, revision, ordinal: 0, cause: 'client', aclId: 0 };
    for (const [watch, path] of this.#watches)
      if (path === SERVICES_ROOT || node.path !== WEB)
        this.#deliver({ type: 'events', watch, batch: { revision, events: [event] } as never });
    this.#runDeferred();
  }

  #deliver(delivery: Delivery): void {
    this.#sink!.deliver([delivery]);
  }

  #runDeferred(): void {
    for (let callback = this.#deferred.shift(); callback; callback = this.#deferred.shift())
      callback();
  }
}

const fields = fc.record({
  version: fc.constantFrom('7', '8'),
  isUp: fc.constantFrom(true, true, false),
  weight: fc.constantFrom(0, 0.5, 100),
  suspect: fc.constantFrom(undefined, undefined, 'restored', 'probe'),
});
const put = fc.record({
  id: fc.constantFrom('a', 'b', 'c', 'd', 'e'),
  fields: fc.option(fields, { nil: undefined }),
});
const split = fc.record({
  weight: fc.option(fc.constantFrom(0, 10, 40, 60, 100), { nil: undefined }),
});

const step = fc.oneof({ weight: 6, arbitrary: put }, split, fc.constant({ wait: true }));

test("after any change, Curator's enabled flag is set on exactly the instances that should receive traffic", () => {
  fc.assert(
    fc.property(fc.array(step, { size: 'medium' }), (steps) => {
      const fixture = new Fixture();
      for (const step of steps) {
        if ('id' in step) fixture.put(step.id, step.fields);
        else if ('wait' in step) fixture.runTimers();
        else fixture.split(step.weight);
        const { enabledIds, expectedEndpoints } = fixture.enabledState;
        expect(enabledIds).toEqual(expectedEndpoints.map(({ id }) => id));
      }
    }),
  );
});

test('watchers are notified when the enabled flag of an instance changes, but not for a deleted instance', () => {
  const fixture = new Fixture();
  for (const [id, version] of [
    ['a', '7'],
    ['b', '8'],
    ['c', '8'],
  ] as const)
    fixture.put(id, { version, isUp: true });
  fixture.split(0);
  expect(fixture.notifiedPaths.splice(0)).toEqual([`${WEB}/b`, `${WEB}/c`]);
  fixture.put('b', undefined);
  expect(fixture.notifiedPaths).toEqual([]);
  fixture.put('a', undefined);
  expect(fixture.notifiedPaths).toEqual([`${WEB}/c`]);
});

test('the ZooKeeper adapter loads a service only once while its instances roll out at weight 0, and stops watching it afterwards', () => {
  const fixture = new Fixture();
  fixture.put('a', { version: '7', isUp: true });
  expect(fixture.snapshotRequests).toBe(0);
  for (const id of ['b', 'c', 'd'])
    for (const weight of [0, 100]) fixture.put(id, { version: '7', isUp: true, weight });
  expect([fixture.snapshotRequests, fixture.isWatchingService]).toEqual([1, true]);
  fixture.runTimers();
  expect(fixture.isWatchingService).toBe(false);
});

test("an instance whose weight rose from 0 while the adapter's watches were down is enabled once the watches are restored", () => {
  const fixture = new Fixture();
  fixture.put('a', { version: '7', isUp: true });
  fixture.put('b', { version: '7', isUp: true, weight: 0 });
  fixture.fail();
  fixture.put('b', { version: '7', isUp: true });
  expect(fixture.enabledState.enabledIds).toEqual(['a']);
  fixture.runTimers();
  expect(fixture.enabledState.enabledIds).toEqual(['a', 'b']);
});
