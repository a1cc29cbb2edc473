/** Every route of the REST API, the web UI, and the Consul and Eureka APIs. */
import { CheckAllowlist } from '../../../src/common/health/allowlist.js';
import { createConsulApi } from '../../../src/protocols/consul/server.js';
import { EUREKA_API } from '../../../src/protocols/eureka/server.js';
import type { Route } from '../../../src/protocols/http/routes/route-builders.js';
import { VIEW_NAMES } from '../../../src/protocols/http/ui/view-cache.js';
import { sendRaw } from '../protocols/http/raw-request.js';
import { buildMessage } from './native-operations.js';
import { defineOperation, lookUp, type Operation } from './operation.js';
import { KEY, PORT, type Target } from './victim.js';

export interface HttpClient {
  readonly address: string;
  readonly token?: string | undefined;
}

/** A query string and a body. */
type Variant = readonly [query: string, body?: unknown];
type VariantTable = Readonly<Record<string, (target: Target) => readonly Variant[]>>;

function defineRoute(
  { address, token }: HttpClient,
  { verb: method, path }: { readonly verb: string; readonly path: string },
  getParams: (target: Target) => Record<string, unknown>,
  getVariants: VariantTable[string],
): Operation {
  const headers = {
    accept: 'application/json',
    ...(token && { authorization: `Bearer ${token}` }),
  };
  const fill = (target: Target) =>
    path.replace(
      /:(\w+)(?:\{\.\+\}|\?)?|\{(\w+)\}|\*/g,
      (all, first, second) => `${lookUp(getParams(target), first ?? second ?? all)}`,
    );
  return defineOperation(
    `${method} ${path}`,
    (target) =>
      getVariants(target).map(([query, body]) => ({ url: `${fill(target)}?${query}`, body })),
    async ({ url, body }) => {
      const response = await sendRaw(address, url, { method, headers, body: JSON.stringify(body) });
      const text = response.body.replace(/(?<="(?:Value|data)": ?")[^"]+/g, (value) =>
        Buffer.from(value, 'base64').toString(),
      );
      return { isAccepted: response.status < 300, text: `${response.status} ${text}` };
    },
  );
}

export function listRestRoutes(client: HttpClient, routes: readonly Route<never>[]): Operation[] {
  const getParams = (target: Target) => ({ ...target, path: target.path.slice(1), region: 'west' });
  return routes.map(({ verb, path, body, parameters }) =>
    defineRoute(client, { verb, path: `/api/v1${path}` }, getParams, (target) => {
      if (body === 'bytes' || body === 'ServiceSettings') return [['', { minimumHealthy: 9 }]];
      if (body !== undefined) return [['', buildMessage(body, target)]];
      const { service, host } = target;
      const options = Object.entries({
        service,
        host,
        reason: 'test',
        history: true,
        list: true,
        values: true,
      });
      return [
        [''],
        ...options
          .filter(([name]) => name in parameters)
          .map((option): Variant => [option.join('=')]),
      ];
    }),
  );
}

export function listViews(client: HttpClient): Operation[] {
  return ['/metrics', ...VIEW_NAMES.map((name) => `/ui/views/${name}`)].map((path) =>
    defineRoute(
      client,
      { verb: 'GET', path },
      () => ({}),
      (target) => {
        const queries: Record<string, string> = {
          service: `name=${target.service}`,
          host: `name=${target.host}`,
          tree: `path=${target.path}`,
          lock: `path=${target.path}`,
          find: 'find=unreadable',
        };
        return [[queries[path.split('/').at(-1)!] ?? '']];
      },
    ),
  );
}

const withoutArguments = (): Variant[] => [['']];
const FAILING = { TTL: '1h', Status: 'critical' };

