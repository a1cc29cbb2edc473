/**
 * `rollcall services`: lists services with their health, shows and changes a service's settings,
 * and lists the clients that watch it.
 */

import { InvalidArgumentError } from 'commander';
import type * as api from '../../client/index.js';
import { listOldVersions } from '../../common/catalog/rollout.js';
import { listReleaseChanges } from '../../common/catalog/settings-changes.js';
import {
  formatVersionTag,
  hasVersion,
  parseVersionTag,
} from '../../common/catalog/traffic-split.js';
import { getVersionPolicy } from '../../common/catalog/version-policy.js';
import { summarizeVersions } from '../../common/catalog/version-summary.js';
import {
  EXPECTED_FIELD,
  FAIL_OPEN_FIELD,
  getExpectedCount,
  getSuspectTimeoutMs,
  MIN_DRAIN_WAIT_FIELD,
  OFF,
  ON,
  REGION_MINIMUM_FIELD,
  REGIONS_FIELD,
  SUSPECT_TIMEOUT_FIELD,
} from '../../common/codec/balancing-fields.js';
import {
  describeRollout,
  describeStates,
  describeUp,
} from '../../common/format/instance-counts.js';
import { describeHealth } from '../../common/format/service-health.js';
import {
  count,
  describeAge,
  describeAgo,
  describeDuration,
  describeUntil,
} from '../../common/format/units.js';
import {
  describeShare,
  describeVersionNames,
  getPoolShares,
} from '../../common/format/version-policy.js';
import { inlineCommand, shellCommand } from '../../common/lib/shell-quote.js';
import { getDisplayState, INSTANCE_STATES } from '../../common/model/instance.js';
import { SUSPECT_TIMEOUT_MS_DEFAULT, SUSPECT_TIMEOUT_MS_MAX } from '../../common/model/limits.js';
import { DEFAULT_NAMESPACE } from '../../common/model/namespace.js';
import { LOCAL_ONLY } from '../../common/model/regions.js';
import { isAboveWeight } from '../../common/model/split.js';
import { callEachMember, countUp, warnIfIncomplete } from '../cluster-status.js';
import { wallMs } from '../command-deps.js';
import type { Command, Flags } from '../command-helpers.js';
import { UsageError } from '../errors.js';
import { explainRegions } from '../explain-regions.js';
import { serviceNotFoundError, warnIfUnknownService } from '../hints/not-found.js';
import { describeDrainWait } from '../instance-actions.js';
import { describeTags } from '../instance-event-format.js';
import { pick, toOverrideJson, toServiceSummaryJson, withIsoTime } from '../json-output.js';
import {
  isDataFormat,
  type Output,
  parseCount,
  parseDurationOption,
  parseField,
  parseName,
  parsePolicy,
  parsePositiveInteger,
} from '../option-parsers.js';
import {
  type Column,
  note,
  paint,
  printable,
  printFields,
  printLine,
  printObject,
  printRows,
  printTable,
  printText,
} from '../output.js';
import { changeSettings, type Settings } from '../service-settings.js';

const SPLIT_COLUMN: Column<api.ServiceSummary> = {
  title: 'SPLIT',
  value: ({ versions }) => (versions?.split ? describeShare(versions.split) : ''),
  paint: (text, { versions }) => (isAboveWeight(versions?.split) ? paint('yellow', text) : text),
};

function serviceColumns(now: number): readonly Column<api.ServiceSummary>[] {
  return [
    { title: 'SERVICE', value: (row) => row.service },
    { title: 'INSTANCES', value: (row) => String(row.instances), align: 'right' },
    { title: 'STATES', value: describeStates },
    { title: 'SINCE', value: (row) => (row.since === 0 ? '' : describeAgo(row.since, now)) },
    {
      title: 'HEALTH',
      value: describeHealth,
      paint: (text, { health }) =>
        health === 'healthy' ? text : paint(health === 'down' ? 'red' : 'yellow', text),
    },
  ];
}

