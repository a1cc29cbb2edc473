/** Formats region links and failovers, for the CLI and the web UI alike. */
import type { RegionSelection } from '../catalog/region-selection.js';
import type { RegionChangeEvent } from '../model/cluster-events.js';
import {
  getLinkState,
  getUnconfirmedMs,
  type RegionLink,
  type ServiceImport,
} from '../model/regions.js';
import { count, describeDuration } from './units.js';

const NAMES_MAX = 5;

export function describeServiceNames(imports: readonly Pick<ServiceImport, 'service'>[]): string {
  const names = imports
    .slice(0, NAMES_MAX)
    .map(({ service }) => service)
    .join(', ');
  return imports.length > NAMES_MAX ? `${names} and ${imports.length - NAMES_MAX} more` : names;
}

/** Describes a link's state, such as "stale, last confirmed 40s ago". `now` is in Unix milliseconds. */
export function describeLinkState(link: Pick<RegionLink, 'imports'>, now: number): string {
  const [state, ageMs] = [getLinkState(link), getUnconfirmedMs(link.imports, now)];
  return ageMs === undefined ? state : `${state}, last confirmed ${describeDuration(ageMs)} ago`;
}

export function listFailedOver({ imports }: RegionLink): ServiceImport[] {
  return imports.filter(({ selectedSince }) => selectedSince > 0);
}

export function countCopies({ imports }: RegionLink): number {
  return imports.reduce((sum, { copies }) => sum + copies, 0);
}

export interface LinkIssue {
  readonly message: string;
  readonly hint: string;
  /** In Unix milliseconds, or 0 if it is not known. */
  readonly since: number;
}

/** Returns the hint for imports that have the same error. A remote error begins with its code. */
function getImportHint({ region, endpoints }: RegionLink, group: readonly ServiceImport[]): string {
  const { error, unconfirmedSince } = group[0]!;
  if (unconfirmedSince === 0) return `correct or deregister those instances in region ${region}`;
  if (/^(DENIED|UNAUTHENTICATED):/.test(error))
    return `check that every member has ${region}.ca.crt and a valid ${region}.token or client certificate in its --regions-dir, and that its role in ${region} may read ${describeServiceNames(group)}`;
  return `check that ${region} has a quorum, that every member reaches ${endpoints.join(', ')}, and that each has ${region}.ca.crt and ${region}.token in its --regions-dir`;
}

/** Lists what is wrong with a link. Services that have the same error share an issue. */
export function findLinkIssues(link: RegionLink, now: number): LinkIssue[] {
  const failing = link.imports.filter(({ state, error }) => state !== 'current' || error !== '');
  return [...Map.groupBy(failing, ({ state, error }) => `${state} ${error}`).values()].map(
    (group) => {
      const { error, unconfirmedSince: since } = group[0]!;
      return {
        message: `the import of ${describeServiceNames(group)} is ${describeLinkState({ imports: group }, now)}${error && `: ${error}`}`,
        hint: getImportHint(link, group),
        since,
      };
    },
  );
}

/** Says by which rule a region was selected, and gives the counts that the rule compared. */
export function describeSelection({ rule, capacities }: RegionSelection, minimum: number): string {
  const rules = {
    minimum: `it is the first region with at least ${count(minimum, 'healthy endpoint')}`,
    healthy: `no region has ${minimum} healthy endpoints, and it is the first that has any`,
    last_resort:
      'no region has a healthy endpoint, and it has suspects, stale copies or an unapproved version',
    none: 'no region has an endpoint',
  };
  return `${rules[rule]} (${capacities.map(({ region, healthy }) => `${region} ${healthy}`).join(', ')})`;
}

export function describeRegionEvent({ service, region, change }: RegionChangeEvent): string {
  if (change === 'failover') return `${service} failed over to region ${region}`;
  if (change === 'failback') return `${service} no longer fails over to region ${region}`;
  return `the link to region ${region} is ${change}`;
}
