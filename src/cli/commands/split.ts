/**
 * `rollcall split SERVICE version=8 --weight 5`: splits traffic between two versions of a service
 * by percentage of users. Each user stays on the same version.
 */

import { InvalidArgumentError } from 'commander';
import { route } from '../../catalog/routing.js';
import { getSide, isNewVersion, parseSplit, type Side } from '../../catalog/traffic-split.js';
import type { Client, Instance } from '../../client/index.js';
import {
  SPLIT_FIELD_NAMES,
  SPLIT_WEIGHT_REQUIREMENT,
  validateSettingsField,
} from '../../codec/balancing-fields.js';
import { count } from '../../format/units.js';
import { isHealthy } from '../../model/instance.js';
import type { Split } from '../../model/split.js';
import type { Command, Flags } from '../command-helpers.js';
import { Failure, UsageError } from '../errors.js';
import { getInstancesUnderPolicy } from '../explain-suspect-instances.js';
import { REASON_HELP } from '../instance-actions.js';
import { isDataFormat, parseName, parseTag } from '../option-parsers.js';
import { note, printable, printObject, printText } from '../output.js';
import {
  applySplitUpdate,
  changeSplit,
  describeSuspectRisk,
  endSplit,
  formatVersionTag,
  readServiceSnapshot,
  type ServiceSnapshot,
  type Settings,
  type SplitUpdate,
  setVersionWeight,
} from '../service-settings.js';

type SplitFlags = Flags & { readonly weight?: number; readonly end?: true; readonly yes?: true };

export function addSplit(program: Command): void {
  program
    .child('split', 'route a sticky percentage of traffic to another version, or show the split')
    .argument('<service>', 'name of the service', parseName)
    .argument('[tag=value]', 'a tag that only the servers of the new version have', parseVersion)
    .option(
      '--weight <percent>',
      'percentage of users routed to the new version, 0 to 100',
      parseWeight,
    )
    .option('--end', 'remove the split, once the servers of one version are stopped')
    .option('--yes', 'confirm moving traffic to a version that has only suspects')
    .option('--reason <text>', REASON_HELP)
    .dryRun()
    .output()
    .quickAction(runSplit)
    .examples([
      ['web version=8 --weight 0', 'before its first server starts, so that it gets no calls yet'],
      ['web version=8 --weight 5', '5% of users get version 8'],
      ['web version=8 --weight 100', 'all users get version 8'],
      ['web', 'show the current split'],
      ['web --end', 'once the old servers are stopped'],
    ]);
}

async function runSplit(
  client: Client,
  service: string,
  version: string | undefined,
  flags: SplitFlags,
): Promise<void> {
  const requestedChange = parseSplitChange(version, flags);
  const splitUpdate = requestedChange && withConfirmation(requestedChange, flags);
  const serviceState = await readServiceSnapshot(client, service);
  let settings: Settings = serviceState.settings;
  if (splitUpdate !== undefined)
    settings = flags.dryRun
      ? applySplitUpdate(serviceState, settings, splitUpdate)
      : await changeSplit(client, serviceState, { next: splitUpdate, reason: flags.reason });
  const split = parseSplit(settings);
  // Recompute the instance list after a change, because the split determines which suspects
  // (timed-out instances) receive traffic.
  const { minimumHealthy } = settings;
  const instances = splitUpdate
    ? getInstancesUnderPolicy(serviceState, { split, minimumHealthy })
    : serviceState.instances;
  const updatedSnapshot = { ...serviceState, instances };
  if (isDataFormat(flags.output))
    return printObject(toSplitJson(updatedSnapshot, split), flags.output);
  if (flags.dryRun) printText('dry run, nothing was changed; the result would be:');
  for (const line of describeSplit(updatedSnapshot, split)) printText(line);
}

/**
 * Wraps a change of the traffic split so that it fails without `--yes` if it moves traffic to a
 * version whose instances have all timed out. A dry run only warns.
 */
function withConfirmation(splitUpdate: SplitUpdate, { yes, dryRun }: SplitFlags): SplitUpdate {
  return (serviceState, oldSplit) => {
    const newSplit = splitUpdate(serviceState, oldSplit);
    const risk = yes ? undefined : describeSuspectRisk(serviceState, oldSplit, newSplit);
    if (risk === undefined) return newSplit;
    if (!dryRun) throw new Failure(risk, 'start a healthy instance first, or confirm with --yes');
    note(printable(`${risk}; this change needs --yes`));
    return newSplit;
  };
}