export function addServices(program: Command): void {
  const group = program.child('services', 'list services and their health; show or configure one');
  group
    .list('list services with their instance states and health')
    .output('name')
    .inspectAction(async (client, { output }: Flags) => {
      const services = await client.services();
      if (output !== 'name')
        return printRows(services, output, {
          row: toServiceSummaryJson,
          columns: [
            ...serviceColumns(wallMs()),
            ...(services.some(({ versions }) => versions?.split) ? [SPLIT_COLUMN] : []),
          ],
        });
      for (const { service } of services) printLine(service);
    })
    .examples([
      ['', 'the same as `rollcall services`'],
      ['rollcall services -o name', 'only names, for scripts'],
      ['rollcall services -o json', 'one JSON array'],
    ]);
  group
    .child('show', 'show settings, instances and subscribers of a service')
    .argument('<service>', 'name of the service', parseName)
    .output()
    .inspectAction((client, service: string, { output }: Flags) =>
      showService(client, service, output),
    )
    .examples([
      ['web', 'settings, instances, overrides and recent departures'],
      ["web -o json | jq '.settings.version'", 'for scripts'],
    ]);
  addSet(group);
  group
    .child('subscribers', 'list the clients that watch services, and whether they are up to date')
    .argument('[service]', 'only clients that watch this service', parseName)
    .option('--limit <n>', 'maximum number of clients to show', parsePositiveInteger, LIMIT_DEFAULT)
    .output('wide')
    .quickAction(async (client, service: string | undefined, { output, limit }: Flags) => {
      const { diagnosis } = client.admin;
      const results = await callEachMember(client, (options) =>
        diagnosis.subscribers({ ...options, service, limit }),
      );
      const { responses: members } = results;
      const isEmpty = members.every(({ subscribers }) => subscribers.length === 0);
      if (service !== undefined && isEmpty) await warnIfUnknownService(client, service);
      warnIfIncomplete(results);
      const rows = sortStalestFirst(members).slice(0, limit);
      await printRows(rows, output, { row: toSubscriberJson, columns: SUBSCRIBER_COLUMNS });
      if (isDataFormat(output)) return;
      for (const line of rows.flatMap(describeRejectedUpdate)) note(line);
      note(describeCounts(members));
      if (service === undefined) return;
      note(printable(`drain wait: ${describeDrainWait(await client.admin.service(service))}`));
    })
    .examples([
      ['web', 'clients that watch web, the most outdated first'],
      ['-o json | jq \'.[] | select(.state != "current")\'', 'only outdated clients'],
    ]);
  group.examples([
    ['', 'all services with their instance counts and health'],
    ['show web', 'settings, instances, subscribers and recent departures'],
    ['set web --expect 10', 'set the expected number of instances'],
    ['subscribers web', 'clients that watch web, and whether they are up to date'],
  ]);
}

const PERCENT_MAX = 100;

type SetOptions = Flags & SettingsFlags;

function addSet(group: Command): void {
  group
    .child('set', 'change some settings of a service and keep the rest')
    .argument('<service>', 'name of the service', parseName)
    .option(
      '--policy <name>',
      'balancing policy, unless a caller sets its own; "" removes it',
      parsePolicy,
    )
    .option(
      '--minimum-healthy <percent>',
      'also serve suspects while the healthy share of healthy and suspect instances is below this; 0: only if none is healthy',
      parsePercent,
    )
    .option(
      '--suspect-timeout <duration>',
      `keep a timed-out instance as a suspect for this long; 0 disables suspects; default: ${describeDuration(SUSPECT_TIMEOUT_MS_DEFAULT)}`,
      parseSuspectTimeout,
    )
    .option(
      '--min-drain-wait <duration>',
      'let a draining server wait at least this long, for callers with a cache of their own; 0 unsets it',
      parseDurationOption,
    )
    .option(
      '--require-rollout [tag=value|off]',
      'give other versions no traffic until their rollout; the current one is that which has the traffic, unless named',
    )
    .option(
      '--fail-open <on|off>',
      'serve instances that fail their checks while none is healthy, or fewer than --minimum-healthy; default: off',
      parseOnOff,
    )
    .option(
      '--expect <instances>',
      'expected number of UP instances; with fewer, the service is degraded; 0 unsets it',
      parseCount,
    )
    .option(
      '--regions <list>',
      'regions that may receive the calls, in order of preference; "" turns failover off',
    )
    .option(
      '--region-minimum <instances>',
      'healthy instances that a region needs to be preferred; default: 1',
      parsePositiveInteger,
    )
    .option(
      '--field <key=value>',
      'a load balancing setting, or x-… for a custom field, repeatable',
      parseField,
    )
    .option('--unset <key>', 'remove a field, repeatable', appendValue)
    .option('--reason <text>', 'shown by `rollcall events audit`')
    .dryRun()
    .quickAction(runSet)
    .ifVersion('only if the settings have this version')
    .examples([
      ['web --minimum-healthy 50%', 'serve suspects while fewer than half are healthy'],
      ['web --suspect-timeout 0', 'never serve an instance that timed out'],
      ['web --min-drain-wait 40s', "outlast the cache of Spring's load balancer"],
      ['web --fail-open on', 'keep serving when a shared database makes all checks fail'],
      ['web --require-rollout', 'a new version gets no traffic until `rollcall rollout start`'],
      ['web --expect 10', 'with nine UP, `rollcall status` reports one as missing'],
      ['web --regions east,west --region-minimum 2', 'with fewer than two UP, call west'],
      ['web --field breaker.openMs=1000 --field x-owner=ann', 'applies to all callers'],
      ['web --policy p2c --if-version 3', 'only if the settings are still at version 3'],
    ]);
}

