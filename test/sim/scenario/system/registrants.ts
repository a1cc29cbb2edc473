/**
 * Creates the registrant of each kind of server, and implements those that send single requests.
 */
import { isRollcallError } from '../../../../src/common/model/errors.js';
import { toCatalogId } from '../../../../src/common/model/instance-extension.js';
import type { Method, Outgoing } from '../../../../src/common/rpc/message-types.js';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import type { SimChannel } from '../../clients/sdk/channel.js';
import type { Kind } from '../scenario.js';
import {
  DEREGISTER_AFTER_MS,
  getEndpoint,
  getName,
  respondToCheck,
  type Server,
  TRAITS,
} from '../truth/servers.js';
import { CHECK_INTERVAL_MS, CHECK_TIMEOUT_MS, TIMEOUT_MS } from '../truth/timing.js';
import { type ConsulRequest, serveConsul } from './consul.js';
import { MemberChoice } from './members.js';
import { Program } from './program.js';
import {
  createSdkRegistrant,
  createStreamRegistrant,
  createZooKeeperRegistrant,
  getFields,
  getTags,
} from './session-registrants.js';
import { ADMIN_TOKEN, type Registrant, type System } from './system.js';

const HEARTBEAT_MS = TIMEOUT_MS / 4;
const CALL_TIMEOUT_MS = 1_000;

const FACTORIES: Readonly<Record<Kind, (system: System, server: Server) => Registrant>> = {
  session: createSdkRegistrant,
  'session-check': createSdkRegistrant,
  stream: createStreamRegistrant,
  zookeeper: createZooKeeperRegistrant,
  ttl: createNativeRegistrant,
  static: createNativeRegistrant,
  consul: createConsulRegistrant,
  'consul-ttl': createConsulRegistrant,
  'consul-long-ttl': createConsulRegistrant,
  'consul-probe': createConsulRegistrant,
  'agent-consul': createConsulRegistrant,
  'agent-file': createFileRegistrant,
};

export function createRegistrant(system: System, server: Server): Registrant {
  return FACTORIES[server.kind](system, server);
}

/** Returns SERVICE/ID as an operator finds it in the catalog. */
export function getCatalogName(server: Server): string {
  const { kind, host, service, id } = server;
  if (!kind.includes('consul')) return getName(server);
  return `${service.name}/${toCatalogId(id, kind === 'agent-consul' ? host.agentName! : host.address)}`;
}

/** Each request resolves to whether it has succeeded. */
interface Requests {
  register(): Promise<boolean>;
  deregister(): Promise<boolean>;
  /** Resolves to false if the server must register again. */
  heartbeat?: (() => Promise<boolean>) | undefined;
}

/** Sends one request at a time, and repeats a registration or deregistration until it succeeds. */
function createRequestLoop(system: System, server: Server, requests: Requests): Registrant {
  let pending: { readonly request: 'register' | 'deregister' } | undefined;
  let isBusy = false;
  const sendPending = async (sent: NonNullable<typeof pending>): Promise<void> => {
    if (!(await requests[sent.request]()) || pending !== sent) return;
    pending = undefined;
    server.acknowledged = sent.request === 'register' ? 'registration' : 'deregistration';
    if (sent.request === 'deregister') system.truth.changeService(server.service);
  };
  const send = async (): Promise<void> => {
    const isActive = () => server.isRunning && !server.isHung && !server.isLeaving;
    if (isBusy || !server.host.isUp) return;
    isBusy = true;
    if (pending !== undefined && (isActive() || pending.request === 'deregister'))
      await sendPending(pending);
    if (pending === undefined && isActive() && (await requests.heartbeat?.()) === false)
      pending ??= { request: 'register' };
    isBusy = false;
  };
  const begin = (request: 'register' | 'deregister') => () => {
    pending = { request };
    system.run.spawn(send());
  };
  system.world.every(HEARTBEAT_MS, () => system.run.spawn(send()));
  const repeat = () => {
    // Nothing is left of a Consul client that has deregistered, but an operator has a list.
    if (server.isLeaving && server.kind !== 'static') return;
    server.acknowledged = undefined;
    begin(server.isLeaving ? 'deregister' : 'register')();
  };
  return { start: begin('register'), retag: repeat, repeat, leave: begin('deregister') };
}

