/** What `rollcall drain TARGET -- COMMAND` drains, and which instances it expects afterwards. */

import type { Client, DrainOptions, Instance, Override } from '../client/index.js';
import { getHostName, namesOtherHost, toHostKey } from '../common/model/hosts.js';
import { getDisplayState, isHealthy } from '../common/model/instance.js';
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
  /** Reads the selected instances, and those that may succeed one of the goals. */
  readInstances(goals?: readonly Goal[]): Promise<readonly Instance[]>;
  /** Returns the instances that must be healthy afterwards, given those from before COMMAND. */
  readGoals(before: readonly Instance[]): Promise<readonly Goal[]>;
  /** Writes the drain, and prints nothing. */
  drain(options: DrainOptions): Promise<unknown>;
  undrain(reason: string): Promise<unknown>;
}

/** A number of healthy instances of a service, or one instance if `id` is set. */
export interface Goal {
  readonly service: string;
  readonly id?: string;
  readonly count: number;
  /** Returns whether an instance can replace the one with `id`, if that does not return. */
  readonly isSuccessor?: (instance: Instance) => boolean;
}

/**
 * A server on a free port, or in a new container, returns under another ID. Its successor is an
 * instance of the same service and host whose ID was not listed before COMMAND.
 */
export function selectInstances(client: Client, names: readonly InstanceName[]): DrainSelection {
  const services = [...new Set(names.map(({ service }) => service))];
  const args = names.map(describeInstanceName);
  const isNamed = (name: InstanceName) => args.includes(describeInstanceName(name));
  const readAll = async () => {
    const lists = await Promise.all(services.map((it) => client.instances(it, LOCAL_ONLY)));
    return lists.flatMap(({ instances }) => instances);
  };
  return {
    args,
    drainCount: new Set(args).size,
    readDrains: async () => (await client.admin.overrides()).filter(isNamed),
    readInstances: async (goals = []) =>
      (await readAll()).filter((it) => isNamed(it) || goals.some((goal) => goal.isSuccessor?.(it))),
    readGoals: async (before) => {
      const knownNames = new Set([...args, ...(await readAll()).map(describeInstanceName)]);
      const goals: Goal[] = [];
      for (const { service, id } of new Map(names.map((it, i) => [args[i], it])).values()) {
        const host = await findHostKey(client, { service, id }, before);
        const isSuccessor = (it: Instance) =>
          it.service === service &&
          toHostKey(getHostName(it)) === host &&
          !knownNames.has(describeInstanceName(it));
        goals.push({ service, id, count: 1, isSuccessor });
      }
      return goals;
    },
    drain: async (options) => {
      for (const { service, id } of names) await client.admin.drain(service, id, options);
    },
    undrain: async (reason) => {
      for (const { service, id } of names) await client.admin.undrain(service, id, { reason });
    },
  };
}

/** Returns the host of an instance, even if it has left, as after an attempt that has failed. */
async function findHostKey(
  client: Client,
  { service, id }: InstanceName,
  listed: readonly Instance[],
): Promise<string | undefined> {
  const isNamed = (it: InstanceName) => it.service === service && it.id === id;
  const instance = listed.find(isNamed);
  if (instance !== undefined) return toHostKey(getHostName(instance));
  const departure = (await client.admin.departures(service)).find(isNamed);
  return departure && toHostKey(departure.host || departure.address);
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
    readGoals: async (before) =>
      [...Map.groupBy(before, ({ service }) => service)].map(([service, { length }]) => ({
        service,
        count: length,
      })),
    drain: (options) => client.admin.drainHost(name, options),
    undrain: (reason) => client.admin.undrainHost(name, { reason }),
  };
}

/** Maps each goal whose instance is gone to a successor, if there is one. None serves two goals. */
export function findSuccessors(
  goals: readonly Goal[],
  instances: readonly Instance[],
): ReadonlyMap<Goal, Instance> {
  const successors = new Map<Goal, Instance>();
  const unused = new Set([...instances.filter(isHealthy), ...instances]);
  for (const goal of goals) {
    const { service, id, isSuccessor } = goal;
    const isBack = instances.some((it) => it.service === service && it.id === id && !it.suspect);
    const successor = isBack ? undefined : isSuccessor && unused.values().find(isSuccessor);
    if (successor === undefined) continue;
    successors.set(goal, successor);
    unused.delete(successor);
  }
  return successors;
}

/** Describes the goals that have too few instances for which `counts` is true. Empty if none has. */
export function describeUnmetGoals(
  goals: readonly Goal[],
  instances: readonly Instance[],
  counts: (instance: Instance) => boolean,
): string {
  const successors = findSuccessors(goals, instances);
  const describe = (goal: Goal): string | string[] => {
    const { service, count } = goal;
    const id = successors.get(goal)?.id ?? goal.id;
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
