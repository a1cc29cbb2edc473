/** What `rollcall drain TARGET -- COMMAND` drains, and which instances it expects afterwards. */

import type { Client, DrainOptions, Instance, Override } from '../client/index.js';
import { namesOtherHost } from '../common/model/hosts.js';
import { getDisplayState } from '../common/model/instance.js';
import { hasReason } from '../common/model/instance-status.js';
import { LOCAL_ONLY } from '../common/model/regions.js';
import { describeInstanceName, type InstanceName } from './option-parsers.js';

/** What is drained: some instances, or a host. */
export interface DrainSelection {
  /** The arguments that select it in `rollcall undrain`. */
  readonly args: readonly string[];
  /** The number of its drains. */
  readonly drainCount: number;
  /** Reads the drains that `undrain` would lift. */
  readDrains(): Promise<readonly Pick<Override, 'actor' | 'reason'>[]>;
  readInstances(): Promise<readonly Instance[]>;
  /** Returns the instances that must be healthy afterwards, given those from before COMMAND. */
  listGoals(before: readonly Instance[]): readonly Goal[];
  /** Writes the drain, and prints nothing. */
  drain(options: DrainOptions): Promise<unknown>;
  undrain(reason: string): Promise<unknown>;
}

/** A number of healthy instances of a service, or one instance if `id` is set. */
export interface Goal {
  readonly service: string;
  readonly id?: string;
  readonly count: number;
}

export function selectInstances(client: Client, names: readonly InstanceName[]): DrainSelection {
  const services = [...new Set(names.map(({ service }) => service))];
  const args = names.map(describeInstanceName);
  const isNamed = (name: InstanceName) => args.includes(describeInstanceName(name));
  return {
    args,
    drainCount: new Set(args).size,
    readDrains: async () => (await client.admin.overrides()).filter(isNamed),
    readInstances: async () => {
      const lists = await Promise.all(services.map((it) => client.instances(it, LOCAL_ONLY)));
      return lists.flatMap(({ instances }) => instances.filter(isNamed));
    },
    listGoals: () => names.map((name) => ({ ...name, count: 1 })),
    drain: async (options) => {
      for (const { service, id } of names) await client.admin.drain(service, id, options);
    },
    undrain: async (reason) => {
      for (const { service, id } of names) await client.admin.undrain(service, id, { reason });
    },
  };
}

/** Instances of a host are counted by service, because a new container has a new ID. */
export function selectHost(client: Client, name: string): DrainSelection {
  const isKeptOut = (it: Instance) => hasReason(it, 'drained') || hasReason(it, 'maintenance');
  return {
    args: ['--host', name],
    drainCount: 1,
    readDrains: async () => {
      const drain = (await client.admin.host(name))?.drain;
      return drain === undefined ? [] : [drain];
    },
    readInstances: async () => {
      const host = await client.admin.host(name);
      return host?.instances.filter((it) => !namesOtherHost(it, host) && !isKeptOut(it)) ?? [];
    },
    listGoals: (before) =>
      [...Map.groupBy(before, ({ service }) => service)].map(([service, { length }]) => ({
        service,
        count: length,
      })),
    drain: (options) => client.admin.drainHost(name, options),
    undrain: (reason) => client.admin.undrainHost(name, { reason }),
  };
}

/** Describes the goals that have too few instances for which `counts` is true. Empty if none has. */
export function describeUnmetGoals(
  goals: readonly Goal[],
  instances: readonly Instance[],
  counts: (instance: Instance) => boolean,
): string {
  const describe = ({ service, id, count }: Goal): string | string[] => {
    const matching = instances.filter((it) => it.service === service && it.id === (id ?? it.id));
    const others = matching.filter((it) => !counts(it));
    if (matching.length - others.length >= count) return [];
    if (matching.length >= count)
      return others.map((it) => `${describeInstanceName(it)} is ${getDisplayState(it)}`);
    if (id !== undefined) return `${service}/${id} is not registered`;
    return `${service} has ${matching.length} of ${count} instances`;
  };
  return goals.flatMap(describe).join(', ');
}