const CONSUL_VARIANTS: VariantTable = {
  'PUT /v1/agent/service/register': ({ service, id, address }) => [
    ['', { Name: service, ID: id, Address: address, Port: PORT, Check: FAILING }],
  ],
  'PUT /v1/agent/service/deregister': withoutArguments,
  'PUT /v1/agent/service/maintenance': () => [['enable=true']],
  'PUT /v1/agent/maintenance': () => [['enable=true']],
  'PUT /v1/agent/check/register': ({ id }) => [
    ['', { Name: 'disk', ...FAILING }],
    ['', { Name: `service:${id}`, ServiceID: id, ...FAILING }],
  ],
  'PUT /v1/agent/check/deregister': withoutArguments,
  'PUT /v1/agent/check/pass': withoutArguments,
  'PUT /v1/agent/check/warn': withoutArguments,
  'PUT /v1/agent/check/fail': withoutArguments,
  'PUT /v1/agent/check/update': () => [['', { Status: 'critical' }]],
  'PUT /v1/catalog/register': ({ service, id, host: Node, address: Address }) => [
    ['', { Node, Address, Service: { Service: service, ID: id, Port: PORT } }],
    ['', { Node, Address, Check: { Name: 'disk', Status: 'critical' } }],
  ],
  'PUT /v1/catalog/deregister': ({ host: Node, id }) => [
    ['', { Node, ServiceID: id }],
    ['', { Node }],
  ],
  'GET /v1/kv': () => [[''], ['recurse'], ['keys']],
  'PUT /v1/kv': ({ uuid }) => [
    ['', 1],
    [`acquire=${uuid}`, 2],
    [`release=${uuid}`, 3],
  ],
  'DELETE /v1/kv': () => [[''], ['recurse']],
  'PUT /v1/txn': ({ uuid }) =>
    Object.entries({
      get: KEY,
      'get-tree': 'config/',
      unlock: KEY,
      lock: 'config/shop/a',
      'delete-tree': 'config/',
    }).map(([Verb, Key]) => ['', [{ KV: { Verb, Key, Session: uuid } }]]),
  'PUT /v1/session/create': ({ host: Node, id }) => [
    ['', { Node }],
    ['', { Node, Checks: [`service:${id}`] }],
  ],
  'PUT /v1/session/renew': withoutArguments,
  'PUT /v1/session/destroy': withoutArguments,
};

export function listConsulRoutes(client: HttpClient): Operation[] {
  const { routes } = createConsulApi({
    allowlist: new CheckAllowlist(undefined),
    trustedProxies: [],
  });
  return routes.map((route) => {
    const name = `${route.verb} ${route.path.replace(/\/[:*].*/, '')}`;
    const getParams = ({ service, id, host, uuid }: Target) => ({
      id: name.includes('/check/') ? `service:${id}` : id,
      name: name.endsWith('/node') ? host : name.includes('/session/') ? uuid : service,
      node: host,
      state: 'any',
      '*': KEY,
    });
    const variants = route.verb === 'GET' ? CONSUL_VARIANTS[name] : lookUp(CONSUL_VARIANTS, name);
    return defineRoute(client, route, getParams, variants ?? withoutArguments);
  });
}

const EUREKA_VARIANTS: VariantTable = {
  'POST /eureka/apps/:app': ({ id, host, address }) =>
    [{}, { vipAddress: 'shop,VAULT' }].map((vips) => [
      '',
      { instance: { instanceId: id, hostName: host, ipAddr: address, port: PORT, ...vips } },
    ]),
  'PUT /eureka/apps/:app/:id': withoutArguments,
  'DELETE /eureka/apps/:app/:id': withoutArguments,
  'PUT /eureka/apps/:app/:id/status': () => [['value=DOWN']],
  'DELETE /eureka/apps/:app/:id/status': () => [['value=DOWN']],
  'PUT /eureka/apps/:app/:id/metadata': () => [['weight=0']],
};

/** The routes below /eureka/v2 have the same handlers, and are left out. */
export function listEurekaRoutes(client: HttpClient): Operation[] {
  return EUREKA_API.routes
    .filter(({ handle }, i, all) => all.findIndex((other) => other.handle === handle) === i)
    .map((route) =>
      defineRoute(
        client,
        route,
        ({ service, id }) => ({ app: service, address: service, id }),
        route.verb === 'GET'
          ? withoutArguments
          : lookUp(EUREKA_VARIANTS, `${route.verb} ${route.path}`),
      ),
    );
}
