/** Tests `-o json` of the commands whose default output is a single line. */
import { expect, onTestFinished, test } from 'vitest';
import { runInProcess } from '../../support/cli/run-in-process.js';
import { Harness } from '../../support/protocols/grpc/harness.js';

test('commands that print one value print an object with -o json', async () => {
  const harness = await Harness.start();
  onTestFinished(() => harness.stop());
  const run = (line: string) => runInProcess(harness.address, line);
  const json = async (line: string) => JSON.parse((await run(`${line} -o json`)).split('\n')[0]!);
  await run('register web --static --address 127.0.0.1 --port 81');
  expect(await json('url web')).toEqual({ url: 'http://127.0.0.1:81' });
  expect(await json('tree create /a 1')).toEqual({ path: '/a' });
  await run('tree set /a 2');
  expect(await json('tree history /a --purge')).toMatchObject({ path: '/a', values: 1 });
  expect(await json('tree acl /a --set world:anyone:r')).toMatchObject({ version: 1 });
  expect(await json('access mode')).toEqual({ mode: 'open' });
  expect(await json('access token create ci --role caller')).toEqual({
    token: expect.any(String),
    identity: 'token:ci',
    roles: ['caller'],
    expiryTime: null,
  });
  const mirror = `mirror rollcall://${harness.address} --as old`;
  expect(await json(`${mirror} --dry-run`)).toMatchObject({ instances: 1, gaps: [] });
  await expect(json(mirror)).rejects.toMatchObject({ name: 'UsageError' });
});
