/** Test setup for the SDK's service cache. The test controls the cache's watch, reads and clock. */
import { TreeWatch } from '../../../src/client/core/watch.js';
import type { SavedRolls } from '../../../src/client/discovery/disk-cache.js';
import { KnownRoll } from '../../../src/client/discovery/service-cache.js';
import type { ClientLogger, DiscoverOptions, InstanceList } from '../../../src/client/index.js';
import { suspectData } from '../../../src/codec/instance.js';
import type * as wire from '../../../src/gen/index.js';
import { asRevision } from '../../../src/model/ids.js';
import type { Instance, InstanceSpec } from '../../../src/model/instance.js';
import { instanceNode } from '../instance.js';
import { TestTime } from './test-time.js';

export interface Reading {
  resolve(list: InstanceList): void;
  reject(error: unknown): void;
}

export class TestLog implements ClientLogger {
  readonly lines: string[] = [];
  readonly warnings: { readonly fields: object; readonly message: string }[] = [];
  debug(_: object, message: string) {
    this.lines.push(`debug ${message}`);
  }
  info(_: object, message: string) {
    this.lines.push(`info ${message}`);
  }
  warn(fields: object, message: string) {
    this.warnings.push({ fields, message });
    const { reason } = fields as { readonly reason?: string };
    this.lines.push(`warn ${message}${reason === undefined ? '' : `: ${reason}`}`);
  }
  error(_: object, message: string) {
    this.lines.push(`error ${message}`);
  }
}

export function setUp(options: DiscoverOptions = {}, saved?: SavedRolls, time = new TestTime()) {
  const reads: Reading[] = [];
  const log = new TestLog();
  const ignore = () => undefined;
  const stream = { history: 'c1.1', startWatch: ignore, stopWatch: ignore, checkAge: ignore };
  const made: TreeWatch[] = [];
  const host = {
    time,
    log,
    saved,
    watch: (path: string, signal: AbortSignal | undefined) => {
      made.push(new TreeWatch(stream, path, { scope: 'subtree', signal }));
      return made[0]!;
    },
    read: () => new Promise<InstanceList>((resolve, reject) => reads.push({ resolve, reject })),
  };
  const listener = { settings: ignore, instances: ignore, ended: ignore };
  const known = new KnownRoll(host, { ...options, service: 's' }, listener);
  const seen: string[] = [];
  known.sets.listen(() => void seen.push(shown(known)));
  return { known, time, reads, log, stream, watch: made[0]!, seen };
}

export function shown({ state, instances }: KnownRoll): string {
  return `${state} ${idsOf(instances)}`;
}

export function idsOf(instances: readonly Instance[]): string {
  return instances.map(({ id }) => id).join('');
}

/** Builds the node of an instance. Instances are ordered by the first letter of their ID. */
export function node(id: string, fields: Partial<InstanceSpec> = {}): wire.Node {
  const place = { createRevision: asRevision(1), ordinal: id.charCodeAt(0) };
  const made = instanceNode({ service: 's', id, port: id.charCodeAt(0), ...fields }, place);
  return { ...made, stat: made.stat as unknown as wire.Stat, nullData: false };
}

/** Builds one instance node for each letter of `ids`. */
export const nodes = (ids: string): wire.Node[] => [...ids].map((id) => node(id));

/** Builds the node of a suspect instance, as restored from a backup. */
export function suspect(id: string, fields?: Partial<InstanceSpec>): wire.Node {
  const known = node(id, fields);
  return { ...known, data: suspectData(known.data)! };
}

/** Builds the node of a listed suspect instance whose session timed out. */
export function timedOut(id: string): wire.Node {
  const known = node(id);
  return { ...known, data: suspectData(known.data, { source: 'session' })! };
}

export const suspects = (ids: string): wire.Node[] => [...ids].map((id) => suspect(id));

export function snapshot(revision: number, found: readonly wire.Node[]): wire.WatchResponse {
  const all = found.map((each) => ({ node: each, override: undefined }));
  return { snapshot: { nodes: all, revision, complete: true, resync: false } } as never;
}

const TYPES = { join: 0, change: 1, leave: 2 } as const;

export function events(
  revision: number,
  type: keyof typeof TYPES,
  { ids, cause = 'expiry' }: { readonly ids: string; readonly cause?: string },
): wire.WatchResponse {
  const all = nodes(ids).map((each) => ({
    type: TYPES[type],
    node: each,
    cause,
    override: undefined,
  }));
  return { events: { revision, events: all } } as never;
}