async function runSet(client: api.Client, service: string, options: SetOptions): Promise<void> {
  const { policy, minimumHealthy, suspectTimeout, failOpen, expect, field, unset } = options;
  const flags = [
    policy,
    minimumHealthy,
    suspectTimeout,
    failOpen,
    expect,
    field,
    unset,
    options.minDrainWait,
    options.requireRollout,
    options.regions,
    options.regionMinimum,
  ];
  if (flags.every((flag) => flag === undefined)) {
    throw new UsageError(
      'nothing to set',
      'specify a setting: --policy, --minimum-healthy, --suspect-timeout, --min-drain-wait, --fail-open, --require-rollout, --expect, --regions, --region-minimum, --field or --unset',
    );
  }
  if (options.ifVersion !== undefined && options.requireRollout !== undefined)
    throw new UsageError(
      '--if-version cannot be combined with --require-rollout',
      'the approval is not part of the settings, so their version cannot guard it: omit one of them',
    );
  const currentService = await client.admin.service(service);
  if (!currentService.exists) await warnIfUnknownService(client, service);
  const { settings, release } = currentService;
  const { reason, dryRun = false } = options;
  const requirement = parseRequirement(options.requireRollout);
  const approve = (dryRun: boolean) =>
    requirement && client.admin.changeRollout(service, requirement, { reason, dryRun });
  // The approval is a write of its own. Its dry run comes first, so that an error changes nothing.
  const preview = await approve(true);
  const change = (current: Settings): Settings => applySettingsFlags(current, options);
  const { before, after } = dryRun
    ? { before: settings, after: { ...settings, ...change(settings) } }
    : await changeSettings(client, currentService, { change, reason, version: options.ifVersion });
  const approval = dryRun ? preview : await approve(false);
  const lines = [
    ...describeDifference(before, after),
    ...listReleaseChanges(release, approval?.release ?? release).flatMap(({ name, from, to }) =>
      diffLine(name, from, to),
    ),
  ];
  for (const line of lines) printText(line);
  printOutcome({ ...currentService, settings: before }, after, lines.length > 0, dryRun);
  if (!dryRun && (options.regions || options.regionMinimum))
    for (const line of await explainRegions(client, service)) printText(line);
  await warnIfApprovedIsAbsent(client, service, requirement?.version);
  if (options.expect) warnIfNamespaceUnmonitored();
  const undoCommand =
    currentService.exists || options.dryRun ? undefined : formatUndoCommand(service, options);
  if (undoCommand !== undefined)
    note(printable(`if the service name was a typo, undo this with: ${undoCommand}`));
}

function parseRequirement(flag: SetOptions['requireRollout']) {
  if (flag === undefined) return undefined;
  const version = flag === true || flag === ON || flag === OFF ? undefined : flag;
  return { action: 'requireRollout', version, off: flag === OFF } as const;
}

