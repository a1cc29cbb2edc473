/** Applies the services of the service files to the instance table. */
import { sleep } from '../../common/lib/time/timeout.js';
import { invalidArgument } from '../../common/model/errors.js';
import { isHostEntry } from '../../common/model/host-checks.js';
import type { AgentContext, PreparedChange } from '../context.js';
import {
  fromDefinition,
  hasCommandCheck,
  type InstanceRecord,
  isFromServiceFile,
  toKey,
  validateRecord,
} from './instance-record.js';
import type { InstanceTable } from './instance-table.js';
import { IDENTITIES_MAX, INSTANCES_MAX, RELOAD_CONFIRM_MS } from './limits.js';
import type { ServiceDefinition } from './service-definition.js';
import type { Sessions } from './sessions.js';
import type { StateFiles } from './state-files.js';
import type { StoredInstance } from './stored-instance.js';

interface FileServicesDeps {
  readonly context: AgentContext;
  readonly table: InstanceTable;
  readonly sessions: Sessions;
  readonly instanceFiles: StateFiles<StoredInstance>;
}

export class FileServices {
  readonly #deps: FileServicesDeps;
  /** The records of the previous run, which supply the check results for the first commit. */
  #stored: ReadonlyMap<string, InstanceRecord> | undefined;
  /** False until the first commit if the instances of the previous run have left the catalog. */
  #isServing: boolean;
  /** The messages for the services that the agent itself rejected in the latest change. */
  #rejections: string[] = [];

  constructor(deps: FileServicesDeps, stored: readonly InstanceRecord[], isResumed: boolean) {
    this.#deps = deps;
    this.#isServing = isResumed;
    this.#stored = new Map(stored.map((record) => [toKey(record.spec), record]));
  }

  prepare(services: readonly ServiceDefinition[], invalidFiles: readonly string[]): PreparedChange {
    const tokenCount = new Set(services.map(({ token }) => token)).size;
    if (services.length > INSTANCES_MAX)
      throw invalidArgument(
        `the service files define ${services.length} instances, and the limit is ${INSTANCES_MAX}: remove some`,
      );
    if (tokenCount > IDENTITIES_MAX)
      throw invalidArgument(
        `the service files use ${tokenCount} tokens, and the limit is ${IDENTITIES_MAX}: let services share a token`,
      );
    this.#rejections = [];
    const files = new Map<string, string>();
    const valid = services.filter((service) => {
      const key = toKey(service.spec);
      const error = files.has(key) ? `${files.get(key)} also defines it` : this.#validate(service);
      if (!files.has(key)) files.set(key, service.file);
      if (error !== undefined) this.#logRejection(service, error);
      return error === undefined;
    });
    const keys = new Set(files.keys());
    return {
      commit: () => this.#deps.table.change(() => this.#commit(valid, keys, invalidFiles)),
      rollback: async () => {},
    };
  }

  async findRefusals(): Promise<string[]> {
    const { table, context } = this.#deps;
    const refusals = [...this.#rejections];
    const entries = table.entries.filter(({ record }) => isFromServiceFile(record));
    const attempts = entries.map(async (entry) => {
      const error = await table.findRefusal(entry);
      if (error !== undefined) refusals.push(describeRefusal(entry.record, error.message));
    });
    const finished = new AbortController();
    void Promise.all(attempts).then(() => finished.abort());
    await sleep(context.time, RELOAD_CONFIRM_MS, finished.signal);
    return refusals.toSorted();
  }

  #validate(service: ServiceDefinition): string | undefined {
    if (new Set(service.checks.map(({ id }) => id)).size < service.checks.length)
      return 'two of its checks have the same id: give each its own';
    const record = fromDefinition(service, undefined, { incarnation: 0, time: 0 });
    return validateRecord(record, this.#deps.context.settings.host);
  }

  /** An instance whose new definition was rejected is among `keys`, and so keeps running. */
  async #commit(
    services: readonly ServiceDefinition[],
    keys: ReadonlySet<string>,
    invalidFiles: readonly string[],
  ): Promise<void> {
    const { table, sessions, instanceFiles } = this.#deps;
    const earlier = [
      ...table.entries.map(({ record }) => record),
      ...(this.#stored?.values() ?? []),
    ];
    const hostEntries = earlier.filter(({ spec }) => isHostEntry(spec));
    for (const entry of table.entries) {
      const { record } = entry;
      if (isFromServiceFile(record) && !keys.has(toKey(record.spec))) void table.discard(entry);
    }
    for (const service of services) {
      try {
        void table.set(this.#toRecord(service, hostEntries));
      } catch (error) {
        this.#logRejection(service, (error as Error).message);
      }
    }
    this.#isServing = true;
    if (this.#stored !== undefined) {
      for (const [key, record] of this.#stored) {
        if (table.get(key) !== undefined) continue;
        if (invalidFiles.includes(record.file!) && !hasCommandCheck(record)) table.apply(record);
        else void instanceFiles.tryWrite(key, undefined);
      }
      this.#stored = undefined;
      void sessions.prune(() => table.entries.map(({ registration }) => registration));
    }
    await instanceFiles.flush();
  }

  /** `hostEntries` are the records of the host's checks before the change. */
  #toRecord(service: ServiceDefinition, hostEntries: readonly InstanceRecord[]): InstanceRecord {
    const { table, context } = this.#deps;
    const key = toKey(service.spec);
    const current = table.get(key)?.record;
    const isTakeover = current !== undefined && !isFromServiceFile(current);
    if (isTakeover)
      context.logger.info(
        { file: service.file },
        `a service file replaces ${key}, which a local client or a container had registered`,
      );
    const previous = isTakeover ? undefined : (current ?? this.#stored?.get(key));
    const incarnation = previous?.incarnation ?? table.nextIncarnation();
    const time = context.time.wallMs();
    // Each check of the host is an instance of its own, so a new one has no earlier record.
    const replaced = current ?? previous;
    const records = isHostEntry(service.spec) ? hostEntries : replaced && [replaced];
    const earlierChecks = this.#isServing
      ? records?.flatMap(({ extension }) => extension.health.checks)
      : undefined;
    return fromDefinition(service, previous, { incarnation, time, earlierChecks });
  }

  #logRejection({ file, spec }: ServiceDefinition, error: string): void {
    const message = describeRefusal({ file, spec }, error);
    this.#rejections.push(message);
    this.#deps.context.logger.error(
      { event: 'agent.registration_failed', service: spec.service, id: spec.id, file },
      message,
    );
  }
}

function describeRefusal(
  { file, spec }: InstanceRecord | Pick<ServiceDefinition, 'file' | 'spec'>,
  error: string,
): string {
  return `${file}: cannot register ${toKey(spec)}: ${error}`;
}
