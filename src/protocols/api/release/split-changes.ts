/**
 * Decides an operator's change to a traffic split. Invariant: without `force`, no change gives
 * traffic to instances that are idle, or to a version that has only suspects. A change that is not
 * possible throws a RollcallError. Pure.
 */

import { getNextOldValues, listOtherValuesInUse } from '../../../common/catalog/old-version.js';
import { isCapacity, route } from '../../../common/catalog/routing.js';
import {
  formatVersionTag,
  isNewVersion,
  isSameVersion,
  parseVersionTag,
} from '../../../common/catalog/traffic-split.js';
import { getVersionPolicy, withSplit } from '../../../common/catalog/version-policy.js';
import { SPLIT_VERSIONS_BYTES_MAX } from '../../../common/codec/limits.js';
import { confirmationRequired, failedPrecondition } from '../../../common/format/release-errors.js';
import {
  countSuspectsIfNoneHealthy,
  describeSuspectRisk,
  type ServiceInstances,
} from '../../../common/format/traffic-split.js';
import { count } from '../../../common/format/units.js';
import { findSimilarNames, formatDidYouMean } from '../../../common/lib/did-you-mean.js';
import { inlineCommand } from '../../../common/lib/shell-quote.js';
import { RollcallError } from '../../../common/model/errors.js';
import type { SplitChange } from '../../../common/model/release.js';
import { isRolloutFinished } from '../../../common/model/rollout.js';
import type { Split } from '../../../common/model/split.js';
import type { ChangeContext, ChangeResult, ServiceSnapshot } from './change-context.js';

/** A dry run only warns about a version that has only suspects. */
export function changeSplit(
  snapshot: ServiceSnapshot,
  change: SplitChange,
  context: ChangeContext,
): ChangeResult {
  const { release } = snapshot.settings;
  if ('end' in change) {
    if (release.split === undefined)
      throw failedPrecondition(`${snapshot.service} has no split`, 'there is no split to end');
    checkNoOtherRollout(snapshot, undefined);
    checkSplitCanEnd(snapshot, undefined, context.isForced);
    return { release: withSplit(release, undefined) };
  }
  const split = withVersionWeight(snapshot, release.split, change, context);
  const risk = context.isForced ? undefined : describeSuspectRisk(snapshot, release.split, split);
  if (risk !== undefined && !context.isDryRun)
    throw confirmationRequired(risk, 'start a healthy instance first');
  return { release: withSplit(release, split), warning: risk };
}

/**
 * Returns the split that gives a version this percentage of the traffic. An existing split keeps the
 * hash seed that assigns users to versions, so users stay on their version. A new version gets a new
 * seed, so different users receive it first.
 */
export function withVersionWeight(
  snapshot: ServiceInstances,
  current: Split | undefined,
  { version: versionTag, weight }: { readonly version: string; readonly weight: number },
  { seed, isForced }: ChangeContext,
): Split {
  const version = parseVersionTag(versionTag);
  if (current !== undefined && isSameVersion(current, version))
    return checkSize({ ...current, weight, oldValues: getNextOldValues(snapshot, current) });
  checkNoOtherRollout(snapshot, versionTag);
  const split = { ...version, oldValues: listOtherValuesInUse(snapshot, version), weight, seed };
  // A new version must have an instance that is UP, with two exceptions: weight 0, which operators
  // set before the first instance registers, and a version whose instances have all timed out,
  // which needs a confirmation instead (`describeSuspectRisk`).
  if (weight > 0 && countSuspectsIfNoneHealthy(snapshot, split, 'new') === 0)
    checkVersionIsUp(snapshot, split);
  checkSplitCanEnd(snapshot, split, isForced);
  return checkSize(split);
}

function checkSize(split: Split): Split {
  const bytes = Buffer.byteLength(JSON.stringify([split.tag, split.value, split.oldValues]));
  if (bytes <= SPLIT_VERSIONS_BYTES_MAX) return split;
  throw new RollcallError(
    'TOO_LARGE',
    `the values of the tag ${split.tag} take ${bytes} bytes, and a split can name ${SPLIT_VERSIONS_BYTES_MAX}`,
    { hint: 'split by a tag that has fewer or shorter values' },
  );
}

