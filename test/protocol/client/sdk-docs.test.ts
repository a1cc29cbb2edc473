/** Runs the SDK examples of the reference and the guides exactly as written, against a new cluster. */
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { type Client, ids, isRollcallError } from '../../../src/client/index.js';
import { type DocsCluster, startDocsCluster } from '../../support/docs/cluster.js';

const TEXT = ['reference/sdk', 'guides/configuration', 'guides/locks']
  .map((page) => readFileSync(new URL(`../../../docs/${page}.md`, import.meta.url), 'utf8'))
  .join('');
const BLOCKS = [...TEXT.matchAll(/^```js\n([\s\S]*?)^```$/gm)].map(([, text]) => text!);

let cluster: DocsCluster;
let client: Client;

beforeAll(async () => {
  cluster = await startDocsCluster();
  client = await cluster.connectAs('service:web');
});

afterAll(() => cluster.close());

type Program = (...values: readonly unknown[]) => Promise<unknown>;
const AsyncFunction = (async () => undefined).constructor as new (...texts: string[]) => Program;

/**
 * Runs the only code block that contains `fragment`, and returns the values of the variables in
 * `resultNames`. `variables` supplies the names that the block imports or leaves undefined.
 */
async function runExample(
  fragment: string,
  variables: Readonly<Record<string, unknown>> = {},
  resultNames: readonly string[] = [],
): Promise<Readonly<Record<string, unknown>>> {
  const matches = BLOCKS.filter((text) => text.includes(fragment));
  expect(matches).toHaveLength(1);
  const source = matches[0]!.replace(/^import .*$/m, '');
  const scope = { client, ...variables };
  const program = new AsyncFunction(
    ...Object.keys(scope),
    `${source}\nreturn { ${resultNames.join(', ')} };`,
  );
  return (await program(...Object.values(scope))) as Readonly<Record<string, unknown>>;
}

test('the documented examples for nodes and watched values work on a new cluster', async () => {
  const { nodes } = await runExample("client.create('/config/web/cart/layout'", {}, ['nodes']);
  expect(nodes).toHaveLength(3);
  const log = vi.fn();
  const { limits } = await runExample("client.value('/config/web/limits'", { console: { log } }, [
    'limits',
  ]);
  expect(log.mock.calls).toEqual([[100], ['LIVE', { rps: 100 }]]);
  await (limits as AsyncDisposable)[Symbol.asyncDispose]();
});

test('the documented examples for registering, discovering and filtering instances work', async () => {
  const app = createServer((_, response) => response.end('hi'));
  await runExample("client.register('web', app.listen(0)", { app });
  const port = 8_080;
  expect((await client.register('web', port)).instance.port).toBe(port);
  const caller = vi.fn(async () => new Response('hi'));
  const { response } = await runExample('const response = await web.run(', { fetch: caller }, [
    'response',
  ]);
  expect(await (response as Response).text()).toBe('hi');
  const tags = { v: '7' };
  await client.register('web', { port: 1, zone: 'a', tags }, { id: 'near' });
  const { near } = await runExample('filter: {', {}, ['near']);
  const view = await (near as ReturnType<Client['discover']>).ready();
  expect(view.instances.map(({ id }) => id)).toEqual(['near']);
});

test('the documented example for watching instances receives changes made in one revision as a single update', async () => {
  const existingCount = (await client.instances('web')).instances.length;
  const other = await cluster.connectAs('service:web');
  // All three instances belong to one session, so they are removed together.
  for (const id of ['r1', 'r2', 'r3']) await other.register('web', { port: 1 }, { id });
  const sizes: number[] = [];
  const configure = (list: readonly unknown[]) => {
    sizes.push(list.length);
    if (sizes.length === 1)
      void cluster.admin.admin.revokeSession(other.describe().sessions[0]!.id);
    if (list.length === existingCount) throw new Error('enough');
  };
  await expect(runExample("client.watchInstances('web')", { configure })).rejects.toThrow('enough');
  expect(new Set(sizes)).toEqual(new Set([existingCount + 3, existingCount]));
  await other.close();
});

test('the documented examples for locks and elections acquire and release them', async () => {
  const write = vi.fn(async () => undefined);
  await runExample("client.lock('/locks/web/jobs')", { storage: { write }, report: 'r' });
  expect(write).toHaveBeenCalledWith(
    'r',
    expect.objectContaining({ fencingToken: expect.any(Number) }),
  );
  const scheduleNext = () => Promise.reject(new Error('enough'));
  await expect(runExample('scheduleNext(signal)', { scheduleNext })).rejects.toThrow('enough');
  const log = vi.fn();
  await runExample('election.campaign(', { console: { log } });
  expect(log).toHaveBeenCalledWith('me');
});

test('the documented example for watching nodes begins with a snapshot', async () => {
  await client.put('/config/web/watched', 'x');
  const replaceAll = vi.fn(() => {
    throw new Error('enough');
  });
  await expect(runExample("client.watch('/config/web'", { replaceAll })).rejects.toThrow('enough');
  expect(replaceAll).toHaveBeenCalledWith(
    expect.arrayContaining([expect.objectContaining({ path: '/config/web/watched' })]),
  );
});

test('the documented example for handling errors reads again after a version conflict', async () => {
  await client.put('/config/web/cart/layout', 'v1');
  const readAgain = vi.fn();
  // The example's deadline is short, so an overloaded machine takes the other branch.
  const variables = {
    isRollcallError,
    signal: undefined,
    readAgain,
    checkWhetherApplied: readAgain,
  };
  await runExample('readAgain()', variables);
  expect(readAgain).toHaveBeenCalledOnce();
  await client.delete('/config/web/cart', { recursive: true });
});

test('the documented example for unique IDs needs only the grants on its node', async () => {
  const generator = await cluster.connectAs(await cluster.createPathRole('/ids/orders'));
  const { orders } = await runExample("ids(client, 'orders')", { client: generator, ids }, [
    'orders',
  ]);
  expect((orders as { next(): bigint }).next()).toBeGreaterThan(0n);
});

test('the documented example for sessions has an ephemeral node until the end of its scope', async () => {
  const worker = await cluster.connectAs(await cluster.createPathRole('/workers'));
  const { inScope } = await runExample('client.session(', { client: worker, stop: () => {} }, [
    "inScope: await client.list('/workers')",
  ]);
  expect(inScope).toHaveProperty('nodes.length', 1);
  expect((await worker.list('/workers')).nodes).toEqual([]);
});
