/** Tests that every way to register can move the primary, and that every reader follows it. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandDepsStorage, getCommandDeps } from '../../../src/cli/command-deps.js';
import { createProgram } from '../../../src/cli/program.js';
import { startConsulServer } from '../../../src/protocols/consul/server.js';
import { startDnsServer } from '../../../src/protocols/dns/server.js';
import { startEurekaServer } from '../../../src/protocols/eureka/server.js';
import { startHttpServer } from '../../../src/protocols/http/server.js';
import { mentioning } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { createDnsClient, untilServing } from '../../support/protocols/dns/query.js';
import { Harness } from '../../support/protocols/grpc/harness.js';

const [CONSUL, EUREKA, REST, DNS] = [1, 2, 3, 4];

let harness: Harness;
let client: ReturnType<typeof connect>;
let lastPort = 0;
const listenerAddress = (listener: number) => harness.member.protocolServers[listener]!.address;

beforeAll(async () => {
  harness = await Harness.start({
    extraListeners: [
      startConsulServer,
      startEurekaServer,
      startHttpServer,
      (context) => startDnsServer({ ...context, enabledProtocols: ['dns', 'consul'] }),
    ],
  });
  client = connect(harness.address);
  await untilServing(listenerAddress(DNS));
});
afterAll(async () => {
  await client.close();
  await harness.stop();
});

async function send(listener: number, method: string, path: string, body?: object) {
  const headers = { accept: 'application/json', 'content-type': 'application/json' };
  const init = { method, headers, ...(body && { body: JSON.stringify(body) }) };
  const response = await fetch(`http://${listenerAddress(listener)}${path}`, init);
  const text = await response.text();
  expect(response.ok, text).toBe(true);
  return text;
}

async function rollcall(line: string): Promise<string> {
  let printed = '';
  const write = (_: string, text: string) => {
    printed += text;
  };
  const args = [...line.split(' '), '--endpoints', harness.address];
  await commandDepsStorage.run({ ...getCommandDeps(), write }, async () =>
    (await createProgram(args)).parseAsync(args, { from: 'user' }),
  );
  return printed;
}

/** Returns the addresses of the primary in DNS, after checking that the SDK has the same. */
async function findPrimaries(service: string): Promise<string[]> {
  const query = createDnsClient(listenerAddress(DNS));
  const { answers = [] } = await query(`primary.${service}.rollcall.internal`, 'A');
  const addresses = answers.map((answer) => (answer as { data: string }).data).sort();
  await using reader = connect(harness.address);
  const discovery = reader.discover(service, { policy: 'round-robin' });
  await discovery.ready({ min: 0 });
  const pick = () => discovery.pick({ role: 'primary' }).address;
  if (addresses.length === 0) expect(pick).toThrow();
  else expect([...new Set([pick(), pick()])].sort()).toEqual(addresses);
  return addresses;
}

function register(service: string, id: 'a' | 'b', role: string) {
  const address = id === 'a' ? '10.0.0.1' : '10.0.0.2';
  return client.register(service, { address, port: ++lastPort, tags: { role } }, { id });
}

async function getHealth(name: string): Promise<string> {
  const { services } = JSON.parse(await send(REST, 'GET', '/api/v1/services'));
  return services.find(({ service }: { service: string }) => service === name).reason;
}

const address = '10.0.0.2';
const WRITERS: Record<string, (role: string) => Promise<unknown>> = {
  consul: (role) =>
    send(CONSUL, 'PUT', '/v1/agent/service/register', {
      Name: 'consul-db',
      Address: address,
      Port: 5001,
      Tags: [role],
    }),
  eureka: (role) => {
    const port = { $: 5002, '@enabled': 'true' };
    const instance = {
      instanceId: 'b',
      app: 'EUREKA-DB',
      hostName: address,
      ipAddr: address,
      port,
    };
    const fields = { status: 'UP', dataCenterInfo: { name: 'MyOwn' }, metadata: { role } };
    return send(EUREKA, 'POST', '/eureka/apps/EUREKA-DB', { instance: { ...instance, ...fields } });
  },
  rest: (role) =>
    send(REST, 'PUT', '/api/v1/services/rest-db/instances/b', {
      address,
      port: 5003,
      tags: { role },
    }),
  tree: (role) => {
    const data = JSON.stringify({ address, port: 5004, tags: { role } });
    const path = '/services/tree-db/b';
    return role === 'replica' ? client.create(path, data) : client.set(path, data);
  },
};

