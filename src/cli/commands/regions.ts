/** `rollcall regions`: lists, adds and removes the links to other regions. */

import type { Client, RegionLink } from '../../client/index.js';
import {
  countCopies,
  describeLinkState,
  describeServiceNames,
  findLinkIssues,
  listFailedOver,
} from '../../common/format/regions.js';
import { count } from '../../common/format/units.js';
import { sleep } from '../../common/lib/time/timeout.js';
import { isRollcallError } from '../../common/model/errors.js';
import { getCommandDeps } from '../command-deps.js';
import type { Command, Flags } from '../command-helpers.js';
import { Failure } from '../errors.js';
import { REASON_HELP } from '../instance-actions.js';
import { toRegionsJson } from '../json-output.js';
import { isDataFormat, parseEndpoints, parseName } from '../option-parsers.js';
import { waitThroughOutages } from '../outages.js';
import { type Column, note, printable, printObject, printTable, printText } from '../output.js';

const POLL_MS = 200;
/**
 * How long `add` waits for imports that report no error. A link that fails reports one within
 * seconds, and the largest takes minutes over a slow network.
 */
const FIRST_IMPORT_MS = 600_000;

type AddFlags = Flags & { readonly from: readonly string[]; readonly services: readonly string[] };

export function addRegions(program: Command): void {
  const group = program.child('regions', 'list, add and remove links to other regions').examples([
    ['', 'each link, and the services that have failed over'],
    ['add west --from w1:8655,w2:8655 --services web', 'import web from west'],
    ['rollcall services set web --regions east,west', 'then turn failover on'],
  ]);
  group
    .list('list the links, and the services that have failed over')
    .output()
    .quickAction(listRegions)
    .examples([['-o json', 'with the state of each imported service']]);
  group
    .child('add', 'import services from a region, or replace its link')
    .argument('<region>', 'name of the region, as in its `serve --region`')
    .requiredOption('--from <list>', 'HOST:PORT,…: client addresses of its members', parseEndpoints)
    .requiredOption('--services <list>', 'all services to import from it', (text: string) =>
      text.split(',').map((name) => parseName(name)),
    )
    .option('--reason <text>', REASON_HELP)
    .dryRun()
    .procedureAction(addRegion)
    .examples([
      ['west --from w1:8655,w2:8655 --services web,search', 'also accepts a rebuilt west'],
    ]);
  group
    .child('remove', 'remove the link to a region, and its copies')
    .argument('<region>', 'name of the region')
    .option('--reason <text>', REASON_HELP)
    .dryRun()
    .quickAction(removeRegion)
    .examples([['west', 'first remove west from the --regions of every service']]);
}

async function listRegions(client: Client, { output }: Flags): Promise<void> {
  const regions = await client.admin.regions();
  if (isDataFormat(output)) return printObject(toRegionsJson(regions), output);
  const { local, links, time } = regions;
  printText(`This is region ${local}${links.length === 0 ? ', without links to others' : ''}.`);
  if (links.length > 0) printTable(linkColumns(time), links);
  for (const link of links)
    for (const { message, hint } of findLinkIssues(link, time)) {
      note(printable(`${link.region}: ${message}`));
      note(printable(`  hint: ${hint}`));
    }
}

function linkColumns(now: number): readonly Column<RegionLink>[] {
  return [
    { title: 'REGION', value: ({ region }) => region },
    { title: 'STATE', value: (link) => describeLinkState(link, now) },
    { title: 'COPIES', value: (link) => String(countCopies(link)), align: 'right' },
    { title: 'SERVICES', value: ({ imports }) => describeServiceNames(imports) },
    {
      title: 'FAILED OVER',
      value: (link) =>
        listFailedOver(link)
          .map(({ service }) => service)
          .join(', ') || 'none',
      isText: true,
    },
  ];
}

async function findLink(client: Client, region: string): Promise<RegionLink | undefined> {
  return (await client.admin.regions()).links.find((link) => link.region === region);
}

async function addRegion(client: Client, region: string, flags: AddFlags): Promise<void> {
  const { from: endpoints, services, reason, dryRun } = flags;
  const previous = await findLink(client, region);
  waitThroughOutages(client);
  const dropped = previous?.imports.filter(({ service }) => !services.includes(service));
  const suffix = dropped?.length ? `; no longer imported: ${describeServiceNames(dropped)}` : '';
  if (dryRun)
    return printText(
      `${count(services.length, 'service')} would be imported from ${region}${suffix}`,
    );
  const revision = await client.admin.addRegion(region, { endpoints, services, reason });
  printText(`${region} added, revision ${revision}${suffix}`);
  const { link, time } = await waitForImports(client, region).catch((error: unknown) => {
    if (isRollcallError(error)) note('the link stays, and `rollcall regions` shows its imports');
    throw error;
  });
  const loaded = link.imports.filter(({ unconfirmedSince }) => unconfirmedSince === 0);
  for (const { service, copies } of loaded)
    printText(`${service}: ${count(copies, 'copy', 'copies')}`);
  const issues = findLinkIssues(link, time);
  const failure = issues.find(({ since }) => since > 0);
  for (const issue of issues)
    if (issue !== failure) note(printable(`${issue.message}: ${issue.hint}`));
  if (failure) throw new Failure(failure.message, `the link stays and is retried; ${failure.hint}`);
}

/** Waits until the leader has loaded each service through the new link, or has reported an error. */
async function waitForImports(client: Client, region: string) {
  const { time: clock } = getCommandDeps();
  for (const deadlineMs = clock.nowMs() + FIRST_IMPORT_MS; ; await sleep(clock, POLL_MS)) {
    const { links, time } = await client.admin.regions();
    const link = links.find((candidate) => candidate.region === region);
    if (link === undefined) throw new Failure(`the link to ${region} has been removed again`);
    const isSettled = link.imports.every(
      ({ error, unconfirmedSince }) => error !== '' || unconfirmedSince === 0,
    );
    if (isSettled || clock.nowMs() > deadlineMs) return { link, time };
  }
}

async function removeRegion(
  client: Client,
  region: string,
  { reason, dryRun }: Flags,
): Promise<void> {
  const link = await findLink(client, region);
  if (link === undefined)
    throw new Failure(`there is no link to region ${region}`, '`rollcall regions` lists the links');
  const copies = count(countCopies(link), 'copy', 'copies');
  if (dryRun) return printText(`${region} would be removed, with ${copies}`);
  printText(
    `${region} removed with ${copies}, revision ${await client.admin.removeRegion(region, { reason })}`,
  );
}
