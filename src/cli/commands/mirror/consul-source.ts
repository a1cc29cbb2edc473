/**
 * Services in a living Consul. Two questions wait there for a change, one of services and one of checks; after it everything is read
 * anew, and what did not change is kept.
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
/** It wakes when somebody becomes critical, and when he no longer is. */
const CHECKS = '/v1/health/state/critical';
/** Its servers register themselves. */
const ITSELF = 'consul';
/** For an answer that does not wait for a change. */
const ANSWER_MS = 20_000;
/** How long an answer waits for a change, and then a bit. */
const WAIT = '60s';
const WAIT_MS_MAX = 80_000;

/** An instance as `/v1/health/service/NAME` shows it. */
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
  /** Whoever falls silent is critical there for minutes before he is gone. */
  readonly graceMs = 0;
  readonly #endpoint: string;
  readonly #headers: Readonly<Record<string, string>>;
  /** By what Consul says of them, so that the same is the same copy. */
  #known = new Map<string, InstanceSpec>();

  /** `token`: empty where none is needed. */
  constructor(endpoint: string, token: string) {
    this.name = `consul://${endpoint}`;
    this.#endpoint = endpoint;
    this.#headers = token === '' ? {} : { 'x-consul-token': token };
  }

  async *follow(signal: AbortSignal): AsyncGenerator<ReadList> {
    while (!signal.aborted) {
      const startedMs = performance.now();
      // Asked first: whatever changes while the services are read wakes the questions below at once.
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

  /** Resolves when either has changed. */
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

  /** Without a leader it answers with an error, as it should: what it remembers may be old. */
  async #ask(path: string, signal: AbortSignal, withinMs = ANSWER_MS) {
    const limit = AbortSignal.any([signal, AbortSignal.timeout(withinMs)]);
    const options = { headers: this.#headers, signal: limit };
    const response = await fetch(`http://${this.#endpoint}${path}`, options).catch((error) => {
      throw error instanceof TypeError ? new Error(`no answer: ${reasonOf(error)}`) : error;
    });
    const body = await beginningOf(response, CONSUL_ANSWER_CHARACTERS_MAX);
    if (body.length >= CONSUL_ANSWER_CHARACTERS_MAX) throw new Error('its answer does not end');
    if (response.status === 403)
      throw new Error(
        `it refuses the token in CONSUL_HTTP_TOKEN, or wants one with service:read and node:read: ${body.trim()}`,
      );
    if (!response.ok) throw new Error(`it answers ${response.status}: ${body.trim()}`);
    return { index: Number(response.headers.get('x-consul-index')), body };
  }
}

/** What `fetch` says itself is "fetch failed". */
function reasonOf({ message, cause }: TypeError): string {
  return cause instanceof Error ? cause.message : message;
}

/** Consul's ids are unique on one machine only. */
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
