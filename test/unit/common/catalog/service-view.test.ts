/**
 * Tests one subscriber's view of a service: join, change and leave events, and the reasons for
 * leaves.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { toInstanceEvents } from '../../../../src/client/discovery/catalog-operations.js';
import type { TreeChange } from '../../../../src/client/types.js';
import type { InstanceChange } from '../../../../src/common/catalog/instance-changes.js';
import { matchesFilter } from '../../../../src/common/catalog/instance-filter.js';
import { ServiceView } from '../../../../src/common/catalog/service-view.js';
import type { Cause, EventType } from '../../../../src/common/model/event.js';
import { asRevision } from '../../../../src/common/model/id-types.js';
import type { Instance, InstanceSpec } from '../../../../src/common/model/instance.js';
import type { TreeNode } from '../../../../src/common/model/node.js';
import { instanceNode } from '../../../support/builders/instance.js';

interface NodeOptions {
  readonly created?: number;
  readonly ordinal?: number;
  readonly modified?: number;
  readonly spec?: Partial<InstanceSpec>;
}

function node(
  id: string,
  { created = 1, ordinal = 0, modified = created, spec }: NodeOptions = {},
): TreeNode {
  const [createRevision, modifyRevision] = [asRevision(created), asRevision(modified)];
  return instanceNode({ service: 's', id, ...spec }, { createRevision, modifyRevision, ordinal });
}

function change(type: EventType, changedNode: TreeNode, cause: Cause = 'client'): TreeChange {
  return { type, path: changedNode.path, node: changedNode, cause };
}

function ids(view: ServiceView): string[] {
  return view.instances.map(({ id }) => id);
}

function formatChanges(changes: readonly InstanceChange[]): string[] {
  return changes.map((instanceChange) => {
    const reason = instanceChange.type === 'leave' ? ` ${instanceChange.reason}` : '';
    return `${instanceChange.revision} ${instanceChange.type} ${instanceChange.instance.id}${reason}`;
  });
}

describe('service view', () => {
  test.each([2, 4])('a resync reports the end of an override from revision %i', (revision) => {
    const view = new ServiceView();
    const undrained = node('a', { modified: 3 });
    const override = { revision } as NonNullable<TreeNode['override']>;
    view.replace({ nodes: [{ ...undrained, override }, node('b')], revision: 5 });
    const changes = view.replace({ nodes: [undrained, node('b')], revision: 6 });
    expect(formatChanges(changes)).toEqual(['6 change a']);
  });

  test("a subscriber's instance list is ordered by creation revision, then by position within the same transaction", () => {
    const view = new ServiceView();
    const nodes = [node('c', { created: 9 }), node('b', { created: 3, ordinal: 1 })];
    view.replace({ nodes: [...nodes, node('a', { created: 3 })], revision: 9 });
    expect(ids(view)).toEqual(['a', 'b', 'c']);
  });

  test('keeps instances in registration order when one registers late, re-registers or starts to match the filter', () => {
    const view = new ServiceView({ zone: 'z' });
    const inZone = { spec: { zone: 'z' } };
    view.replace({ nodes: [node('a'), node('c', { created: 5, ...inZone })], revision: 5 });
    const steps: [TreeChange, string[]][] = [
      [change('created', node('d', { created: 6, ...inZone })), ['c', 'd']],
      [change('changed', node('a', { modified: 7, ...inZone })), ['a', 'c', 'd']],
      [change('changed', node('c', { created: 5, modified: 8, ...inZone })), ['a', 'c', 'd']],
      [change('deleted', node('c', { created: 5, ...inZone })), ['a', 'd']],
      [change('created', node('c', { created: 10, ...inZone })), ['a', 'd', 'c']],
      [change('created', node('a', { created: 11, ...inZone })), ['d', 'c', 'a']],
    ];
    for (const [i, [step, expected]] of steps.entries()) {
      view.apply([step], i + 6);
      expect(ids(view)).toEqual(expected);
    }
  });

  test('reports join, change and leave events when a node is created, changed and deleted', () => {
    const view = new ServiceView();
    view.replace({ nodes: [], revision: 1 });
    expect(formatChanges(view.apply([change('created', node('a', { created: 2 }))], 2))).toEqual([
      '2 join a',
    ]);
    const drained = node('a', { created: 2, modified: 3, spec: { state: 'DRAINING' } });
    expect(formatChanges(view.apply([change('changed', drained)], 3))).toEqual(['3 change a']);
    expect(formatChanges(view.apply([change('deleted', drained, 'expiry')], 4))).toEqual([
      '4 leave a expired',
    ]);
    expect(ids(view)).toEqual([]);
    expect(view.revision).toBe(4);
  });

  test.each([
    ['close', 'closed'],
    ['grace', 'disconnected'],
    ['expiry', 'expired'],
    ['client', 'deregistered'],
    ['operator', 'deregistered'],
    ['revoke', 'revoked'],
    ['restore', 'restored'],
  ] as const)('reports a node deleted with cause %s as a leave with reason %s', (cause, reason) => {
    const view = new ServiceView();
    view.replace({ nodes: [node('a')], revision: 1 });
    expect(view.apply([change('deleted', node('a'), cause)], 2)[0]).toMatchObject({ reason });
  });

  test('never mutates an instance list that it has already returned', () => {
    const view = new ServiceView();
    view.replace({ nodes: [node('a')], revision: 1 });
    const earlierList = view.instances;
    view.apply([change('created', node('b', { created: 2 }))], 2);
    expect(earlierList.map(({ id }) => id)).toEqual(['a']);
    expect(view.instances).not.toBe(earlierList);
    expect(view.instances).toBe(view.instances);
  });

  test('ignores nodes whose data is not a valid instance', () => {
    const view = new ServiceView();
    const invalidNode = { ...node('a'), data: Buffer.from('nonsense') };
    expect(view.replace({ nodes: [invalidNode, node('b')], revision: 1 }).length).toBe(1);
    expect(
      formatChanges(view.apply([change('changed', { ...node('b'), data: Buffer.alloc(0) })], 2)),
    ).toEqual(['2 leave b deregistered']);
  });
});

describe('instance filter', () => {
  const up = { states: ['UP'] } as const;

  test('reports a join when an instance starts to match the filter, and a leave when it stops matching', () => {
    const view = new ServiceView(up);
    view.replace({ nodes: [node('a', { spec: { state: 'STARTING' } })], revision: 1 });
    expect(ids(view)).toEqual([]);
    const ready = node('a', { modified: 2 });
    expect(formatChanges(view.apply([change('changed', ready)], 2))).toEqual(['2 join a']);
    const down = node('a', { modified: 3, spec: { state: 'DOWN' } });
    expect(formatChanges(view.apply([change('changed', down)], 3))).toEqual(['3 leave a filtered']);
    expect(view.apply([change('deleted', down)], 4)).toEqual([]);
  });

  test.each([
    [{}, true],
    [{ states: [] }, true],
    [{ zone: 'z1' }, true],
    [{ zone: 'z2' }, false],
    [{ tags: { role: 'db' } }, true],
    [{ tags: { role: 'db', more: 'x' } }, false],
    [{ tags: { role: 'db' }, zone: 'z1', states: ['UP', 'DRAINING'] }, true],
    [{ states: ['DOWN'] }, false],
  ] as const)(
    'filter %j returns %j for an UP instance in zone z1 with the tag role=db',
    (filter, expected) => {
      const view = new ServiceView();
      view.replace({
        nodes: [node('a', { spec: { zone: 'z1', tags: { role: 'db' } } })],
        revision: 1,
      });
      expect(matchesFilter(view.instances[0]!, filter)).toBe(expected);
    },
  );
});

describe('service view after missed events', () => {
  test('reports the differences to a new snapshot in revision order, with leave reason "unknown"', () => {
    const view = new ServiceView();
    view.replace({
      nodes: [node('gone'), node('back'), node('same'), node('new state')],
      revision: 5,
    });
    const nodes = [
      node('same'),
      node('back', { created: 8 }),
      node('new state', { modified: 7, spec: { state: 'DOWN' } }),
      node('came', { created: 6 }),
    ];
    const changes = view.replace({ nodes, revision: 10 });
    expect(formatChanges(changes)).toEqual([
      '6 join came',
      '7 change new state',
      '8 leave back unknown',
      '8 join back',
      '10 leave gone unknown',
    ]);
  });

  test('after missing events, a subscriber receives the inferred joins and leaves and then the full list, all flagged as a resync', () => {
    const view = new ServiceView();
    const first = { type: 'snapshot', revision: 1, nodes: [node('a')], resync: false } as const;
    expect(toInstanceEvents(view, first, 0).map(({ type }) => type)).toEqual(['snapshot']);
    const resyncSnapshot = {
      type: 'snapshot',
      revision: 9,
      nodes: [node('b', { created: 9 })],
      resync: true,
    } as const;
    const events = toInstanceEvents(view, resyncSnapshot, 0);
    expect(events.map(({ type }) => type)).toEqual(['leave', 'join', 'snapshot']);
    expect(events.every((event) => 'resync' in event && event.resync)).toBe(true);
  });
});

test('replaying the reported changes on the previous instance list yields the new list', async () => {
  const id = fc.constantFrom('a', 'b', 'c', 'd');
  const nodes = fc.uniqueArray(fc.record({ id, created: fc.integer({ min: 1, max: 5 }) }), {
    selector: (entry) => entry.id,
  });
  await fc.assert(
    fc.property(fc.array(nodes, { minLength: 2, maxLength: 6 }), (lists) => {
      const view = new ServiceView();
      let replayedInstances: Instance[] = [];
      lists.forEach((list, i) => {
        const revision = 10 + i;
        const changes = view.replace({
          nodes: list.map((entry) => node(entry.id, entry)),
          revision,
        });
        for (const instanceChange of changes) {
          replayedInstances = replayedInstances.filter(
            (instance) => instance.id !== instanceChange.instance.id,
          );
          if (instanceChange.type !== 'leave') replayedInstances.push(instanceChange.instance);
        }
        expect(new Set(replayedInstances)).toEqual(new Set(view.instances));
      });
    }),
  );
});
