/** Explains failing or missing health checks and maintenance mode, for `rollcall why`. */

import type { Client, HealthCheck, Instance, Prober } from '../client/index.js';
import { servicePath } from '../common/codec/instance.js';
import {
  describeHealthFailures,
  describeUnchecked,
  isUnchecked,
  listFailingChecks,
  summarizeHealth,
  toOneLine,
} from '../common/format/instance-health.js';
import { count, describeAge } from '../common/format/units.js';
import { inlineCommand } from '../common/lib/shell-quote.js';
import { ignoreErrorCodes } from '../common/model/errors.js';
import { HOSTS_SERVICE, listHostChecks } from '../common/model/host-checks.js';
import { getDisplayState } from '../common/model/instance.js';
import { lastPathSegment } from '../common/model/path.js';
import { listNames } from './explain-host.js';
import { describeInstanceName } from './option-parsers.js';
import { listNodes, takeFirst } from './paginated-listing.js';

/** Maximum number of failing instances to list individually. */
const LISTED_MAX = 10;
/** Leaves room for the output after a check ID that contains a host name and a container ID. */
const FAILURE_CHARACTERS_MAX = 200;

/** Returns one sentence for each maintenance mode and each failing check of the instance. */
export function explainHealth(instance: Instance, now: number): string[] {
  const ending = (text: string) => (text === '' ? '.' : `: ${toOneLine(text)}`);
  const maintenance = (instance.maintenance ?? []).map(
    ({ scope, reason }) =>
      `${scope === 'host' ? 'Its host' : 'It'} is in maintenance mode${ending(reason)}`,
  );
  const checks = listFailingChecks(instance).map((check) => {
    const { id, kind, status, output, since, pending } = check;
    const effect = status === 'warning' ? ', which does not stop its traffic' : '';
    const age = describeAge(since, now);
    // A result that differs only in its output is not stored, so the current output is unknown.
    const outputAge = pending || output === '' ? '' : '. Its output at the last change was';
    return `Its ${kind} check "${id}" has had status ${status} for ${age}${effect}${outputAge}${ending(output)}`;
  });
  const probers = (instance.checks ?? []).flatMap(explainProbers);
  const hostChecks = listHostChecks(instance)
    .filter(({ status }) => status === 'critical')
    .map(
      ({ id }) =>
        `The check "${id}" of its host is critical: see ${inlineCommand`rollcall instances ${HOSTS_SERVICE}`}.`,
    );
  return [...maintenance, ...hostChecks, ...checks, ...probers];
}

const OUTCOME_TEXTS: Readonly<Record<Prober['outcome'], string>> = {
  responded: 'got a response',
  unreachable: 'cannot reach it',
  forbidden: 'may not probe it (--consul-checks)',
};

/** Names the members that ran a check, unless it passes and all of them reach its target. */
function explainProbers({ id, status, connectFailed, probers = [] }: HealthCheck): string[] {
  const hasFailure = probers.some(({ outcome }) => outcome !== 'responded');
  if (probers.length === 0 || (status === 'passing' && !hasFailure)) return [];
  const texts = { ...OUTCOME_TEXTS, ...(connectFailed && { unreachable: 'failed to connect' }) };
  const outcomes = probers.map(({ member, outcome }) => `${member} ${texts[outcome]}`);
  return [`Members run its check "${id}": ${outcomes.join(', ')}.`];
}

/** Lists the instances of a service that have a failing check or are in maintenance mode. */
export function explainServiceHealth(instances: readonly Instance[], now: number): string[] {
  const failing = instances.filter((instance) => summarizeHealth(instance) !== '');
  const lines = failing.slice(0, LISTED_MAX).map((row) => {
    const failOpen = row.annotations?.failOpen ? ' (served because of --fail-open)' : '';
    return `${describeInstanceName(row)} is ${getDisplayState(row)}${failOpen}, ${summarizeHealth(row, FAILURE_CHARACTERS_MAX)}${describeOutputAge(row, now)}`;
  });
  if (failing.length <= LISTED_MAX) return lines;
  const others = count(failing.length - LISTED_MAX, 'other');
  return [
    ...lines,
    `For ${others}, see ${inlineCommand`rollcall instances ${failing[0]!.service}`}.`,
  ];
}

/** Dates the output in `summarizeHealth`, which prefers maintenance mode and the host's checks. */
function describeOutputAge(instance: Instance, now: number): string {
  const [check] = listFailingChecks(instance);
  if (check === undefined || check.pending || check.output === '') return '';
  const [shown] = describeHealthFailures(instance);
  const isShown = shown === describeHealthFailures({ checks: [check] })[0];
  return isShown ? ` (output up to ${describeAge(check.since, now)} old)` : '';
}

/** Names the instances of a service that nothing checks. Only their nodes tell their sessions. */
export async function explainUnchecked(
  client: Client,
  service: string,
  instances: readonly Instance[],
): Promise<string[]> {
  const nodes = await takeFirst(listNodes(client, servicePath(service))).catch(
    ignoreErrorCodes('NO_NODE'),
  );
  const sessionById = new Map(nodes?.map(({ path, stat }) => [lastPathSegment(path), stat.owner]));
  const names = instances
    .filter((instance) => isUnchecked(instance, sessionById.get(instance.id)))
    .map(describeInstanceName);
  return names.length === 0 ? [] : [describeUnchecked(listNames(names))];
}
