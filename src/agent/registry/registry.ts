/** The agent's registry: the instances of this host, their health checks and their sessions. */

import type { InternalClient } from '../../client/api/internal.js';
import { runPeriodically } from '../../common/health/check-loop.js';
import type { AgentReport, RefusedRegistration } from '../../common/model/agent-problems.js';
import { isRejection } from '../../common/model/registration-errors.js';
import type { AgentContext, PreparedChange } from '../context.js';
import type { LocalIdentities, LocalInstances } from '../local-instances.js';
import { ApiInstances } from './api-instances.js';
import { ContainerServices } from './container-services.js';
import { FileServices } from './file-services.js';
import { RecentIdentities } from './identities.js';
import { expireChecks, type InstanceRecord, isFromServiceFile, toKey } from './instance-record.js';
import { type Entry, InstanceTable } from './instance-table.js';
import { readDowntimeMs, recordRun } from './last-run.js';
import { createCounters, createGauges } from './metrics.js';
import { type RegistryContext, systemRegistryDeps } from './registry-deps.js';
import type { ServiceDefinition } from './service-definition.js';
import { type SessionFile, Sessions } from './sessions.js';
import { StateFiles } from './state-files.js';
import { fromStoredInstance, type StoredInstance, toStoredInstance } from './stored-instance.js';

/** The interval of `recordRun`. After a kill, the downtime appears up to this much longer. */
const RECORD_INTERVAL_MS = 5_000;

export interface Registry {
  readonly instances: LocalInstances;
  readonly identities: LocalIdentities;
  readonly containers: ContainerServices;
  /**
   * Prepares to replace the services of the service files. An invalid service is logged and keeps
   * its previous definition. The first commit also removes what an earlier run has left in the
   * cluster, so it is needed even without service files. It keeps that run's instances of
   * `invalidFiles`, except those with command checks, since commands are not stored.
   */
  prepare(
    services: readonly ServiceDefinition[],
    invalidFiles?: readonly string[],
  ): Promise<PreparedChange>;
  /**
   * Returns a message for each service of the files that the agent or the cluster has refused. It
   * waits for the cluster for a limited time, and silence is not a refusal.
   */
  findRefusals(): Promise<string[]>;
  /** Returns each registration whose latest attempt the cluster has refused. */
  listRefused(): RefusedRegistration[];
  /** Returns why no member serves the agent's own session. */
  getConnectionFault(): InternalClient['connectionFault'];
  /** Stores the agent's problems in the record of its host, as soon as the cluster allows. */
  report(report: AgentReport): void;
  /**
   * Drains and deregisters, and then accepts only deregistrations. The next start registers the
   * remaining instances again.
   */
  leave(): Promise<void>;
  /** Stops, and leaves the sessions and instances in the cluster for the next start to resume. */
  close(): Promise<void>;
}

/** Restores the registrations of the previous run. It does not wait for the cluster. */
export async function startRegistry(
  agentContext: AgentContext,
  hostDeps = systemRegistryDeps,
): Promise<Registry> {
  const context = { ...agentContext, ...hostDeps };
  const metrics = createCounters(context.metrics);
  const onWriteError = () => metrics.writeErrors.inc();
  const instanceFiles = new StateFiles<StoredInstance>(context, 'instances', onWriteError);
  const sessionFiles = new StateFiles<SessionFile>(context, 'sessions', onWriteError);
  const hostFiles = new StateFiles<string>(context, 'host', onWriteError);
  const idFiles = new StateFiles<string>(context, 'id', onWriteError);
  const bootId = await context.readBootId();
  const { records, isResumed } = await loadRecords(context, instanceFiles, bootId);
  const [hostMaintenance] = await hostFiles.load();
  const agentId = await loadAgentId(context, idFiles);
  const storedSessions = await sessionFiles.load();
  const sessions = new Sessions(context, sessionFiles, storedSessions, agentId);
  const deps = { context, sessions, metrics, instanceFiles, hostFiles, bootId };
  const isContinued = isResumed && storedSessions.length > 0;
  const table = new InstanceTable({ ...deps, isContinued }, hostMaintenance);
  createGauges(context.metrics, () => table.entries);
  for (const record of records.filter((record) => !isFromServiceFile(record))) {
    const error = restore(record, table, context);
    if (error === undefined) continue;
    const { service, id } = record.spec;
    context.logger.warn(
      { event: 'agent.registration_ended', service, id, reason: 'denied' },
      `${toKey(record.spec)} is no longer registered: ${error}`,
    );
    await instanceFiles.tryWrite(toKey(record.spec), undefined);
  }
  const fileRecords = records.filter(isFromServiceFile);
  const fileServices = new FileServices({ ...deps, table }, fileRecords, isResumed);
  const identities = new RecentIdentities();
  let stopped: Promise<void> | undefined;
  const stopRecording = keepRecordingRun(context, [instanceFiles, sessionFiles, idFiles]);
  const stop = (mode: 'leave' | 'detach'): Promise<void> =>
    (stopped ??= Promise.all([table.stop(), stopRecording()]).then(() => sessions.stop(mode)));
  return {
    instances: new ApiInstances(context, table, identities),
    identities,
    containers: new ContainerServices(context, table),
    prepare: async (services, invalidFiles = []) => fileServices.prepare(services, invalidFiles),
    findRefusals: () => fileServices.findRefusals(),
    listRefused: () => table.entries.flatMap(toRefusal),
    getConnectionFault: () => sessions.get().connectionFault,
    report: (report) => sessions.report.set(report),
    leave: () => stop('leave'),
    close: () => stop('detach'),
  };
}

