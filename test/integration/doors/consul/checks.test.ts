/** Goal: members look after servers that leave it to Consul's agent, where an operator lets them, and nobody turns that against others. */
import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../../../src/client/index.js';
import { OWN_TAG } from '../../../../src/doors/consul/own.js';
import { Reach } from '../../../../src/doors/consul/reach.js';
import { ConsulHarness } from '../../../support/doors/consul/asking.js';
import { mentioning } from '../../../support/errors.js';

const PATIENCE_MS = 10_000;
/** Several looks of a member. */
const WHILE_MS = 2_500;

let consul: ConsulHarness;
let roll: ReturnType<typeof connect>;
beforeAll(async () => {
  consul = await ConsulHarness.start({ checks: '127.0.0.1' });
  roll = connect(consul.harness.address);
});
afterAll(async () => {
  await roll.close();
  await consul.stop();
});

const register = (body: object) =>
  consul.ask('/v1/agent/service/register', { method: 'PUT', body: JSON.stringify(body) });
const status = async (name: string) =>
  (await consul.ask(`/v1/health/service/${name}`)).body[0]?.Checks[0].Status;
const becomes = (name: string, wanted: string) =>
  vi.waitFor(async () => expect(await status(name)).toBe(wanted), PATIENCE_MS);
const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

async function serve(answer: RequestListener, port = 0): Promise<{ server: Server; port: number }> {
  const server = createServer(answer);
  await once(server.listen(port, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    server.close();
    server.closeAllConnections();
  });
  return { server, port: (server.address() as AddressInfo).port };
}

test.each(['HTTP', 'TCP'])(
  'a server is passing while it answers by %s, and critical else',
  async (kind) => {
    const { server, port } = await serve((_, response) => response.end());
    const place = kind === 'HTTP' ? `http://127.0.0.1:${port}/health` : `127.0.0.1:${port}`;
    const Name = `by-${kind}`;
    const Check = { [kind]: place, Interval: '1s', Timeout: '1s', Header: null };
    expect(await register({ Name, Port: port, Check })).toMatchObject({ status: 200 });
    await becomes(Name, 'passing');
    server.close();
    server.closeAllConnections();
    await becomes(Name, 'critical');
    await serve((_, response) => response.end(), port);
    await becomes(Name, 'passing');
  },
);

test('a redirection is not followed', async () => {
  let visits = 0;
  const inner = await serve((_, response) => response.end(String(++visits)));
  let asked = 0;
  const outer = await serve((_, response) => {
    asked++;
    response.writeHead(302, { location: `http://127.0.0.1:${inner.port}/` }).end();
  });
  const Check = { HTTP: `http://127.0.0.1:${outer.port}/`, Interval: '1s', Status: 'passing' };
  await register({ Name: 'redirects', Port: 1, Check });
  await becomes('redirects', 'critical');
  expect([asked > 0, visits]).toEqual([true, 0]);
});

test('a tag that somebody wrote himself makes no member change what belongs to others', async () => {
  const Check = { TCP: '127.0.0.1:1', Interval: '1s', Status: 'passing' };
  await register({ Name: 'forged', ID: 'a', Port: 1, Check });
  const [held] = (await roll.instances('forged')).instances;
  // Its session lives on, and the place is somebody else's now: he says of himself what the first one said.
  const tags = { [OWN_TAG]: held!.tags[OWN_TAG]! };
  await roll.register(
    'forged',
    { port: 2, address: '10.0.0.1', tags },
    { id: held!.id, takeover: true },
  );
  await roll.register('forged', { port: 3, address: '10.0.0.1', tags }, { id: 'another' });
  await pause(WHILE_MS);
  const { instances } = await roll.instances('forged');
  expect(instances.map(({ port, state }) => [port, state])).toEqual([
    [2, 'UP'],
    [3, 'UP'],
  ]);
});

