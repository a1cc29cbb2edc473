/** The commands of operators, with the part of invariant E that judges what they report. */
import { hasNamesake } from '../exceptions.js';
import { isCandidate, isHealthy, isListed, isRegistered } from '../invariants.js';
import { AGENT_TOKEN, type Operation, type Settings } from '../scenario.js';
import type { CommandResult } from '../system/operator.js';
import { getCatalogName } from '../system/registrants.js';
import type { System } from '../system/system.js';
import type { Drain, DrainSubject } from '../truth/drains.js';
import { getPeriod, type Server, type Service } from '../truth/servers.js';
import { PROPAGATION_MS } from '../truth/timing.js';
import type { Truth } from '../truth/truth.js';
import { challenge, isEstablished } from './claims.js';
import { type Definitions, formatSeconds } from './definition.js';
import { retire } from './servers.js';

type DrainOperation = Operation<'drain' | 'undrain'>;

export const COMMAND_OPERATIONS: Definitions<
  'drain' | 'undrain' | 'deregister' | 'promote' | 'set' | 'rotate'
> = {
  drain: { describe: describeDrain, run: runDrain },
  undrain: { describe: describeDrain, run: runUndrain },
  deregister: {
    describe: ({ server }) => `rollcall deregister ${server}`,
    async run(system, { server: name }) {
      const server = system.truth.findServer(name);
      if (server === undefined || server.isEnabled || server.isLeaving) return;
      retire(system, server);
      const { outcome } = await system.operator.run(`deregister ${getCatalogName(server)}`);
      if (outcome === 'ok') server.acknowledged = 'deregistration';
      system.truth.changeService(server.service);
    },
  },
  promote: { describe: ({ server }) => `rollcall promote ${server}`, run: runPromote },
  set: {
    describe: ({ service, settings }) => `rollcall services set ${service} ${toFlags(settings)}`,
    run: runSet,
  },
  rotate: {
    describe: ({ token, leaked }) =>
      `rollcall access token create ${token} ${leaked ? '--leaked' : '--replace'}`,
    run: runRotate,
  },
};

export function reportIfInvalid(system: System, { outcome, error }: CommandResult): void {
  if (outcome === 'invalid') system.report({ invariant: 'E', rule: 'no-command', text: error });
}

function formatDrain(operation: DrainOperation, target: string): string {
  if (operation.do === 'undrain') return `undrain ${target}`;
  const { forMs, force } = operation;
  return `drain ${target}${forMs ? ` --for ${formatSeconds(forMs)}` : ''}${force ? ' --force' : ''}`;
}

function describeDrain(operation: DrainOperation): string {
  return `rollcall ${formatDrain(operation, 'host' in operation ? `--host ${operation.host}` : operation.server)}`;
}

function resolveDrain(truth: Truth, operation: DrainOperation) {
  const subject =
    'host' in operation ? truth.hosts.get(operation.host) : truth.findServer(operation.server);
  if (subject === undefined) return undefined;
  const target =
    'service' in subject
      ? getCatalogName(subject)
      : `--host ${subject.agentName ?? subject.address}`;
  return { subject, line: `${formatDrain(operation, target)} --reason test` };
}

/** Call it before a drain, and its result afterwards: the drain takes effect at some time between. */
function observeCoverage(truth: Truth, subject: DrainSubject): () => Drain['getCoverage'] {
  if ('service' in subject) return () => () => 'drained';
  if (subject.agentName !== undefined) {
    const isAnnounced = subject.launchedAtMs === undefined || truth.acceptsCommands;
    return () => () => (isAnnounced ? 'drained' : 'unknown');
  }
  const listServers = () => truth.servers.filter(({ host }) => host.address === subject.address);
  const listed = listServers().filter((server) => isListed(truth, server));
  const isFirst = truth.drains.getState(subject) === 'undrained';
  return () => {
    const possible = listServers().map(({ service }) => service);
    const certain = listed.filter((it) => isListed(truth, it)).map(({ service }) => service);
    return (service) => {
      if (possible.length === 0 || certain.includes(service)) return 'drained';
      return isFirst && certain.length > 0 && !possible.includes(service) ? 'undrained' : 'unknown';
    };
  };
}