test.each(Object.keys(WRITERS))(
  'a replica that gains the tag through %s supersedes the primary',
  async (name) => {
    const service = `${name}-db`;
    const oldPrimary = await register(service, 'a', 'primary');
    await WRITERS[name]!('replica');
    expect([await findPrimaries(service), await getHealth(service)]).toEqual([['10.0.0.1'], 'ok']);
    await WRITERS[name]!('primary');
    await oldPrimary.close();
    await register(service, 'a', 'primary');
    expect(await findPrimaries(service)).toEqual([address]);
    expect(await getHealth(service)).toBe('primary_conflict');
  },
);

test('the CLI shows a second claim and a missing primary, and `promote` resolves them', async () => {
  const first = await register('db', 'a', 'primary');
  await register('db', 'b', 'primary');
  expect(await rollcall('instances db')).toMatch(/PRIMARY\n.* current\n.* standby\n/);
  expect(await rollcall('promote db/b --dry-run')).toBe(
    'db/b would become the primary, and supersede db/a\n',
  );
  expect(await rollcall('promote db/a --dry-run')).toContain('db/a is already the primary');
  expect(await rollcall('why db')).not.toContain('no primary');
  await rollcall('promote db/a');
  await first.setState('DOWN');
  expect(await rollcall('promote db/a --dry-run')).toContain('no primary while db/a is DOWN');
  expect(await findPrimaries('db')).toEqual([]);
  expect(await getHealth('db')).toBe('no_primary');
  expect(await rollcall('why db/b')).toEqual(
    mentioning('does not name it', 'rollcall promote db/b'),
  );

  expect(await rollcall('promote db/b --reason failover')).toEqual(
    mentioning(
      'db/b promoted',
      'db/b is the primary',
      'db/a has the primary tag, but is a former primary, or the primary record',
    ),
  );
  expect(await findPrimaries('db')).toEqual([address]);
  expect(await rollcall('events audit')).toMatch(/promote +db\/b .* failover/);
  const events: { type: string; service?: string; id: string; status: string }[] = JSON.parse(
    await rollcall('events -o json'),
  );
  expect(
    events
      .filter(({ service, type }) => type === 'primary' && service === 'db')
      .map(({ id, status }) => `${id} ${status}`),
  ).toEqual(['a current', 'b standby', 'b superseded', 'a superseded', 'b current']);
  expect(await rollcall('promote db/a')).toEqual(mentioning('no primary while db/a is DOWN'));
});

test('a former primary gets no calls while its successor restarts, and `status` names the remedy', async () => {
  const a = await register('pair', 'a', 'primary');
  const b = await register('pair', 'b', 'replica');
  await a.close();
  await b.set({ tags: { role: 'primary' } });
  await register('pair', 'a', 'primary');
  await b.close();
  expect([await findPrimaries('pair'), await getHealth('pair')]).toEqual([[], 'no_primary']);
  expect(await rollcall('status')).toMatch(/pair\/a .* former primary.*`rollcall promote pair\/a`/);
  await register('pair', 'b', 'primary');
  expect(await findPrimaries('pair')).toEqual([address]);
  await rollcall('promote pair --reset');
});

test('adding the tag to running servers is reported until a reset lets their health decide', async () => {
  const a = await register('adopted', 'a', 'replica');
  const b = await register('adopted', 'b', 'replica');
  await a.setState('DOWN');
  for (const server of [a, b]) await server.set({ tags: { role: 'primary' } });
  const hint = /if a check decides the primary, run `rollcall promote adopted --reset`/i;
  const expectHint = async () => {
    for (const command of ['status', 'why adopted', 'why adopted/a', 'why adopted/b'])
      expect(await rollcall(command), command).toMatch(hint);
  };
  expect(await getHealth('adopted')).toBe('primary_conflict');
  await expectHint();
  await b.setState('DOWN');
  await a.setState('UP');
  expect([await findPrimaries('adopted'), await getHealth('adopted')]).toEqual([[], 'no_primary']);
  await expectHint();

  expect(await rollcall('promote adopted --reset')).toContain('adopted/a is the primary');
  expect(await findPrimaries('adopted')).toEqual(['10.0.0.1']);
  expect(await getHealth('adopted')).toBe('instances_down');
  await b.setState('UP');
  expect(await findPrimaries('adopted')).toEqual(['10.0.0.1']);
  expect(await rollcall('status')).not.toMatch(hint);
});