/** Throws during the rollout of another version, which would keep its traffic without a verdict. */
export function checkNoOtherRollout(
  { service, settings }: ServiceInstances,
  version: string | undefined,
): void {
  const { rollout } = settings.release;
  if (rollout === undefined || isRolloutFinished(rollout)) return;
  const { split } = rollout;
  if (formatVersionTag(split) === version) return;
  const message = `${service} already has a rollout of ${formatVersionTag(split)} in progress, at ${split.weight} %`;
  const hint = `wait for it to finish, or roll it back with ${inlineCommand`rollcall rollout undo ${service}`}`;
  throw failedPrecondition(message, hint);
}

const LISTED_TAGS_MAX = 5;

/** Throws unless the new version of the split has a healthy instance to serve its users. */
export function checkVersionIsUp({ service, instances }: ServiceInstances, split: Split): void {
  const versionInstances = instances.filter((instance) => isNewVersion(instance, split));
  if (versionInstances.some(isCapacity)) return;
  const versionTag = formatVersionTag(split);
  const hint = `see ${inlineCommand`rollcall instances ${service} -o wide`}`;
  if (versionInstances.length > 0)
    throw failedPrecondition(`no instance of ${service} with the tag ${versionTag} is UP`, hint);
  const message = `no instance of ${service} has the tag ${versionTag}`;
  const tags = instances.flatMap((instance) => Object.entries(instance.tags));
  const names = [...new Set(tags.map(([tag, value]) => `${tag}=${value}`))];
  const otherVersions = names.filter((name) => name.startsWith(`${split.tag}=`));
  if (otherVersions.length === 0) {
    const suggestions = findSimilarNames(versionTag, names);
    throw failedPrecondition(`${message}${formatDidYouMean(suggestions)}`, hint);
  }
  // Do not suggest a running version as a typo correction: the requested tag most likely names the
  // next version, which has not started yet.
  const versionList =
    otherVersions.slice(0, LISTED_TAGS_MAX).join(', ') +
    (otherVersions.length > LISTED_TAGS_MAX ? ', …' : '');
  const startHint = `run ${inlineCommand`rollcall split ${service} ${versionTag} --weight 0`} so that the version gets no traffic yet, then start an instance of it`;
  throw failedPrecondition(`${message}; its instances have ${versionList}`, startHint);
}

/**
 * Throws if both versions of the current split have users or, unless `isForced`, if its end would
 * release idle instances. The new version of `nextSplit`, which replaces it, is exempt.
 */
function checkSplitCanEnd(
  { service, instances, settings }: ServiceInstances,
  nextSplit: Split | undefined,
  isForced: boolean,
): void {
  const { release } = settings;
  const { split } = release;
  if (split === undefined) return;
  const { sides, isIdle } = route(instances, getVersionPolicy(release));
  const [name, { weight }] = [formatVersionTag(split), split];
  if (sides !== undefined) {
    const message = `${service} is still split: ${weight} % of its users are on ${name}`;
    const hint = `finish that split first: ${inlineCommand`rollcall split ${service} ${name} --weight 100`}, or \`--weight 0\``;
    throw failedPrecondition(message, hint);
  }
  const nextPolicy = getVersionPolicy(withSplit(release, nextSplit));
  const idleInstances = route(instances, nextPolicy).endpoints.filter(
    (instance) =>
      isCapacity(instance) &&
      isIdle(instance) &&
      (nextSplit === undefined || !isNewVersion(instance, nextSplit)),
  );
  if (isForced || idleInstances.length === 0) return;
  const instancesText = `${count(idleInstances.length, 'server')} ${weight === 0 ? 'with' : 'without'} ${name}`;
  const message = `${instancesText} would receive traffic again: ${idleInstances.map(({ id }) => id).join(', ')}`;
  // When a new split is being started, also describe the existing one, which the operator may not
  // know about.
  const currentState = `${weight === 0 ? 'no users are on' : 'all users are on'} ${name}`;
  const fullMessage =
    nextSplit === undefined
      ? message
      : `cannot split traffic to ${formatVersionTag(nextSplit)} yet: ${currentState}, and ${message}`;
  throw confirmationRequired(
    fullMessage,
    `stop ${idleInstances.length === 1 ? 'it' : 'them'} first`,
  );
}