/** Warns if no instance has the approved version, because unapproved versions can then serve. */
async function warnIfApprovedIsAbsent(
  client: api.Client,
  service: string,
  flag: string | undefined,
): Promise<void> {
  if (flag === undefined) return;
  // The approval is already written, so a failed read must not fail the command.
  const list = await client.instances(service, LOCAL_ONLY).catch(() => undefined);
  const version = parseVersionTag(flag);
  if (!list?.instances.length || list.instances.some((it) => hasVersion(it, version))) return;
  note(
    printable(
      `no instance of ${service} has the tag ${flag}, so unapproved versions can serve until one does: see ${inlineCommand`rollcall instances ${service} -o wide`}`,
    ),
  );
}

/**
 * Warns that metrics and alerts cover only the default namespace, because a user who sets --expect
 * usually wants an alert.
 */
function warnIfNamespaceUnmonitored(): void {
  const namespace = process.env.ROLLCALL_NAMESPACE || DEFAULT_NAMESPACE;
  if (namespace === DEFAULT_NAMESPACE) return;
  note(
    `metrics and alerts do not cover services in namespace ${namespace}: check them with \`rollcall services\``,
  );
}

function printOutcome(
  { service, settings, subscribers }: api.ServiceDetails,
  { version, revision }: api.StoredSettings,
  isChanged: boolean,
  isDryRun: boolean,
): void {
  const verb = isDryRun ? 'would be' : subscribers === 1 ? 'is' : 'are';
  const notificationText = `${count(subscribers, 'subscriber')} ${verb} notified`;
  const versionText =
    version === settings.version
      ? `still version ${version}`
      : `version ${version}, revision ${revision}`;
  printLine(`${service}: ${isChanged ? notificationText : 'nothing to change'}; ${versionText}`);
}

function parsePercent(text: string): number {
  const percent = /^\d{1,3}%?$/.test(text) ? Number.parseInt(text, 10) : PERCENT_MAX + 1;
  if (percent <= PERCENT_MAX) return percent;
  throw new InvalidArgumentError('Expected 0% to 100%.');
}

function parseOnOff(text: string): string {
  if (text === ON || text === OFF) return text;
  throw new InvalidArgumentError(`Expected ${ON} or ${OFF}.`);
}

function parseSuspectTimeout(text: string): number {
  const ms = parseDurationOption(text);
  if (ms <= SUSPECT_TIMEOUT_MS_MAX) return ms;
  const max = describeDuration(SUSPECT_TIMEOUT_MS_MAX);
  throw new InvalidArgumentError(`Expected a duration up to ${max}.`);
}

function appendValue(text: string, previousValues: readonly string[] = []): string[] {
  return [...previousValues, text];
}

/**
 * The data behind `services show`: settings, instances, subscriber count, operator overrides and
 * recent departures.
 */
type ServiceOverview = Awaited<ReturnType<typeof fetchServiceOverview>>;

async function showService(client: api.Client, service: string, output: Output): Promise<void> {
  const overview = await fetchServiceOverview(client, service);
  const { details, overrides, departures } = overview;
  const isKnown = details.exists || overrides.length > 0 || departures.length > 0;
  if (!isKnown) throw await serviceNotFoundError(client, service);
  if (isDataFormat(output)) await printObject(toOverviewJson(overview), output);
  else printOverview(overview, wallMs());
}

async function fetchServiceOverview(client: api.Client, service: string) {
  const [details, { instances }, overrides, departures] = await Promise.all([
    client.admin.service(service),
    client.instances(service, LOCAL_ONLY),
    client.admin.overrides({ service }),
    client.admin.departures(service),
  ]);
  return { details, instances, overrides, departures };
}

function toOverviewJson({ details, instances, overrides, departures }: ServiceOverview): object {
  const { service, exists, settings, release, subscribers, revision } = details;
  return {
    service,
    exists,
    settings,
    release,
    instances: details.instances,
    states: Object.fromEntries(countByState(instances)),
    versions: summarizeVersions(instances, release),
    subscribers,
    ...pick(details, 'drainWaitMs', 'drainWaitCause'),
    revision,
    overrides: overrides.map(toOverrideJson),
    departures: departures.map(withIsoTime),
  };
}

