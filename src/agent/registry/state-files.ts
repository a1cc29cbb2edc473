/** A private directory of JSON files with checksums. A damaged file affects no other. */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { RollcallError } from '../../common/model/errors.js';
import type { RegistryContext } from './registry-deps.js';

const FORMAT_VERSION = 1;

interface Envelope<Value> {
  readonly version: number;
  /** A copy on another host, as in a machine image, must not resume this host's sessions. */
  readonly host: string;
  readonly value: Value;
}

function hash(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

export class StateFiles<Value> {
  readonly #context: Pick<RegistryContext, 'settings' | 'logger' | 'files'>;
  readonly #directory: string;
  readonly #onWriteError: () => void;
  /** The write in progress and the one that follows it, by key. */
  readonly #writes = new Map<string, { last: Promise<void>; next?: { value?: Value } }>();
  /** The values that are in effect but could not be stored, by key. */
  readonly #unstored = new Map<string, Value | undefined>();
  #isFailing = false;

  constructor(
    context: Pick<RegistryContext, 'settings' | 'logger' | 'files'>,
    name: string,
    onWriteError: () => void,
  ) {
    this.#context = context;
    this.#directory = join(context.settings.dataDir, 'registry', name);
    this.#onWriteError = onWriteError;
  }

  /** Creates the directory and reads all files. A file that cannot be used is renamed. */
  async load({ allowsAnyHost = false, failsIfUnreadable = false } = {}): Promise<Value[]> {
    const { files } = this.#context;
    const values: Value[] = [];
    for (const name of await this.#list()) {
      const path = join(this.#directory, name);
      if (name.includes('.unfinished-')) await files.remove(path);
      if (!name.endsWith('.state')) continue;
      let content: string | undefined;
      try {
        content = await files.read(path);
        values.push(this.#parse(content, allowsAnyHost));
      } catch (error) {
        if (content === undefined && failsIfUnreadable) {
          const text = `cannot read ${path}: ${(error as Error).message}; check the disk and the permissions`;
          throw new RollcallError('UNAVAILABLE', text, { cause: error });
        }
        this.#context.logger.error(
          { event: 'agent.state_damaged', file: path },
          `ignoring the state file ${path}: ${(error as Error).message}; what it held must be registered or set again`,
        );
        await files.rename(path, `${path}.damaged`).catch(() => {});
      }
    }
    return values;
  }

  /**
   * Writes the file of a key, or removes it if `value` is undefined. Writes that have not begun are
   * merged. Rejects with UNAVAILABLE, in which case the old file is unchanged.
   */
  write(key: string, value: Value | undefined): Promise<void> {
    const entry = this.#writes.get(key) ?? { last: Promise.resolve() };
    const isQueued = entry.next !== undefined;
    entry.next = value === undefined ? {} : { value };
    if (isQueued) return entry.last;
    const writeNext = async (): Promise<void> => {
      const next = entry.next!;
      delete entry.next;
      await this.#writeFile(key, next.value).finally(() => {
        if (entry.next === undefined) this.#writes.delete(key);
      });
      this.#unstored.delete(key);
    };
    entry.last = entry.last.then(writeNext, writeNext);
    this.#writes.set(key, entry);
    return entry.last;
  }

  /** Like `write`, for a change that takes effect even if it cannot be stored. It is logged. */
  tryWrite(key: string, value: Value | undefined): Promise<void> {
    return this.write(key, value).catch(() => void this.#unstored.set(key, value));
  }

  /** Repeats the writes of `tryWrite` that failed, and waits for all writes. */
  async flush(): Promise<void> {
    for (const [key, value] of this.#unstored)
      if (!this.#writes.has(key)) void this.tryWrite(key, value);
    await Promise.allSettled([...this.#writes.values()].map(({ last }) => last));
  }

  async #list(): Promise<string[]> {
    try {
      return await this.#context.files.list(this.#directory);
    } catch (cause) {
      const text = `cannot open ${this.#directory}: ${(cause as Error).message}; the agent's user must be able to write to the data directory`;
      throw new RollcallError('UNAVAILABLE', text, { cause });
    }
  }

  #parse(text: string, allowsAnyHost: boolean): Value {
    const [checksum, json = ''] = text.split('\n');
    if (checksum !== hash(json)) throw new Error('its checksum does not match');
    const { version, host, value } = JSON.parse(json) as Envelope<Value>;
    if (version !== FORMAT_VERSION)
      throw new Error(`it has format ${version}, and this version reads ${FORMAT_VERSION}`);
    if (!allowsAnyHost && host !== this.#context.settings.host)
      throw new Error(`it belongs to the host ${host}`);
    return value;
  }

  async #writeFile(key: string, value: Value | undefined): Promise<void> {
    const path = join(this.#directory, `${hash(key)}.state`);
    try {
      if (value === undefined) return await this.#context.files.remove(path);
      const { host } = this.#context.settings;
      const json = JSON.stringify({ version: FORMAT_VERSION, host, value });
      const text = `${hash(json)}\n${json}\n`;
      await this.#context.files.write(path, text);
      this.#isFailing = false;
    } catch (cause) {
      const text = `cannot store the agent's state in ${this.#directory}: ${(cause as Error).message}; free disk space, or check the permissions`;
      if (!this.#isFailing) this.#context.logger.error({ event: 'agent.state_write_failed' }, text);
      this.#isFailing = true;
      this.#onWriteError();
      throw new RollcallError('UNAVAILABLE', text, { cause });
    }
  }
}
