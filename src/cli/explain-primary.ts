/** Explains the cluster's decisions about claims to the primary role, for `rollcall why`. */

import type { Client, Instance } from '../client/index.js';
import { findPinnedPrimary, isSuperseded } from '../common/catalog/roles.js';
import {
  describeClaimHint,
  describePinnedPrimary,
  describePrimaryStatus,
} from '../common/format/primary-status.js';
import { asSentence } from '../common/format/sentence-case.js';
import { count } from '../common/format/units.js';
import { inlineCommand } from '../common/lib/shell-quote.js';
import { hasPrimaryTag } from '../common/model/primary.js';
import { describeInstanceName } from './option-parsers.js';

/** Maximum number of claims to list individually. */
const LISTED_MAX = 10;

/** Returns the sentences about an instance's claim, or none if it has no claim. */
export function explainPrimary(instance: Instance, instances: readonly Instance[] = []): string[] {
  const status = instance.annotations?.primary;
  if (status === undefined) return [];
  const sentence = `It ${describePrimaryStatus(status)}.`;
  const pinned = explainPinnedPrimary(instances);
  if (pinned.length > 0) return [sentence, ...pinned];
  if (status === 'current') return [sentence, ...explainSuperseded(instances)];
  return [sentence, asSentence(describeClaimHint(instance, status))];
}

function explainPinnedPrimary(instances: readonly Instance[]): string[] {
  const primary = findPinnedPrimary(instances);
  return primary === undefined ? [] : [`${describePinnedPrimary(primary)}.`];
}

/** Returns the hint for one superseded claimant. */
function explainSuperseded(instances: readonly Instance[]): string[] {
  const claimant = instances.find((it) => isSuperseded(it) && hasPrimaryTag(it.tags));
  if (claimant === undefined) return [];
  const hint = describeClaimHint(claimant, 'superseded');
  return [`${describeInstanceName(claimant)} is superseded: ${hint}.`];
}

/** Lists the claims of a service, the primary first. */
export function explainServicePrimary(instances: readonly Instance[]): string[] {
  const isCurrent = ({ annotations }: Instance) => annotations?.primary === 'current';
  const claimants = instances
    .filter(({ annotations }) => annotations?.primary !== undefined)
    .sort((a, b) => Number(isCurrent(b)) - Number(isCurrent(a)));
  const lines = claimants
    .slice(0, LISTED_MAX)
    .map(
      (row) => `${describeInstanceName(row)} ${describePrimaryStatus(row.annotations!.primary!)}.`,
    );
  const others = count(claimants.length - LISTED_MAX, 'other claim');
  if (claimants.length > LISTED_MAX)
    lines.push(`For ${others}, see ${inlineCommand`rollcall instances ${claimants[0]!.service}`}.`);
  return [...lines, ...explainPinnedPrimary(instances), ...explainSuperseded(instances)];
}

/**
 * Says so if callers of a service's primary get no instance. Only the service's health tells that a
 * primary has left, because its record is not listed.
 */
export async function explainMissingPrimary(
  client: Client,
  service: string,
  instances: readonly Instance[],
): Promise<string[]> {
  const statuses = instances.flatMap(({ annotations }) => annotations?.primary ?? []);
  const hasOnlyOtherClaims = statuses.length > 0 && !statuses.includes('current');
  if (!hasOnlyOtherClaims) {
    const summaries = await client.services().catch(() => []);
    if (summaries.find((row) => row.service === service)?.reason !== 'no_primary') return [];
  }
  const drained = instances.find((it) => it.annotations?.primary === 'current' && it.overridden);
  if (drained !== undefined)
    return [
      `${service} has no primary that is UP, because ${describeInstanceName(drained)} is drained. Undrain it, or fail over first if it must stay drained.`,
    ];
  return [
    `${service} has no primary that is UP. To choose one, give a replica the tag role=primary, or run ${inlineCommand`rollcall promote ${service}/ID`} for an instance that has it.`,
    `If a check decides the primary, do neither, and run ${inlineCommand`rollcall promote ${service} --reset`}.`,
  ];
}
