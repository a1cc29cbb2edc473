/**
 * A scenario is plain data: a list of timed operations. An operation whose subject is missing or in
 * the wrong state does nothing, so every part of a scenario is a scenario too.
 */

/** How a server is registered. `truth/servers.ts` says which faults each kind reveals. */
export type Kind =
  | 'session'
  | 'session-check'
  | 'stream'
  | 'zookeeper'
  | 'ttl'
  | 'consul'
  | 'consul-ttl'
  | 'consul-long-ttl'
  | 'consul-probe'
  | 'static'
  | 'agent-file'
  | 'agent-consul';

export const REGIONS = ['east', 'west', 'south'] as const;
export type Region = (typeof REGIONS)[number];
/** The region of a step that names none, and the only one in a scenario without links. */
export const HOME_REGION: Region = 'east';

export interface LinkSpec {
  /** The region that imports. */
  readonly region: Region;
  readonly from: Region;
  readonly services: readonly string[];
}

export type Role = 'primary' | 'replica';

/** A fault that only calls reveal: all fail, every second one hangs, or all are slow. */
export type Defect = 'failing' | 'hanging' | 'slow';

/** A `--verify` command. The smoke test reveals every defect, and `true` none. */
type Verifier = 'smoke-test' | 'true';

export interface ServerSpec {
  /** SERVICE/ID. */
  readonly server: string;
  readonly host: string;
  readonly port: number;
  readonly kind: Kind;
  /** Default: 1. */
  readonly version?: number;
  readonly defect?: Defect;
  /** A multiple of 100, which is the default. */
  readonly weight?: number;
  readonly role?: Role;
}

export interface CallerSpec {
  readonly service: string;
  readonly host: string;
  readonly via: 'sdk' | 'proxy' | 'dns' | 'consul';
  /** Restricts the calls to one version. */
  readonly version?: number;
  readonly role?: Role;
  /** The region that the lookup names. */
  readonly from?: Region;
}

export interface Settings {
  readonly minimumHealthy: number;
  readonly suspectTimeoutMs: number;
  readonly failOpen: boolean;
  readonly failover?: { readonly regions: readonly Region[]; readonly minimum: number };
}

type DrainTarget = { readonly server: string } | { readonly host: string };

/** The arguments of each operation. A fault with `forMs` ends by itself after that time. */
export interface OperationArguments {
  start: ServerSpec;
  call: CallerSpec;
  /**
   * Deregisters and stops a server. With `forMs`, it starts again as `version` or the next one, and
   * with `role` if that is set.
   */
  stop: { server: string; forMs?: number; version?: number; role?: 'primary' };
  crash: { server: string; forMs?: number };
  hang: { server: string; forMs: number };
  fail: { server: string; forMs: number };
  /** All checks of the service fail or time out, while its servers still respond to calls. */
  dependency: { service: string; fault: 'failing' | 'slow'; forMs: number };
  tag: { server: string; role: Role };
  /** Starts a running server a second time by mistake. */
  'start-twice': { server: string };
  /** Registers a running server under another service name too. */
  'add-name': { server: string; forMs: number };
  reboot: { host: string; forMs: number };
  'stop-agent': { host: string; signal: 'TERM' | 'KILL'; forMs: number };
  /** Boots a copy of a host's disk at a new address. The copy is powered off after `forMs`. */
  clone: { host: string; as: string; keepsName: boolean; forMs: number };
  /** Boots a new machine with an empty disk, at a new address or at that of a terminated one. */
  launch: { host: string; agentName?: string; replaces?: string };
  /** Powers a launched machine off for good. */
  terminate: { host: string };
  /** Cuts the routes between the hosts and the members. */
  cut: { hosts: readonly string[]; members: readonly string[]; forMs: number };
  /** Cuts the routes of a link to these remote members. With all of them, calls fail too. */
  'cut-wan': { from: Region; members: readonly string[]; forMs: number };
  isolate: { member: string; forMs: number };
  'stop-member': { member: string; cause: 'kill' | 'power'; forMs: number };
  backup: object;
  restore: object;
  drain: DrainTarget & { forMs?: number; force?: boolean };
  undrain: DrainTarget;
  deregister: { server: string };
  promote: { server: string };
  set: { service: string; settings: Partial<Settings> };
  rotate: { token: string; leaked: boolean };
  load: { service: string; via: 'sdk' | 'proxy' };
  /** All calls to the service fail, while its checks pass. */
  outage: { service: string; forMs: number };
  'require-rollout': { service: string; version: number };
  /** Gives a version 0 % of the traffic. */
  split: { service: string; version: number; force?: true };
  rollout: {
    service: string;
    version: number;
    steps: readonly number[];
    verify?: Verifier;
    killAfterMs?: number;
    force?: true;
  };
  pause: { service: string };
  resume: { service: string; verify?: Verifier };
  undo: { service: string; force?: boolean; ifHeld?: boolean };
}

export type OperationName = keyof OperationArguments;
export type Operation<Name extends OperationName = OperationName> = {
  [N in Name]: { readonly do: N } & Readonly<OperationArguments[N]>;
}[Name];
export type Step = { readonly atMs: number; readonly region?: Region } & Operation;

export interface Scenario {
  /** Seeds the delays and the random choices of members and clients. */
  readonly seed: number;
  /** If true, access rules are enforced, and every program has a token. */
  readonly isSecured: boolean;
  /** If set, each cluster has the first cluster version until `rollcall upgrade` at this time. */
  readonly upgradeAtMs?: number;
  /** They exist before time 0. Each of their regions has its own members, hosts and tokens. */
  readonly links?: readonly LinkSpec[];
  /** In order of time. */
  readonly steps: readonly Step[];
}

export const MEMBERS = ['r1', 'r2', 'r3'];
export const AGENT_HOSTS = ['h1', 'h2', 'h3', 'h4'];
/** The last one has no agent. */
export const SERVER_HOSTS = [...AGENT_HOSTS, 'h5'];
/** They have agents, but no servers. */
export const CALLER_HOSTS = ['c1', 'c2'];
/** The name of the token that all agents share. Each service has a token of its own name. */
export const AGENT_TOKEN = 'agents';
/** The name of the token with which other regions import. */
export const LINK_TOKEN = 'links';

export function listRegions({ links = [] }: Scenario): Region[] {
  return REGIONS.filter(
    (name) =>
      name === HOME_REGION || links.some(({ region, from }) => name === region || name === from),
  );
}

export function getServiceName(server: string): string {
  return server.split('/')[0]!;
}
