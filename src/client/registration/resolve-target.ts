/**
 * Resolves what a caller wants to register into the fields of an instance, applying defaults and
 * taking the port and protocol from a listening server. It does not contact the cluster.
 */
import cluster from 'node:cluster';
import { Server as HttpsServer } from 'node:https';
import { Server as TcpServer } from 'node:net';
import { hostname } from 'node:os';
import { Server as TlsServer } from 'node:tls';
import { generateCandidateIds } from '../../common/catalog/registration-spec.js';
import { systemTime } from '../../common/lib/time/system-clock.js';
import { check, getListenAddress } from '../../common/model/check-options.js';
import { invalidArgument, RollcallError } from '../../common/model/errors.js';
import { FIELD_DEFAULTS } from '../../common/model/instance.js';
import { withDeadline } from '../core/deadline.js';
import { abortedError, clientClosedError } from '../core/errors.js';
import { checkOptions } from '../core/validate-arguments.js';
import { isHttpServer } from '../lifecycle/http-drain.js';
import { SERVER_ADAPTER, type ServerAdapter } from '../lifecycle/server-adapter.js';
import { isHttp2 } from '../lifecycle/server-drainer.js';
import type {
  InstanceFields,
  InstanceTarget,
  RegisterOptions,
  RegistrationTarget,
  ServerLike,
} from '../types.js';
import { type AdvertisedAddress, parseAdvertisedAddress } from './address/advertise.js';
import { type FieldDefaults, parseFields } from './desired-state.js';

export interface ResolvedTarget {
  /** The address is empty if it is to be detected. */
  readonly fields: InstanceFields;
  readonly defaults: FieldDefaults;
  readonly server: ServerLike | undefined;
  readonly adapter: ServerAdapter | undefined;
  /** The server's listen address, if known. */
  readonly boundAddress: string | undefined;
  /** The port on which the server listens, which may differ from the advertised one. */
  readonly boundPort: number;
}

export interface TargetOptions {
  readonly options: RegisterOptions;
  /** The zone that this process runs in, if configured. */
  readonly zone: string | undefined;
  /** Aborts when the client closes. */
  readonly closeSignal?: AbortSignal | undefined;
}

export async function resolveTarget(
  input: RegistrationTarget,
  context: TargetOptions,
): Promise<ResolvedTarget> {
  const target = typeof input === 'number' ? { port: input } : input;
  const isObject = typeof target === 'object' && target !== null;
  check(
    'target',
    isObject,
    'a port, an object with a port, or a server that is or will be listening',
  );
  check(
    'target',
    isServer(target) || !('listen' in target || 'fetch' in target || 'bindAsync' in target),
    'a Node.js server or a port, not an application; pass app.server for Fastify, and createGrpcTarget(server, port) for gRPC',
  );
  if (!isServer(target)) checkOptions('target of register', target);
  const server = isServer(target) ? target : undefined;
  const adapter = Reflect.get(target, SERVER_ADAPTER) as ServerAdapter | undefined;
  const isPort = (server ?? adapter) === undefined;
  check(
    'close',
    isPort || context.options.close === undefined,
    'omitted for a server object, which the SDK closes itself',
  );
  if (server !== undefined && !server.listening) await waitUntilListening(server, context);
  const hostPort = isServer(target) ? getListenAddress(target) : target;
  const callerFields: CallerFields = {
    ...omitUndefined(server === undefined ? target : {}),
    ...omitUndefined(context.options),
  };
  const boundAddress = server === undefined ? callerFields.address || undefined : hostPort.address;
  const advertisedAddress = getAdvertisedAddress(callerFields);
  const address = advertisedAddress?.address ?? callerFields.address;
  const port = advertisedAddress?.port ?? hostPort.port;
  // A static instance is usually registered from another machine.
  const host = (callerFields.static ? undefined : process.env.ROLLCALL_HOST) ?? FIELD_DEFAULTS.host;
  const defaults = {
    protocol: adapter?.protocol ?? inferProtocol(server),
    zone: context.zone ?? FIELD_DEFAULTS.zone,
    host,
  };
  const fields = parseFields({ ...callerFields, address, port }, defaults);
  return { fields, defaults, server, adapter, boundAddress, boundPort: hostPort.port };
}

