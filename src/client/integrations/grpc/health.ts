/**
 * Client-side health checking with `grpc.health.v1`, which grpc-js does not do itself. There is one
 * health watch per address, up to a limit. An address counts as serving until it reports otherwise,
 * so an unreachable server is handled through its connection state.
 */
import type { ChannelCredentials, Client, ClientReadableStream, ServiceError } from '@grpc/grpc-js';
import { formatHostPort } from '../../../common/lib/net/address.js';
import { GRPC_HEALTH_WATCHES_MAX } from '../../../common/model/client-limits.js';
import { getOnDemandDialOptions, toGrpcTarget } from '../../../common/rpc/dial-policy.js';
import { healthService } from '../../../common/rpc/health-service.js';
import type { Instance } from '../../index.js';
import {
  type GrpcJs,
  getRegistrationKey,
  type HealthChecker,
  type HealthCheckerFactory,
} from './shared-discovery.js';

/** Options for `grpc.health.v1` health checking of a service's instances. */
export interface HealthOptions {
  /**
   * The `service` field of the HealthCheckRequest. Default: empty, which checks the whole server.
   */
  readonly service?: string | undefined;
  /** Credentials for the health check connections. Default: plaintext. */
  readonly credentials?: ChannelCredentials | undefined;
}

export function createHealthWatches(grpc: GrpcJs, options: HealthOptions): HealthCheckerFactory {
  const { service = '', credentials = grpc.credentials.createInsecure() } = options;
  return (onChange) =>
    createHealthChecker(({ address, port }) => {
      const hostPort = formatHostPort(address, port);
      return new AddressWatch(grpc, { address: hostPort, service, credentials, onChange });
    });
}

function createHealthChecker(createWatch: (instance: Instance) => AddressWatch): HealthChecker {
  const watchesByKey = new Map<string, AddressWatch>();
  const setInstances = (instances: readonly Instance[]): void => {
    const instancesByKey = new Map(
      instances.map((instance) => [getRegistrationKey(instance), instance]),
    );
    for (const [key, addressWatch] of watchesByKey) {
      if (instancesByKey.has(key)) continue;
      addressWatch[Symbol.dispose]();
      watchesByKey.delete(key);
    }
    for (const [key, instance] of instancesByKey) {
      if (watchesByKey.size >= GRPC_HEALTH_WATCHES_MAX) break;
      if (!watchesByKey.has(key)) watchesByKey.set(key, createWatch(instance));
    }
  };
  return {
    setInstances,
    isServing: (instance) => watchesByKey.get(getRegistrationKey(instance))?.isServing ?? true,
    [Symbol.dispose]: () => setInstances([]),
  };
}

interface AddressWatchOptions {
  readonly address: string;
  readonly service: string;
  readonly credentials: ChannelCredentials;
  readonly onChange: () => void;
}

const BACKOFF_INITIAL_MS = 250;
const BACKOFF_MAX_MS = 10_000;
const BACKOFF_MULTIPLIER = 1.6;
const CHANNEL_OPTIONS = {
  'grpc.initial_reconnect_backoff_ms': BACKOFF_INITIAL_MS,
  'grpc.max_reconnect_backoff_ms': BACKOFF_MAX_MS,
  'grpc.enable_http_proxy': 0,
};

/**
 * Runs `grpc.health.v1.Health/Watch` against one address, and restarts it with exponential backoff
 * whenever it ends. The last reported status applies until a new one arrives. A server without the
 * health service counts as serving and is not checked again.
 */
class AddressWatch implements Disposable {
  readonly #options: AddressWatchOptions;
  readonly #unimplementedCode: number;
  readonly #client: Client;
  #call: ClientReadableStream<unknown> | undefined;
  #timer: NodeJS.Timeout | undefined;
  #backoffMs = BACKOFF_INITIAL_MS;
  isServing = true;
  #isDisposed = false;

  constructor(grpc: GrpcJs, options: AddressWatchOptions) {
    this.#options = options;
    this.#unimplementedCode = grpc.status.UNIMPLEMENTED;
    this.#client = new grpc.Client(toGrpcTarget(options.address), options.credentials, {
      ...CHANNEL_OPTIONS,
      ...getOnDemandDialOptions(grpc),
    });
    this.#startWatch();
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    clearTimeout(this.#timer);
    this.#call?.cancel();
    this.#client.close();
  }

  #startWatch(): void {
    const { path, requestSerialize, responseDeserialize } = healthService().Watch!;
    const request = { service: this.#options.service };
    const call = this.#client.makeServerStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
    );
    this.#call = call;
    call.on('data', ({ status }: { readonly status?: unknown }) => {
      this.#backoffMs = BACKOFF_INITIAL_MS;
      this.#setServing(status === 'SERVING');
    });
    call.on('error', (error: ServiceError) => this.#onEnd(error.code));
    call.on('end', () => this.#onEnd(undefined));
  }

  #setServing(isServing: boolean): void {
    if (this.#isDisposed || isServing === this.isServing) return;
    this.isServing = isServing;
    this.#options.onChange();
  }

  #onEnd(code: number | undefined): void {
    if (this.#isDisposed || this.#timer !== undefined) return;
    if (code === this.#unimplementedCode) {
      this.#setServing(true);
      this[Symbol.dispose]();
      return;
    }
    const delayMs = this.#backoffMs * (0.5 + Math.random() / 2);
    this.#backoffMs = Math.min(this.#backoffMs * BACKOFF_MULTIPLIER, BACKOFF_MAX_MS);
    this.#timer = setTimeout(() => {
      this.#timer = undefined;
      this.#startWatch();
    }, delayMs).unref();
  }
}
