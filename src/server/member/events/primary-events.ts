/** Bounded history of recent decisions about claims to the primary role, in the default namespace. */

import type { PrimaryChangeEvent } from '../../../common/model/cluster-events.js';
import type { TreeEvent } from '../../../common/model/event.js';
import type { InstanceHealth } from '../../../common/model/health-check.js';
import { extractNamespaceRoot } from '../../../common/model/namespace.js';
import { lastPathSegment, parentPath, ROOT } from '../../../common/model/path.js';
import type { PrimaryStatus } from '../../../common/model/primary.js';
import { endsWithCopyId } from '../../../common/model/regions.js';
import { PRIMARY_EVENTS_MAX } from '../limits.js';

export class PrimaryEvents {
  readonly #events: PrimaryChangeEvent[] = [];
  /** The status of the registered instances that have one, by path. */
  readonly #statusByPath = new Map<string, PrimaryStatus>();

  /** Replaces the known status of all instances, after the member has loaded a checkpoint. */
  reset(instances: Iterable<readonly [path: string, health: InstanceHealth]>): void {
    this.#statusByPath.clear();
    for (const [path, { annotations }] of instances)
      if (annotations?.primary) this.#statusByPath.set(path, annotations.primary);
  }

  /** Takes the events of one entry, of which only the last one of each instance has its status. */
  onEvents(events: readonly TreeEvent[], time: number): void {
    if (!events.some((event) => getStatus(event) || this.#statusByPath.has(event.path))) return;
    for (const [path, event] of new Map(events.map((event) => [event.path, event]))) {
      const status = getStatus(event);
      if (status === undefined) this.#statusByPath.delete(path);
      if (status === undefined || status === this.#statusByPath.get(path)) continue;
      this.#statusByPath.set(path, status);
      if (extractNamespaceRoot(path) !== ROOT || endsWithCopyId(path)) continue;
      const instance = { service: lastPathSegment(parentPath(path)!), id: lastPathSegment(path) };
      this.#events.push({ type: 'primary', time, revision: event.revision, ...instance, status });
      if (this.#events.length > PRIMARY_EVENTS_MAX) this.#events.shift();
    }
  }

  /** Returns the events at `from` (Unix milliseconds) or later. */
  since(from: number): PrimaryChangeEvent[] {
    return this.#events.filter(({ time }) => time >= from);
  }
}

function getStatus({ type, extension }: TreeEvent): PrimaryStatus | undefined {
  return type === 'deleted' ? undefined : extension?.health.annotations?.primary;
}
