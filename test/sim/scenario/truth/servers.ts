/** The hosts and servers of the ground truth. */
import type { Defect, Kind, Role, Settings } from '../scenario.js';

export interface Host {
  /** The name in the scenario. */
  readonly name: string;
  /** The name that its agent reports, which a clone may share. Undefined if it has no agent. */
  readonly agentName: string | undefined;
  readonly address: string;
  readonly isClone: boolean;
  /** Set if the machine was launched during the scenario. */
  readonly launchedAtMs?: number;
  /** The machines that had its address before it, and have it after it. */
  readonly predecessor?: Host | undefined;
  successor?: Host;
  isUp: boolean;
  isAgentRunning: boolean;
  /** When the host or its agent last started or stopped. */
  changedAtMs: number;
}

export interface Service {
  readonly name: string;
  readonly servers: Server[];
  settings: Settings;
  dependency: 'failing' | 'slow' | undefined;
  changedAtMs: number;
  /** When a command last set its regions. */
  failoverSetAtMs: number;
  /** The settings that a command is changing. */
  readonly changingSettings: Set<string>;
}

/**
 * What a server's session or check can show. `silent` is a timeout, `failing` a response that
 * reports a failure, and `gone` a closed connection, a refused probe or a deregistration.
 */
export type Condition = 'passing' | 'failing' | 'silent' | 'gone';

export interface Period {
  readonly condition: Condition;
  readonly sinceMs: number;
  /** Set if the server's reporter has lost contact with the cluster during the period. */
  contact?: 'lost' | 'regained';
  /** Set if the host has been up without the server's process during the period. */
  hasExited?: boolean;
}

export interface Server {
  readonly service: Service;
  readonly id: string;
  readonly host: Host;
  readonly port: number;
  readonly kind: Kind;
  readonly weight: number;
  version: number;
  /** All versions that it has had. Its registration can lag behind a deploy. */
  readonly versions: Set<number>;
  defect?: Defect | undefined;
  requestCount: number;
  role: Role | undefined;
  roleChangedAtMs: number;
  /** False if the process does not start when its host boots. */
  isEnabled: boolean;
  isRunning: boolean;
  /** True from the beginning of a graceful stop. */
  isLeaving: boolean;
  /** True once a graceful stop is certain to have removed its registration. */
  hasLeft: boolean;
  /** When its process last exited, which closed its connections. */
  exitedAtMs: number;
  isHung: boolean;
  isFailing: boolean;
  /** The last request that the cluster has acknowledged, for kinds without a session. */
  acknowledged: 'registration' | 'deregistration' | undefined;
  /** Set once a server of another service has taken its port: whether the cluster can tell. */
  reuse: 'noticed' | 'unnoticed' | undefined;
  /** When its process last registered under a second name, or was started a second time. */
  sharedAtMs: number;
  /** True if a restore may have brought it back after it had deregistered. */
  isRestored: boolean;
  /** Its conditions since the process last started, oldest first. */
  history: Period[];
}

interface Traits {
  /** The program from which the cluster learns the server's condition. */
  readonly reporter: 'server' | 'agent' | 'members' | 'none';
  /** Whether a server that responds with errors is revealed. */
  readonly hasCheck: boolean;
  /** Whether another process at the same address could pass its check. */
  readonly isProbed?: true;
  /** Whether an exit can be distinguished from a timeout. */
  readonly seesExit: boolean;
}

export const TRAITS: Readonly<Record<Kind, Traits>> = {
  session: { reporter: 'server', hasCheck: false, seesExit: true },
  'session-check': { reporter: 'server', hasCheck: true, seesExit: true },
  stream: { reporter: 'server', hasCheck: false, seesExit: true },
  zookeeper: { reporter: 'server', hasCheck: false, seesExit: false },
  ttl: { reporter: 'server', hasCheck: false, seesExit: false },
  consul: { reporter: 'none', hasCheck: false, seesExit: false },
  'consul-ttl': { reporter: 'server', hasCheck: true, seesExit: false },
  // Its TTL outlasts a scenario, but its heartbeats tell it from a dead instance after a restore.
  'consul-long-ttl': { reporter: 'none', hasCheck: false, seesExit: false },
  'consul-probe': { reporter: 'members', hasCheck: true, seesExit: true, isProbed: true },
  static: { reporter: 'none', hasCheck: false, seesExit: false },
  'agent-file': { reporter: 'agent', hasCheck: true, seesExit: true, isProbed: true },
  'agent-consul': { reporter: 'agent', hasCheck: true, seesExit: false },
};

/** The `DeregisterCriticalServiceAfter` of `consul-probe` servers, which is Consul's minimum. */
export const DEREGISTER_AFTER_MS = 60_000;

export type Response = 'ok' | 'error' | 'timeout' | 'refused';

export function respondToCall(server: Server): Response {
  if (!server.host.isUp) return 'timeout';
  if (!server.isRunning) return 'refused';
  if (server.isHung) return 'timeout';
  return server.isFailing ? 'error' : 'ok';
}

/** Returns the response to a whole request, which also shows a defect of the server's version. */
export function respondToRequest(server: Server): Response | 'slow' {
  const [response, { defect }] = [respondToCall(server), server];
  if (response !== 'ok' || defect === undefined) return response;
  if (defect === 'hanging') return server.requestCount++ % 2 === 0 ? 'ok' : 'timeout';
  return defect === 'slow' ? 'slow' : 'error';
}

export function respondToCheck(server: Server): Response {
  const response = respondToCall(server);
  if (response !== 'ok' || server.service.dependency === undefined) return response;
  return server.service.dependency === 'slow' ? 'timeout' : 'error';
}

export function getPeriod({ history }: Server): Period {
  return history.at(-1)!;
}

export function getName({ service, id }: Server): string {
  return `${service.name}/${id}`;
}

export function getEndpoint({ host, port }: Pick<Server, 'host' | 'port'>): string {
  return `${host.address}:${port}`;
}