function createNativeRegistrant(system: System, server: Server): Registrant {
  const { Catalog } = services;
  const program = new Program(system.cluster, server.host, getName(server));
  const getToken = system.getToken(server.kind === 'static' ? ADMIN_TOKEN : server.service.name);
  const member = new MemberChoice(server.port);
  let connection: SimChannel | undefined;
  const call = async <Request>(method: Method<Request, unknown>, request: Outgoing<Request>) => {
    connection ??= program.openChannel(`${member.name}:1`, getToken);
    const error = await connection.callUnary(method, request, { timeoutMs: CALL_TIMEOUT_MS }).then(
      () => undefined,
      (cause: unknown) => (isRollcallError(cause) ? cause : Promise.reject(cause)),
    );
    if (error === undefined || error.code === 'NO_NODE') return true;
    program.logger.info({}, error.message);
    connection.close();
    connection = undefined;
    member.next();
    return false;
  };
  const name = { service: server.service.name, id: server.id };
  if (server.kind === 'static')
    return createRequestLoop(system, server, {
      register: () =>
        call(Catalog.Register, { ...getFields(server), takeover: true, static: true }),
      deregister: () => call(Catalog.Deregister, name),
    });
  const register = () => call(Catalog.RegisterTtl, { ...getFields(server), ttlMs: TIMEOUT_MS });
  const deregister = () => call(Catalog.DeregisterTtl, name);
  return createRequestLoop(system, server, { register, deregister, heartbeat: register });
}

function createConsulRegistrant(system: System, server: Server): Registrant {
  const { kind, host, id } = server;
  const member = new MemberChoice(server.port);
  const send = async (fields: ConsulRequest) => {
    const request = { ...fields, token: system.tokens.get(server.service.name) };
    if (kind === 'agent-consul') {
      const backend = system.agents.get(host)?.consul;
      const response = backend && serveConsul(backend, request, '127.0.0.1');
      // An agent that is killed never responds.
      return Promise.race([response, system.sleep(TIMEOUT_MS).then(() => undefined)]);
    }
    const response = await system.members.request(host, member.name, ({ consul }) =>
      serveConsul(consul, request, host.address),
    );
    if (response?.status !== 200) member.next();
    return response;
  };
  const heartbeat = async (): Promise<boolean> => {
    const result = TRAITS[kind].hasCheck ? respondToCheck(server) : 'ok';
    if (result === 'timeout') return true;
    const route = `PUT /v1/agent/check/${result === 'ok' ? 'pass' : 'fail'}` as const;
    const response = await send({ route, parameter: `service:${id}` });
    return !String(response?.body).includes('does not have associated TTL');
  };
  return createRequestLoop(system, server, {
    register: async () =>
      (await send({ route: 'PUT /v1/agent/service/register', body: toConsulService(server) }))
        ?.status === 200,
    deregister: async () =>
      [200, 404].includes(
        (await send({ route: 'PUT /v1/agent/service/deregister', parameter: id }))?.status ?? 0,
      ),
    heartbeat: kind === 'consul' || kind === 'consul-probe' ? undefined : heartbeat,
  });
}

function toConsulService(server: Server): object {
  const probe = {
    HTTP: `http://${getEndpoint(server)}/health`,
    Interval: `${CHECK_INTERVAL_MS}ms`,
    Timeout: `${CHECK_TIMEOUT_MS}ms`,
    DeregisterCriticalServiceAfter: `${DEREGISTER_AFTER_MS}ms`,
  };
  const ttl =
    server.kind === 'consul-long-ttl'
      ? { TTL: '1h', Status: 'passing' }
      : { TTL: `${TIMEOUT_MS}ms` };
  const check = server.kind === 'consul-probe' ? probe : ttl;
  return {
    Name: server.service.name,
    ID: server.id,
    Port: server.port,
    Tags: Object.entries(getTags(server)).map(([name, value]) => `${name}=${value}`),
    Weights: { Passing: server.weight / 100, Warning: 1 },
    Checks: server.kind === 'consul' ? [] : [check],
  };
}

function createFileRegistrant(system: System, server: Server): Registrant {
  const check = {
    url: '/health',
    interval: `${CHECK_INTERVAL_MS}ms`,
    timeout: `${CHECK_TIMEOUT_MS}ms`,
  };
  const write = (): void => {
    const { address: _, ...fields } = getFields(server);
    if (!server.isLeaving)
      system.setServiceFile(server.host, getName(server), { ...fields, checks: [check] });
  };
  return {
    start: write,
    retag: write,
    leave: () => system.setServiceFile(server.host, getName(server), undefined),
  };
}
