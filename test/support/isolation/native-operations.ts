/** Every RPC, every operation of the session stream, and every command and query of a member. */

import { randomBytes } from 'node:crypto';
import { onTestFinished } from 'vitest';
import { HoldKind } from '../../../src/common/gen/index.js';
import type { Method } from '../../../src/common/rpc/message-types.js';
import { loadSchema } from '../../../src/common/rpc/protobuf-schema.js';
import {
  codec,
  internalServices,
  schema,
  services,
} from '../../../src/common/rpc/service-definitions.js';
import { LocalClient } from '../../../src/protocols/api/local-client.js';
import { openDuplexStream } from '../protocols/grpc/harness.js';
import { WAIT_TIMEOUT_MS } from '../runner/timeouts.js';
import { register, setQuota } from '../state/driver.js';
import type { IsolationCluster } from './cluster.js';
import { COMMANDS, QUERIES } from './examples.js';
import { defineOperation, lookUp, type Operation, toResult, toText } from './operation.js';
import { KEY, PORT, type Target } from './victim.js';

const CHECK = { id: 'disk', kind: 'custom', status: 'critical' };
const RULE = { kind: 'holder', name: 'cert:spare', roles: ['admin'] };
/** The text fields that cannot name anything of the victim. All others need a value. */
const NEUTRAL_FIELDS = [
  'after',
  'actor',
  'reason',
  'protocol',
  'zone',
  'basePath',
  'curatorFields',
  'label',
  'problems',
  'refusedService',
  'hostname',
  'worker',
  'listenAddress',
  'routeAddress',
];

function getFieldValues(target: Target): Record<string, unknown> {
  return {
    ...Object.fromEntries(NEUTRAL_FIELDS.map((name) => [name, undefined])),
    ...target,
    port: PORT,
    tags: { role: 'primary' },
    services: [target.service],
    data: Buffer.from('{}'),
    acl: [{ scheme: 'world', id: 'anyone', permissions: 31 }],
    check: CHECK,
    checks: [CHECK],
    rule: RULE,
    agentId: 'second',
    action: 'drain',
    name: 'spare',
    region: 'west',
    endpoints: ['127.0.0.1:1'],
    maxBytes: 2 ** 30,
    force: true,
    takeover: true,
    withData: true,
    withProtocolData: true,
    snapshot: true,
  };
}

/** The fields whose meaning depends on the message. */
const MESSAGE_FIELDS: Readonly<Record<string, (target: Target) => object>> = {
  RegisterRequest: () => ({ session: 0, maintenance: 'test', isHostMaintenance: true }),
  RegisterTtlRequest: () => ({ ttlMs: 600_000 }),
  UpdateInstanceRequest: (target) => ({ instance: buildMessage('RegisterRequest', target) }),
  OpenSessionRequest: (target) => ({
    secret: randomBytes(16),
    register: buildMessage('RegisterRequest', target),
  }),
  DeregisterRequest: () => ({ actor: 'ann' }),
  AttachRequest: () => ({ secret: Buffer.alloc(16) }),
  TouchRequest: () => ({ secret: Buffer.alloc(16) }),
  HoldRequest: () => ({ lease: { secret: randomBytes(16), renewal: 1 } }),
  ParticipateRequest: () => ({
    lease: { secret: randomBytes(16), renewal: 1 },
    keys: { offer: { keys: ['key'] } },
  }),
  StreamShareRequest: () => ({ request: { offer: { keys: ['key'] } } }),
  SetStateRequest: () => ({ state: 4 }),
  PromoteRequest: () => ({ expectedPrimary: undefined }),
  SetServiceRequest: () => ({ settings: { minimumHealthy: 9 } }),
  SetSplitRequest: () => ({ version: 'version=8', weight: 0 }),
  ChangeRolloutRequest: () => ({ requireRollout: { version: 'version=7' }, force: false }),
  TransactRequest: ({ path }) => ({ operations: [{ set: { path } }] }),
  ActiveRequestsRequest: ({ service, id }) => ({ instances: [{ service, id }] }),
  PreviewDrainRequest: () => ({ service: '', ids: [] }),
  QueuesRequest: () => ({ path: '/', key: '', find: '', keyLimit: 9 }),
  EventsRequest: ({ id }) => ({ instance: '', find: id }),
  ExplainRequest: () => ({ identities: ['token:victim'], verb: 'read' }),
  RemoveRuleRequest: () => RULE,
  ChangeMemberRequest: () => ({ action: 'voters', name: '', voters: 3, dryRun: true }),
  ForwardToMemberRequest: () => ({
    member: 'a',
    method: 'LargestNodes',
    request: codec('LargestNodesRequest').encode({ count: 99 }),
  }),
  ForwardConsulRequest: () => ({
    route: 'GET /v1/kv/*',
    rawPath: `/v1/kv/${KEY}`,
    query: 'raw',
    host: 'other',
    pathParams: {},
    authorization: '',
  }),
};

const SERVICES = { ...services, ...internalServices } as unknown as Record<
  string,
  Record<string, Method<object, object>>
