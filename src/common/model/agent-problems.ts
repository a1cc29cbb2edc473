/**
 * The conditions in which an agent needs an operator. A running agent reports them in its session.
 * When that session ends, the cluster replaces them with what it knows itself. The cluster accepts
 * reasons that it does not know, so that an agent can be newer than the members.
 */

/** The texts name no service, because `/readyz` needs no credentials. */
export const AGENT_PROBLEMS = {
  down: 'the agent has stopped without leaving, cannot reach the cluster, or is refused by it: read its log and its /readyz',
  stale:
    'instances come from the cache, because the cluster is unreachable, has no leader or denies the read: run `rollcall status` on the host',
  token_refused:
    "the cluster refuses the agent's token or client certificate, or the token of a registration: see which in the agent's log, and replace it",
  listen_token_refused: 'the cluster refuses the token of --listen-token-file: replace the token',
  registration_refused:
    "the cluster refuses a registration: search the agent's log for agent.registration_failed",
  engine_unreadable:
    "the container engine is unreadable: search the agent's log for agent.engine_unreadable",
  container_invalid:
    "a labeled container is not registered: search the agent's log for agent.container_invalid",
} as const;
export type AgentProblem = keyof typeof AGENT_PROBLEMS;

/** Maximum number of problems, and of refusals, in a report. Every member stores them. */
export const AGENT_REPORT_ITEMS_MAX = 16;

/** A service of which an agent cannot register an instance. */
export interface RefusedRegistration {
  readonly service: string;
  /** The error code of the refusal, such as `DENIED`. */
  readonly code: string;
}

/** The problems of a host's agent. */
export interface AgentReport {
  /** The reasons why the agent needs an operator, such as `stale`. The set is open-ended. */
  readonly problems: readonly string[];
  /** The first 16 by service name. A listing has only the services that the caller may read. */
  readonly refusals: readonly RefusedRegistration[];
}

export const EMPTY_REPORT: AgentReport = { problems: [], refusals: [] };

export function isKnownProblem(reason: string): reason is AgentProblem {
  return Object.hasOwn(AGENT_PROBLEMS, reason);
}

export function describeProblem(reason: string): string {
  return `${reason}: ${isKnownProblem(reason) ? AGENT_PROBLEMS[reason] : "read the agent's /readyz"}`;
}

export function isSameReport(a: AgentReport, b: AgentReport): boolean {
  const toKey = ({ problems, refusals }: AgentReport) =>
    JSON.stringify([problems, refusals.map(({ service, code }) => [service, code])]);
  return toKey(a) === toKey(b);
}
