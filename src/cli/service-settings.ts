/**
 * Reads and updates the settings of a service, including its traffic split. Updates use
 * compare-and-set, because other clients may change the settings concurrently.
 */

import { isDeepStrictEqual } from 'node:util';
import type {
  Client,
  Instance,
  RememberedSuspect,
  ServiceDetails,
  ServiceSettingsView,
} from '../client/index.js';
import { getNextOldValues, listOtherValuesInUse } from '../common/catalog/old-version.js';
import { isRolloutFinished, parseRollout } from '../common/catalog/rollout.js';
import { isCapacity, route } from '../common/catalog/routing.js';
import { readSettingsView } from '../common/catalog/service-view.js';
import {
  formatVersionTag,
  getTagValue,
  isNewVersion,
  isSameVersion,
  parseSplit,
  parseVersionTag,
} from '../common/catalog/traffic-split.js';
import { parseVersionPolicy, withSplit } from '../common/catalog/version-policy.js';
import { servicePath } from '../common/codec/instance.js';
import { countSuspectsIfNoneHealthy } from '../common/format/traffic-split.js';
import { count } from '../common/format/units.js';
import { findSimilarNames, formatDidYouMean } from '../common/lib/did-you-mean.js';
import { isRollcallError } from '../common/model/errors.js';
import { LOCAL_ONLY } from '../common/model/regions.js';
import type { Split, Version } from '../common/model/split.js';
import { getCommandDeps } from './command-deps.js';
import { Failure } from './errors.js';
import { serviceNotFoundError } from './hints/not-found.js';

export type Settings = Pick<ServiceSettingsView, 'policy' | 'minimumHealthy' | 'fields'>;

/**
 * Reads a service's settings from a single member. This avoids `admin.service`, which queries all
 * members and is slow if one of them hangs.
 */
export async function readSettings(client: Client, service: string): Promise<ServiceSettingsView> {
  return readSettingsView(await client.get(servicePath(service)));
}

/** Reads a service's settings, and fails the command if the service does not exist. */
export async function requireSettings(
  client: Client,
  service: string,
): Promise<ServiceSettingsView> {
  const node = await client.get(servicePath(service));
  if (node === undefined) throw await serviceNotFoundError(client, service);
  return readSettingsView(node);
}

interface SettingsUpdate {
  /**
   * Computes the new settings. It is called again after a conflicting write. An error that it
   * throws fails the command.
   */
  readonly change: (settings: Settings) => Settings;
  readonly reason?: string | undefined;
  /** If set, the update applies only when the settings are at this version. */
  readonly version?: number | undefined;
}

/**
 * Maximum number of compare-and-set attempts when other clients change the settings concurrently.
 */
const ATTEMPTS_MAX = 10;

/**
 * Updates a service's settings with a read-modify-write loop that retries on version conflicts.
 * Skips the write if nothing changes.
 */
export async function changeSettings(
  client: Client,
  { service, settings }: Pick<ServiceDetails, 'service' | 'settings'>,
  { change, reason, version: expectedVersion }: SettingsUpdate,
): Promise<{ readonly before: ServiceSettingsView; readonly after: ServiceSettingsView }> {
  let currentSettings = settings;
  for (let attempt = 1; ; attempt++) {
    const newSettings = copySettings(change(currentSettings));
    const version = expectedVersion ?? currentSettings.version;
    const isSame = isDeepStrictEqual(copySettings(currentSettings), newSettings);
    if (isSame && version === currentSettings.version)
      return { before: currentSettings, after: currentSettings };
    try {
      const updatedSettings = await client.admin.setService(service, newSettings, {
        version,
        reason,
      });
      return { before: currentSettings, after: updatedSettings };
    } catch (error) {
      const shouldGiveUp = expectedVersion !== undefined || attempt === ATTEMPTS_MAX;
      if (!isRollcallError(error, 'BAD_VERSION') || shouldGiveUp) throw error;
      currentSettings = await readSettings(client, service);
    }
  }
}

function copySettings({ policy, minimumHealthy, fields }: Settings): Settings {
  return { policy, minimumHealthy, fields: { ...fields } };
}

export interface ServiceSnapshot {
  readonly service: string;
  readonly settings: ServiceSettingsView;
  readonly instances: readonly Instance[];
  /** The instances that timed out, whether or not they are also listed in `instances`. */
  readonly suspects: readonly RememberedSuspect[];
}

export async function readServiceSnapshot(
  client: Client,
  service: string,
  fetchSettings = requireSettings,
): Promise<ServiceSnapshot> {
  const [settings, { instances }, suspects] = await Promise.all([
    fetchSettings(client, service),
    client.instances(service, LOCAL_ONLY),
    client.admin.suspects(service),
  ]);
  return { service, settings, instances, suspects };
}

/**
 * Computes the new split from the current one, or returns undefined to remove the split. Throws an
 * `Exit` with the reason if the change is not possible.
 */
export type SplitUpdate = (
  snapshot: ServiceSnapshot,
  currentSplit: Split | undefined,
) => Split | undefined;

export function applySplitUpdate(
  snapshot: ServiceSnapshot,
  settings: Settings,
  splitUpdate: SplitUpdate,
): Settings {
  const latest = { ...snapshot, settings: { ...snapshot.settings, ...settings } };
  return withSplit(settings, splitUpdate(latest, parseSplit(settings)));
}

export async function changeSplit(
  client: Client,
  snapshot: ServiceSnapshot,
  {
    next: splitUpdate,
    reason,
  }: { readonly next: SplitUpdate; readonly reason?: string | undefined },
): Promise<ServiceSettingsView> {
  const change = (settings: Settings): Settings =>
    applySplitUpdate(snapshot, settings, splitUpdate);
  return (await changeSettings(client, snapshot, { change, reason })).after;
}

