/** Builds the web UI's view of one service: its instances, recent departures and callers. */

import { serviceProblem } from '../../../api/catalog.js';
import { describeStep, isOver, rolloutOf, stepStatus } from '../../../catalog/rollout.js';
import { isOfNew, stageOf } from '../../../catalog/split.js';
import { expectedOf } from '../../../codec/balancing-fields.js';
import { instancePath } from '../../../codec/instance.js';
import { describeRollout } from '../../../format/expected-instances.js';
import { shownState } from '../../../format/names.js';
import { RollcallError } from '../../../model/errors.js';
import { type Instance, isHealthy } from '../../../model/instance.js';
import { PAGE_ROWS_MAX } from '../../../model/limits.js';
import type { Rollout } from '../../../model/rollout.js';
import type { Caller } from '../../../model/subscribers.js';
import type { InstanceRow, ServiceView } from '../../../model/ui-views.js';
import { splitReportFrom } from '../../../rpc/convert.js';
import { type CallsSeen, callsOf } from './calls.js';
import type { Sight } from './data-source.js';
import { goneFrom } from './departures.js';
import { numberOf, type Query } from './query.js';
import { serviceRow } from './services.js';

const LATELY_MS = 15 * 60_000;

export async function serviceView(sight: Sight, query: Query): Promise<Omit<ServiceView, 'frame'>> {
  const { name = '' } = query;
  const problem = serviceProblem(name);
  if (problem !== undefined) throw problem;
  const { service } = await sight.read({ type: 'service', service: name }, 'service');
  const [roll, calls, all, gone, callers] = await Promise.all([
    sight.roll(name),
    callsOf(sight, name),
    callsOf(sight),
    goneFrom(sight, name, sight.time - LATELY_MS),
    callersOf(sight, name),
  ]);
  if (!service.exists && gone.length === 0)
    throw new RollcallError('NO_NODE', `service ${name} not found`);
  const found = roll.instances.filter((instance) => isWanted(instance, query)).sort(problemsFirst);
  const from = numberOf(query.from);
  const shown = found.slice(from, from + PAGE_ROWS_MAX);
  const sum = all.byName.get(name);
  const { policy, minimumHealthy, fields } = service.settings;
  const rollout = rolloutOf(service.settings);
  const since = service.counts.since || (gone[0]?.time ?? 0);
  const row = serviceRow({ ...service, name, expected: expectedOf(fields) });
  return {
    service: { ...row, since, ...(sum && { calls: sum }) },
    instances: await rowsOf(sight, shown, calls),
    matching: found.length,
    callsSilent: all.silent,
    gone,
    ...callers,
    settings: JSON.stringify({ policy, minimumHealthy, fields }, null, 2),
    ...(rollout && { rollout: await rolloutView(sight, name, rollout, roll.instances) }),
  };
}

async function rolloutView(
  sight: Sight,
  service: string,
  rollout: Rollout,
  instances: readonly Instance[],
): Promise<NonNullable<ServiceView['rollout']>> {
  const { split, since } = rollout;
  const text = describeRollout(rollout);
  if (isOver(rollout)) return { text, since, details: [] };
  const calls = await sight.lately(`split calls of ${service}`, () =>
    sight.own('Calls', { service, minutes: 1 }),
  );
  const status = stepStatus(rollout, {
    reports: calls?.split === stageOf(split) ? calls.reports.map(splitReportFrom) : [],
    forMs: sight.time - since,
    hasInstances: instances.some((each) => isHealthy(each) && isOfNew(each, split)),
  });
  return { text, since, details: describeStep(status) };
}

const STATE_RANKS = ['DOWN', 'SUSPECT', 'DRAINING', 'STARTING', 'UP'];

function problemsFirst(a: Instance, b: Instance): number {
  const rank = (one: Instance): number => STATE_RANKS.indexOf(shownState(one));
  return rank(a) - rank(b) || (a.id < b.id ? -1 : 1);
}

/** Returns whether an instance matches the view's filters. `tag` has the form "version=7". */
function isWanted(
  instance: Instance,
  { find = '', state = '', tag = '', zone = '' }: Query,
): boolean {
  const { id, address, port, tags } = instance;
  const [name = '', ...value] = tag.split('=');
  const isNamed = `${id} ${address}:${port}`.toLowerCase().includes(find.toLowerCase());
  return (
    isNamed &&
    (state === '' || shownState(instance) === state.toUpperCase()) &&
    (tag === '' || tags[name] === value.join('=')) &&
    (zone === '' || instance.zone === zone)
  );
}

async function rowsOf(
  sight: Sight,
  instances: readonly Instance[],
  { byName }: CallsSeen,
): Promise<InstanceRow[]> {
  const queries = instances.map(({ service, id }) => {
    return { type: 'stat', path: instancePath(service, id) } as const;
  });
  const { answers } = await sight.read({ type: 'several', queries }, 'several');
  return instances.map((instance, i) => {
    const answer = answers[i];
    const stat = answer?.type === 'stat' ? answer.stat : undefined;
    const { id, state, address, port, url, zone, weight, tags, override } = instance;
    const calls = byName.get(id);
    return {
      id,
      state,
      address,
      port,
      url,
      zone,
      weight,
      tags,
      isSuspect: shownState(instance) === 'SUSPECT',
      version: tags.version ?? '',
      joined: stat?.createTime ?? instance.registeredAt,
      session: stat?.owner ?? 0,
      ...(override && { override: overrideOf(override) }),
      ...(calls && { calls }),
    };
  });
}

function overrideOf({ action, until, actor, reason }: NonNullable<Instance['override']>) {
  return { action, until, who: actor, why: reason };
}

const isAddress = (identity: string): boolean => identity.startsWith('ip:');

async function callersOf(
  sight: Sight,
  service: string,
): Promise<Pick<ServiceView, 'callers' | 'silent' | 'unseen'>> {
  const request = { service, limit: PAGE_ROWS_MAX };
  const own = await sight.own('Callers', request);
  if (own === undefined) {
    const unseen =
      'Callers are shown only in the default namespace, to cluster operators.';
    return { callers: [], silent: [], unseen };
  }
  const { answers, silent } = await sight.others('Callers', request);
  const told = [own, ...answers].flatMap(({ callers }) => callers as readonly Caller[]);
  // Omit callers without an address. Those are the member's own watches on behalf of HTTP clients,
  // including the web UI.
  const all = told.filter(({ identities }) => identities.some(isAddress));
  const isBehind = ({ state }: Caller): boolean => state !== 'current';
  const callers = all
    .sort((a, b) => Number(isBehind(b)) - Number(isBehind(a)))
    .slice(0, PAGE_ROWS_MAX)
    .map((caller) => {
      const address = caller.identities.find(isAddress) ?? '';
      return {
        name: caller.label || caller.identities.filter((one) => !isAddress(one)).join(' '),
        address: address.slice(3),
        isBehind: isBehind(caller),
      };
    });
  return { callers, silent, unseen: '' };
}
