/** The operations on servers and their callers. */

import { MASS_DISCONNECT_SESSIONS_MIN } from '../../../../src/common/model/limits.js';
import { describeCaller, isListed } from '../invariants.js';
import { getServiceName, type Kind, type ServerSpec } from '../scenario.js';
import { startCaller } from '../system/callers.js';
import { Program } from '../system/program.js';
import { createRegistrant } from '../system/registrants.js';
import { getFields } from '../system/session-registrants.js';
import { ADMIN_TOKEN, type System } from '../system/system.js';
import { getEndpoint, getName, getPeriod, type Server, TRAITS } from '../truth/servers.js';
import { NOTICE_MS, SETTLE_MS, TIMEOUT_MS } from '../truth/timing.js';
import type { Truth } from '../truth/truth.js';
import { claimByTag, isEstablished, prepareReturn } from './claims.js';
import { type Definitions, formatSeconds } from './definition.js';

/** How long a server goes on responding after it has begun to deregister. */
const SHUTDOWN_MS = 1_500;
const FAILED_START_MS = 1_000;
const POLL_MS = 250;
const HOLDING_KINDS: readonly Kind[] = ['session', 'session-check', 'stream', 'ttl', 'agent-file'];

export const SERVER_OPERATIONS: Definitions<
  | 'start'
  | 'call'
  | 'stop'
  | 'crash'
  | 'hang'
  | 'fail'
  | 'dependency'
  | 'tag'
  | 'start-twice'
  | 'add-name'
> = {
  start: {
    describe: ({ server, host, port, kind, version, weight, role, defect }) =>
      [
        `start ${server} on ${host}:${port} (${kind}`,
        version && `version ${version}`,
        defect,
        weight !== undefined && `weight ${weight}`,
        role && `role=${role}`,
      ]
        .filter(Boolean)
        .join(', ')
        .concat(')'),
    run(system, spec) {
      if (system.truth.findServer(spec.server) === undefined) addServer(system, spec);
    },
  },
  call: { describe: (caller) => `start ${describeCaller(caller)}`, run: startCaller },
  stop: {
    describe: ({ server, forMs, version, role }) =>
      `stop ${server}${forMs ? `, and start ${version ? `version ${version}` : 'its next version'}${role ? ` with role=${role}` : ''} after ${formatSeconds(forMs)}` : ''}`,
    async run(system, { server: name, forMs, version, role }) {
      const server = system.truth.findServer(name);
      if (server === undefined || server.isLeaving) return;
      const isGainCertain = role && prepareReturn(system.truth, server);
      confirmDeparture(system, server);
      retire(system, server);
      system.registrants.get(server)!.leave();
      await system.sleep(SHUTDOWN_MS);
      exitProcess(system, server, 'exit');
      if (forMs === undefined) return;
      await system.sleep(forMs);
      setVersion(server, version ?? server.version + 1);
      const gainsTag = isGainCertain !== undefined && server.role === 'replica';
      const isCertain = gainsTag && isGainCertain();
      if (gainsTag) server.role = 'primary';
      enable(system, server);
      if (gainsTag) claimByTag(system, server, isCertain);
    },
  },
  crash: {
    describe: ({ server, forMs }) =>
      `kill -9 ${server}${forMs ? `, and start it after ${formatSeconds(forMs)}` : ''}`,
    async run(system, { server: name, forMs }) {
      const server = system.truth.findServer(name);
      if (!server?.isRunning || server.isLeaving) return;
      server.isEnabled = false;
      exitProcess(system, server, 'exit');
      if (forMs === undefined) return;
      await system.sleep(forMs);
      if (!server.isLeaving) enable(system, server);
    },
  },
  hang: {
    describe: ({ server, forMs }) => `${server} hangs for ${formatSeconds(forMs)}`,
    run: (system, { server, forMs }) => injectFault(system, server, 'isHung', forMs),
  },
  fail: {
    describe: ({ server, forMs }) => `${server} responds with errors for ${formatSeconds(forMs)}`,
    run: (system, { server, forMs }) => injectFault(system, server, 'isFailing', forMs),
  },
  dependency: {
    describe: ({ service, fault, forMs }) =>
      `a shared dependency makes all checks of ${service} ${fault === 'slow' ? 'time out' : 'fail'} for ${formatSeconds(forMs)}`,
    async run(system, { service: name, fault, forMs }) {
      const service = system.truth.getService(name);
      if (service.dependency !== undefined) return;
      service.dependency = fault;
      system.truth.changeService(service);
      await system.sleep(forMs);
      service.dependency = undefined;
      system.truth.changeService(service);
    },
  },
  'start-twice': {
    describe: ({ server }) => `a second process registers as ${server}, fails to bind, and exits`,
    async run(system, { server: name }) {
      const { truth } = system;
      const server = truth.findServer(name);
      // Without a process that holds the registration, the last write wins in any registry.
      if (!server?.isRunning || !HOLDING_KINDS.includes(server.kind)) return;
      const interrupt = (): void => {
        server.history = [{ ...getPeriod(server), sinceMs: truth.nowMs() }];
        truth.getPrimary(server.service).interrupt(server);
      };
      interrupt();
      await runBeside(system, server, { state: 'STARTING' }, FAILED_START_MS);
      interrupt();
    },
  },
  'add-name': {
    describe: ({ server, forMs }) =>
      `${server} is also registered under a second name for ${formatSeconds(forMs)}`,
    async run(system, { server: name, forMs }) {
      const server = system.truth.findServer(name);
      if (server?.isRunning)
        await runBeside(system, server, { service: `${server.service.name}-v2` }, forMs);
    },
  },
  tag: {
    describe: ({ server, role }) => `${server} changes its tag to role=${role}`,
    run(system, { server: name, role }) {
      const { truth } = system;
      const server = truth.findServer(name);
      if (server?.role === undefined || server.role === role || server.isLeaving) return;
      const primary = truth.getPrimary(server.service);
      const wasEstablished = isEstablished(truth, server);
      server.role = role;
      server.roleChangedAtMs = truth.nowMs();
      if (role === 'primary') claimByTag(system, server, wasEstablished);
      else {
        primary.demoted.add(server);
        primary.interrupt(server);
      }
      truth.changeService(server.service);
      system.registrants.get(server)!.retag();
    },
  },
};