async function runDrain(system: System, operation: Operation<'drain'>): Promise<void> {
  const { truth } = system;
  const drain = resolveDrain(truth, operation);
  if (drain === undefined) return;
  const { subject, line } = drain;
  const { forMs = Number.POSITIVE_INFINITY, force: isForced = false } = operation;
  const covered = truth.servers.filter((server) => server === subject || server.host === subject);
  const inUse = covered.filter(
    (server) => truth.isSettled(server.service) && isHealthy(server) && isCandidate(truth, server),
  );
  const [wasSettled, startedAtMs] = [truth.acceptsCommands, truth.nowMs()];
  const finishObserving = observeCoverage(truth, subject);
  const record = truth.drains.beginCommand(subject);
  const { outcome, error } = await system.operator.run(line);
  // The command also fails if its drain has expired before all callers were notified.
  const hasExpired = truth.nowMs() >= startedAtMs + forMs;
  const wasAlone = record(
    outcome === 'refused' && !hasExpired
      ? undefined
      : {
          state: outcome === 'ok' ? 'drained' : 'unknown',
          isForced,
          forMs,
          getCoverage: finishObserving(),
        },
  );
  const isKnownHost = 'agentName' in subject && subject.agentName !== undefined;
  if (
    outcome !== 'ok' &&
    isForced &&
    isKnownHost &&
    wasAlone &&
    !hasExpired &&
    wasSettled &&
    truth.acceptsCommands
  )
    system.report({
      invariant: 'E',
      rule: 'host-not-drained',
      text: `${line} has failed: ${error}`,
    });
  const emptied =
    outcome === 'ok' &&
    !isForced &&
    inUse.find(({ service }) => isEmptiedBy(truth, service, subject));
  if (emptied) {
    const text = `${line} has taken the last capacity of ${emptied.service.name} without --force`;
    system.report({ invariant: 'E', rule: 'last-capacity', text, service: emptied.service.name });
  }
  if (operation.forMs !== undefined) await system.sleep(operation.forMs);
}

/**
 * Returns whether the drain, and others that needed no --force or came first, have left no server.
 */
function isEmptiedBy(truth: Truth, service: Service, subject: DrainSubject): boolean {
  const { drains } = truth;
  const own = drains.get(subject);
  const isInForce = (other: DrainSubject): boolean => {
    const { state, isForced, startedAtMs, endedAtMs, forMs, getCoverage } = drains.get(other);
    if (getCoverage(service) !== 'drained' || 'successor' in other) return false;
    const isCurrent =
      state === 'drained' && !drains.isChanging(other) && truth.nowMs() < startedAtMs + forMs;
    return isCurrent && (!isForced || endedAtMs < own.startedAtMs);
  };
  const isOut = (server: Server) =>
    server.reuse !== 'unnoticed' &&
    (getPeriod(server).condition === 'gone' || isInForce(server) || isInForce(server.host));
  const hasNoClone = !service.servers.some((server) => hasNamesake(truth, server));
  return truth.isSettled(service) && hasNoClone && service.servers.every(isOut);
}

async function runUndrain(system: System, operation: Operation<'undrain'>): Promise<void> {
  const { truth } = system;
  const drain = resolveDrain(truth, operation);
  if (drain === undefined) return;
  const { subject, line } = drain;
  const before = truth.drains.get(subject);
  const wasDrained = truth.acceptsCommands && truth.drains.getState(subject) === 'drained';
  const record = truth.drains.beginCommand(subject);
  const { outcome, error } = await system.operator.run(line);
  record(outcome === 'refused' ? undefined : { state: outcome === 'ok' ? 'undrained' : 'unknown' });
  const isStillDrained =
    truth.drains.get(subject) === before && truth.drains.getState(subject) === 'drained';
  if (wasDrained && isStillDrained && truth.acceptsCommands)
    system.report({
      invariant: 'E',
      rule: 'drain-not-found',
      text: `${line} has failed: ${error}`,
    });
}

