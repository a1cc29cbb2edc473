/**
 * Formats a service's instance events as human-readable lines: time, event type, instance and
 * details. The formatter remembers each instance that it has printed, so that it can describe what
 * a change event changed.
 */

import type { Instance, InstanceEvent } from '../client/index.js';
import { formatAddress } from '../common/format/addresses-and-ids.js';
import { summarizeHealth } from '../common/format/instance-health.js';
import { getDisplayState } from '../common/model/instance.js';
import { displayWidth, pad, printable } from './output.js';

/**
 * Minimum column widths, enough for most names and addresses. Longer values shift the remaining
 * columns to the right.
 */
const NAME_WIDTH = 14;
const DETAILS_WIDTH = 24;

/** Message for a watch whose data may be stale. */
export const STALE_NOTE = 'not recently confirmed by a leader: the data may be out of date';

interface SnapshotInfo {
  readonly resync: boolean;
  readonly clusterEpoch?: string | undefined;
}

/**
 * Returns a message suffix that explains why a watch received another full snapshot: it missed
 * events, or it now reads from another cluster. `previousEpoch` identifies the cluster history of
 * the previous snapshot.
 */
export function describeResync(
  { resync, clusterEpoch }: SnapshotInfo,
  previousEpoch: string | undefined,
): string {
  if (!resync) return '';
  return previousEpoch === undefined || previousEpoch === clusterEpoch
    ? ', after a resync'
    : ', from another cluster';
}

export class InstanceEventFormatter {
  private readonly knownInstances = new Map<string, Instance>();
  private readonly service: string;
  private nameWidth = NAME_WIDTH;
  private isStale = false;
  private clusterEpoch: string | undefined;

  constructor(service: string) {
    this.service = service;
  }

  describe(event: InstanceEvent, time: string): string[] {
    switch (event.type) {
      case 'snapshot':
        return this.formatSnapshot(event, time);
      case 'stale':
        this.isStale = true;
        return [this.formatLine([time, 'stale', this.service, STALE_NOTE], event.revision)];
      case 'live':
        // Report that the watch is live only after it was reported as stale.
        if (!this.isStale) return [];
        this.isStale = false;
        return [this.formatLine([time, 'live', this.service, 'up to date again'], event.revision)];
      default:
        return [this.formatInstanceEvent(event, time)];
    }
  }

  private formatSnapshot(
    event: InstanceEvent & { readonly type: 'snapshot' },
    time: string,
  ): string[] {
    this.knownInstances.clear();
    const count = event.instances.length;
    const resyncNote = describeResync(event, this.clusterEpoch);
    this.clusterEpoch = event.clusterEpoch;
    const details = `${count} ${count === 1 ? 'instance' : 'instances'}${resyncNote}`;
    const headerLine = this.formatLine([time, 'list', this.service, details], event.revision);
    const lines = event.instances.map((instance) => {
      this.knownInstances.set(instance.id, instance);
      return this.formatLine(
        ['', '', this.formatName(instance), formatAddressAndState(instance)],
        instance.revision,
      );
    });
    return [headerLine, ...lines];
  }

  private formatInstanceEvent(
    event: InstanceEvent & { readonly type: 'join' | 'change' | 'leave' },
    time: string,
  ): string {
    const { instance, revision } = event;
    const previousInstance = this.knownInstances.get(instance.id);
    if (event.type === 'leave') this.knownInstances.delete(instance.id);
    else this.knownInstances.set(instance.id, instance);
    const details =
      event.type === 'leave'
        ? event.reason
        : event.type === 'join'
          ? formatAddressAndState(instance)
          : describeChange(previousInstance, instance);
    return this.formatLine([time, event.type, this.formatName(instance), details], revision);
  }

  private formatName(instance: Instance): string {
    return `${this.service}/${instance.id}`;
  }

  private formatLine(
    [time, type, subject, details]: [string, string, string, string],
    revision: number,
  ): string {
    const name = printable(subject);
    const text = printable(details);
    this.nameWidth = Math.max(this.nameWidth, displayWidth(name));
    const detailsWidth = Math.max(DETAILS_WIDTH, displayWidth(text));
    const cells = [pad(time, 8), pad(type, 6), pad(name, this.nameWidth), pad(text, detailsWidth)];
    return `${cells.join(' ')} rev ${revision}`;
  }
}

/** Formats an instance as HOST:PORT, followed by its state unless it is UP, and any failure. */
function formatAddressAndState(instance: Instance): string {
  const state = getDisplayState(instance);
  const text = state === 'UP' ? formatAddress(instance) : `${formatAddress(instance)} ${state}`;
  const health = summarizeHealth(instance);
  return health === '' ? text : `${text}, ${health}`;
}

/** Describes the differences between two versions of an instance, most significant first. */
export function describeChange(oldInstance: Instance | undefined, newInstance: Instance): string {
  if (oldInstance === undefined) return formatAddressAndState(newInstance);
  const parts: string[] = [];
  if (getDisplayState(oldInstance) !== getDisplayState(newInstance))
    parts.push(getDisplayState(newInstance));
  if (summarizeHealth(oldInstance) !== summarizeHealth(newInstance))
    parts.push(summarizeHealth(newInstance) || 'checks passing');
  if (formatAddress(oldInstance) !== formatAddress(newInstance))
    parts.push(formatAddress(newInstance));
  if (oldInstance.weight !== newInstance.weight) parts.push(`weight ${newInstance.weight}`);
  if (oldInstance.zone !== newInstance.zone) parts.push(`zone ${newInstance.zone || 'none'}`);
  if (oldInstance.protocol !== newInstance.protocol) parts.push(newInstance.protocol);
  if (describeTags(oldInstance.tags) !== describeTags(newInstance.tags)) {
    parts.push(`tags ${describeTags(newInstance.tags) || 'none'}`);
  }
  const primaryStatus = newInstance.annotations?.primary;
  if (primaryStatus !== undefined && primaryStatus !== oldInstance.annotations?.primary)
    parts.push(`primary: ${primaryStatus}`);
  if (describeTags(oldInstance.ports) !== describeTags(newInstance.ports)) {
    parts.push(`ports ${describeTags(newInstance.ports) || 'none'}`);
  }
  if (parts.length === 0 && oldInstance.incarnation !== newInstance.incarnation)
    parts.push('registered again');
  return parts.join(', ') || getDisplayState(newInstance);
}

/**
 * Formats tags or named ports as key=value pairs. They are sorted by key, so that equal maps give
 * equal text.
 */
export function describeTags(tags: Readonly<Record<string, string | number>>): string {
  return Object.keys(tags)
    .sort()
    .map((key) => `${key}=${tags[key]}`)
    .join(',');
}
