/**
 * Resolves what a caller wants to register into a full instance spec, applying defaults and taking
 * the address, port and protocol from a listening server. Shared by `register`, the integrations
 * and the CLI.
 */
import cluster from 'node:cluster';
import { Server as HttpsServer } from 'node:https';
import { Server as TcpServer } from 'node:net';
import { hostname } from 'node:os';
import { Server as TlsServer } from 'node:tls';
import { chosenIds, wholeSpec } from '../../catalog/spec.js';
import { isWildcard } from '../../lib/net/address.js';
import { systemTime } from '../../lib/time/system-clock.js';
import { isHttpServer } from '../../lifecycle/http-drain.js';
import { isHttp2 } from '../../lifecycle/server-exit.js';
import { RollcallError } from '../../model/errors.js';
import { FIELD_DEFAULTS, type InstanceSpec } from '../../model/instance.js';
import { underLimit } from '../core/deadline.js';
import { aborted, closed } from '../core/operation.js';
import { check, checkOptions } from '../core/validate.js';
import { planRegister } from '../discovery/catalog.js';
import type { InstanceTarget, RegisterOptions, RegistrationTarget, ServerLike } from '../types.js';
import { type Advertised, advertisedPlace } from './address/advertise.js';
import type { Chosen, Whereabouts } from './address/detect.js';
import { checkSpec } from './id-claim.js';

/** Placeholder address, used until the real one is detected. */
const UNKNOWN = '127.0.0.1';

export interface Target {
  readonly spec: InstanceSpec;
  /**
   * Instance IDs to try in order if earlier ones are in use. There is only one if the caller
   * specified the ID.
   */
  readonly ids: readonly string[];
  readonly server: ServerLike | undefined;
  /** The auto-detected address, or undefined if the caller specified the address. */
  readonly chosen: Chosen | undefined;
  /** The server's listen address, if known. */
  readonly bound: string | undefined;
}

export interface TargetTerms {
  readonly service: string;
  readonly options: RegisterOptions;
  readonly whereabouts: Whereabouts;
  /** Registration time, in Unix milliseconds. */
  readonly registeredAt: number;
  /** The zone that this process runs in, if configured. */
  readonly zone: string | undefined;
  /** Aborts when the client closes. */
  readonly over?: AbortSignal | undefined;
}

export async function resolveTarget(
  given: RegistrationTarget,
  terms: TargetTerms,
): Promise<Target> {
  const target = typeof given === 'number' ? { port: given } : given;
  const isPlace = typeof target === 'object' && target !== null;
  check('target', isPlace, 'a port, an object with a port, or a server that is or will be listening');
  if (!isServer(target)) checkOptions('target of register', target);
  const server = isServer(target) ? target : undefined;
  const place = isServer(target) ? await listening(target, terms) : target;
  const own: Said = { ...defined(server === undefined ? target : {}), ...defined(terms.options) };
  const bound = server === undefined ? own.address || undefined : place.address;
  const outer = outerPlace(own);
  const said = { ...own, address: outer?.address ?? own.address };
  const port = outer?.port ?? place.port;
  const spec = specOf(said, { port, protocol: protocolOf(server) }, terms);
  checkSpec(spec);
  if (isAddress(said.address))
    return { spec, ids: idsOf(said, spec), server, chosen: undefined, bound };
  // Validate the request first, so that invalid input is rejected before any RPC is sent.
  planRegister(spec, { takeover: false, static: false });
  const { timeoutMs, signal } = terms.options;
  const chosen = await terms.whereabouts.find(bound, { timeoutMs, signal });
  const whole = { ...spec, address: chosen.address };
  return { spec: whole, ids: idsOf(said, whole), server, chosen, bound };
}

/**
 * Returns the instance IDs to try. The first does not depend on the address, which may not be
 * detected yet.
 */
function idsOf({ id }: Said, place: Pick<InstanceSpec, 'address' | 'port'>): readonly string[] {
  return id === undefined ? chosenIds(place, { host: hostname(), suffix: workerSuffix() }) : [id];
}

/**
 * Parses the `advertise` option: the address at which clients reach the server if it differs from
 * the listen address.
 */
function outerPlace({ advertise }: Said): Advertised | undefined {
  if (advertise === undefined) return undefined;
  const place = advertisedPlace(advertise);
  if (typeof place === 'string') throw new RollcallError('INVALID_ARGUMENT', `advertise ${place}`);
  return place;
}

/** The instance fields that the caller specified. Options take precedence over the target. */
type Said = Partial<InstanceTarget> & RegisterOptions;

/**
 * Returns true for a concrete address. A wildcard such as 0.0.0.0 is not one that clients can
 * connect to.
 */
function isAddress(said: string | undefined): said is string {
  return said !== undefined && said !== '' && !isWildcard(said);
}

function specOf(
  said: Said,
  { port, protocol }: { readonly port: number; readonly protocol: string },
  terms: TargetTerms,
): InstanceSpec {
  const place = { address: isAddress(said.address) ? said.address : UNKNOWN, port };
  return wholeSpec({
    ...said,
    ...place,
    service: terms.service,
    id: idsOf(said, place)[0]!,
    protocol: said.protocol ?? protocol,
    zone: said.zone ?? terms.zone,
    registeredAt: terms.registeredAt,
  });
}

function isServer(target: ServerLike | InstanceTarget): target is ServerLike {
  return 'listening' in target && typeof target.address === 'function';
}

function defined(fields: object): object {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
}

async function listening(
  server: ServerLike,
  terms: TargetTerms,
): Promise<{ address: string; port: number }> {
  if (!server.listening) await untilListening(server, terms);
  const place = server.address();
  if (place === null || typeof place === 'string') {
    const text = 'the server is not listening on a TCP port; a Unix socket cannot be registered';
    throw new RollcallError('INVALID_ARGUMENT', text);
  }
  return { address: place.address, port: place.port };
}

/**
 * Waits until the server is listening. Without a timeout, waits indefinitely or until the client is
 * closed.
 */
async function untilListening(server: ServerLike, { options, over }: TargetTerms): Promise<void> {
  const { timeoutMs, signal } = options;
  const limits = { time: systemTime, timeoutMs, signal, over };
  await underLimit(limits, (limit) => listeningWithin(server, limit));
  if (over?.aborted === true) throw closed();
  if (signal?.aborted === true) throw aborted(signal);
  if (server.listening) return;
  throw new RollcallError('TIMEOUT', `the server did not start listening within ${timeoutMs} ms`);
}

/** Resolves when the server starts listening or the deadline aborts. */
function listeningWithin(server: ServerLike, limit: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const stop = (): void => {
      server.off('listening', done);
      server.off('error', onError);
      limit.removeEventListener('abort', done);
    };
    const done = (): void => {
      stop();
      resolve();
    };
    const onError = (cause: unknown): void => {
      stop();
      reject(new RollcallError('INVALID_ARGUMENT', 'the server failed to listen', { cause }));
    };
    server.once('listening', done);
    server.once('error', onError);
    limit.addEventListener('abort', done, { once: true });
  });
}

/**
 * Infers the server's protocol from its class. The protocol becomes the scheme of the instance's
 * URL.
 */
function protocolOf(server: ServerLike | undefined): string {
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
function workerSuffix(): string {
  if (!cluster.isWorker) return '';
  const { exec_mode: mode, pm_id: id } = process.env;
  // PM2 reuses a worker's number for its replacement, so the replacement takes over the same
  // instance.
  const isNumbered = mode === 'cluster_mode' && id !== undefined && /^\d+$/.test(id);
  return `-${isNumbered ? id : cluster.worker!.id}`;
}