function printOverview(
  { details, instances, overrides, departures }: ServiceOverview,
  now: number,
): void {
  const { service, settings, release, subscribers } = details;
  const { policy, minimumHealthy, fields, version, revision } = settings;
  const [expected, up] = [getExpectedCount(fields), countUp(instances)];
  const settingsVersion = revision === 0 ? 'never set' : `version ${version}, revision ${revision}`;
  const drainedHosts = [...new Set(instances.flatMap((it) => it.annotations?.drainedHost ?? []))];
  printFields([
    ['service', service],
    ['instances', describeInstances(instances)],
    ['subscribers', String(subscribers)],
    ['drain wait', describeDrainWait(details)],
    ['settings', settingsVersion],
    ['policy', describePolicy(policy)],
    ['minimum healthy', describeMinimum(minimumHealthy)],
    ['suspect timeout', describeSuspectTimeout(settings)],
    ['expected', expected === 0 ? describeExpected(0) : describeUp({ expected, up })],
    ...listVersionRows(release, instances),
    ['fields', describeTags(fields) || 'none'],
    ['departures', describeDepartures(departures, now)],
    ...(drainedHosts.length === 0 ? [] : [['drained hosts', drainedHosts.join(', ')] as const]),
  ]);
  if (overrides.length === 0) return;
  printLine('');
  printTable(overrideColumns(now), overrides);
}

function listVersionRows(release: api.ReleaseView, instances: readonly api.Instance[]) {
  const [rollout, policy] = [release.rollout, getVersionPolicy(release)];
  const split = policy?.split;
  const shares = policy === undefined ? [] : getPoolShares(instances, policy);
  const rows = {
    approved: release.approved && formatVersionTag(release.approved),
    rollout:
      rollout && describeRollout(rollout, summarizeVersions(instances, release).split?.share),
    split:
      split &&
      `${formatVersionTag(split)} at ${split.weight} %; old version: ${describeVersionNames(listOldVersions(split)) || 'none'}`,
    users: shares.map(({ versions, percent }) => `${versions}: ${percent} %`).join('; '),
  };
  return Object.entries(rows).flatMap(([name, text]) => (text ? [[name, text] as const] : []));
}

function overrideColumns(now: number): readonly Column<api.OverrideView>[] {
  return [
    { title: 'OVERRIDE', value: (row) => row.action },
    { title: 'ID', value: (row) => row.id },
    { title: 'EXPIRES', value: (row) => describeUntil(row.until, now) },
    { title: 'ACTOR', value: (row) => row.actor },
    { title: 'REASON', value: (row) => row.reason },
  ];
}

function countByState(instances: readonly api.Instance[]): [string, number][] {
  return [...INSTANCE_STATES, 'SUSPECT']
    .map((state): [string, number] => [
      state,
      instances.filter((instance) => getDisplayState(instance) === state).length,
    ])
    .filter(([, instanceCount]) => instanceCount > 0);
}

/** Formats the instance count by state, for example "3: 2 UP, 1 DRAINING". */
export function describeInstances(instances: readonly api.Instance[]): string {
  const states = countByState(instances).map(
    ([state, instanceCount]) => `${instanceCount} ${state}`,
  );
  return states.length === 0 ? 'none' : `${instances.length}: ${states.join(', ')}`;
}

/**
 * Summarizes the recent deregistrations of a service's instances: the count per reason, and the
 * most recent one.
 */
export function describeDepartures(departures: readonly api.DepartureView[], now: number): string {
  const lastDeparture = departures.at(-1);
  if (lastDeparture === undefined) return 'none recorded';
  const counts = new Map<string, number>();
  for (const { reason } of departures) counts.set(reason, (counts.get(reason) ?? 0) + 1);
  const reasons = [...counts]
    .map(([reason, departureCount]) => `${departureCount} ${reason}`)
    .join(', ');
  const latestText = `most recently ${lastDeparture.id}, ${describeAge(lastDeparture.time, now)} ago`;
  const whyCommand = inlineCommand`rollcall why ${lastDeparture.service}/${lastDeparture.id}`;
  return `${reasons}; ${latestText}: see ${printable(whyCommand)}`;
}

interface SettingsFlags {
  readonly policy?: string;
  readonly minimumHealthy?: number;
  /** How long a timed-out instance is kept as a suspect, in milliseconds. 0 removes it at once. */
  readonly suspectTimeout?: number;
  /** In milliseconds. 0 removes the setting. */
  readonly minDrainWait?: number;
  readonly failOpen?: string;
  /** The approved version, `off`, or true if the flag has no value. */
  readonly requireRollout?: string | true;
  /** Expected number of UP instances. 0 removes the setting. */
  readonly expect?: number;
  /** A comma-separated list. An empty one turns failover off. */
  readonly regions?: string;
  readonly regionMinimum?: number;
  readonly field?: Readonly<Record<string, string>>;
  readonly unset?: readonly string[];
}

