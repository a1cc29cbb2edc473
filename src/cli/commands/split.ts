/**
 * `rollcall split SERVICE version=8 --weight 5`: splits traffic between two versions of a service
 * by percentage of users. Each user stays on the same version.
 */

import { InvalidArgumentError } from 'commander';
import type { Client } from '../../client/index.js';
import { parseFallbackPolicy, predictInstances } from '../../common/catalog/fallback.js';
import { isCapacity, route } from '../../common/catalog/routing.js';
import { getNamedSide, type Side } from '../../common/catalog/traffic-split.js';
import { getVersionPolicy } from '../../common/catalog/version-policy.js';
import { summarizeVersions } from '../../common/catalog/version-summary.js';
import { isPercentage, SPLIT_WEIGHT_REQUIREMENT } from '../../common/codec/release.js';
import { describeSplit, type ServiceInstances } from '../../common/format/traffic-split.js';
import { suggestShareRepair } from '../../common/format/version-policy.js';
import type { SplitChange } from '../../common/model/release.js';
import type { Command, Flags } from '../command-helpers.js';
import { UsageError } from '../errors.js';
import { REASON_HELP } from '../instance-actions.js';
import { isDataFormat, parseName, parseTag } from '../option-parsers.js';
import { note, printable, printObject, printText } from '../output.js';
import { readServiceSnapshot } from '../service-settings.js';
import { warnOfUnweightedCallers } from '../unweighted-callers.js';

type SplitFlags = Flags & { readonly weight?: number; readonly end?: true; readonly force?: true };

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
    .option(
      '--force',
      'move traffic even to a version that has only suspects, or that the current split idles',
    )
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
  const change = parseSplitFlags(version, flags);
  const snapshot = await readServiceSnapshot(client, service);
  const { force, dryRun, reason } = flags;
  const result =
    change && (await client.admin.setSplit(service, change, { force, dryRun, reason }));
  if (result?.warning) note(printable(`${result.warning}; this change needs --force`));
  const { release } = result ?? snapshot.settings;
  const settings = { ...snapshot.settings, release };
  // The split determines which suspects receive traffic.
  const instances = change
    ? predictInstances(snapshot, parseFallbackPolicy(settings))
    : snapshot.instances;
  const updatedSnapshot = { ...snapshot, instances, settings };
  // At 0% and 100%, callers get the instances of only one version.
  const { split } = release;
  if (split !== undefined && split.weight > 0 && split.weight < 100)
    await warnOfUnweightedCallers(client, service);
  if (isDataFormat(flags.output)) return printObject(toSplitJson(updatedSnapshot), flags.output);
  if (flags.dryRun) printText('dry run, nothing was changed; the result would be:');
  for (const line of describeSplit(updatedSnapshot)) printText(line);
  const repair = suggestShareRepair(service, summarizeVersions(instances, settings.release));
  if (repair !== undefined) printText(repair);
}

export function parseVersion(text: string): string {
  parseTag(text);
  return text;
}

function parseWeight(text: string): number {
  const percent = text.replace(/%$/, '');
  if (isPercentage(percent)) return Number(percent);
  throw new InvalidArgumentError(`Expected ${SPLIT_WEIGHT_REQUIREMENT}.`);
}

/**
 * Returns the split change that the arguments request, or undefined if the split should only be
 * shown.
 */
function parseSplitFlags(
  version: string | undefined,
  { weight, end: isEnd }: SplitFlags,
): SplitChange | undefined {
  if (isEnd && (version !== undefined || weight !== undefined))
    throw new UsageError('--end takes neither a version nor a weight', 'omit them');
  if (isEnd) return { end: true };
  if (version !== undefined && weight !== undefined) return { version, weight };
  if (version !== undefined)
    throw new UsageError('missing weight', 'add --weight, such as --weight 5');
  if (weight !== undefined)
    throw new UsageError('missing version', 'specify a tag of its servers, such as version=8');
  return undefined;
}

/**
 * Returns the JSON output: the split, the real share of its new version, and the IDs of healthy
 * instances. `new`, `old` and `other` group them by version, and `idle` lists those that receive
 * no traffic.
 */
function toSplitJson({ service, instances, settings }: ServiceInstances): object {
  const policy = getVersionPolicy(settings.release);
  if (policy === undefined) return { service, split: null };
  const { split } = policy;
  const routed = new Set(route(instances, policy).endpoints);
  const healthy = instances.filter(isCapacity);
  const idle = healthy.filter((it) => !routed.has(it)).map(({ id }) => id);
  if (split === undefined) return { service, split: null, idle };
  const listIds = (side?: Side) =>
    healthy.filter((it) => getNamedSide(it, split) === side).map(({ id }) => id);
  const { share } = summarizeVersions(instances, settings.release).split!;
  return {
    service,
    split,
    share,
    new: listIds('new'),
    old: listIds('old'),
    other: listIds(),
    idle,
  };
}
