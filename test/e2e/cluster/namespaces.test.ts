/**
 * Tests that namespaces isolate environments within one cluster for every kind of client: the CLI,
 * the SDK, plain gRPC and ZooKeeper clients. Uses real members.
 */
import { credentials, Client as GrpcClient, Metadata } from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Client, type ClientOptions, connect } from '../../../src/client/index.js';
import type * as wire from '../../../src/gen/index.js';
import { services } from '../../../src/rpc/definitions.js';
import { TestCluster } from '../../support/cluster.js';
import { errorWith } from '../../support/errors.js';
import { normalizeOutput } from '../../support/process-output.js';
import { Processes } from '../../support/processes.js';
import { create, ZooKeeperWireClient } from '../../support/protocols/zookeeper/talk.js';

/** Long enough for several CLI commands in sequence. */
const TIMEOUT_MS = 60_000;
const STAGING = ['--namespace', 'staging'] as const;

const processes = new Processes();
const clients: Client[] = [];
let cluster: TestCluster;
let closeCluster: () => Promise<void>;

function client(options: ClientOptions = {}): Client {
  const made = connect(cluster.endpoints, options);
  clients.push(made);
  return made;
}

beforeAll(async () => {
  cluster = await TestCluster.start({
    zookeeper: true,
    flags: ['--zookeeper-namespace', 'staging'],
    onEnd: (close) => (closeCluster = close),
  });
  processes.endpoints = cluster.endpoints;
  const made = await processes.run('namespace', 'create', 'staging');
  expect(made).toMatchObject({ code: 0, err: '' });
}, TIMEOUT_MS);

afterAll(async () => {
  await Promise.all(clients.map((one) => one.close()));
  await processes.stopAll();
  await closeCluster();
});

test(
  'a server registered in one namespace is discoverable only in that namespace',
  async () => {
    const [here, there] = [client({ namespace: 'staging' }), client()];
    await here.register('web', { address: '10.0.0.1', port: 80 });
    await using found = here.discover('web');
    await found.ready();
    expect(found.instances).toMatchObject([{ address: '10.0.0.1' }]);
    expect((await there.instances('web')).instances).toEqual([]);
    expect(await there.services()).toEqual([]);
    expect((await processes.run(...STAGING, 'services')).out).toContain('web');
    expect((await processes.run('services')).out).not.toContain('web');
  },
  TIMEOUT_MS,
);

test(
  '`services set --expect` in a non-default namespace warns that no metric or alert covers it',
  async () => {
    const words = ['services', 'set', 'api', '--expect', '3'];
    const set = await processes.run(...STAGING, ...words);
    expect(set.code).toBe(0);
    expect(normalizeOutput(set.err)).toMatchInlineSnapshot(`
      "service 'api' not found
      no metric and no alarm counts services of staging: see \`rollcall services\` there
      if the service name was a typo, undo this with: rollcall services set api --expect 0"
    `);
    expect((await processes.run(...STAGING, 'services')).out).toMatch(/^api .*3/m);
    expect((await processes.run(...STAGING, ...words.slice(0, -1), '0')).err).toBe('');
    expect(normalizeOutput((await processes.run(...words)).err)).toMatchInlineSnapshot(`
      "service 'api' not found
      if the service name was a typo, undo this with: rollcall services set api --expect 0"
    `);
  },
  TIMEOUT_MS,
);

test(
  'ZooKeeper clients use the namespace configured for the ZooKeeper listener',
  async () => {
    const { zookeeperPort } = cluster.member('r1');
    const talk = await ZooKeeperWireClient.begin(`127.0.0.1:${zookeeperPort}`);
    const { code } = await talk.do(...create('/by-zookeeper', 'x'));
    talk.close();
    expect(code).toBe(0);
    expect(await client({ namespace: 'staging' }).get('/by-zookeeper')).toBeDefined();
    expect(await client().get('/by-zookeeper')).toBeUndefined();
  },
  TIMEOUT_MS,
);

test(
  'a plain gRPC call selects its namespace with the rollcall-namespace header',
  async () => {
    await client({ namespace: 'staging' }).create('/of-staging', 'x');
    const [endpoint = ''] = cluster.endpoints;
    const grpc = new GrpcClient(endpoint, credentials.createInsecure());
    const ask = (headers: Record<string, string>) =>
      new Promise<string>((resolve) => {
        const { path, requestSerialize, responseDeserialize } = services.Tree.Get;
        const metadata = new Metadata();
        for (const [name, value] of Object.entries(headers)) metadata.set(name, value);
        const request = { path: '/of-staging' } as wire.GetRequest;
        const serialize = requestSerialize as (message: wire.GetRequest) => Buffer;
        grpc.makeUnaryRequest(
          path,
          serialize,
          responseDeserialize,
          request,
          metadata,
          (error, found) =>
            resolve(error?.details ?? (found?.node === undefined ? 'absent' : 'there')),
        );
      });
    expect(await ask({ 'rollcall-namespace': 'staging' })).toBe('there');
    expect(await ask({})).toBe('absent');
    expect(await ask({ 'rollcall-namespace': 'default' })).toBe('absent');
    expect(await ask({ 'rollcall-namespace': 'none' })).toMatchInlineSnapshot(
      `"namespace "none" does not exist or is not accessible to ip:127.0.0.1"`,
    );
    expect(await ask({ 'rollcall-namespace': '../x' })).toMatchInlineSnapshot(
      `"a namespace name must have at most 64 lowercase letters, digits, "-", "_" and ".", and start with a letter or digit"`,
    );
    grpc.close();
  },
  TIMEOUT_MS,
);

test(
  'a token created in a namespace selects that namespace implicitly and is denied in others',
  async () => {
    const command = ['access', 'token', 'create', 'ci', '--role', 'operator'];
    const token = (await processes.run(...STAGING, ...command)).out.trim();
    expect(token).toMatch(/^rct_staging\/ci\./);
    const bearer = client({ token });
    await bearer.create('/by-token', 'x');
    expect(await client({ namespace: 'staging' }).get('/by-token')).toBeDefined();
    await expect(client({ token, namespace: 'other' }).get('/by-token')).rejects.toThrow(
      errorWith('DENIED', '"other"'),
    );
  },
  TIMEOUT_MS,
);

test(
  '`namespace list` shows all namespaces, and `namespace remove` needs --recursive for one with nodes',
  async () => {
    await processes.run('namespace', 'create', 'brief');
    await processes.run('--namespace', 'brief', 'tree', 'create', '/x', 'y');
    const listed = await processes.run('namespace', 'list', '-o', 'json');
    const names = (JSON.parse(listed.out) as { name: string }[]).map(({ name }) => name);
    expect(names).toEqual(['default', 'brief', 'staging']);
    const refused = await processes.run('namespace', 'remove', 'brief');
    expect(normalizeOutput(refused.err)).toMatchInlineSnapshot(`
      "error: NOT_EMPTY: namespace brief contains 1 nodes: delete them first, or remove it recursively
        hint: \`rollcall --namespace brief sessions\` names its clients; --recursive deletes its nodes with it"
    `);
    const removed = await processes.run('namespace', 'remove', 'brief', '--recursive');
    expect(removed).toMatchObject({ code: 0, err: '' });
    const gone = await processes.run('--namespace', 'brief', 'tree', 'ls', '/');
    expect(normalizeOutput(gone.err)).toMatchInlineSnapshot(`
      "error: namespace "brief" not found
        hint: see \`rollcall namespace list\`, or make it with \`rollcall namespace create\`"
    `);
  },
  TIMEOUT_MS,
);
