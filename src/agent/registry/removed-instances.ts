/**
 * The instances that the agent has deregistered because a check timed out for too long. As on a
 * member, their checks continue for the default suspect timeout, and a response brings them back. They
 * are not stored, so a restart of the agent makes their removal final.
 */

import type { Check } from '../../health/check-loop.js';
import type { Cancel, Time } from '../../lib/environment.js';
import { findCheck } from '../../model/extension-changes.js';
import type { CheckResult, Probe } from '../../model/health-check.js';
import { SUSPECT_TIMEOUT_MS_DEFAULT } from '../../model/limits.js';
import { InstanceChecks, type InstanceChecksDeps } from './instance-checks.js';
import { type InstanceRecord, isSameEndpoint, recordResult, toKey } from './instance-record.js';
import { INSTANCES_MAX } from './limits.js';
import type { CommandProbe } from './service-definition.js';

interface RemovedInstancesDeps extends Pick<InstanceChecksDeps, 'checkTimers'> {
  readonly time: Pick<Time, 'after' | 'wallMs'>;
  loadCheck(probe: Probe | CommandProbe, record: InstanceRecord): Promise<Check>;
  /** Runs a change of the instance table after all earlier ones. */
  enqueue(change: () => void): Promise<void>;
  /** Adds the record to the instance table again. */
  restore(record: InstanceRecord): void;
}

interface RemovedInstance {
  readonly record: InstanceRecord;
  /** The incarnation of the agent's last registration before the removal. */
  readonly lastIncarnation: number;
  readonly stop: Cancel;
}

export class RemovedInstances {
  readonly #deps: RemovedInstancesDeps;
  readonly #byKey = new Map<string, RemovedInstance>();

  constructor(deps: RemovedInstancesDeps) {
    this.#deps = deps;
  }

  get records(): InstanceRecord[] {
    return [...this.#byKey.values()].map(({ record }) => record);
  }

  get(key: string): InstanceRecord | undefined {
    return this.#byKey.get(key)?.record;
  }

  add(record: InstanceRecord, lastIncarnation: number): void {
    if (this.#byKey.size >= INSTANCES_MAX) return;
    const { time, enqueue } = this.#deps;
    const key = toKey(record.spec);
    const checks = new InstanceChecks({
      ...this.#deps,
      loadCheck: (probe) => this.#deps.loadCheck(probe, record),
      onResult: (checkId, result, isCurrent) =>
        enqueue(() => {
          if (isCurrent()) this.report(key, checkId, result);
        }),
      isServed: () => false,
      onCriticalTooLong: () => {},
      onSkipped: () => {},
    });
    const cancelExpiry = time.after(SUSPECT_TIMEOUT_MS_DEFAULT, () => this.delete(key));
    const stop = (): void => {
      cancelExpiry();
      checks.stop();
    };
    this.#byKey.set(key, { record, lastIncarnation, stop });
    checks.update(record);
  }

  /** Handles a result of a removed instance. A refused connection shows that its server has ended. */
  report(key: string, checkId: string, result: CheckResult): void {
    const record = this.get(key);
    if (record === undefined || result.timedOut || !findCheck(record.extension, checkId)?.timedOut)
      return;
    this.delete(key);
    if (result.connectFailed) return;
    this.#deps.restore(recordResult(record, { checkId, result }, this.#deps.time.wallMs()));
  }

  /** Deletes the instances whose ID a record has, or whose port it has registered since. */
  deleteReplacedBy({ spec, incarnation }: InstanceRecord): void {
    this.delete(toKey(spec));
    for (const [key, { record, lastIncarnation }] of this.#byKey)
      if (incarnation > lastIncarnation && isSameEndpoint(record.spec, spec)) this.delete(key);
  }

  deleteWhere(matches: (record: InstanceRecord) => boolean): void {
    for (const [key, { record }] of this.#byKey) if (matches(record)) this.delete(key);
  }

  delete(key: string): void {
    this.#byKey.get(key)?.stop();
    this.#byKey.delete(key);
  }
}
