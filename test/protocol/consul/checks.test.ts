/**
 * Tests the HTTP and TCP health checks that members run on behalf of the Consul agent. They run
 * only where an operator allows them, and cannot be abused for server-side request forgery.
 */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { CheckAllowlist } from '../../../src/health/allowlist.js';
import { connect } from '../../support/client.js';
import { mentioning } from '../../support/errors.js';
import { checkStatus, runChecksUntil, serve } from '../../support/protocols/consul/checks.js';
import { ConsulHarness } from '../../support/protocols/consul/harness.js';

let consul: ConsulHarness;
beforeAll(async () => {
  consul = await ConsulHarness.start({ checks: '127.0.0.1' });
});
afterAll(() => consul.stop());

const register = (body: object) =>
  consul.request('/v1/agent/service/register', { method: 'PUT', body: JSON.stringify(body) });
const waitForStatus = (name: string, expectedStatus: string) =>
  runChecksUntil(consul, () => checkStatus(consul, name), expectedStatus);

test.each(['HTTP', 'TCP'])(
  'a Consul %s check is passing while the server responds, and critical otherwise',
  async (kind) => {
    const { server, port } = await serve((_, response) => response.end());
    const target = kind === 'HTTP' ? `http://127.0.0.1:${port}/health` : `127.0.0.1:${port}`;
    const Name = `by-${kind}`;
    const Check = { [kind]: target, Interval: '1s', Timeout: '10s', Header: null };
    expect(await register({ Name, Port: port, Check })).toMatchObject({ status: 200 });
    await waitForStatus(Name, 'passing');
    server.close();
    server.closeAllConnections();
    await waitForStatus(Name, 'critical');
    await serve((_, response) => response.end(), port);
    await waitForStatus(Name, 'passing');
  },
);

test.each([
  ['times out makes the instance a suspect', 'silent', { state: 'UP', suspect: true }],
  [
    'gets connection refused marks the instance DOWN',
    'refusing',
    { state: 'DOWN', suspect: undefined },
  ],
])('a Consul HTTP check that %s', async (_, Name, expected) => {
  // Set `minimumHealthy` so that a single timed-out instance stays listed as a suspect.
  await consul.client.admin.setService(Name, { minimumHealthy: 50 });
  let isResponding = true;
  const { server, port } = await serve((_, response) => isResponding && response.end());
  const Check = { HTTP: `http://127.0.0.1:${port}/`, Interval: '1s', Timeout: '300ms' };
  await register({ Name, Port: port, Check });
  await waitForStatus(Name, 'passing');
  isResponding = false;
  if (Name === 'refusing') server.close();
  const read = async () => {
    await consul.harness.time.advance(500);
    const [instance] = (await consul.client.instances(Name)).instances;
    return { state: instance?.state, suspect: instance?.suspect };
  };
  await expect.poll(read, { interval: 50 }).toEqual(expected);
  // Read again to verify that the state is stable and that a DOWN instance does not turn into a
  // listed suspect later.
  expect(await read()).toEqual(expected);
});

test('a Consul HTTP check does not follow redirects', async () => {
  let visits = 0;
  const redirectTarget = await serve((_, response) => response.end(String(++visits)));
  let checkCount = 0;
  const redirectingServer = await serve((_, response) => {
    checkCount++;
    response.writeHead(302, { location: `http://127.0.0.1:${redirectTarget.port}/` }).end();
  });
  const Check = {
    HTTP: `http://127.0.0.1:${redirectingServer.port}/`,
    Interval: '1s',
    Status: 'passing',
  };
  await register({ Name: 'redirects', Port: 1, Check });
  await waitForStatus('redirects', 'critical');
  expect([checkCount > 0, visits]).toEqual([true, 0]);
});

