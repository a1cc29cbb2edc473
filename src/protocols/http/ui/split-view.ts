/** Builds the web UI's view of a traffic split and its rollout. */
import { parseRollout } from '../../../catalog/rollout.js';
import { sumReports } from '../../../catalog/rollout-baseline.js';
import { readSettingsView } from '../../../catalog/service-view.js';
import {
  formatVersionTag,
  getSide,
  getStageKey,
  parseSplit,
  type Side,
} from '../../../catalog/traffic-split.js';
import { servicePath } from '../../../codec/instance.js';
import { describeRollout } from '../../../format/instance-counts.js';
import { describeSplit, describeSuspectRisk } from '../../../format/traffic-split.js';
import type { SplitReport } from '../../../model/call-stats.js';
import { type Instance, isHealthy, type RememberedSuspect } from '../../../model/instance.js';
import type { RolloutState } from '../../../model/rollout.js';
import type { ServiceSettings } from '../../../model/settings.js';
import type { Split } from '../../../model/split.js';
import type { SplitSideView, SplitView } from '../../../model/ui-split-view.js';
import type { ServiceRow } from '../../../model/ui-views.js';
import { fromSplitCallsMessage } from '../../../rpc/proto-conversions.js';
import type { ViewDataSource } from './data-source.js';

const LISTED_VERSIONS_MAX = 5;

/** Returns the view of a service's traffic split, or undefined if it has none. */
export async function buildSplitView(
  source: ViewDataSource,
  service: string,
  settings: ServiceSettings,
  instances: readonly Instance[],
): Promise<SplitView | undefined> {
  const split = parseSplit(settings) ?? parseRollout(settings)?.split;
  if (split === undefined) return undefined;
  const [reports, suspects] = await Promise.all([
    getReports(source, service, split),
    listSuspects(source, service),
  ]);
  const snapshot = { service, instances, suspects };
  const toSideView = (side: Side, fullWeight: number): SplitSideView => {
    const sideInstances = instances.filter((instance) => getSide(instance, split) === side);
    return {
      versions: side === 'new' ? [formatVersionTag(split)] : listVersions(sideInstances, split),
      instances: sideInstances.length,
      up: sideInstances.filter(isHealthy).length,
      calls: reports && sumReports(reports)[side],
      suspectRisk: describeSuspectRisk(snapshot, split, { ...split, weight: fullWeight }),
    };
  };
  const [oldSide, newSide] = [toSideView('old', 0), toSideView('new', 100)];
  const isDiverted =
    (oldSide.up === 0 && split.weight < 100) || (newSide.up === 0 && split.weight > 0);
  const rollout = parseRollout(settings);
  return {
    split,
    old: oldSide,
    new: newSide,
    notice: isDiverted ? describeSplit(snapshot, split)[0] : undefined,
    rollout: rollout && { stored: rollout, text: describeRollout(rollout) },
  };
}

function listVersions(instances: readonly Instance[], split: Split): string[] {
  const values = new Set(instances.flatMap(({ tags }) => tags[split.tag] ?? []));
  return [...values]
    .sort()
    .slice(0, LISTED_VERSIONS_MAX)
    .map((value) => formatVersionTag({ ...split, value }));
}

/** Returns the reports for the split's current weight, or undefined if they are hidden. */
async function getReports(
  source: ViewDataSource,
  service: string,
  split: Split,
): Promise<SplitReport[] | undefined> {
  const calls = await source.cached(`split calls of ${service}`, () =>
    source.queryLocalMember('Calls', { service, minutes: 1 }),
  );
  if (calls === undefined) return undefined;
  return calls.split === getStageKey(split) ? calls.reports.map(fromSplitCallsMessage) : [];
}

async function listSuspects(source: ViewDataSource, service: string) {
  const suspects: RememberedSuspect[] = [];
  for (;;) {
    const after = suspects.at(-1)?.instance.id ?? '';
    const query = { type: 'suspects', service, after, limit: 0 } as const;
    const page = await source.readIfAllowed(query, 'suspects');
    suspects.push(...(page?.suspects ?? []));
    if (!page?.more || page.suspects.length === 0) return suspects;
  }
}

const STATE_LABELS: Readonly<Record<RolloutState, string>> = {
  running: 'rolling out',
  paused: 'rollout paused',
  done: 'rollout done',
  rolled_back: 'rolled back',
};

/** Adds a summary of its traffic split to each row of one page of the service list. */
export async function withSplitSummaries(
  source: ViewDataSource,
  rows: readonly ServiceRow[],
): Promise<ServiceRow[]> {
  const queries = rows.map(({ name }) => ({ type: 'get', path: servicePath(name) }) as const);
  const { results } = await source.read({ type: 'batch', queries }, 'batch');
  return rows.map((row, i) => {
    const result = results[i];
    const settings = readSettingsView(result?.type === 'node' ? result.node : undefined);
    const split = parseSplit(settings) ?? parseRollout(settings)?.split;
    if (split === undefined) return row;
    const rollout = parseRollout(settings);
    const label = rollout === undefined ? 'split' : STATE_LABELS[rollout.state];
    return { ...row, split: `${label}: ${formatVersionTag(split)} at ${split.weight} %` };
  });
}