export function applySettingsFlags(currentSettings: Settings, flags: SettingsFlags): Settings {
  const fields = { ...currentSettings.fields, ...flags.field };
  for (const key of flags.unset ?? []) delete fields[key];
  if (flags.expect === 0) delete fields[EXPECTED_FIELD];
  else if (flags.expect !== undefined) fields[EXPECTED_FIELD] = String(flags.expect);
  if (flags.minDrainWait === 0) delete fields[MIN_DRAIN_WAIT_FIELD];
  else if (flags.minDrainWait) fields[MIN_DRAIN_WAIT_FIELD] = String(flags.minDrainWait);
  if (flags.regions === '')
    for (const name of [REGIONS_FIELD, REGION_MINIMUM_FIELD]) delete fields[name];
  else if (flags.regions !== undefined) fields[REGIONS_FIELD] = flags.regions;
  if (flags.regionMinimum !== undefined) fields[REGION_MINIMUM_FIELD] = String(flags.regionMinimum);
  if (flags.failOpen === OFF) delete fields[FAIL_OPEN_FIELD];
  else if (flags.failOpen === ON) fields[FAIL_OPEN_FIELD] = ON;
  if (flags.suspectTimeout !== undefined)
    fields[SUSPECT_TIMEOUT_FIELD] = String(flags.suspectTimeout);
  return {
    policy: flags.policy ?? currentSettings.policy,
    minimumHealthy: flags.minimumHealthy ?? currentSettings.minimumHealthy,
    fields,
  };
}

/**
 * Returns the command that undoes these flags for a service that had no settings, or undefined if
 * they set nothing.
 */
export function formatUndoCommand(service: string, flags: SettingsFlags): string | undefined {
  const { policy, minimumHealthy, suspectTimeout, failOpen, expect, field } = flags;
  const undoFlags = [
    ...(policy ? ['--policy', ''] : []),
    ...(minimumHealthy ? ['--minimum-healthy', '0'] : []),
    ...(suspectTimeout === undefined ? [] : ['--unset', SUSPECT_TIMEOUT_FIELD]),
    ...(flags.minDrainWait ? ['--min-drain-wait', '0'] : []),
    ...(failOpen === ON ? ['--fail-open', OFF] : []),
    ...((flags.requireRollout ?? OFF) === OFF ? [] : ['--require-rollout', OFF]),
    ...(flags.regions ? ['--regions', ''] : []),
    ...(expect ? ['--expect', '0'] : []),
    ...Object.keys(field ?? {}).flatMap((key) => ['--unset', key]),
  ];
  return undoFlags.length === 0
    ? undefined
    : shellCommand`rollcall services set ${service} ${undoFlags}`;
}

const describePolicy = (policy: string): string => policy || 'chosen by each caller';
const describeMinimum = (percent: number): string => (percent === 0 ? 'none' : `${percent}%`);

const describeFailOpen = ({ fields }: Settings): string => fields[FAIL_OPEN_FIELD] ?? OFF;

function describeSuspectTimeout({ fields }: Settings): string {
  const ms = getSuspectTimeoutMs(fields);
  if (ms === 0) return 'off';
  return `${describeDuration(ms)}${SUSPECT_TIMEOUT_FIELD in fields ? '' : ' (default)'}`;
}

const describeExpected = (instances: number): string =>
  instances === 0 ? 'any number' : `${instances}`;

/** Returns one line for each setting that differs. */
export function describeDifference(oldSettings: Settings, newSettings: Settings): string[] {
  const lines = [
    diffLine('policy', describePolicy(oldSettings.policy), describePolicy(newSettings.policy)),
    diffLine(
      'minimum healthy',
      describeMinimum(oldSettings.minimumHealthy),
      describeMinimum(newSettings.minimumHealthy),
    ),
    diffLine(
      'suspect timeout',
      describeSuspectTimeout(oldSettings),
      describeSuspectTimeout(newSettings),
    ),
    diffLine('fail open', describeFailOpen(oldSettings), describeFailOpen(newSettings)),
    diffLine('expected instances', formatExpected(oldSettings), formatExpected(newSettings)),
  ];
  const keys = new Set([...Object.keys(oldSettings.fields), ...Object.keys(newSettings.fields)]);
  keys.delete(EXPECTED_FIELD);
  keys.delete(SUSPECT_TIMEOUT_FIELD);
  keys.delete(FAIL_OPEN_FIELD);
  for (const key of [...keys].sort()) {
    lines.push(
      diffLine(
        `field ${key}`,
        quoteValue(oldSettings.fields[key]),
        quoteValue(newSettings.fields[key]),
      ),
    );
  }
  return lines.flat();
}