test.each([
  ['if a check decides', 'checked', 0, ['10.0.0.1']],
  ['otherwise', 'manual', 1, []],
])(
  'the command that `status` names for a superseded claimant %s gives it the role',
  async (_, service, index, afterFailback) => {
    const a = await register(service, 'a', 'primary');
    const b = await register(service, 'b', 'primary');
    const findLines = async () =>
      (await rollcall('status')).split('\n').filter((line) => line.includes(`${service}/`));
    await rollcall(`promote ${service}/a`);
    expect(await findLines()).toEqual([]);
    await a.setState('DOWN');
    const [line] = await findLines();
    const commands = line!.match(/(?<=run `rollcall ).*?(?=`)/g)!;
    expect(commands).toEqual([`promote ${service} --reset`, `promote ${service}/b`]);
    expect(await rollcall(`why ${service}/b`)).toEqual(mentioning(...commands));
    expect(await rollcall(`why ${service}`)).toContain(commands[0]);
    const { superseded } = JSON.parse(await rollcall('status -o json'));
    expect(superseded).toContainEqual({ service, id: 'b' });

    await rollcall(commands[index]!);
    expect([await findPrimaries(service), await findLines()]).toEqual([[address], []]);
    await b.setState('DOWN');
    await a.setState('UP');
    expect(await findPrimaries(service)).toEqual(afterFailback);
  },
);

test('`why` says that a service has no primary after the promoted one has left', async () => {
  const primary = await register('left', 'a', 'primary');
  await register('left', 'b', 'replica');
  await rollcall('promote left/a');
  await primary.close();
  expect(await rollcall('why left')).toEqual(
    mentioning('left/a left', 'left has no primary', 'rollcall promote left/ID'),
  );
});

test('`why` advises undraining a drained primary, and not choosing another', async () => {
  await register('drained', 'a', 'primary');
  await register('drained', 'b', 'replica');
  await rollcall('promote drained/a');
  await rollcall('drain drained/a --force --reason test');
  const text = await rollcall('why drained');
  expect(text).toEqual(mentioning('rollcall undrain drained/a', 'drained has no primary'));
  expect(text).not.toContain('give a replica the tag');
});

test('`why` says that the role check of a standby may be meant to fail', async () => {
  await register('checked', 'a', 'primary');
  const standby = await register('checked', 'b', 'primary');
  await standby.reportCheck({ id: 'role', status: 'critical' });
  expect(await rollcall('why checked/b')).toContain('unless it tests for the primary role');
});

test('a service that no longer has a primary is unhealthy until its record is reset', async () => {
  const registration = await register('plain', 'a', 'primary');
  await rollcall('promote plain/a');
  await registration.set({ tags: {} });
  expect(await getHealth('plain')).toBe('no_primary');
  await expect(rollcall('promote plain/a')).rejects.toThrow('does not have the tag');
  await rollcall('promote plain --reset');
  expect(await getHealth('plain')).toBe('ok');
  await expect(rollcall('promote plain --reset')).rejects.toThrow('no primary record');
});

test('under .consul, primary is a tag until REST promotes an instance, and again after a reset', async () => {
  const query = createDnsClient(listenerAddress(DNS));
  const findTagged = async () => (await query('primary.pool.service.consul', 'A')).answers!.length;
  await register('pool', 'a', 'primary');
  await register('pool', 'b', 'primary');
  expect([await findPrimaries('pool'), await findTagged()]).toEqual([['10.0.0.1'], 2]);
  await send(REST, 'PUT', '/api/v1/services/pool/primary', { id: 'b' });
  expect([await findPrimaries('pool'), await findTagged()]).toEqual([[address], 1]);
  await send(REST, 'DELETE', '/api/v1/services/pool/primary');
  expect([await findPrimaries('pool'), await findTagged()]).toEqual([[address], 2]);
});

test('the only healthy claimant is the primary after a rolling update that starts it first', async () => {
  const old = await register('surge', 'a', 'primary');
  await register('surge', 'b', 'primary');
  await old.setState('DRAINING');
  expect([await findPrimaries('surge'), await getHealth('surge')]).toEqual([[address], 'ok']);
});
