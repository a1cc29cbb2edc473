/**
 * The conditions in which the agent serves, but needs an operator. They do not make it unready,
 * because an outage of the cluster would then take all agents out of service at once.
 */
import { Gauge } from 'prom-client';
import type { InternalClient } from '../client/api/internal.js';
import type { Cancel, Logger } from '../common/lib/environment.js';
import {
  AGENT_REPORT_ITEMS_MAX,
  type AgentProblem,
  type AgentReport,
  describeProblem,
} from '../common/model/agent-problems.js';
import type { AgentContext } from './context.js';
import type { Registry } from './registry/registry.js';
import { ReportLimiter } from './report-limiter.js';

const SAMPLE_INTERVAL_MS = 3_000;

/** Detects the problems for `/readyz`, the metrics and the cluster's record of the host. */
export class ProblemMonitor {
  readonly #registry: Registry;
  readonly #logger: Logger;
  #hasLoggedOutage = false;
  readonly #checks = new Map<AgentProblem, () => boolean>();
  /** The clients that serve lookups. */
  readonly #clients: InternalClient[];
  readonly #limiter = new ReportLimiter();
  readonly close: Cancel;

  constructor({ client, logger, metrics, time }: AgentContext, registry: Registry) {
    this.#registry = registry;
    this.#logger = logger;
    this.#clients = [client];
    const getCodes = () => registry.listRefused().map(({ code }) => code);
    this.add(
      'stale',
      () =>
        registry.getConnectionFault() === 'unreachable' ||
        this.#clients.some(({ hasStaleViews }) => hasStaleViews),
    );
    this.add(
      'token_refused',
      () =>
        [registry.getConnectionFault(), client.connectionFault].includes('unauthenticated') ||
        getCodes().includes('UNAUTHENTICATED'),
    );
    this.add('registration_refused', () => getCodes().some((code) => code !== 'UNAUTHENTICATED'));
    const gauge: Gauge = new Gauge({
      name: 'rollcall_agent_problem',
      help: '1 while the agent has the problem that /readyz describes, and 0 otherwise.',
      labelNames: ['reason'],
      registers: [metrics],
      collect: () => {
        for (const [reason, isPresent] of this.#checks) gauge.set({ reason }, Number(isPresent()));
      },
    });
    this.close = time.every(SAMPLE_INTERVAL_MS, () => this.#onInterval(time.nowMs()));
  }

  add(reason: AgentProblem, isPresent: () => boolean): void {
    this.#checks.set(reason, isPresent);
  }

  /** Adds the client of the `--listen` address, and tests its token before the first lookup. */
  addListenClient(client: InternalClient): void {
    this.#clients.push(client);
    this.add('listen_token_refused', () => client.connectionFault === 'unauthenticated');
    probe(client);
  }

  readonly getWarnings = (): string[] => this.#listProblems().map(describeProblem);

  #listProblems(): AgentProblem[] {
    return [...this.#checks].filter(([, isPresent]) => isPresent()).map(([reason]) => reason);
  }

  #onInterval(nowMs: number): void {
    // An idle client would not notice that its token has been replaced.
    for (const client of this.#clients)
      if (client.connectionFault === 'unauthenticated') probe(client);
    this.#logOutage();
    // A report from an outage would arrive after its end, and from all agents at once.
    if (this.#registry.getConnectionFault() !== undefined) return;
    const report = this.#limiter.observe(this.#sample(), nowMs);
    if (report !== undefined) this.#registry.report(report);
  }

  /** Logs the cause once for each outage. The SDK logs only the loss of an open connection. */
  #logOutage(): void {
    const client = this.#clients[0]!;
    const isUnreachable = [this.#registry.getConnectionFault(), client.connectionFault].includes(
      'unreachable',
    );
    if (isUnreachable && !this.#hasLoggedOutage)
      client.ready({ timeoutMs: SAMPLE_INTERVAL_MS }).catch(({ message }: Error) => {
        this.#logger.warn({ event: 'agent.client' }, `cannot reach the cluster: ${message}`);
      });
    this.#hasLoggedOutage = isUnreachable;
  }

  #sample(): AgentReport {
    const byService = new Map(this.#registry.listRefused().map((each) => [each.service, each]));
    const services = [...byService.keys()].sort().slice(0, AGENT_REPORT_ITEMS_MAX);
    return {
      problems: this.#listProblems(),
      refusals: services.map((name) => byService.get(name)!),
    };
  }
}

/** Makes the client contact a member. Its `connectionFault` has the result. */
function probe(client: InternalClient): void {
  client.ready({ timeoutMs: SAMPLE_INTERVAL_MS }).catch(() => {});
}