/** Returns the ID to which a drain of this host belongs, and creates it at the first start. */
async function loadAgentId(
  { random }: RegistryContext,
  files: StateFiles<string>,
): Promise<string> {
  const [stored] = await files.load({ allowsAnyHost: true, failsIfUnreadable: true });
  if (stored !== undefined) return stored;
  const id = Array.from({ length: 32 }, () => random.below(16).toString(16)).join('');
  await files.tryWrite('id', id);
  return id;
}

function toRefusal({ record, registration }: Entry): RefusedRegistration[] {
  const error = registration?.error;
  return error && isRejection(error) ? [{ service: record.spec.service, code: error.code }] : [];
}

/**
 * After a stop that outlasts the sessions, results that are older than their TTL are discarded.
 * `isResumed` is true if the stop was shorter, and the host has not rebooted.
 */
async function loadRecords(
  context: RegistryContext,
  files: StateFiles<StoredInstance>,
  bootId: string,
): Promise<{ records: InstanceRecord[]; isResumed: boolean }> {
  const downtimeMs = await readDowntimeMs(context);
  const time = context.time.wallMs();
  const stored = await files.load();
  const records = stored.map((file) => fromStoredInstance(file, { bootId, time }));
  if (downtimeMs <= context.settings.sessionTimeoutMs + RECORD_INTERVAL_MS)
    return { records, isResumed: stored.some((file) => file.bootId === bootId) };
  const expire = async (record: InstanceRecord): Promise<InstanceRecord> => {
    const expired = expireChecks(record, downtimeMs, time);
    // The next start must not find the old results, because it will see only a short stop.
    if (expired !== record)
      await files.tryWrite(toKey(record.spec), toStoredInstance(expired, bootId));
    return expired;
  };
  return { records: await Promise.all(records.map(expire)), isResumed: false };
}

/**
 * Records that the agent is running, and repeats the writes that failed, so that the state is
 * current if the agent is killed. Returns a function that stops it.
 */
function keepRecordingRun(
  context: RegistryContext,
  files: readonly Pick<StateFiles<unknown>, 'flush'>[],
): () => Promise<void> {
  const controller = new AbortController();
  const run = async (): Promise<void> =>
    void (await Promise.all([recordRun(context), ...files.map((file) => file.flush())]));
  const getIntervalMs = () => RECORD_INTERVAL_MS;
  const running = runPeriodically(run, { time: context.time, getIntervalMs }, controller.signal);
  return () => {
    controller.abort();
    return running.then(() => recordRun(context));
  };
}

/** Restores an instance of a local client or a container, or returns why the settings rule it out. */
function restore(
  record: InstanceRecord,
  table: InstanceTable,
  { settings }: AgentContext,
): string | undefined {
  if (record.container !== undefined && settings.containers === undefined)
    return 'it belongs to a container, and the agent was started without --containers';
  if (record.token === undefined && !settings.allowsLocalRegistration)
    return 'it has no token, and the agent was started without --allow-local-registration';
  try {
    table.apply(record);
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}
