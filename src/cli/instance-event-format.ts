/**
 * Formats a service's instance events as human-readable lines: time, event type, instance and
 * details. The formatter remembers each instance that it has printed, so that it can describe what
 * a change event changed.
 */

import type { Instance, InstanceEvent } from '../client/index.js';
import { place, shownState } from '../format/names.js';
import { displayWidth, pad, printable } from './output.js';

/**
 * Minimum column widths, enough for most names and addresses. Longer values shift the remaining
 * columns to the right.
 */
const WHO_WIDTH = 14;
const WHAT_WIDTH = 24;

/** Message for a watch whose data may be stale. */
export const STALE = 'not recently confirmed by a leader: the data may be out of date';

interface Shown {
  readonly resync: boolean;
  readonly clusterEpoch?: string | undefined;
}

/**
 * Returns a suffix that explains why a snapshot is repeated. `previousEpoch` is the cluster epoch
 * of the previous snapshot.
 */
export function gapOf({ resync, clusterEpoch }: Shown, before: string | undefined): string {
  if (!resync) return '';
  return before === undefined || before === clusterEpoch ? ', after a resync' : ', from another cluster';
}

export class RollDescriber {
  private readonly known = new Map<string, Instance>();
  private readonly service: string;
  private whoWidth = WHO_WIDTH;
  private isStale = false;
  private clusterEpoch: string | undefined;

  constructor(service: string) {
    this.service = service;
  }

  describe(event: InstanceEvent, time: string): string[] {
    switch (event.type) {
      case 'snapshot':
        return this.snapshot(event, time);
      case 'stale':
        this.isStale = true;
        return [this.line([time, 'stale', this.service, STALE], event.revision)];
      case 'live':
        // Report that the watch is live only after it was reported as stale.
        if (!this.isStale) return [];
        this.isStale = false;
        return [this.line([time, 'live', this.service, 'up to date again'], event.revision)];
      default:
        return [this.movement(event, time)];
    }
  }

  private snapshot(event: InstanceEvent & { readonly type: 'snapshot' }, time: string): string[] {
    this.known.clear();
    const count = event.instances.length;
    const gap = gapOf(event, this.clusterEpoch);
    this.clusterEpoch = event.clusterEpoch;
    const what = `${count} ${count === 1 ? 'instance' : 'instances'}${gap}`;
    const head = this.line([time, 'list', this.service, what], event.revision);
    const lines = event.instances.map((instance) => {
      this.known.set(instance.id, instance);
      return this.line(['', '', this.who(instance), placeAndState(instance)], instance.revision);
    });
    return [head, ...lines];
  }

  private movement(
    event: InstanceEvent & { readonly type: 'join' | 'change' | 'leave' },
    time: string,
  ): string {
    const { instance, revision } = event;
    const before = this.known.get(instance.id);
    if (event.type === 'leave') this.known.delete(instance.id);
    else this.known.set(instance.id, instance);
    const what =
      event.type === 'leave'
        ? event.reason
        : event.type === 'join'
          ? placeAndState(instance)
          : describeChange(before, instance);
    return this.line([time, event.type, this.who(instance), what], revision);
  }

  private who(instance: Instance): string {
    return `${this.service}/${instance.id}`;
  }

  private line(
    [time, type, who, what]: [string, string, string, string],
    revision: number,
  ): string {
    const name = printable(who);
    const text = printable(what);
    this.whoWidth = Math.max(this.whoWidth, displayWidth(name));
    const whatWidth = Math.max(WHAT_WIDTH, displayWidth(text));
    const cells = [pad(time, 8), pad(type, 6), pad(name, this.whoWidth), pad(text, whatWidth)];
    return `${cells.join(' ')} rev ${revision}`;
  }
}

/** Formats an instance as HOST:PORT, followed by its state unless it is UP. */
function placeAndState(instance: Instance): string {
  const state = shownState(instance);
  return state === 'UP' ? place(instance) : `${place(instance)} ${state}`;
}

/** Describes the differences between two versions of an instance, most significant first. */
export function describeChange(before: Instance | undefined, after: Instance): string {
  if (before === undefined) return placeAndState(after);
  const parts: string[] = [];
  if (shownState(before) !== shownState(after)) parts.push(shownState(after));
  if (place(before) !== place(after)) parts.push(place(after));
  if (before.weight !== after.weight) parts.push(`weight ${after.weight}`);
  if (before.zone !== after.zone) parts.push(`zone ${after.zone || 'none'}`);
  if (before.protocol !== after.protocol) parts.push(after.protocol);
  if (describeTags(before.tags) !== describeTags(after.tags)) {
    parts.push(`tags ${describeTags(after.tags) || 'none'}`);
  }
  if (describeTags(before.ports) !== describeTags(after.ports)) {
    parts.push(`ports ${describeTags(after.ports) || 'none'}`);
  }
  if (parts.length === 0 && before.incarnation !== after.incarnation)
    parts.push('registered again');
  return parts.join(', ') || shownState(after);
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