test.each([
  [{ HTTP: 'http://10.0.0.1/' }, ['10.0.0.1', '--consul-checks']],
  [{ HTTP: 'http://[::ffff:169.254.169.254]/latest' }, ['::ffff:a9fe:a9fe', '--consul-checks']],
  [{ HTTP: 'http://2130706434/' }, ['127.0.0.2', '--consul-checks']],
  [{ HTTP: 'file:///etc/passwd' }, ['http://', 'file:///etc/passwd']],
  [{ TCP: '127.0.0.1' }, ['TCP', '127.0.0.1']],
  [{ HTTP: 'http://127.0.0.1/', Method: 'DELETE' }, ['GET', 'Method']],
  [{ HTTP: 'http://127.0.0.1/', Header: { a: ['b'] } }, ['GET', 'Header']],
  [{ HTTP: 'http://127.0.0.1/', Interval: 'soon' }, ['Interval', 'soon']],
])(
  'a Consul registration with the disallowed or invalid check %j is rejected with 400',
  async (check, mentions) => {
    const response = await register({
      Name: 'refused',
      Port: 1,
      Check: { Interval: '10s', ...check },
    });
    expect([response.status, response.body]).toEqual([400, mentioning(...mentions)]);
  },
);

test('a Consul TCP check outside the default namespace is rejected, whether selected by ?ns or by token', async () => {
  await consul.client.admin.createNamespace('team');
  const owner = connect(consul.harness.address, { namespace: 'team' });
  onTestFinished(() => owner.close());
  const token = await owner.admin.access.createToken('server', { roles: ['service'] });
  const Check = { TCP: '127.0.0.1:1', Interval: '1s' };
  const body = JSON.stringify({ Name: 'elsewhere', Port: 1, Check });
  for (const [query, presentedToken] of [
    ['?ns=team', ''],
    ['', token],
  ] as const) {
    const headers = { 'x-consul-token': presentedToken };
    const path = `/v1/agent/service/register${query}`;
    const response = await consul.request(path, { method: 'PUT', body, headers });
    expect(response.status).toBe(400);
    expect(response.body).toMatchSnapshot();
  }
});

test('in enforce mode, members run Consul checks only for tokens that may register the service', async () => {
  const enforcing = await ConsulHarness.start({ checks: '127.0.0.1' });
  onTestFinished(() => enforcing.stop());
  const bootstrapClient = connect(enforcing.harness.address);
  onTestFinished(() => bootstrapClient.close());
  const { access } = bootstrapClient.admin;
  const admin = await access.createToken('admin', { roles: ['admin'] });
  const owner = connect(enforcing.harness.address, { token: admin });
  onTestFinished(() => owner.close());
  await access.setRole('server', ['register guarded']);
  const token = await access.createToken('server', { roles: ['server'] });
  const readerToken = await access.createToken('reader', { roles: ['caller'] });
  const confirmations = { allowUnauthenticatedPeers: true, allowDeregistrations: true };
  await owner.admin.access.setMode('enforce', confirmations);

  const { server, port } = await serve((_, response) => response.end());
  const Check = { HTTP: `http://127.0.0.1:${port}/`, Interval: '1s' };
  const put = (presentedToken: string | undefined, Name = 'guarded') => {
    const headers: Record<string, string> =
      presentedToken === undefined ? {} : { 'x-consul-token': presentedToken };
    const body = JSON.stringify({ Name, Port: port, Check });
    return enforcing.request('/v1/agent/service/register', { method: 'PUT', body, headers });
  };
  for (const [presentedToken, name] of [[undefined], [readerToken], [token, 'other']] as const)
    expect(await put(presentedToken, name)).toMatchObject({ status: 403 });
  expect(await put(token)).toMatchObject({ status: 200 });
  const status = () => checkStatus(enforcing, 'guarded', { 'x-consul-token': admin });
  const waitForStatus = (expectedStatus: string) =>
    runChecksUntil(enforcing, status, expectedStatus);
  await waitForStatus('passing');
  server.close();
  server.closeAllConnections();
  await waitForStatus('critical');
  await serve((_, response) => response.end(), port);
  await waitForStatus('passing');
});

test('the check allowlist permits the cloud metadata address only if it is listed exactly', () => {
  const metadata = '169.254.169.254';
  expect(new CheckAllowlist('169.254.0.0/16,0.0.0.0/0').has(metadata)).toBe(false);
  expect(new CheckAllowlist('169.254.0.0/16').has('169.254.1.1')).toBe(true);
  expect(new CheckAllowlist(`10.0.0.0/8, ${metadata}`).has(metadata)).toBe(true);
  expect(new CheckAllowlist(undefined).has('127.0.0.1')).toBe(false);
});