export function addServer(system: System, spec: ServerSpec): void {
  const { truth } = system;
  const { port, kind, version = 1, weight = 100, role, defect } = spec;
  const host = truth.hosts.get(spec.host);
  if (host === undefined) return;
  const earlier = truth.getServersAt(getEndpoint({ host, port }));
  const service = truth.getService(getServiceName(spec.server));
  const isTaken = earlier.some(
    (other) => other.isRunning || other.isEnabled || other.service === service,
  );
  if (!host.isUp || isTaken) return;
  for (const other of earlier)
    other.reuse = isReuseNoticed(system, other) ? 'noticed' : 'unnoticed';
  const id = spec.server.split('/')[1]!;
  const server = truth.addServer({ service, id, host, port, kind, version, weight, role, defect });
  system.registrants.set(server, createRegistrant(system, server));
  startProcess(system, server);
  if (earlier.length === 0) return;
  system.world.count(`addresses reused, ${earlier.at(-1)!.reuse}`);
  // Only the new server's registration tells the cluster that the address has changed hands.
  const period = getPeriod(server);
  const isRegistering = () =>
    truth.isClusterSettled &&
    truth.reachesQuorum(host) &&
    period === getPeriod(server) &&
    period.condition === 'passing';
  const excuse = (): void => {
    if (!isRegistering()) for (const other of earlier) other.reuse = 'unnoticed';
  };
  excuse();
  system.world.schedule(SHUTDOWN_MS, excuse);
}

/** Returns whether the server's registration ends or fails. A probe passes on the successor. */
function isReuseNoticed({ truth }: System, server: Server): boolean {
  const { reporter, isProbed } = TRAITS[server.kind];
  if (server.reuse === 'unnoticed' || !truth.isSettled(server.service)) return false;
  if (server.acknowledged === 'deregistration') return true;
  return isProbed ? server.hasLeft : reporter !== 'none';
}