async function runPromote(system: System, { server: name }: Operation<'promote'>): Promise<void> {
  const { truth } = system;
  const server = truth.findServer(name);
  if (server?.role !== 'primary' || !isEstablished(truth, server)) return;
  const primary = truth.getPrimary(server.service);
  const isUncontested = challenge(truth, server);
  const isLatest = primary.beginChange();
  if (primary.record === 'absent') primary.record = 'possible';
  truth.changeService(server.service);
  const result = await system.operator.run(`promote ${getCatalogName(server)} --reason test`);
  reportIfInvalid(system, result);
  // Polling callers follow a little later.
  await system.sleep(PROPAGATION_MS);
  const isUndisturbed = truth.hasBeen(server, 'passing') && isRegistered(truth, server);
  if (result.outcome !== 'ok' || !isUncontested || !isLatest() || !isUndisturbed) return;
  primary.record = 'present';
  primary.server = server;
}

function toFlags({
  minimumHealthy,
  suspectTimeoutMs,
  failOpen,
  failover,
}: Partial<Settings>): string {
  return [
    minimumHealthy !== undefined && `--minimum-healthy ${minimumHealthy}`,
    suspectTimeoutMs !== undefined && `--suspect-timeout ${formatSeconds(suspectTimeoutMs)}`,
    failOpen !== undefined && `--fail-open ${failOpen ? 'on' : 'off'}`,
    failover && `--regions ${failover.regions.join()} --region-minimum ${failover.minimum}`,
  ]
    .filter(Boolean)
    .join(' ');
}

async function runSet(
  system: System,
  { service: name, settings }: Operation<'set'>,
): Promise<void> {
  const { truth } = system;
  const service = truth.getService(name);
  if (settings.failover?.regions.some((region) => !truth.canLookUp(name, region))) return;
  const fields = Object.keys(settings);
  if (fields.some((field) => service.changingSettings.has(field))) return;
  for (const field of fields) service.changingSettings.add(field);
  const result = await system.operator.runUntilDone(`services set ${name} ${toFlags(settings)}`);
  reportIfInvalid(system, result);
  // A suspect that a short timeout has removed does not return with a longer one.
  const suspectTimeoutMs = Math.min(
    service.settings.suspectTimeoutMs,
    settings.suspectTimeoutMs ?? Number.POSITIVE_INFINITY,
  );
  service.settings = { ...service.settings, ...settings, suspectTimeoutMs };
  if (settings.failover) service.failoverSetAtMs = truth.nowMs();
  for (const field of fields) service.changingSettings.delete(field);
  truth.changeService(service);
}

/** Rotates a token and gives the new one to its programs, whose Consul clients register again. */
async function runRotate(system: System, { token, leaked }: Operation<'rotate'>): Promise<void> {
  const { truth } = system;
  if (!system.tokens.has(token) || truth.clusterChanges > 0) return;
  truth.clusterChanges++;
  truth.changeCluster();
  // A second rotation also revokes the token that the programs still have.
  let isRevoked = leaked;
  const line = `access token create ${token} ${leaked ? '--leaked' : '--replace'} --force`;
  const { stdout } = await system.operator.runUntilDone(line, () => {
    isRevoked = true;
  });
  system.tokens.set(token, stdout.trim());
  for (const server of truth.servers) {
    if (token !== (server.kind === 'agent-file' ? AGENT_TOKEN : server.service.name)) continue;
    if (isRevoked) server.history = server.history.slice(-1);
    system.registrants.get(server)!.repeat?.();
  }
  truth.clusterChanges--;
  truth.changeCluster();
}