export function parseVersion(text: string): string {
  parseTag(text);
  return text;
}

function parseWeight(text: string): number {
  const percent = text.replace(/%$/, '');
  if (validateSettingsField(SPLIT_FIELD_NAMES[1], percent) === undefined) return Number(percent);
  throw new InvalidArgumentError(`Expected ${SPLIT_WEIGHT_REQUIREMENT}.`);
}

/**
 * Returns the split change that the arguments request, or undefined if the split should only be
 * shown.
 */
function parseSplitChange(version: string | undefined, { weight, end: isEnd }: SplitFlags) {
  if (isEnd && (version !== undefined || weight !== undefined))
    throw new UsageError('--end takes neither a version nor a weight', 'omit them');
  if (isEnd) return endSplit;
  if (version !== undefined && weight !== undefined) return setVersionWeight(version, weight);
  if (version !== undefined)
    throw new UsageError('missing weight', 'add --weight, such as --weight 5');
  if (weight !== undefined)
    throw new UsageError('missing version', 'specify a tag of its servers, such as version=8');
  return undefined;
}

/** Returns the JSON output: the split and the IDs of each version's healthy instances. */
function toSplitJson({ service, instances }: ServiceSnapshot, split: Split | undefined): object {
  if (split === undefined) return { service, split: null };
  const healthyInstances = instances.filter(isHealthy);
  const getInstanceIds = (isNew: boolean) =>
    healthyInstances
      .filter((instance) => isNewVersion(instance, split) === isNew)
      .map(({ id }) => id);
  return { service, split, new: getInstanceIds(true), old: getInstanceIds(false) };
}

/**
 * Describes the split: each version's share of users, and the resulting share of calls per server.
 */
export function describeSplit(
  { service, instances }: ServiceSnapshot,
  split: Split | undefined,
): string[] {
  if (split === undefined) return [`${service}: no split`];
  const name = formatVersionTag(split);
  const { weight } = split;
  const { old: oldEndpoints, new: newEndpoints } = endpointsBySide(instances, split);
  const weightText = `${name} gets ${weight} % of the users`;
  if (newEndpoints.length + oldEndpoints.length === 0)
    return [`${service}: no server is UP; ${weightText} once both versions have one`];
  if (!instances.some(isHealthy) && (newEndpoints.length === 0 || oldEndpoints.length === 0))
    return [
      `${service}: no server is UP; until one is, ${countServers([...newEndpoints, ...oldEndpoints])} ${newEndpoints.length > 0 ? 'with' : 'without'} ${name} serve all users; then ${weightText}`,
    ];
  if (newEndpoints.length === 0)
    return [
      `${service}: no server with ${name} is UP; until one is, the others serve all users; then ${weightText}`,
    ];
  if (oldEndpoints.length === 0)
    return [
      `${service}: only servers with ${name} are UP; they serve all users until another server is UP; then ${weightText}`,
      `\`rollcall split ${service} --end\` ends the split`,
    ];
  const describeLoad = (share: number, servers: readonly Instance[]): string =>
    `${countServers(servers)}, ${servers.length > 1 ? 'each ' : ''}with ${Number((share / servers.length).toFixed(2))} % of the calls`;
  return [
    `${service}: ${weightText}`,
    `with ${name}: ${describeLoad(weight, newEndpoints)}`,
    `others: ${describeLoad(100 - weight, oldEndpoints)}`,
  ];
}

/**
 * Returns the endpoints of each version. For a version with no traffic, returns those that it would
 * have if it had some.
 */
function endpointsBySide(instances: readonly Instance[], split: Split) {
  const { endpoints, idle } = route(instances, split);
  const endpointsFor = (side: Side): readonly Instance[] => {
    const isOnSide = (instance: Instance) => getSide(instance, split) === side;
    return side === idle ? route(instances.filter(isOnSide)).endpoints : endpoints.filter(isOnSide);
  };
  return { old: endpointsFor('old'), new: endpointsFor('new') };
}

/** Formats an endpoint count: "2 servers", "3 suspects" or "2 servers and 3 suspects". */
function countServers(endpoints: readonly Instance[]): string {
  const healthyCount = endpoints.filter(isHealthy).length;
  const suspects = endpoints.length - healthyCount;
  return [
    ...(healthyCount > 0 ? [count(healthyCount, 'server')] : []),
    ...(suspects > 0 ? [count(suspects, 'suspect')] : []),
  ].join(' and ');
}
