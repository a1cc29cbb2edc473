/** Checks properties that every HTTP route must have, for all rows of the route tables. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { CheckAllowlist } from '../../../../src/common/health/allowlist.js';
import { NAMESPACE_HEADER } from '../../../../src/common/rpc/service-definitions.js';
import { createConsulApi, startConsulServer } from '../../../../src/protocols/consul/server.js';
import { ROUTES } from '../../../../src/protocols/http/routes/route-table.js';
import { startHttpServer } from '../../../../src/protocols/http/server.js';
import { VIEW_NAMES } from '../../../../src/protocols/http/ui/view-cache.js';
import { connect } from '../../../support/client/connect.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';

interface Target {
  readonly listener: 1 | 2;
  readonly verb: string;
  readonly path: string;
  readonly parameters: readonly string[];
}

const VIEW_PARAMETERS = ['before', 'find', 'from', 'graphs', 'kind', 'links', 'order', 'problems'];
const CONSUL_PARAMETERS = ['filter', 'tag', 'format', 'index', 'wait', 'node-meta', 'separator'];
const CONSUL_ROUTES = createConsulApi({
  allowlist: new CheckAllowlist(undefined),
  trustedProxies: [],
}).routes;

const TARGETS: readonly Target[] = [
  ...ROUTES.map(
    ({ verb, path, parameters }): Target => ({
      listener: 1,
      verb,
      path: `/api/v1${path.replace(/\{\w+\}/g, 'web')}?`,
      parameters: Object.keys(parameters),
    }),
  ),
  ...VIEW_NAMES.map(
    (name): Target => ({
      listener: 1,
      verb: 'GET',
      path: `/ui/views/${name}?name=web&`,
      parameters: VIEW_PARAMETERS,
    }),
  ),
  ...CONSUL_ROUTES.map(
    ({ verb, path }): Target => ({
      listener: 2,
      verb,
      path: `${path.replace(/:\w+(\{.*?\})?|\*/g, 'web')}?`,
      parameters: CONSUL_PARAMETERS,
    }),
  ),
];

let harness: Harness;
let [adminToken, outsiderToken] = ['', ''];

beforeAll(async () => {
  harness = await Harness.start({ extraListeners: [startHttpServer, startConsulServer] });
  await using bootstrapClient = connect(harness.address);
  adminToken = await bootstrapClient.admin.access.createToken('ann', { roles: ['admin'] });
  await using admin = connect(harness.address, { token: adminToken });
  const { access } = admin.admin;
  await admin.register('web', { address: '10.0.0.1', port: 80 }, { static: true });
  for (const name of ['own', 'secret']) await admin.admin.createNamespace(name);
  await using tenant = connect(harness.address, { token: adminToken, namespace: 'own' });
  outsiderToken = await tenant.admin.access.createToken('bob', { roles: ['caller'] });
  await access.setMode('enforce', { allowDeregistrations: true, allowUnauthenticatedPeers: true });
});

afterAll(() => harness.stop());

async function send(
  { listener, verb, path }: Target,
  query: string,
  headers: Record<string, string>,
) {
  const url = `http://${harness.member.protocolServers[listener]!.address}${path}${query}`;
  const response = await fetch(url, {
    method: verb,
    headers,
    ...(verb === 'PUT' && { body: '{}' }),
  });
  return { status: response.status, body: await response.text() };
}

test.concurrent.for(TARGETS)(
  '$verb $path does not reveal whether a namespace exists',
  async (target, { expect }) => {
    const sendTo = async (namespace: string) => {
      const headers = {
        authorization: `Bearer ${outsiderToken}`,
        [NAMESPACE_HEADER]: namespace,
        'x-consul-namespace': namespace,
      };
      const { status, body } = await send(target, '', headers);
      return { status, body: status === 200 ? '' : body.replaceAll(namespace, 'NAME') };
    };
    expect(await sendTo('secret')).toEqual(await sendTo('absent'));
  },
);

test.each(TARGETS.filter(({ verb }) => verb === 'GET'))(
  '$verb $path has no internal error for the name of an object property',
  async (target) => {
    const failures: string[] = [];
    for (const name of target.parameters)
      for (const value of ['__proto__', 'hasOwnProperty']) {
        const { body } = await send(target, `${name}=${value}`, {
          authorization: `Bearer ${adminToken}`,
        });
        if (body.includes('internal error')) failures.push(`${name}=${value}`);
      }
    expect(failures).toEqual([]);
  },
);
