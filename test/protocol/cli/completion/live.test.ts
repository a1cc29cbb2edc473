/**
 * Tests that tab completion offers the names that a command accepts, including recently
 * deregistered instances.
 */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type Completion, lookUpLiveNames } from '../../../../src/cli/commands/completion.js';
import { startTestCluster, type TestCluster } from '../../../support/clusters/in-process.js';

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
});

afterAll(() => cluster.close());

it('tab completion lists registered instances first, then departed ones with the reason', async () => {
  const client = cluster.connect();
  await client.register('web', { port: 1 }, { id: 'here' });
  for (const id of ['gone', 'here-again']) {
    await (await client.register('web', { port: 2 }, { id })).close();
  }
  await client.register('web', { port: 2 }, { id: 'here-again' });
  const completion: Completion = {
    word: 'web/',
    prefix: '',
    candidates: [],
    endpoints: undefined,
    live: 'instances',
  };
  expect(await lookUpLiveNames(client, completion)).toMatchInlineSnapshot(`
    [
      {
        "description": "127.0.0.1:1 UP",
        "value": "web/here",
      },
      {
        "description": "127.0.0.1:2 UP",
        "value": "web/here-again",
      },
      {
        "description": "left: closed",
        "value": "web/gone",
      },
    ]
  `);
});
