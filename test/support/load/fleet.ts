/**
 * Types for the JSON argument of programs/fleet.mjs, which runs many registered HTTP servers in one
 * process.
 */
import { fileURLToPath } from 'node:url';
import { until } from '../fault-injection/drill.js';
import type { Program } from '../network/hosts.js';

export const FLEET_PROGRAM = fileURLToPath(new URL('../programs/fleet.mjs', import.meta.url));

export interface FleetInstance {
  readonly service: string;
  /** The instance ID. It must be unique across all services, as Consul requires. */
  readonly id: string;
  readonly address: string;
  /** The port to listen on. Defaults to a free port. */
  readonly port?: number;
  readonly tags?: Readonly<Record<string, string>>;
  /** The API through which the instance registers. Defaults to `sdk`. */
  readonly via?: 'sdk' | 'eureka' | 'consul-ttl' | 'consul-http';
  /** Delays the registration, and so shifts its heartbeats against those of the others. */
  readonly delayMs?: number;
}

export interface FleetPlan {
  /** HOST:PORT of the listeners of each member. */
  readonly members: readonly Readonly<Record<'grpc' | 'consul' | 'eureka', string>>[];
  readonly instances: readonly FleetInstance[];
  /**
   * Timeout of sessions, leases and TTL checks. Heartbeats and probes are sent at a third of this
   * interval.
   */
  readonly timeoutMs: number;
  /** Grace period of the session. It applies only to instances that register through the SDK. */
  readonly graceMs?: number;
}

const START_TIMEOUT_MS = 120_000;

/** Waits for the first line that a program prints. */
export function waitForFirstLine(program: Program): Promise<Program['messages'][number]> {
  return until(() => program.messages[0], 'the first line', START_TIMEOUT_MS).catch((cause) => {
    throw new Error(`a program did not start: ${program.errors}`, { cause });
  });
}
