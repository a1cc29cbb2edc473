/** Explains which region receives the calls to a service, and the state of a copy. */

import type { Client } from '../client/index.js';
import { selectRegion } from '../common/catalog/region-selection.js';
import { getVersionPolicy } from '../common/catalog/version-policy.js';
import { getFailoverPolicy } from '../common/codec/balancing-fields.js';
import { describeLinkState, describeSelection, findLinkIssues } from '../common/format/regions.js';
import { asSentence } from '../common/format/sentence-case.js';
import { toTrafficSentences } from '../common/format/traffic-reasons.js';
import { describeAgo } from '../common/format/units.js';
import { inlineCommand } from '../common/lib/shell-quote.js';
import { getDisplayState } from '../common/model/instance.js';
import { ALL_REGIONS, getCopyRegion, type Regions, toOriginalId } from '../common/model/regions.js';
import { Failure } from './errors.js';
import { toInstanceJson } from './json-output.js';
import { type InstanceName, isDataFormat, type Output } from './option-parsers.js';
import { printObject, printText } from './output.js';
import { readSettings } from './service-settings.js';

/** Returns nothing for a service that is not imported from any region. */
export async function explainRegions(client: Client, service: string): Promise<string[]> {
  const regions = await client.admin.regions();
  const links = regions.links
    .map((link) => ({ ...link, imports: link.imports.filter((row) => row.service === service) }))
    .filter(({ imports }) => imports.length > 0);
  if (links.length === 0) return [];
  const issues = links.flatMap((link) =>
    findLinkIssues(link, regions.time).map(({ message }) =>
      asSentence(`region ${link.region}: ${message}`),
    ),
  );
  return [await explainSelection(client, service, { ...regions, links }), ...issues];
}

async function explainSelection(
  client: Client,
  service: string,
  { local, links, time }: Regions,
): Promise<string> {
  const settings = await readSettings(client, service);
  const policy = getFailoverPolicy(settings.fields);
  if (policy === undefined) {
    const sources = links
      .map((link) => `${link.region} (${describeLinkState(link, time)})`)
      .join(', ');
    const names = [local, ...links.map(({ region }) => region)].join();
    return `${service} is imported from ${sources}, but failover is off: ${inlineCommand`rollcall services set ${service} --regions ${names}`} turns it on.`;
  }
  const { instances } = await client.instances(service, { filter: { region: ALL_REGIONS } });
  const selection = selectRegion(instances, {
    ...policy,
    local,
    versions: getVersionPolicy(settings.release),
  });
  const since = links.find(({ region }) => region === selection.region)?.imports[0]?.selectedSince;
  const result =
    selection.region === local
      ? `Calls to ${service} stay in region ${local}`
      : `${service} failed over to region ${selection.region} ${describeAgo(since || time, time)}`;
  return `${result}: ${describeSelection(selection, policy.minimum)}.`;
}

export async function explainCopy(
  client: Client,
  { service, id }: InstanceName,
  output: Output,
): Promise<void> {
  const region = getCopyRegion(id);
  const { instances } = await client.instances(service, { filter: { region } });
  const copy = instances.find((instance) => instance.id === id);
  const [traffic] = await client.admin.explain(service, { id });
  const hint = `for its history, run ${inlineCommand`rollcall why ${service}/${toOriginalId(id)}`} in region ${region}`;
  if (copy === undefined || traffic === undefined)
    throw new Failure(`there is no copy ${service}/${id}`, hint);
  const explanation = [
    ...toTrafficSentences(`${service}/${id}`, traffic),
    `It is a copy from region ${region}, and is ${getDisplayState(copy)} at ${copy.url}.`,
    ...(await explainRegions(client, service)),
    asSentence(hint),
  ];
  if (isDataFormat(output))
    await printObject(
      { service, ...traffic, registered: true, instance: toInstanceJson(copy), explanation, hint },
      output,
    );
  else for (const line of explanation) printText(line);
}
