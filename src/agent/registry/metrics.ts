/** The metrics of the agent's registry. */
import { Counter, Gauge, type Registry } from 'prom-client';
import { CHECK_STATUSES } from '../../common/model/health-check.js';
import type { InstanceRecord } from './instance-record.js';

const REMOVAL_REASONS = ['critical', 'denied', 'deregistered'] as const;
export type RemovalReason = (typeof REMOVAL_REASONS)[number];

export interface RegistryMetrics {
  readonly removals: Counter<'reason'>;
  readonly writeErrors: Counter;
}

interface MeasuredInstance {
  readonly record: InstanceRecord;
  readonly registration?: { readonly isSynced: boolean } | undefined;
}

export function createCounters(registry: Registry): RegistryMetrics {
  const removals = new Counter({
    name: 'rollcall_agent_registrations_ended_total',
    help: 'Registrations that ended without a request of their owner.',
    labelNames: ['reason'],
    registers: [registry],
  });
  for (const reason of REMOVAL_REASONS) removals.inc({ reason }, 0);
  const writeErrors = new Counter({
    name: 'rollcall_agent_state_write_errors_total',
    help: 'Failed writes of registrations, check states and session secrets.',
    registers: [registry],
  });
  return { removals, writeErrors };
}

export function createGauges(
  registry: Registry,
  getInstances: () => readonly MeasuredInstance[],
): void {
  new Gauge({
    name: 'rollcall_agent_instances',
    help: 'Instances of this host, by whether the cluster has their current state.',
    labelNames: ['state'],
    registers: [registry],
    collect() {
      const instances = getInstances();
      const synced = instances.filter(({ registration }) => registration?.isSynced).length;
      this.set({ state: 'synced' }, synced);
      this.set({ state: 'pending' }, instances.length - synced);
    },
  });
  new Gauge({
    name: 'rollcall_agent_checks',
    help: 'Health checks of this host, by status.',
    labelNames: ['status'],
    registers: [registry],
    collect() {
      const checks = getInstances().flatMap(({ record }) => record.extension.health.checks);
      for (const status of CHECK_STATUSES)
        this.set({ status }, checks.filter((check) => check.status === status).length);
    },
  });
}
