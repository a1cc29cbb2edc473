/** Runs the code examples of `docs/guides/sdk.md` exactly as written, against a new cluster. */
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { startTestCluster, type TestCluster } from '../../support/test-cluster.js';

const TEXT = readFileSync(new URL('../../../docs/guides/sdk.md', import.meta.url), 'utf8');
const BLOCKS = [...TEXT.matchAll(/^```js\n([\s\S]*?)^```$/gm)].map(([, text]) => text!);

let cluster: TestCluster;
let client: Client;

beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  client = cluster.connect();
});

afterAll(() => cluster.close());

type Program = (...values: readonly unknown[]) => Promise<unknown>;
const AsyncFunction = (async () => undefined).constructor as new (...texts: string[]) => Program;

/**
 * Runs the only code block that contains `fragment`, and returns the values of the variables in
 * `resultNames`.
 */
async function runExample(
  fragment: string,
  variables: Readonly<Record<string, unknown>> = {},
  resultNames: readonly string[] = [],
): Promise<Readonly<Record<string, unknown>>> {
  const matches = BLOCKS.filter((text) => text.includes(fragment));
  expect(matches).toHaveLength(1);
  const program = new AsyncFunction(
    'client',
    ...Object.keys(variables),
    `${matches[0]}\nreturn { ${resultNames.join(', ')} };`,
  );
  return (await program(client, ...Object.values(variables))) as Readonly<Record<string, unknown>>;
}

test("the SDK guide's examples for nodes and watched values work on a new cluster", async () => {
  const { nodes } = await runExample("client.create('/app/config'", {}, ['nodes']);
  expect(nodes).toHaveLength(3);
  const log = vi.fn();
  const { limits } = await runExample("client.value('/app/limits'", { console: { log } }, [
    'limits',
  ]);
  expect(log.mock.calls).toEqual([[100], ['LIVE', { rps: 100 }]]);
  await (limits as AsyncDisposable)[Symbol.asyncDispose]();
});

test("the SDK guide's examples for registering, discovering and filtering instances work", async () => {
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

test("the SDK guide's example for watching instances receives changes made in one revision as a single update", async () => {
  const existingCount = (await client.instances('web')).instances.length;
  const other = cluster.connect();
  // All three instances belong to one session, so they are removed together.
  for (const id of ['r1', 'r2', 'r3']) await other.register('web', { port: 1 }, { id });
  const sizes: number[] = [];
  const configure = (list: readonly unknown[]) => {
    sizes.push(list.length);
    if (sizes.length === 1) void client.admin.revokeSession(other.describe().sessions[0]!.id);
    if (list.length === existingCount) throw new Error('enough');
  };
  await expect(runExample("client.watchInstances('web')", { configure })).rejects.toThrow('enough');
  expect(new Set(sizes)).toEqual(new Set([existingCount + 3, existingCount]));
  await other.close();
});

test("the SDK guide's examples for locks and elections acquire and release them", async () => {
  const write = vi.fn(async () => undefined);
  await runExample("client.lock('/locks/jobs')", { storage: { write }, report: 'r' });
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
