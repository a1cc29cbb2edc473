/**
 * `rollcall instances SERVICE`: lists the registered instances of a service in the order in which
 * they joined.
 */

import { route } from '../../catalog/routing.js';
import { formatVersionTag, isNewVersion, parseSplit } from '../../catalog/traffic-split.js';
import type { Client, Instance } from '../../client/index.js';
import { formatAddress, getDisplayState } from '../../format/addresses-and-ids.js';
import { describeHealthFailures, summarizeHealth } from '../../format/instance-health.js';
import { count } from '../../format/units.js';
import { getHostName } from '../../model/hosts.js';
import type { Split } from '../../model/split.js';
import type { Command, Flags } from '../command-helpers.js';
import { warnIfUnknownService } from '../hints/not-found.js';
import { describeTags } from '../instance-event-format.js';
import { toInstanceJson } from '../json-output.js';
import { type Output, parseName } from '../option-parsers.js';
import { type Column, type Listing, note, paintState, printable, printRows } from '../output.js';
import { readSettings } from '../service-settings.js';

const COLUMNS: readonly Column<Instance>[] = [
  { title: 'ID', value: (row) => row.id },
  { title: 'ADDRESS', value: formatAddress },
  { title: 'PROTOCOL', value: (row) => row.protocol },
  { title: 'WEIGHT', value: (row) => String(row.weight), align: 'right' },
  { title: 'ZONE', value: (row) => row.zone },
  {
    title: 'STATE',
    value: getDisplayState,
    paint: (text, row) => paintState(text, getDisplayState(row)),
  },
];

const WIDE_COLUMNS: readonly Column<Instance>[] = [
  { title: 'HOST', value: getHostName },
  { title: 'SEQ', value: (row) => String(row.sequence), align: 'right' },
  { title: 'REVISION', value: (row) => String(row.revision), align: 'right' },
  { title: 'TAGS', value: (row) => describeTags(row.tags) },
  { title: 'PORTS', value: (row) => describeTags(row.ports) },
  { title: 'URL', value: (row) => row.url },
];

const LISTING: Listing<Instance> = {
  row: toInstanceJson,
  columns: COLUMNS,
  wide: WIDE_COLUMNS,
  name: ({ id }) => id,
};

/**
 * Returns the percentage of traffic that the new version currently receives. If only one version
 * has endpoints, it receives all traffic.
 */
function effectiveTrafficPercent(split: Split, instances: readonly Instance[]): number {
  const { endpoints, sides } = route(instances, { split });
  const [firstEndpoint] = endpoints;
  if (sides !== undefined || firstEndpoint === undefined) return split.weight;
  return isNewVersion(firstEndpoint, split) ? 100 : 0;
}

/**
 * Returns the listing with an extra USERS column, which shows each version's traffic share under
 * the split.
 */
export function withSplitColumn(split: Split, instances: readonly Instance[]): Listing<Instance> {
  const weight = effectiveTrafficPercent(split, instances);
  const formatTrafficShare = (row: Instance): string =>
    isNewVersion(row, split)
      ? `${formatVersionTag(split)}: ${weight} %`
      : `all others: ${Number((100 - weight).toFixed(2))} %`;
  const toJsonRow = (instance: Instance) => ({
    ...toInstanceJson(instance),
    side: isNewVersion(instance, split) ? 'new' : 'old',
  });
  return {
    ...LISTING,
    row: toJsonRow,
    columns: [...COLUMNS, { title: 'USERS', value: formatTrafficShare }],
  };
}

/** Adds a HEALTH column if any instance has a failing check or is in maintenance mode. */
function withHealthColumn(
  listing: Listing<Instance>,
  instances: readonly Instance[],
  output: Output,
): Listing<Instance> {
  if (instances.every((instance) => summarizeHealth(instance) === '')) return listing;
  if (output === 'wide') {
    const value = (row: Instance) => describeHealthFailures(row).join('; ');
    return { ...listing, wide: [...WIDE_COLUMNS, { title: 'HEALTH', value }] };
  }
  const column = { title: 'HEALTH', value: summarizeHealth, isText: true } as const;
  return { ...listing, columns: [...listing.columns, column] };
}

/** Adds a PRIMARY column if the cluster has decided about any instance's claim to that role. */
function withPrimaryColumn(
  listing: Listing<Instance>,
  instances: readonly Instance[],
): Listing<Instance> {
  const value = ({ annotations }: Instance) => annotations?.primary ?? '';
  if (instances.every((instance) => value(instance) === '')) return listing;
  return { ...listing, columns: [...listing.columns, { title: 'PRIMARY', value }] };
}

export function addInstances(program: Command): void {
  program
    .child('instances', 'list the instances of a service, in the order in which they joined')
    .argument('<service>', 'name of the service', parseName)
    .output('wide', 'name')
    .quickAction(listInstances)
    .examples([
      ['web', 'a table'],
      ['web -o wide', 'with host, tags, named ports, order, revision, URL and full check output'],
      ['web -o name', 'only IDs, for scripts'],
      ['web -o json', 'one JSON array'],
    ]);
}

export async function listInstances(
  client: Client,
  service: string,
  { output }: Pick<Flags, 'output'>,
): Promise<void> {
  const [{ instances }, settings, suspects] = await Promise.all([
    client.instances(service),
    readSettings(client, service),
    client.admin.suspects(service),
  ]);
  if (instances.length + suspects.length === 0) await warnIfUnknownService(client, service);
  const split = parseSplit(settings);
  const listing = split === undefined ? LISTING : withSplitColumn(split, instances);
  await printRows(
    instances,
    output,
    withHealthColumn(withPrimaryColumn(listing, instances), instances, output),
  );
  const unservedSuspects = suspects.filter(({ served }) => !served);
  if (unservedSuspects.length === 0) return;
  const whyCommand = `rollcall why ${service}/${unservedSuspects[0]!.instance.id}`;
  const summary = `${count(unservedSuspects.length, 'suspect')} tracked but not served`;
  note(printable(`${service}: ${summary}; see \`${whyCommand}\``));
}
