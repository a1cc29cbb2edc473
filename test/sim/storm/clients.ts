/**
 * The clients of the `storm` scenario. Each one owns one ephemeral node with the default timeout,
 * and does nothing but keep it.
 */
import type { Discovery, Registration } from '../../../src/client/index.js';
import { instancePath, servicePath } from '../../../src/common/codec/instance.js';
import { isRollcallError } from '../../../src/common/model/errors.js';
import { SESSION_TIMEOUT_MS_DEFAULT } from '../../../src/common/model/limits.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { type Caller, clientNetOf } from '../clients/net/client-net.js';
import { SimChannel } from '../clients/sdk/channel.js';
import { Machine } from '../clients/sdk/machine.js';
import { noStream } from '../clients/ttl/server.js';
import { ZooKeeperClient } from '../clients/zookeeper/client.js';
import { ACL } from '../clients/zookeeper/request-mix.js';
import { createProcessTime, SimClock } from '../clock.js';
import type { SimCluster } from '../interfaces.js';
import { SimProcess } from '../process.js';

export const TIMEOUT_MS = SESSION_TIMEOUT_MS_DEFAULT;
const SERVICES = 30;
const SERVICES_DISCOVERED = 3;
const EPHEMERAL_FLAG = 1;
const RETRY_MS = 250;

export interface StormClient {
  readonly path: string;
  /** Number of `register` calls that failed. The client rolls back each one that was applied. */
  failedRegistrations?: number;
  /** The incarnation that `register` returned, which is the revision of its write. */
  confirmedIncarnation?: number;
  /** Returns whether the client itself considers its registration and its views up to date. */
  isHealthy(): boolean;
  /** Stops the client. With `vanish`, its connections are not closed. */
  die(mode: 'exit' | 'vanish'): void;
}

/** Starts an SDK client that registers an instance and discovers other services. */
export function startSdkClient(cluster: SimCluster, index: number): StormClient {
  const name = `sdk-${index}`;
  const random = cluster.world.stream(name);
  const machine = new Machine({ cluster, name, random, timeoutMs: TIMEOUT_MS });
  const service = `s${index % SERVICES}`;
  let registration: Registration | undefined;
  const register = async (): Promise<void> => {
    const target = { address: '10.1.0.1', port: 1 + index };
    registration = await machine.client
      .register(service, target, { id: name })
      .catch(ignoreOperationalError);
    if (registration !== undefined) {
      client.confirmedIncarnation = registration.instance.incarnation;
      return;
    }
    client.failedRegistrations!++;
    machine.process.after(RETRY_MS, register);
  };
  void register();
  const views = Array.from({ length: SERVICES_DISCOVERED }, () =>
    machine.client.discover(`s${random.below(SERVICES)}`),
  );
  const client: StormClient = {
    path: instancePath(service, name),
    failedRegistrations: 0,
    isHealthy: () =>
      registration?.state === 'REGISTERED' && views.every((view) => isCurrent(cluster, view)),
    die: (mode) => machine.die(mode),
  };
  return client;
}

/** A service is empty if all its indexes went to other kinds of clients, or its clients died. */
function isCurrent({ members }: SimCluster, { service, state }: Discovery): boolean {
  if (state !== 'CONFIRMED_EMPTY') return state === 'LIVE';
  return members.every(({ member }) => !member?.core.tree.stat(servicePath(service))?.childCount);
}

export function startZooKeeperClient(cluster: SimCluster, index: number): StormClient {
  const { world } = cluster;
  const caller = createCaller(cluster, `zookeeper-${index}`, `10.2.0.${index}`);
  const path = `/${caller.name}`;
  const client = new ZooKeeperClient({
    net: clientNetOf(cluster),
    caller,
    random: world.stream(caller.name),
    recorder: cluster.recorder.client(caller.name, () => cluster.history),
    nowMs: () => world.nowMs(),
    rate: 1,
    timeoutMs: TIMEOUT_MS,
    note: (text) => world.note(text),
  });
  const stopWaiting = caller.process.every(RETRY_MS, () => {
    if (client.session === undefined) return;
    client.send([[{ op: 'create', path, data: '', acl: ACL, flags: EPHEMERAL_FLAG }, stopWaiting]]);
  });
  return {
    path,
    isHealthy: () => client.session !== undefined,
    die(mode) {
      client.die(mode);
      caller.process.kill();
    },
  };
}

/**
 * Starts a server that renews a TTL registration three times per TTL over one connection. When a
 * renewal fails, it tries the next member.
 */
export function startTtlClient(cluster: SimCluster, index: number): StormClient {
  const net = clientNetOf(cluster);
  const address = `10.3.0.${index}`;
  const caller = createCaller(cluster, `ttl-${index}`, address);
  const time = createProcessTime(caller.process, new SimClock(cluster.world));
  const request = { service: 'ttl', id: caller.name, address, port: 80, ttlMs: TIMEOUT_MS };
  let channel: SimChannel | undefined;
  let memberIndex = index;
  let isRenewed = false;
  const renew = async (): Promise<void> => {
    const endpoint = net.endpoints[memberIndex % net.endpoints.length]!;
    channel ??= new SimChannel(endpoint, { net, caller, time, tap: noStream });
    const call = channel.callUnary(services.Catalog.RegisterTtl, request, {
      timeoutMs: TIMEOUT_MS / 4,
    });
    isRenewed = (await call.catch(ignoreOperationalError)) !== undefined;
    time.after(isRenewed ? TIMEOUT_MS / 3 : RETRY_MS, renew);
    if (isRenewed) return;
    channel.close();
    channel = undefined;
    memberIndex++;
  };
  void renew();
  return {
    path: instancePath(request.service, request.id),
    isHealthy: () => isRenewed,
    die(mode) {
      channel?.abandon(mode);
      caller.process.kill();
    },
  };
}

export function createCaller({ world }: SimCluster, name: string, address: string): Caller {
  return { name, process: new SimProcess(world), peer: `${address}:9999` };
}

export function ignoreOperationalError(error: unknown): undefined {
  if (!isRollcallError(error)) throw error;
}