function formatExpected({ fields }: Settings): string {
  return describeExpected(getExpectedCount(fields));
}

function diffLine(name: string, oldValue: string, newValue: string): string[] {
  return oldValue === newValue ? [] : [`${name}: ${oldValue} -> ${newValue}`];
}

function quoteValue(value: string | undefined): string {
  return value === undefined ? 'unset' : JSON.stringify(value);
}

const LIMIT_DEFAULT = 50;
const SUBSCRIBER_STATES: readonly api.SubscriberState[] = ['stale', 'behind', 'current'];

interface SubscriberRow extends api.Subscriber {
  readonly member: string;
}

const SUBSCRIBER_COLUMNS: readonly Column<SubscriberRow>[] = [
  { title: 'SUBSCRIBER', value: ({ label, identities }) => label || identities.join(' ') },
  { title: 'PROTOCOL', value: describeProtocol },
  { title: 'MEMBER', value: (row) => row.member },
  {
    title: 'STATE',
    value: ({ state, behindMs }) =>
      state === 'behind' ? `behind for ${describeDuration(behindMs)}` : state,
    paint: (text, { state }) => (state === 'current' ? text : paint('red', text)),
  },
  { title: 'WATCHES', value: describeWatched, isText: true },
];

function sortStalestFirst(members: readonly api.MemberSubscribers[]): SubscriberRow[] {
  const rows = members.flatMap(({ member, subscribers }) =>
    subscribers.map((subscriber) => ({ ...subscriber, member })),
  );
  const rank = ({ state }: SubscriberRow) => SUBSCRIBER_STATES.indexOf(state);
  return rows.sort((a, b) => rank(a) - rank(b) || b.behindMs - a.behindMs);
}

/** Formats the subscriber totals, for example "812 subscribers: 809 current, 2 behind, 1 stale". */
function describeCounts(members: readonly Pick<api.MemberSubscribers, 'counts'>[]): string {
  const sum = (state: api.SubscriberState) =>
    members.reduce((total, { counts }) => total + counts[state], 0);
  const subscriberCount = SUBSCRIBER_STATES.reduce((total, state) => total + sum(state), 0);
  const parts = [...SUBSCRIBER_STATES].reverse().map((state) => `${sum(state)} ${state}`);
  return `${count(subscriberCount, 'subscriber')}: ${parts.join(', ')}`;
}

function describeProtocol({ protocol, userAgent }: api.Subscriber): string {
  return userAgent === '' ? protocol : `${protocol} (${userAgent})`;
}

function describeRejectedUpdate({ name, rejectedUpdate }: api.Subscriber): string[] {
  if (rejectedUpdate === undefined) return [];
  const { resourceType, reason, time } = rejectedUpdate;
  const ago = describeAgo(time, wallMs());
  return [printable(`${name} rejected a ${resourceType} update ${ago}: ${reason}`)];
}

const LISTED_SERVICES_MAX = 3;

function describeWatched({ services, watches }: api.Subscriber): string {
  if (services.includes('*')) return 'all services';
  if (services.length === 0) return count(watches, 'service');
  const listed = services.slice(0, LISTED_SERVICES_MAX);
  const otherWatches = watches - listed.length;
  return [...listed, ...(otherWatches > 0 ? [`and ${otherWatches} more`] : [])].join(', ');
}

function toSubscriberJson(row: SubscriberRow): object {
  return {
    ...pick(row, 'member', 'label', 'identities', 'session', 'state', 'behindMs', 'services'),
    ...pick(row, 'watches', 'name', 'protocol', 'userAgent'),
    rejectedUpdate: row.rejectedUpdate && withIsoTime(row.rejectedUpdate),
  };
}
