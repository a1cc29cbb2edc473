/** Builds what the web UI shows of other regions. */
import { selectRegion } from '../../../common/catalog/region-selection.js';
import { getVersionPolicy } from '../../../common/catalog/version-policy.js';
import { getFailoverPolicy } from '../../../common/codec/balancing-fields.js';
import {
  countCopies,
  describeSelection,
  findLinkIssues,
  listFailedOver,
} from '../../../common/format/regions.js';
import { asSentence } from '../../../common/format/sentence-case.js';
import { ALL_REGIONS, getLinkState, type RegionLink } from '../../../common/model/regions.js';
import type { HealthIssue, RegionsPanel } from '../../../common/model/ui-views.js';
import type { ViewDataSource } from './data-source.js';

async function readLinks(source: ViewDataSource): Promise<readonly RegionLink[]> {
  if (source.service.regions.listRoots().length === 0) return [];
  return (await source.readIfAllowed({ type: 'regions' }, 'regions'))?.links ?? [];
}

/** Describes all links, or those that import a service. Returns nothing if there are none. */
export async function buildRegionsPanel(
  source: ViewDataSource,
  service?: string,
): Promise<{ readonly regions?: RegionsPanel }> {
  const links = (await readLinks(source))
    .map((link) => ({
      ...link,
      imports: link.imports.filter((row) => row.service === (service ?? row.service)),
    }))
    .filter(({ imports }) => imports.length > 0)
    .map((link) => ({
      region: link.region,
      state: getLinkState(link),
      copies: countCopies(link),
      failedOver: listFailedOver(link).map((row) => row.service),
      issues: findLinkIssues(link, source.time).map(({ message }) => asSentence(message)),
    }));
  if (links.length === 0) return {};
  const summary =
    service === undefined
      ? `This is region ${source.service.regions.localName}.`
      : await summarizeSelection(source, service);
  return { regions: { summary, links } };
}

async function summarizeSelection(source: ViewDataSource, service: string): Promise<string> {
  const { instances, settings } = await source.getServiceState(service, ALL_REGIONS);
  const policy = getFailoverPolicy(settings.fields);
  if (policy === undefined) return 'Failover is off. The setting "regions" turns it on.';
  const local = source.service.regions.localName;
  const selection = selectRegion(instances, {
    ...policy,
    local,
    versions: getVersionPolicy(settings.release),
  });
  return `Calls ${selection.region === local ? 'stay in' : 'go to'} region ${selection.region}: ${describeSelection(selection, policy.minimum)}.`;
}

export async function findRegionIssues(source: ViewDataSource): Promise<HealthIssue[]> {
  return (await readLinks(source)).flatMap((link) =>
    findLinkIssues(link, source.time).map(({ message, since }) => {
      const text = `Region ${link.region}: ${message}`;
      return {
        level: 'risk',
        label: 'LINK',
        text,
        since,
        cause: 'cluster',
        causeText: 'View regions',
      };
    }),
  );
}