test('nothing that is written into a tag keeps a member from looking after others', async () => {
  const { port } = await serve((_, response) => response.end());
  const own = { id: 'x', from: 1, tags: [], meta: [], by: {} };
  const probe = { everyMs: 1e9, withinMs: 1e9 };
  const many = Array.from({ length: 1_000 }, () => ({ ...probe, tcp: `127.0.0.1:${port}` }));
  const forged = [
    [null, 5, { http: 5 }],
    [probe],
    [{ ...probe, http: 'x' }],
    {},
    many,
    [{ tcp: '' }],
  ];
  for (const [i, probes] of forged.entries()) {
    const tags = { [OWN_TAG]: JSON.stringify({ ...own, probes }) };
    await roll.register('odd', { port: 1, address: '10.0.0.1', tags }, { id: `${i}` });
  }
  const Check = { TCP: `127.0.0.1:${port}`, Interval: '1s' };
  await register({ Name: 'beside', Port: port, Check });
  await becomes('beside', 'passing');
  await pause(WHILE_MS);
  const { instances } = await roll.instances('odd');
  expect(instances.every(({ state }) => state === 'UP')).toBe(true);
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
])('%j is refused', async (check, mentions) => {
  const said = await register({ Name: 'refused', Port: 1, Check: { Interval: '10s', ...check } });
  expect([said.status, said.body]).toEqual([400, mentioning(...mentions)]);
});

test('members look at the default namespace alone, and say so to whoever names another, or belongs to it', async () => {
  await roll.admin.createNamespace('team');
  const owner = connect(consul.harness.address, { namespace: 'team' });
  onTestFinished(() => owner.close());
  const token = await owner.admin.access.createToken('server', { roles: ['service'] });
  const Check = { TCP: '127.0.0.1:1', Interval: '1s' };
  const body = JSON.stringify({ Name: 'elsewhere', Port: 1, Check });
  for (const [query, shown] of [
    ['?ns=team', ''],
    ['', token],
  ] as const) {
    const headers = { 'x-consul-token': shown };
    const path = `/v1/agent/service/register${query}`;
    const said = await consul.ask(path, { method: 'PUT', body, headers });
    expect(said.status).toBe(400);
    expect(said.body).toMatchSnapshot();
  }
});

test('where rules are enforced, members look after whoever may register', async () => {
  const guarded = await ConsulHarness.start({ checks: '127.0.0.1' });
  onTestFinished(() => guarded.stop());
  const founder = connect(guarded.harness.address);
  onTestFinished(() => founder.close());
  const { access } = founder.admin;
  const admin = await access.createToken('admin', { roles: ['admin'] });
  const owner = connect(guarded.harness.address, { token: admin });
  onTestFinished(() => owner.close());
  await access.setRole('server', ['register guarded']);
  const token = await access.createToken('server', { roles: ['server'] });
  const team = await access.createToken('reader', { roles: ['caller'] });
  const accepted = { acceptStrangersAsMembers: true, acceptLosses: true };
  await owner.admin.access.setMode('enforce', accepted);

  const { server, port } = await serve((_, response) => response.end());
  const Check = { HTTP: `http://127.0.0.1:${port}/`, Interval: '1s' };
  const put = (shown: string | undefined, Name = 'guarded') => {
    const headers: Record<string, string> = shown === undefined ? {} : { 'x-consul-token': shown };
    const body = JSON.stringify({ Name, Port: port, Check });
    return guarded.ask('/v1/agent/service/register', { method: 'PUT', body, headers });
  };
  for (const [shown, name] of [[undefined], [team], [token, 'other']] as const)
    expect(await put(shown, name)).toMatchObject({ status: 403 });
  expect(await put(token)).toMatchObject({ status: 200 });
  const becomes = (wanted: string) =>
    vi.waitFor(async () => {
      const headers = { 'x-consul-token': admin };
      const { body } = await guarded.ask('/v1/health/service/guarded', { headers });
      expect(body[0]?.Checks[0].Status).toBe(wanted);
    }, PATIENCE_MS);
  await becomes('passing');
  server.close();
  server.closeAllConnections();
  await becomes('critical');
  await serve((_, response) => response.end(), port);
  await becomes('passing');
});

test('where clouds tell machines their secrets members go only if it is named exactly', () => {
  const metadata = '169.254.169.254';
  expect(new Reach('169.254.0.0/16,0.0.0.0/0').has(metadata)).toBe(false);
  expect(new Reach('169.254.0.0/16').has('169.254.1.1')).toBe(true);
  expect(new Reach(`10.0.0.0/8, ${metadata}`).has(metadata)).toBe(true);
  expect(new Reach(undefined).has('127.0.0.1')).toBe(false);
});
