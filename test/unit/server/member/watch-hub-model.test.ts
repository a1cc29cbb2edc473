/**
 * Model-based test of the watch hub: for any sequence of operations, no event is missed or
 * delivered twice.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { CommandBody } from '../../../../src/common/model/command.js';
import type { TreeEvent } from '../../../../src/common/model/event.js';
import { isWithin, parentPath } from '../../../../src/common/model/path.js';
import type { Delivery, WatchScope } from '../../../../src/server/member/member-api.js';
import { propertyRuns } from '../../../support/runner/property-runs.js';
import { create, remove, set } from '../../../support/state/driver.js';
import { type EventsDelivery, WatchFixture } from './watch-fixture.js';

const PATHS = ['/a', '/a/b', '/a/c', '/d'];
const SCOPES: readonly WatchScope[] = ['node', 'children', 'subtree'];

/** Reference model of a client: the state that it builds by applying every delivery. */
class ClientModel {
  nodes = new Map<string, number>();
  revision = 0;
  readonly #scope: WatchScope;
  readonly #allEvents: readonly TreeEvent[];

  constructor(scope: WatchScope, allEvents: readonly TreeEvent[]) {
    this.#scope = scope;
    this.#allEvents = allEvents;
  }

  receive(delivery: Delivery): void {
    if (delivery.type === 'snapshot') this.#applySnapshot(delivery);
    if (delivery.type === 'events') this.#applyEvents(delivery.batch);
  }

  #applySnapshot({ nodes, revision }: Delivery & { type: 'snapshot' }): void {
    expect(revision).toBeGreaterThanOrEqual(this.revision);
    this.revision = revision;
    this.nodes = new Map(nodes.map(({ path, stat }) => [path, stat.modifyRevision]));
  }

  #applyEvents({ revision, events }: EventsDelivery['batch']): void {
    const expectedEvents = this.#allEvents.filter(
      (event) =>
        event.revision > this.revision && event.revision <= revision && this.#isInScope(event),
    );
    expect(events).toEqual(expectedEvents);
    expect(new Set(events.map((event) => event.revision))).toEqual(new Set([revision]));
    this.revision = revision;
    for (const { type, path, stat } of events)
      if (type === 'deleted') this.nodes.delete(path);
      else this.nodes.set(path, stat.modifyRevision);
  }

  #isInScope({ path }: TreeEvent): boolean {
    if (this.#scope === 'node') return path === '/a';
    return this.#scope === 'children' ? parentPath(path) === '/a' : isWithin(path, '/a');
  }
}

const step = fc.record({
  type: fc.constantFrom(
    'create',
    'create',
    'set',
    'delete',
    'both',
    'block',
    'drain',
    'flush',
    'restart',
  ),
  which: fc.nat(),
});

function toCommand(type: string, which: number): CommandBody | undefined {
  const path = PATHS[which % PATHS.length]!;
  if (type === 'create') return create(path);
  if (type === 'set') return set(path, `${which}`);
  if (type === 'delete') return remove(path);
  if (type !== 'both') return undefined;
  return { kind: 'transact', guards: [], operations: [set('/a'), create('/a/b'), set('/a/b')] };
}

describe('watch hub under random writes, backpressure and watch restarts', () => {
  it('every watcher receives each event exactly once and in order, or gets a resync snapshot', async () => {
    const history = fc.constantFrom(2, 5, 1_000);
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), history, (steps, historyEventsMax) => {
        const fixture = new WatchFixture(historyEventsMax);
        const allEvents: TreeEvent[] = [];
        const readers = SCOPES.map((scope) => fixture.addWatcher('/a', scope, 'snapshot'));
        const models = SCOPES.map((scope) => new ClientModel(scope, allEvents));
        const flush = (i: number) => {
          readers[i]!.flush();
          for (const delivery of readers[i]!.client.deliveries.splice(0))
            models[i]!.receive(delivery);
        };
        for (const { type, which } of steps) {
          const i = which % readers.length;
          const change = toCommand(type, which);
          if (change !== undefined) allEvents.push(...fixture.applyAndPublish(change));
          if (type === 'block') readers[i]!.block();
          if (type === 'drain') readers[i]!.drain();
          if (type === 'flush') flush(i);
          if (type === 'restart') {
            flush(i);
            if (readers[i]!.connection.isBlocked) continue;
            readers[i]!.watch('/a', SCOPES[i]!, models[i]!.revision);
          }
        }
        for (let i = 0; i < readers.length; i++) {
          readers[i]!.drain();
          flush(i);
          const newReader = fixture.addWatcher('/a', SCOPES[i]!, 'snapshot');
          newReader.flush();
          const expectedModel = new ClientModel(SCOPES[i]!, allEvents);
          for (const delivery of newReader.client.deliveries) expectedModel.receive(delivery);
          expect(models[i]!.nodes).toEqual(expectedModel.nodes);
          expect(readers[i]!.connection.laggingCount).toBe(0);
        }
      }),
      { numRuns: propertyRuns(300) },
    );
  });
});
