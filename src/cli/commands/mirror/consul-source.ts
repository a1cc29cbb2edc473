/**
 * Mirror source that reads a running Consul. Two blocking queries wait for changes, one to services
 * and one to checks. After a change all instances are read again, and unchanged specs are reused.
 */
import { setTimeout as pass } from 'node:timers/promises';
import { wholeSpec } from '../../../catalog/spec.js';
import {
  CONSUL_ANSWER_CHARACTERS_MAX,
  CONSUL_QUESTIONS_MAX,
  CONSUL_READ_PAUSE_MS,
} from '../../../model/client-limits.js';
import type { InstanceSpec } from '../../../model/instance.js';
import { type Own, rollId, rollTags, weightFrom } from '../../../protocols/consul/metadata.js';
import { beginningOf, inPages, type ReadList, type Source } from './source.js';

const SERVICES = '/v1/catalog/services';
/** A blocking query on this path returns when any check enters or leaves the critical state. */
const CHECKS = '/v1/health/state/critical';
/** The service under which Consul's own servers register. It is not mirrored. */
const ITSELF = 'consul';
/** Timeout of a non-blocking request. */
const ANSWER_MS = 20_000;
/** Wait time of a blocking query. The client-side timeout below is somewhat longer. */
const WAIT = '60s';
const WAIT_MS_MAX = 80_000;

/** An instance as returned by `/v1/health/service/NAME`. */
export interface Entry {
  readonly Node: { readonly Node: string; readonly Address: string };
  readonly Service: {
    readonly ID: string;
    readonly Service: string;
    readonly Address?: string;
    readonly Port: number;
    readonly Tags?: readonly string[] | null;
    readonly Meta?: Readonly<Record<string, string>> | null;
    readonly Weights?: { readonly Passing: number } | null;
  };
  readonly Checks?: readonly { readonly Status: string; readonly Notes?: string }[] | null;
}

export class ConsulSource implements Source {
  readonly name: string;
  /**
   * No grace period: Consul marks an unresponsive instance as critical for minutes before it
   * removes it.
   */
  readonly graceMs = 0;
  readonly #endpoint: string;
  readonly #headers: Readonly<Record<string, string>>;
  /** Specs keyed by their JSON, so that an unchanged instance keeps the same object identity. */
  #known = new Map<string, InstanceSpec>();

  /** `token` is the Consul ACL token, or empty if none is needed. */
  constructor(endpoint: string, token: string) {
    this.name = `consul://${endpoint}`;
    this.#endpoint = endpoint;
    this.#headers = token === '' ? {} : { 'x-consul-token': token };
  }

  async *follow(signal: AbortSignal): AsyncGenerator<ReadList> {
    while (!signal.aborted) {
      const startedMs = performance.now();
      // Fetch the indexes first, so that any change during the read below makes the blocking
      // queries return immediately.
      const [services, checks] = [
        await this.#ask(SERVICES, signal),
        await this.#ask(CHECKS, signal),
      ];
      const instances = await this.#instancesOf(Object.keys(JSON.parse(services.body)), signal);
      yield () => ({ instances, unusable: [] });
      const pauseMs = Math.max(CONSUL_READ_PAUSE_MS, performance.now() - startedMs);
      await this.#change(services.index, checks.index, signal);
      await pass(pauseMs, undefined, { signal });
    }
  }

  async #instancesOf(
    services: readonly string[],
    signal: AbortSignal,
  ): Promise<readonly InstanceSpec[]> {
    const found = new Map<string, InstanceSpec>();
    const others = services.filter((name) => name !== ITSELF);
    await inPages(others, CONSUL_QUESTIONS_MAX, async (name) => {
      const { body } = await this.#ask(`/v1/health/service/${encodeURIComponent(name)}`, signal);
      for (const entry of JSON.parse(body) as readonly Entry[]) {
        const spec = consulInstance(entry);
        const text = JSON.stringify(spec);
        found.set(text, this.#known.get(text) ?? spec);
      }
    });
    this.#known = found;
    return [...found.values()];
  }

  /** Resolves when the index of the services or of the critical checks changes. */
  async #change(services: number, checks: number, signal: AbortSignal): Promise<void> {
    const enough = new AbortController();
    const either = AbortSignal.any([signal, enough.signal]);
    const waiting = [
      this.#next(SERVICES, services, either),
      this.#next(CHECKS, checks, either),
    ] as const;
    try {
      await Promise.race(waiting);
    } finally {
      enough.abort();
      await Promise.allSettled(waiting);
    }
  }

  async #next(path: string, index: number, signal: AbortSignal): Promise<void> {
    const question = `${path}?index=${index}&wait=${WAIT}`;
    while ((await this.#ask(question, signal, WAIT_MS_MAX)).index === index);
  }

  /**
   * Sends a GET request to Consul. Without a leader Consul returns an error, which is preferable to
   * possibly stale data.
   */
  async #ask(path: string, signal: AbortSignal, withinMs = ANSWER_MS) {
    const limit = AbortSignal.any([signal, AbortSignal.timeout(withinMs)]);
    const options = { headers: this.#headers, signal: limit };
    const response = await fetch(`http://${this.#endpoint}${path}`, options).catch((error) => {
      throw error instanceof TypeError ? new Error(`no response: ${reasonOf(error)}`) : error;
    });
    const body = await beginningOf(response, CONSUL_ANSWER_CHARACTERS_MAX);
    if (body.length >= CONSUL_ANSWER_CHARACTERS_MAX) throw new Error('its response exceeds the size limit');
    if (response.status === 403)
      throw new Error(
        `permission denied; set CONSUL_HTTP_TOKEN to a token with service:read and node:read: ${body.trim()}`,
      );
    if (!response.ok) throw new Error(`it responded with status ${response.status}: ${body.trim()}`);
    return { index: Number(response.headers.get('x-consul-index')), body };
  }
}

/** Returns the underlying cause of a `fetch` error, whose own message is only "fetch failed". */
function reasonOf({ message, cause }: TypeError): string {
  return cause instanceof Error ? cause.message : message;
}

/**
 * Converts a Consul entry to an instance spec. The ID includes the node name, because Consul
 * service IDs are unique only per node.
 */
export function consulInstance({ Node, Service, Checks }: Entry): InstanceSpec {
  const { ID: id, Service: service, Port: port, Weights } = Service;
  const meta = Service.Meta ?? {};
  const own: Own = { id, from: '', tags: Service.Tags ?? [], meta: Object.keys(meta) };
  // Rollcall's own Consul API reports a served suspect as passing, with this note.
  const isDown = (Checks ?? []).some(
    ({ Status, Notes }) => Status === 'critical' || Notes === 'suspect',
  );
  return wholeSpec({
    service,
    port,
    id: rollId(id, Node.Node),
    address: Service.Address || Node.Address,
    zone: meta.zone,
    weight: weightFrom(Weights?.Passing ?? 1),
    tags: rollTags(own, meta),
    state: isDown ? 'DOWN' : 'UP',
  });
}
