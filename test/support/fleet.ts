/** The argument of programs/fleet.mjs, which runs many registered HTTP servers in one process. */
import { fileURLToPath } from 'node:url';
import { until } from './drill.js';
import type { Program } from './hosts.js';

export const FLEET = fileURLToPath(new URL('./programs/fleet.mjs', import.meta.url));

export interface FleetInstance {
  readonly service: string;
  /** Unique among all services, as Consul requires. */
  readonly id: string;
  readonly address: string;
  /** Default: a free port. */
  readonly port?: number;
  readonly tags?: Readonly<Record<string, string>>;
  /** How it registers. Default `sdk`. */
  readonly via?: 'sdk' | 'eureka' | 'consul-ttl' | 'consul-http';
  /** Delays the registration, and so shifts its heartbeats against those of the others. */
  readonly delayMs?: number;
}

export interface FleetPlan {
  /** HOST:PORT of the listeners of each member. */
  readonly members: readonly Readonly<Record<'grpc' | 'consul' | 'eureka', string>>[];
  readonly instances: readonly FleetInstance[];
  /** Of sessions, leases and TTL checks. Heartbeats and probes come three times as often. */
  readonly timeoutMs: number;
  /** Only for the SDK. */
  readonly graceMs?: number;
}

const START_MS = 120_000;

/** Waits for the first line that a program prints. */
export function firstLine(program: Program): Promise<Program['said'][number]> {
  return until(() => program.said[0], 'the first line', START_MS).catch((cause) => {
    throw new Error(`a program did not start: ${program.errors}`, { cause });
  });
}