/** Registers the server's address and port from a new process, and returns that process. */
function registerAtSameEndpoint(
  system: System,
  server: Server,
  fields: { readonly service?: string; readonly state?: 'STARTING' },
): Program {
  const { service, port, ...options } = { ...getFields(server), ...fields };
  const program = new Program(system.cluster, server.host, `a copy of ${getName(server)}`);
  const client = program.connect(system.getToken(ADMIN_TOKEN));
  // The registration fails during an outage of the cluster.
  client.register(service, port, { ...options, sessionTimeoutMs: TIMEOUT_MS }).catch(() => {});
  return program;
}

/** Runs `register` in a second process on the host of a running server, and kills it after `forMs`. */
async function runBeside(
  system: System,
  server: Server,
  fields: Parameters<typeof registerAtSameEndpoint>[2],
  forMs: number,
) {
  const { truth } = system;
  const program = registerAtSameEndpoint(system, server, fields);
  server.sharedAtMs = Number.POSITIVE_INFINITY;
  truth.changeService(server.service);
  const { host } = server;
  for (const endMs = truth.nowMs() + forMs; truth.nowMs() < endMs && host.isUp;)
    await system.sleep(POLL_MS);
  program.exit(host.isUp ? 'exit' : 'vanish');
  server.sharedAtMs = truth.nowMs();
  truth.changeService(server.service);
}

/** Records that a server which begins to stop has left, if nothing disturbs its deregistration. */
function confirmDeparture({ truth, world }: System, server: Server): void {
  if (!truth.isClusterIntact || !isListed(truth, server) || server.isHung) return;
  // A stream's server closes its connection without deregistering. To a rollout it has crashed,
  // and in a mass disconnect it times out (guarantee G3). Either way, it may return.
  const looksCrashed = () =>
    server.kind === 'stream' &&
    (truth.getVersions(server.service).rolloutInProgress || hasMassDisconnect(truth));
  if (looksCrashed()) return;
  const { history, host } = server;
  const { changedAtMs } = host;
  world.schedule(NOTICE_MS, () => {
    if (truth.isClusterIntact && host.changedAtMs === changedAtMs && server.history === history)
      server.hasLeft = !looksCrashed();
  });
}

function hasMassDisconnect(truth: Truth): boolean {
  const sinceMs = truth.nowMs() - SETTLE_MS;
  const exited = truth.servers.filter(({ exitedAtMs }) => exitedAtMs > sinceMs);
  return exited.length >= MASS_DISCONNECT_SESSIONS_MIN;
}

function setVersion(server: Server, version: number): void {
  if (version === server.version) return;
  Object.assign(server, { version, defect: undefined });
  server.versions.add(version);
  if (server.acknowledged === 'registration') server.acknowledged = undefined;
}

/** Records that the server is going away on purpose. */
export function retire({ truth }: System, server: Server): void {
  truth.getPrimary(server.service).interrupt(server);
  server.isLeaving = true;
  server.isEnabled = false;
  truth.changeService(server.service);
}

/** Starts a stopped server again, unless another one has taken its port. */
function enable(system: System, server: Server): void {
  if (server.reuse !== undefined) return;
  server.isEnabled = true;
  startProcess(system, server);
}

export function startProcess(system: System, server: Server): void {
  if (!server.isEnabled || server.isRunning || !server.host.isUp) return;
  if (server.acknowledged === 'deregistration') server.acknowledged = undefined;
  Object.assign(server, {
    isRunning: true,
    isLeaving: false,
    hasLeft: false,
    isRestored: false,
    history: [],
  });
  system.truth.changeService(server.service);
  system.registrants.get(server)!.start();
}

export function exitProcess(system: System, server: Server, mode: 'exit' | 'vanish'): void {
  if (!server.isRunning) return;
  Object.assign(server, { isRunning: false, isHung: false, isFailing: false });
  if (mode === 'exit') server.exitedAtMs = system.truth.nowMs();
  system.truth.changeService(server.service);
  system.registrants.get(server)!.exit?.(mode);
}

async function injectFault(
  system: System,
  name: string,
  fault: 'isHung' | 'isFailing',
  forMs: number,
): Promise<void> {
  const server = system.truth.findServer(name);
  if (!server?.isRunning || server[fault]) return;
  const set = (value: boolean): void => {
    server[fault] = value;
    system.truth.changeService(server.service);
    system.registrants.get(server)!.setHung?.(server.isHung);
  };
  set(true);
  await system.sleep(forMs);
  if (server[fault]) set(false);
}
