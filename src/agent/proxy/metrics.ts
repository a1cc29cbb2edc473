/** The metrics of the proxy and the fixed ports. */
import { Counter, Gauge, type Registry } from 'prom-client';
import type { ProxyErrorReason } from './proxy-error.js';

const CALL_RESULTS = ['ok', 'client_error', 'error', 'cancelled'] as const;

/**
 * A client can request any name, so `service` labels only calls to registered instances, and its
 * series are removed with the subscription.
 */
export class ProxyMetrics {
  readonly attempts: Counter<'service' | 'result'>;
  readonly retries: Counter<'service'>;
  readonly connections: Gauge;
  readonly services: Gauge;
  readonly #errors: Counter<'reason'>;

  constructor(registry: Registry) {
    const registers = [registry];
    this.attempts = new Counter({
      name: 'rollcall_agent_proxy_attempts_total',
      help: 'Requests and connections that were sent to an instance, including retries.',
      labelNames: ['service', 'result'],
      registers,
    });
    this.retries = new Counter({
      name: 'rollcall_agent_proxy_retries_total',
      help: 'Attempts that followed a failed attempt.',
      labelNames: ['service'],
      registers,
    });
    this.#errors = new Counter({
      name: 'rollcall_agent_proxy_errors_total',
      help: 'Requests and connections that the proxy rejected or could not forward.',
      labelNames: ['reason'],
      registers,
    });
    this.connections = new Gauge({
      name: 'rollcall_agent_proxy_connections',
      help: 'Open client connections of the proxy and the fixed ports.',
      registers,
    });
    this.services = new Gauge({
      name: 'rollcall_agent_proxy_services',
      help: 'Services that the proxy and the fixed ports are subscribed to.',
      registers,
    });
  }

  countError(reason: ProxyErrorReason | 'slow_client' | 'abandoned'): void {
    this.#errors.inc({ reason });
  }

  removeService(service: string): void {
    for (const result of CALL_RESULTS) this.attempts.remove({ service, result });
    this.retries.remove({ service });
  }
}