/**
 * Returns the generated instance IDs to try in order. The first uses the host name rather than the
 * address, which may not be detected yet.
 */
export function generateIds(hostPort: Pick<InstanceFields, 'address' | 'port'>): readonly string[] {
  return generateCandidateIds(hostPort, { host: hostname(), suffix: getWorkerSuffix() });
}

/**
 * Parses the `advertise` option: the address at which clients reach the server if it differs from
 * the listen address.
 */
function getAdvertisedAddress({ advertise }: CallerFields): AdvertisedAddress | undefined {
  if (advertise === undefined) return undefined;
  const parseResult = parseAdvertisedAddress(advertise);
  if (typeof parseResult === 'string') throw invalidArgument(`advertise ${parseResult}`);
  return parseResult;
}

/** The instance fields that the caller specified. Options take precedence over the target. */
type CallerFields = Partial<InstanceTarget> & RegisterOptions;

function isServer(target: ServerLike | InstanceTarget): target is ServerLike {
  return 'listening' in target && typeof target.address === 'function';
}

function omitUndefined(fields: object): object {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
}

/**
 * Waits until the server is listening. Without a timeout, waits indefinitely or until the client is
 * closed.
 */
async function waitUntilListening(
  server: ServerLike,
  { options, closeSignal }: TargetOptions,
): Promise<void> {
  const { timeoutMs, signal } = options;
  const deadlineOptions = { time: systemTime, timeoutMs, signal, closeSignal };
  await withDeadline(deadlineOptions, (deadline) => onceListening(server, deadline));
  if (closeSignal?.aborted === true) throw clientClosedError();
  if (signal?.aborted === true) throw abortedError(signal);
  if (server.listening) return;
  throw new RollcallError('TIMEOUT', `the server did not start listening within ${timeoutMs} ms`);
}

/** Resolves when the server starts listening or the deadline aborts. */
function onceListening(server: ServerLike, deadline: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const removeListeners = (): void => {
      server.off('listening', onDone);
      server.off('error', onError);
      deadline.removeEventListener('abort', onDone);
    };
    const onDone = (): void => {
      removeListeners();
      resolve();
    };
    const onError = (cause: unknown): void => {
      removeListeners();
      reject(new RollcallError('INVALID_ARGUMENT', 'the server failed to listen', { cause }));
    };
    server.once('listening', onDone);
    server.once('error', onError);
    deadline.addEventListener('abort', onDone, { once: true });
  });
}

/**
 * Infers the server's protocol from its class. The protocol becomes the scheme of the instance's
 * URL.
 */
function inferProtocol(server: ServerLike | undefined): string {
  const isTls = server instanceof TlsServer || server instanceof HttpsServer;
  const isHttp = server !== undefined && (isHttpServer(server) || isHttp2(server));
  if (isHttp) return isTls ? 'https' : 'http';
  if (isTls) return 'tls';
  return server instanceof TcpServer ? 'tcp' : FIELD_DEFAULTS.protocol;
}

/**
 * Returns an ID suffix that distinguishes this worker from its siblings, or an empty string outside
 * a worker. Workers of `node:cluster` (and of PM2, which uses it) share one port, so without a
 * suffix each would be mistaken for a restart of another.
 */
function getWorkerSuffix(): string {
  if (!cluster.isWorker) return '';
  const { exec_mode: mode, pm_id: id } = process.env;
  // PM2 reuses a worker's number for its replacement, so the replacement takes over the same
  // instance.
  const isPm2Worker = mode === 'cluster_mode' && id !== undefined && /^\d+$/.test(id);
  return `-${isPm2Worker ? id : cluster.worker!.id}`;
}
