/**
 * Client-side health checking with `grpc.health.v1`, which grpc-js does not do itself. There is one
 * health watch per address, up to a limit. An address counts as serving until it reports otherwise,
 * so an unreachable server is handled through its connection state.
 */
import type { ChannelCredentials, Client, ClientReadableStream, ServiceError } from '@grpc/grpc-js';
import type { Instance } from '../../client/index.js';
import { formatHostPort } from '../../lib/net/address.js';
import { GRPC_HEALTH_WATCHES_MAX } from '../../model/client-limits.js';
import { dialledWhileWanted } from '../../rpc/dial-policy.js';
import { healthService } from '../../rpc/health-service.js';
import { claimOf, type GrpcJs, type Health, type WatchHealth } from './shared-discovery.js';

/** Options for `grpc.health.v1` health checking of a service's instances. */
export interface HealthOptions {
  /**
   * The `service` field of the HealthCheckRequest. Default: empty, which checks the whole server.
   */
  readonly service?: string | undefined;
  /** Credentials for the health check connections. Default: plaintext. */
  readonly credentials?: ChannelCredentials | undefined;
}

export function createHealthWatches(grpc: GrpcJs, options: HealthOptions): WatchHealth {
  const { service = '', credentials = grpc.credentials.createInsecure() } = options;
  return (onChange) =>
    watchEach(({ address, port }) => {
      const at = formatHostPort(address, port);
      return new AddressWatch(grpc, { address: at, service, credentials, onChange });
    });
}

function watchEach(watch: (instance: Instance) => AddressWatch): Health {
  const byPlace = new Map<string, AddressWatch>();
  const follow = (instances: readonly Instance[]): void => {
    const places = new Map(instances.map((instance) => [claimOf(instance), instance]));
    for (const [place, watching] of byPlace) {
      if (places.has(place)) continue;
      watching[Symbol.dispose]();
      byPlace.delete(place);
    }
    for (const [place, instance] of places) {
      if (byPlace.size >= GRPC_HEALTH_WATCHES_MAX) break;
      if (!byPlace.has(place)) byPlace.set(place, watch(instance));
    }
  };
  return {
    follow,
    isServing: (instance) => byPlace.get(claimOf(instance))?.isServing ?? true,
    [Symbol.dispose]: () => follow([]),
  };
}

interface AddressWatchTerms {
  readonly address: string;
  readonly service: string;
  readonly credentials: ChannelCredentials;
  readonly onChange: () => void;
}

const PAUSE_MS = 250;
const PAUSE_MAX_MS = 10_000;
const PAUSE_GROWTH = 1.6;
const CHANNEL_OPTIONS = {
  'grpc.initial_reconnect_backoff_ms': PAUSE_MS,
  'grpc.max_reconnect_backoff_ms': PAUSE_MAX_MS,
  'grpc.enable_http_proxy': 0,
};

/**
 * Runs `grpc.health.v1.Health/Watch` against one address, and restarts it with exponential backoff
 * whenever it ends. The last reported status applies until a new one arrives. A server without the
 * health service counts as serving and is not checked again.
 */
class AddressWatch implements Disposable {
  readonly #terms: AddressWatchTerms;
  readonly #unimplemented: number;
  readonly #client: Client;
  #call: ClientReadableStream<unknown> | undefined;
  #timer: NodeJS.Timeout | undefined;
  #pauseMs = PAUSE_MS;
  isServing = true;
  #isOver = false;

  constructor(grpc: GrpcJs, terms: AddressWatchTerms) {
    this.#terms = terms;
    this.#unimplemented = grpc.status.UNIMPLEMENTED;
    this.#client = new grpc.Client(terms.address, terms.credentials, {
      ...CHANNEL_OPTIONS,
      ...dialledWhileWanted(grpc),
    });
    this.#ask();
  }

  [Symbol.dispose](): void {
    this.#isOver = true;
    clearTimeout(this.#timer);
    this.#call?.cancel();
    this.#client.close();
  }

  #ask(): void {
    const { path, requestSerialize, responseDeserialize } = healthService().Watch!;
    const question = { service: this.#terms.service };
    const call = this.#client.makeServerStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
      question,
    );
    this.#call = call;
    call.on('data', ({ status }: { readonly status?: unknown }) => {
      this.#pauseMs = PAUSE_MS;
      this.#hear(status === 'SERVING');
    });
    call.on('error', (error: ServiceError) => this.#onEnd(error.code));
    call.on('end', () => this.#onEnd(undefined));
  }

  #hear(isServing: boolean): void {
    if (this.#isOver || isServing === this.isServing) return;
    this.isServing = isServing;
    this.#terms.onChange();
  }

  #onEnd(code: number | undefined): void {
    if (this.#isOver || this.#timer !== undefined) return;
    if (code === this.#unimplemented) {
      this.#hear(true);
      this[Symbol.dispose]();
      return;
    }
    const pauseMs = this.#pauseMs * (0.5 + Math.random() / 2);
    this.#pauseMs = Math.min(this.#pauseMs * PAUSE_GROWTH, PAUSE_MAX_MS);
    this.#timer = setTimeout(() => {
      this.#timer = undefined;
      this.#ask();
    }, pauseMs).unref();
  }
}