>;
const INTERNAL_ROOT = loadSchema('rollcall.internal.v1').root;

/** Returns the package that declares a service or message. */
function getRoot(name: string) {
  return INTERNAL_ROOT.lookup(`rollcall.internal.v1.${name}`) ? INTERNAL_ROOT : schema().root;
}

/** Fills the fields of a request message by their names. */
export function buildMessage(type: string, target: Target): Record<string, unknown> {
  const values: Record<string, unknown> = {
    ...getFieldValues(target),
    ...MESSAGE_FIELDS[type]?.(target),
  };
  const fields = getRoot(type)
    .lookupType(type)
    .fieldsArray.map(({ name, type }) => [
      name,
      type === 'string' ? lookUp(values, name) : values[name],
    ]);
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined));
}

export function listRpcs({ harness }: IsolationCluster, token: string): Operation[] {
  const headers = { authorization: `Bearer ${token}` };
  return Object.entries(SERVICES).flatMap(([service, methods]) =>
    getRoot(service)
      .lookupService(service)
      .methodsArray.filter(({ name }) => methods[name]!.path !== services.Sessions.Stream.path)
      .map(({ name, requestType, requestStream, responseStream }) =>
        defineOperation(
          `${service}.${name}`,
          (target) => [
            {
              ...buildMessage(requestType, target),
              ...(name === 'Register' && {
                static: true,
                checks: [],
                maintenance: undefined,
                isHostMaintenance: false,
              }),
            },
            ...(name === 'Hold'
              ? [false, true].map((sequential) => ({
                  ...buildMessage(requestType, target),
                  kind: HoldKind.NODE,
                  sequential,
                }))
              : []),
          ],
          (message) => {
            if (!responseStream) return toResult(harness.call(methods[name]!, message, headers));
            const stream = requestStream
              ? openDuplexStream(harness.client, methods[name]!, message, headers)
              : harness.openServerStream(methods[name]!, message, headers);
            onTestFinished(() => stream.cancel());
            return toResult(stream.next().then((first) => [first, stream.received]));
          },
        ),
      ),
  );
}

/** Each request has a session of its own, which stays open so that its effects last. */
export function listStreamOperations({ harness }: IsolationCluster, token: string): Operation[] {
  const send = async (operation: object) => {
    const stream = harness.stream(harness.client, { authorization: `Bearer ${token}` });
    try {
      const needsSession = !('open' in operation || 'attach' in operation);
      if (needsSession) {
        stream.send({
          operations: [{ id: 1, open: { secret: randomBytes(16), timeoutMs: 600_000 } }],
        });
        await stream.response(1);
      }
      stream.send({ operations: [{ id: 2, seq: Number(needsSession), ...operation }] });
      const response = await stream.response(2);
      return { isAccepted: !response.error, text: toText([response, stream.items.received]) };
    } finally {
      stream.cancel();
    }
  };
  return schema()
    .root.lookupType('StreamOperation')
    .oneofs.operation!.fieldsArray.filter(({ type }) => type !== 'bool' && type !== 'uint64')
    .map(({ name, type }) =>
      defineOperation(name, (target) => [{ [name]: buildMessage(type, target) }], send),
    );
}

/** Replaces the names in an example with those of the target. */
function retarget<Example>(example: Example, target: Target): Example {
  if (typeof example !== 'object' || example === null || example instanceof Uint8Array)
    return example;
  if (Array.isArray(example)) return example.map((item) => retarget(item, target)) as Example;
  const { service, id, address, host } = target;
  if ('kind' in example && example.kind === 'register')
    return register(service, id, {
      address,
      port: PORT,
      isStatic: true,
      takeover: true,
      extension: { host, checks: [] },
    }) as Example;
  if ('kind' in example && example.kind === 'setQuota')
    return setQuota(target.path, { nodes: 1_000 }) as Example;
  const values: Record<string, unknown> = { ...target, checkId: 'db', incarnation: 0 };
  const fields = Object.entries(example).map(([name, value]) => [
    name,
    values[name] ?? retarget(value, target),
  ]);
  return Object.fromEntries(fields);
}

/** These bypass the adapters, so the member alone must protect the victim. */
export function listCommands({ harness }: IsolationCluster, identity: string): Operation[] {
  const onFault = (error: unknown) => {
    throw error;
  };
  const send = (action: (client: LocalClient) => Promise<unknown>) => {
    const context = { service: harness.member.service, deps: harness.time, onFault };
    const client = new LocalClient(
      context,
      { identities: ['ip:127.0.0.1', identity] },
      WAIT_TIMEOUT_MS,
    );
    return toResult(action(client)).finally(() => client.close());
  };
  return [
    ...Object.values(QUERIES).map((example) =>
      defineOperation(
        `query ${example.type}`,
        (target) => [example, retarget(example, target)],
        (query) => send((client) => client.read(query)),
      ),
    ),
    ...Object.values(COMMANDS).map((example) =>
      defineOperation(
        `command ${example.kind}`,
        (target) => [retarget(example, target)],
        (body) => send((client) => client.write(body, 0)),
      ),
    ),
  ];
}
