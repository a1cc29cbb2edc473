/**
 * The conditions in which the agent serves, but needs an operator. They do not make it unready,
 * because an outage of the cluster would then take all agents out of service at once.
 */
import { Gauge } from 'prom-client';
import type { AgentContext } from './context.js';
import type { Registry } from './registry/registry.js';

/** The texts name no service, because `/readyz` needs no credentials. */
const DESCRIPTIONS = {
  stale: 'the cluster is unreachable or has no leader, so instances come from the cache',
  token_refused: 'the cluster refuses the token of a registration: replace the token',
  registration_refused:
    'the cluster refuses a registration: search the log for agent.registration_failed',
};
type Problem = keyof typeof DESCRIPTIONS;
const PROBLEMS = Object.keys(DESCRIPTIONS) as Problem[];

/** Exports the problems as a metric, and returns a function that describes the current ones. */
export function monitorProblems(
  { metrics }: AgentContext,
  registry: Registry,
  isStale: () => boolean,
): () => string[] {
  const checks: Record<Problem, () => boolean> = {
    stale: isStale,
    token_refused: () => registry.getRefusalCodes().includes('UNAUTHENTICATED'),
    registration_refused: () =>
      registry.getRefusalCodes().some((code) => code !== 'UNAUTHENTICATED'),
  };
  new Gauge({
    name: 'rollcall_agent_problem',
    help: '1 while the agent has the problem that /readyz describes, and 0 otherwise.',
    labelNames: ['reason'],
    registers: [metrics],
    collect() {
      for (const reason of PROBLEMS) this.set({ reason }, Number(checks[reason]()));
    },
  });
  return () =>
    PROBLEMS.filter((name) => checks[name]()).map((name) => `${name}: ${DESCRIPTIONS[name]}`);
}
