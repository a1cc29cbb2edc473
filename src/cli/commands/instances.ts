/**
 * `rollcall instances SERVICE`: lists the registered instances of a service in the order in which
 * they joined.
 */

import type { Client, Instance } from '../../client/index.js';
import { withoutFailover } from '../../common/catalog/region-view.js';
import { getNamedSide } from '../../common/catalog/traffic-split.js';
import { getVersionPolicy } from '../../common/catalog/version-policy.js';
import { formatAddress } from '../../common/format/addresses-and-ids.js';
import { describeHealthFailures, summarizeHealth } from '../../common/format/instance-health.js';
import { describeLinkState } from '../../common/format/regions.js';
import { count } from '../../common/format/units.js';
import {
  describeVersionName,
  getPoolShares,
  getVersion,
} from '../../common/format/version-policy.js';
import { inlineCommand } from '../../common/lib/shell-quote.js';
import { getHostName } from '../../common/model/hosts.js';
import { getDisplayState } from '../../common/model/instance.js';
import { ALL_REGIONS } from '../../common/model/regions.js';
import type { VersionPolicy } from '../../common/model/split.js';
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

/** Adds a USERS column, with the versions that share an instance's users, and their percentage. */
export function withUsersColumn(
  policy: VersionPolicy,
  instances: readonly Instance[],
): Listing<Instance> {
  const shares = getPoolShares(instances, policy);
  const routed = new Set(shares.flatMap(({ endpoints }) => endpoints));
  const shareById = new Map(
    shares.flatMap((share) => share.instances.map(({ id }) => [id, share])),
  );
  const formatTrafficShare = (row: Instance): string => {
    const { versions, percent, isIdle } = shareById.get(row.id)!;
    if (routed.has(row)) return `${versions}: ${percent} %`;
    return `${describeVersionName(getVersion(row, policy))}: ${isIdle ? '0 % (idle)' : 'none'}`;
  };
  const toJsonRow = (instance: Instance) => ({
    ...toInstanceJson(instance),
    ...(policy.split && { side: getNamedSide(instance, policy.split) ?? 'other' }),
    idle: shareById.get(instance.id)!.isIdle,
    receivesTraffic: routed.has(instance),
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
    .option(
      '--region <name>',
      'list the copies from this region, or "*" for all regions (default: local)',
    )
    .output('wide', 'name')
    .inspectAction(listInstances)
    .examples([
      ['web', 'a table'],
      ['web -o wide', 'with host, tags, named ports, order, revision, URL and full check output'],
      ['web --region west', 'the copies from another region'],
      ['web -o name', 'only IDs, for scripts'],
      ['web -o json', 'one JSON array'],
    ]);
}

export async function listInstances(
  client: Client,
  service: string,
  { output, region }: Pick<Flags, 'output'> & { readonly region?: string },
): Promise<void> {
  const [{ instances: listed }, settings, suspects] = await Promise.all([
    client.instances(service, region ? { filter: { region } } : {}),
    readSettings(client, service),
    client.admin.suspects(service),
  ]);
  const instances = withoutFailover(listed);
  if (listed.length + suspects.length === 0) await warnIfUnknownService(client, service);
  const policy = instances.some((instance) => instance.region)
    ? undefined
    : getVersionPolicy(settings.release);
  // These keep the annotation of a failover, during which they receive no traffic.
  const local = listed.filter((instance) => instance.region === undefined);
  const listing = policy === undefined ? LISTING : withUsersColumn(policy, local);
  await printRows(
    instances,
    output,
    withHealthColumn(withPrimaryColumn(listing, instances), instances, output),
  );
  const failover = listed[0]?.annotations?.failover;
  if (failover)
    note(
      printable(
        `${service} has failed over to region ${failover}; see ${inlineCommand`rollcall instances ${service} --region ${failover}`}`,
      ),
    );
  if (region) await noteUnconfirmedCopies(client, service, region);
  const unservedSuspects = suspects.filter(({ served }) => !served);
  if (unservedSuspects.length === 0) return;
  const whyCommand = inlineCommand`rollcall why ${service}/${unservedSuspects[0]!.instance.id}`;
  const summary = `${count(unservedSuspects.length, 'suspect')} tracked but not served`;
  note(printable(`${service}: ${summary}; see ${whyCommand}`));
}

async function noteUnconfirmedCopies(
  client: Client,
  service: string,
  region: string,
): Promise<void> {
  const { links, time } = await client.admin.regions();
  for (const link of links.filter((link) => region === link.region || region === ALL_REGIONS)) {
    const imports = link.imports.filter(
      (row) => row.service === service && row.unconfirmedSince > 0,
    );
    if (imports.length > 0)
      note(`the copies from ${link.region} are ${describeLinkState({ imports }, time)}`);
  }
}