/**
 * Returns an update that gives the version `TAG=VALUE` the given percentage of traffic. An existing
 * split keeps the hash seed that assigns users to versions, so users stay on their version. A new
 * version gets a new seed, so different users receive it first.
 */
export function setVersionWeight(
  versionTag: string,
  weight: number,
  isForced = false,
): SplitUpdate {
  const version = parseVersionTag(versionTag);
  return (snapshot, currentSplit) => {
    if (currentSplit !== undefined && isSameVersion(currentSplit, version))
      return { ...currentSplit, weight, oldValues: getNextOldValues(snapshot, currentSplit) };
    checkNoOtherRollout(snapshot, versionTag);
    const oldValues = listOtherValuesInUse(snapshot, version);
    const split = { ...version, oldValues, weight, seed: generateSeed() };
    // A new version must have an instance that is UP, with two exceptions: weight 0, which
    // operators set before the first instance registers, and a version whose instances have all
    // timed out, which needs a confirmation instead (`describeSuspectRisk`).
    if (weight > 0 && countSuspectsIfNoneHealthy(snapshot, split, 'new') === 0)
      checkVersionIsUp(snapshot, split);
    checkSplitCanEnd(snapshot, split, isForced);
    return split;
  };
}

/** Throws during the rollout of another version, which would keep its traffic without a verdict. */
export function checkNoOtherRollout(
  { service, settings }: ServiceSnapshot,
  version: string | undefined,
): void {
  const rollout = parseRollout(settings);
  if (rollout === undefined || isRolloutFinished(rollout)) return;
  const { split } = rollout;
  if (formatVersionTag(split) === version) return;
  const message = `${service} already has a rollout of ${formatVersionTag(split)} in progress, at ${split.weight} %`;
  const hint = `wait for it to finish, or roll it back with \`rollcall rollout undo ${service}\``;
  throw new Failure(message, hint);
}

/** Returns the one version that receives a service's traffic, and throws if there is not just one. */
export async function readCurrentVersion(client: Client, service: string): Promise<Version> {
  const policy = parseVersionPolicy(await readSettings(client, service));
  const { tag } = policy?.approved ?? policy?.split ?? { tag: 'version' };
  const { endpoints } = route((await client.instances(service, LOCAL_ONLY)).instances, policy);
  const values = [...new Set(endpoints.map((instance) => getTagValue(instance, tag)))];
  if (values.length === 1) return { tag, value: values[0]! };
  throw new Failure(
    `cannot tell the current version of ${service}: ${count(values.length, 'version')} receive traffic`,
    `name it, as in --require-rollout ${tag}=VERSION`,
  );
}

export const generateSeed = (): string => getCommandDeps().generateSeed();

const LISTED_TAGS_MAX = 5;

/** Throws unless the new version of the split has a healthy instance to serve its users. */
export function checkVersionIsUp({ service, instances }: ServiceSnapshot, split: Split): void {
  const versionInstances = instances.filter((instance) => isNewVersion(instance, split));
  if (versionInstances.some(isCapacity)) return;
  const versionTag = formatVersionTag(split);
  const hint = `see \`rollcall instances ${service} -o wide\``;
  if (versionInstances.length > 0)
    throw new Failure(`no instance of ${service} with the tag ${versionTag} is UP`, hint);
  const message = `no instance of ${service} has the tag ${versionTag}`;
  const tags = instances.flatMap((instance) => Object.entries(instance.tags));
  const names = [...new Set(tags.map(([tag, value]) => `${tag}=${value}`))];
  const otherVersions = names.filter((name) => name.startsWith(`${split.tag}=`));
  if (otherVersions.length === 0) {
    const suggestions = findSimilarNames(versionTag, names);
    throw new Failure(`${message}${formatDidYouMean(suggestions)}`, hint);
  }
  // Do not suggest a running version as a typo correction: the requested tag most likely names the
  // next version, which has not started yet.
  const versionList =
    otherVersions.slice(0, LISTED_TAGS_MAX).join(', ') +
    (otherVersions.length > LISTED_TAGS_MAX ? ', …' : '');
  const startHint = `run \`rollcall split ${service} ${versionTag} --weight 0\` so that the version gets no traffic yet, then start an instance of it`;
  throw new Failure(`${message}; its instances have ${versionList}`, startHint);
}

export function endSplit(snapshot: ServiceSnapshot, split?: Split, isForced = false): undefined {
  if (split === undefined)
    throw new Failure(`${snapshot.service} has no split`, 'there is no split to end');
  checkNoOtherRollout(snapshot, undefined);
  checkSplitCanEnd(snapshot, undefined, isForced);
}

/**
 * Throws if both versions of the current split have users or, unless `isForced`, if its end would
 * release idle instances. The new version of `nextSplit`, which replaces it, is exempt.
 */
function checkSplitCanEnd(
  { service, instances, settings }: ServiceSnapshot,
  nextSplit: Split | undefined,
  isForced: boolean,
): void {
  const split = parseSplit(settings);
  if (split === undefined) return;
  const { sides, isIdle } = route(instances, parseVersionPolicy(settings));
  const [name, { weight }] = [formatVersionTag(split), split];
  if (sides !== undefined) {
    const message = `${service} is still split: ${weight} % of its users are on ${name}`;
    const hint = `finish that split first: \`rollcall split ${service} ${name} --weight 100\`, or \`--weight 0\``;
    throw new Failure(message, hint);
  }
  const nextPolicy = parseVersionPolicy(withSplit(settings, nextSplit));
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
  throw new Failure(
    fullMessage,
    `stop ${idleInstances.length === 1 ? 'it' : 'them'} first, or add --force`,
  );
}
