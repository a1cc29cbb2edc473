/**
 * Manages the registrations of the instances that this process mirrors. They share one session,
 * which outlives the process so that the next mirror process can take them over. An instance that
 * an operator removes or another mirror takes over is left alone.
 */

import type { Client, Registration } from '../../../client/index.js';
import { instancePath } from '../../../common/codec/instance.js';
import {
  MIRROR_CONCURRENT_WRITES_MAX,
  MIRROR_SESSION_MS,
} from '../../../common/model/client-limits.js';
import { isRollcallError } from '../../../common/model/errors.js';
import type { Instance } from '../../../common/model/instance.js';
import { isTransient } from '../../../common/model/registration-errors.js';
import {
  type PlannedClaim,
  type ReconcilePlan,
  serializeExtension,
  toInstanceFields,
} from './reconcile-plan.js';
import { forEachInBatches, type SourceInstance } from './source-interface.js';

/**
 * Delay before retrying a rejected registration. By then a quota, ACL or operator override may have
 * changed.
 */
const REJECTED_RETRY_MS = 60_000;

/** Error codes that mean another mirror already removed or took over the copy. */
const LOST_RACE_CODES: ReadonlySet<string> = new Set(['NO_NODE', 'REPLACED']);

interface RegisteredCopy {
  readonly registration: Registration;
  spec: SourceInstance;
}

export interface ApplyResult {
  joined: number;
  changed: number;
  left: number;
  /** One message per rejected operation, with the reason. */
  readonly rejections: string[];
  /**
   * Whether an operation failed with a transient error, so that the pass should be retried soon.
   */
  isPartial: boolean;
}

export class CopyRegistrations {
  readonly #client: Client;
  readonly #copies = new Map<string, RegisteredCopy>();
  /** For each rejected path, the earliest time at which to retry. */
  readonly #retryAtMs = new Map<string, number>();

  constructor(client: Client) {
    this.#client = client;
  }

  /**
   * Returns the last submitted spec of each copy, dropping copies that failed or that another
   * mirror took over.
   */
  specs(): ReadonlyMap<string, SourceInstance> {
    for (const [path, { registration }] of this.#copies)
      if (registration.state === 'CLOSED' || registration.state === 'FAILED')
        this.#copies.delete(path);
    return new Map([...this.#copies].map(([path, { spec }]) => [path, spec]));
  }

  async applyPlan({ claims, changes, leaves, removals }: ReconcilePlan): Promise<ApplyResult> {
    const result: ApplyResult = {
      joined: 0,
      changed: 0,
      left: 0,
      rejections: [],
      isPartial: false,
    };
    const runBatched = <T>(
      items: Iterable<T>,
      operation: (item: T) => Promise<void>,
    ): Promise<void> => forEachInBatches(items, MIRROR_CONCURRENT_WRITES_MAX, operation);
    await runBatched(claims, ([path, claim]) => this.#claim(path, claim, result, 'joined'));
    await runBatched(changes, ([path, spec]) => this.#change(path, spec, result));
    await runBatched(leaves, (path) => this.#leave(path, result));
    await runBatched(removals, (instance) => this.#remove(instance, result));
    return result;
  }

  async #claim(
    path: string,
    { spec, takeover }: PlannedClaim,
    result: ApplyResult,
    counter: 'joined' | 'changed',
  ): Promise<void> {
    if ((this.#retryAtMs.get(path) ?? 0) > performance.now()) return;
    const { service, id, protocolData } = spec;
    const checks = spec.checks?.map(({ id, kind, status, output }) => ({
      id,
      kind,
      status,
      output,
    }));
    const options = {
      id,
      takeover,
      checks,
      protocolData,
      sessionTimeoutMs: MIRROR_SESSION_MS,
      graceMs: 0,
      signals: false,
    };
    await this.#attempt(path, result, async () => {
      const registration = await this.#client.register(service, toInstanceFields(spec), options);
      this.#copies.set(path, { registration, spec });
      void closeIfReplaced(registration);
      result[counter]++;
    });
  }

  async #change(path: string, spec: SourceInstance, result: ApplyResult): Promise<void> {
    const copy = this.#copies.get(path)!;
    const isUpdate = serializeExtension(copy.spec) === serializeExtension(spec);
    copy.spec = spec;
    if (copy.registration.signal.aborted) return;
    if (!isUpdate) {
      // The old registration ends when it is replaced. If this fails, a later pass takes it over.
      this.#copies.delete(path);
      return this.#claim(path, { spec, takeover: true }, result, 'changed');
    }
    await this.#attempt(path, result, async () => {
      await copy.registration.set(toInstanceFields(spec));
      result.changed++;
    });
  }

  async #leave(path: string, result: ApplyResult): Promise<void> {
    const { registration } = this.#copies.get(path)!;
    this.#copies.delete(path);
    if (registration.signal.aborted) return;
    await registration.close();
    result.left++;
  }

  async #remove({ service, id, incarnation }: Instance, result: ApplyResult): Promise<void> {
    await this.#attempt(instancePath(service, id), result, async () => {
      await this.#client.deregister(service, id, { incarnation });
      result.left++;
    });
  }

  async #attempt(path: string, result: ApplyResult, operation: () => Promise<void>): Promise<void> {
    try {
      await operation();
    } catch (error) {
      if (!isRollcallError(error)) throw error;
      if (LOST_RACE_CODES.has(error.code)) return;
      result.isPartial ||= isTransient(error);
      if (isTransient(error)) return;
      this.#retryAtMs.set(path, performance.now() + REJECTED_RETRY_MS);
      result.rejections.push(`${path}: ${error.message}`);
    }
  }
}

/** A replaced copy must not return with its old data. The next pass decides about its ID. */
async function closeIfReplaced(registration: Registration): Promise<void> {
  for await (const { state } of registration.states())
    if (state === 'REPLACED') await registration.close();
}
