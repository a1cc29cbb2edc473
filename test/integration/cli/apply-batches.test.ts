/** Tests `rollcall apply` with more resources than it sends at once. */
import { expect, test } from 'vitest';
import { commandDepsStorage, getCommandDeps } from '../../../src/cli/command-deps.js';
import { errorWith } from '../../support/assertions/errors.js';
import { instance, setUp, toYaml } from './apply-setup.js';

const IDS = Array.from({ length: 150 }, (_, i) => `i${String(i).padStart(3, '0')}`);
const toInstances = (fields = {}) => IDS.map((id) => instance(`web/${id}`, fields));
const listChanged = (stdout: string) => stdout.match(/i\d{3}/g);

test('many instances are created, updated and pruned in the order of the plan', async () => {
  const { client, apply } = await setUp();
  const read = async () => (await client.instances('web')).instances;
  const service = { kind: 'Service', name: 'web', 'minimum-healthy': 1 };
  expect(listChanged(await apply(toYaml(...toInstances(), service)))).toEqual(IDS);
  const created = (await read()).toSorted((a, b) => a.incarnation - b.incarnation);
  expect(created.map(({ id }) => id)).toEqual(IDS);
  const updated = await apply(toYaml(...toInstances({ port: 2 }), service));
  expect(listChanged(updated)).toEqual(IDS);
  expect((await read()).map(({ port }) => port)).toEqual(IDS.map(() => 2));
  const pruned = await apply(toYaml(service), '--prune --force');
  expect(listChanged(pruned)).toEqual(IDS.toReversed());
  expect(await read()).toEqual([]);
});

test('a rejected change ends the run after its batch, and exactly the changes made are reported', async () => {
  const { client, apply } = await setUp();
  await apply(toYaml(instance('old/a')));
  const taken = await client.register('web', 9, { id: 'i070', signals: false });
  let printed = '';
  const write = (_, text: string) => {
    printed += text;
  };
  const run = commandDepsStorage.run({ ...getCommandDeps(), write }, () =>
    apply(toYaml(...toInstances()), '--prune --force'),
  );
  await expect(run).rejects.toThrow(errorWith('ID_IN_USE'));
  const [stdout, stderr] = printed.split('failed to create');
  const { instances } = await client.instances('web');
  const made = instances.flatMap(({ id, port }) => (port === 1 ? id : [])).sort();
  expect(made).toEqual(IDS.slice(0, 128).filter((id) => id !== 'i070'));
  expect(listChanged(stdout)).toEqual(made);
  expect(stderr).toContain('Instance web/i070, after 127 of 151 changes');
  expect((await client.instances('old')).instances.length).toBe(1);
  await taken.close();
  await apply(toYaml(...toInstances()), '--prune --force');
  expect((await client.instances('web')).instances.length).toBe(IDS.length);
});
