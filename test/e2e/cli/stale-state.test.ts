/** Tests that the commands that inspect a cluster show a member's last state without a quorum. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { Processes } from '../../support/system/processes.js';

const NO_QUORUM_EXIT_CODE = 3;
const processes = new Processes();
let cluster: ProcessCluster;
let closeCluster: () => Promise<void>;

const probe = (path: string) =>
  fetch(`http://${cluster.member('r1').httpAddress}${path}`).then(
    ({ ok }) => ok,
    () => false,
  );
const run = (command: string) => processes.run(...command.split(' '), '--timeout', '2s');

const COMMANDS: readonly (readonly [command: string, expectedText: string])[] = [
  ['instances web', 'web-one'],
  ['instances web -o json', '"id":"web-one"'],
  ['services', 'web'],
  ['services show web', '1 UP'],
  ['hosts', '10.0.0.1'],
  ['why web', '1 instance of web is registered'],
  ['why web/web-one', 'web/web-one'],
  ['why web/gone', 'web/gone'],
  ['holders', 'holding'],
];

beforeAll(async () => {
  cluster = await ProcessCluster.start({ members: 2, onEnd: (close) => (closeCluster = close) });
  processes.endpoints = cluster.endpoints;
  const client = connect(cluster.endpoints);
  for (const id of ['web-one', 'gone'])
    await client.register('web', { address: '10.0.0.1', port: id.length }, { id, static: true });
  await client.deregister('web', 'gone');
  await client.lock('/locks/report').acquire();
  const control = await run('instances web');
  expect([control.code, control.err]).toEqual([0, '']);
  await cluster.kill('r2');
  await until(async () => !(await probe('/readyz')), 'r1 knows that it has no quorum');
  await client.close();
}, 60_000);

afterAll(async () => {
  await processes.stopAll();
  await closeCluster();
});

it.concurrent.for(COMMANDS)(
  'without a quorum, `%s` shows the last state with its age, and exits with code 3',
  { timeout: 60_000 },
  async ([command, expectedText], { expect }) => {
    const { code, out, err } = await run(command);
    expect(out).toContain(expectedText);
    expect(err).toMatch(/^STALE: this is the last state of r1, confirmed \d\S* ago\n/);
    expect(err).not.toContain('in that state');
    expect(err).toContain('error: NO_QUORUM');
    expect(code).toBe(NO_QUORUM_EXIT_CODE);
  },
);

it('a service that the last state lacks does not change the exit code', async () => {
  const { code, out, err } = await run('why missing');
  expect(err).toMatch(/^STALE: .*\nin that state: .*missing/);
  expect([code, out]).toEqual([NO_QUORUM_EXIT_CODE, '']);
});

it('a member that has restarted without a quorum does not claim to know the age', async () => {
  await cluster.stop('r1');
  cluster.start('r1');
  await until(() => probe('/livez'), 'r1 has restarted');
  const { code, out, err } = await run('instances web');
  expect(err).toMatch(/^STALE: this is the last state of r1, from before its start \d\S* ago\n/);
  expect([code, out]).toEqual([NO_QUORUM_EXIT_CODE, expect.stringContaining('web-one')]);
}, 60_000);
