/** Converts a lag to and from the messages that name its service and its scope in one string. */
import { POLLER_IDLE_TIMEOUT_MS } from '../model/limits.js';
import type { Lag } from '../model/reader-lag.js';

export interface PollInterval {
  readonly service: string;
  readonly intervalMs: number;
  readonly ttlMs: number;
  readonly isLocal: boolean;
  readonly reader: string;
  readonly isCaching: boolean;
}

const NAMED_REGION_SUFFIX = '@*';

/** Returns one or two messages. They do not have the namespace, which is that of their stream. */
export function toPollIntervals({
  service = '',
  scope,
  lagMs,
  ttlMs,
  reader,
  isCaching = false,
}: Lag): PollInterval[] {
  const poll = { service, intervalMs: lagMs, ttlMs, isLocal: scope === 'local', reader, isCaching };
  return scope === 'named' ? [poll, { ...poll, service: service + NAMED_REGION_SUFFIX }] : [poll];
}

export function fromPollInterval(
  { service, intervalMs, ttlMs, isLocal, reader, isCaching }: PollInterval,
  root: string,
): Lag {
  const isNamed = service.endsWith(NAMED_REGION_SUFFIX);
  return {
    root,
    service: (isNamed ? service.slice(0, -NAMED_REGION_SUFFIX.length) : service) || undefined,
    scope: isNamed ? 'named' : isLocal ? 'local' : 'default',
    lagMs: intervalMs,
    ttlMs: ttlMs || POLLER_IDLE_TIMEOUT_MS,
    reader: reader || 'a polling client',
    isCaching,
  };
}
