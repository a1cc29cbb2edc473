/**
 * Tests the mirror's reconciliation plan. The catalog lists each server once: as itself if it
 * registers directly, and otherwise as the copy made by one mirror.
 */
import { expect, test } from 'vitest';
import { fromConsulEntry } from '../../../../src/cli/commands/mirror/consul-source.js';
import {
  InstanceCopier,
  planReconciliation,
} from '../../../../src/cli/commands/mirror/reconcile-plan.js';
import { instancePath } from '../../../../src/common/codec/instance.js';
import type { Instance, InstanceSpec } from '../../../../src/common/model/instance.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { instance, spec } from '../../../support/builders/instance.js';

const copyInstances = (tag: string, ...instances: readonly InstanceSpec[]) =>
  new InstanceCopier(tag).copy({ instances, unusable: [] });
const byPath = <T extends InstanceSpec>(...specs: readonly T[]): Map<string, T> =>
  new Map(
    specs.map((instanceSpec) => [
      instancePath(instanceSpec.service, instanceSpec.id),
      instanceSpec,
    ]),
  );
const mirroredInstance = (tag: string, id: string, port: number) =>
  instance({ id: `${tag}-${id}`, port, tags: { 'mirrored-from': tag } });

/** Returns the plan as text, for a source registry that lists `ids` on ports 1, 2 and so on. */
function describePlan(
  ids: readonly string[],
  {
    catalogNodes = [],
    own = [],
  }: { catalogNodes?: readonly Instance[]; own?: readonly InstanceSpec[] },
): string {
  const sourceSpecs = ids.map((id, i) => spec({ id, port: i + 1 }));
  const plan = planReconciliation(copyInstances('m', ...sourceSpecs).specs, {
    tag: 'm',
    catalog: byPath(...catalogNodes),
    ownCopies: byPath(...own),
  });
  const claims = [...plan.claims.values()].map(({ takeover, spec: { id } }) =>
    takeover ? `take over ${id}` : `claim ${id}`,
  );
  const changes = [...plan.changes.values()].map(({ id }) => `change ${id}`);
  const leaves = plan.leaves.map((path) => `leave ${path}`);
  const removals = plan.removals.map(({ id }) => `remove ${id}`);
  const taken = plan.conflicts.map((path) => `taken ${path}`);
  return [...claims, ...changes, ...leaves, ...removals, ...taken].join(', ');
}

test.each<
  [string, string[], { catalogNodes?: readonly Instance[]; own?: readonly InstanceSpec[] }, string]
>([
  ['registers copies when the catalog is empty', ['a', 'b'], {}, 'claim m-a, claim m-b'],
  [
    'takes over a copy left by an earlier run',
    ['a'],
    { catalogNodes: [mirroredInstance('m', 'a', 1)] },
    'take over m-a',
  ],
  [
    'does nothing when its copy is up to date',
    ['a'],
    { catalogNodes: [mirroredInstance('m', 'a', 1)], own: [mirroredInstance('m', 'a', 1)] },
    '',
  ],
  [
    'updates its copy when the source instance changes port',
    ['a'],
    { own: [mirroredInstance('m', 'a', 9)] },
    'change m-a',
  ],
  [
    'deregisters its copy when the source instance leaves',
    [],
    { own: [mirroredInstance('m', 'a', 1)] },
    'leave /services/web/m-a',
  ],
  [
    'removes a stale copy whose source instance left while no mirror ran',
    [],
    { catalogNodes: [mirroredInstance('m', 'a', 1)] },
    'remove m-a',
  ],
  [
    'makes no copy of a server that registers directly',
    ['a'],
    { catalogNodes: [instance({ id: 'x', port: 1 })] },
    '',
  ],
  [
    'deregisters its copy when the server starts to register directly',
    ['a'],
    { catalogNodes: [instance({ id: 'x', port: 1 })], own: [mirroredInstance('m', 'a', 1)] },
    'leave /services/web/m-a',
  ],
  [
    'makes no copy when a mirror with an earlier tag has one',
    ['a'],
    { catalogNodes: [mirroredInstance('k', 'a', 1)] },
    '',
  ],
  [
    'makes a copy when only a mirror with a later tag has one',
    ['a'],
    { catalogNodes: [mirroredInstance('z', 'a', 1)] },
    'claim m-a',
  ],
  [
    'reports a conflict when another instance uses the ID',
    ['a'],
    { catalogNodes: [instance({ id: 'm-a', port: 9 })] },
    'taken /services/web/m-a',
  ],
])('the mirror %s', (_, ids, currentState, expectedPlan) =>
  expect(describePlan(ids, currentState)).toBe(expectedPlan),
);

test('a mirror skips the copies of other mirrors and reports instances with an unusable address or port', () => {
  const result = copyInstances(
    'm',
    spec({ id: 'a', tags: { 'mirrored-from': 'k' } }),
    spec({ id: 'b', port: 0 }),
    spec({ id: 'c', address: '0.0.0.0' }),
    spec({ id: 'd', registeredAt: 2, weight: 2 }),
    spec({ id: 'd', registeredAt: 1, weight: 1 }),
  );
  expect([...result.specs.values()]).toMatchObject([{ id: 'm-d', weight: 2 }]);
  expect(result.unusable).toEqual([mentioning('web/b', 'port 0'), mentioning('web/c', '0.0.0.0')]);
});

test('a worker without a port replaces only its own copy, and not the others of its host', () => {
  const toWorker = (id: string) =>
    fromConsulEntry({
      Node: { Node: 'n1', Address: '10.0.0.1' },
      Service: { ID: id, Service: 'job', Port: 0 },
    });
  const moved = instance({ service: 'job', id: 'a@n1', address: '10.0.0.1', port: 0 });
  const { specs } = copyInstances('m', toWorker('a'), toWorker('b'));
  const plan = planReconciliation(specs, { tag: 'm', catalog: byPath(moved), ownCopies: specs });
  expect(plan.leaves).toEqual(['/services/job/m-a@n1']);
});

// Consul 1.22.0 returns port 0 for such a service, and later versions return its default port.
test.each([0, 8080])('a Consul service with named ports and Port %i keeps them', (Port) => {
  const Ports = [
    { Name: 'admin', Port: 9000, Default: false },
    { Name: 'http', Port: 8080, Default: true },
  ];
  const Node = { Node: 'n1', Address: '10.0.0.1' };
  const copy = fromConsulEntry({ Node, Service: { ID: 'a', Service: 'web', Port, Ports } });
  expect(copy).toMatchObject({ port: 8080, ports: { admin: 9000, http: 8080 } });
});
