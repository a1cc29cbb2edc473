/**
 * A value that no watch covers, and that is therefore fetched from the cluster on demand. An outage
 * leaves the last result, which is stored for a restart.
 */
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import * as v from 'valibot';
import { writeFileAtomic } from '../../common/lib/fs/atomic-write.js';
import { PRIVATE_FILE_MODE } from '../../common/lib/fs/directories.js';
import type { AgentContext } from '../context.js';
import { isListenTokenRefused } from '../network-context.js';

/** How long a result is reused by default. */
export const CACHE_TTL_MS = 1_000;
export const CALL_OPTIONS = { timeoutMs: 2_000 };

/** What the agent's subscriptions show about the cluster. Without any, that is `unknown`. */
export type ClusterAvailability = 'available' | 'outage' | 'unknown';

interface Source<Value> {
  readonly name: string;
  readonly schema: v.GenericSchema<Value>;
  fetch(): Promise<Value>;
}

export interface CachedReader<Value> {
  /** Resolves to undefined if the cluster has never responded, and never rejects. */
  read(maxAgeMs?: number): Promise<Value | undefined>;
  /** Like `read`, but without a request. */
  load(): Promise<Value | undefined>;
  /** Returns the last result. */
  peek(): Value | undefined;
}

export function createCachedReader<Value>(
  context: AgentContext,
  getAvailability: () => ClusterAvailability,
  { name, schema, fetch }: Source<Value>,
): CachedReader<Value> {
  const { client, time, settings, network, logger } = context;
  // The listeners for other machines have another token, which may see less.
  const getPath = () => join(settings.dataDir, `${network ? 'listen' : 'cluster'}-${name}.json`);
  let value: Value | undefined;
  let storedText: string | undefined;
  let request: Promise<void> | undefined;
  let isStoring = false;
  let hasFailed = false;
  let fetchedAtMs = Number.NEGATIVE_INFINITY;
  const readStored = async () => v.parse(schema, JSON.parse(await readFile(getPath(), 'utf8')));
  const load = async () => {
    const stored = value ?? (await readStored().catch(() => undefined));
    value ??= stored;
    return value;
  };
  const store = async (text: string) => {
    isStoring = true;
    storedText = text;
    await writeFileAtomic(getPath(), PRIVATE_FILE_MODE, (file) => file.writeFile(text)).catch(
      ({ message }: Error) =>
        logger.error(
          { event: 'agent.state_write_failed' },
          `cannot write ${getPath()}: ${message}; free disk space, or check the permissions`,
        ),
    );
    isStoring = false;
  };
  const forgetIfRefused = async (error: unknown) => {
    if (!isListenTokenRefused(context, error)) return undefined;
    await rm(getPath(), { force: true }).catch(() => {});
    value = undefined;
    storedText = undefined;
  };
  const refresh = async () => {
    const result = await fetch().catch(forgetIfRefused);
    hasFailed = result === undefined;
    value = result ?? value;
    const text = JSON.stringify(value);
    if (!hasFailed && text !== storedText && !isStoring) void store(text);
    fetchedAtMs = time.nowMs();
    request = undefined;
  };
  const read = async (maxAgeMs = CACHE_TTL_MS) => {
    if (time.nowMs() >= fetchedAtMs + maxAgeMs) request ??= refresh();
    // Heartbeats and local queries must not wait for a cluster that is known to be down.
    const availability = getAvailability();
    const isDown = availability === 'unknown' ? hasFailed : availability === 'outage';
    if (!isDown && client.state !== 'DEGRADED') await request;
    return load();
  };
  return { read, load, peek: () => value };
}
