/**
 * The operations that change a service's release state. Each reads the service, decides the change,
 * and writes it by compare-and-set, all with the client's own permissions. The guards run here and
 * not in the state machine, because they use call statistics that are not replicated.
 */

import { applyFilter, decodeInstances } from '../../../common/catalog/instance-filter.js';
import {
  validateRolloutChange,
  validateSplitChange,
} from '../../../common/catalog/release-arguments.js';
import { formatVersionTag } from '../../../common/catalog/traffic-split.js';
import { encodeRelease } from '../../../common/codec/release.js';
import { failedPrecondition, requireRollout } from '../../../common/format/release-errors.js';
import type * as wire from '../../../common/gen/index.js';
import { hash32 } from '../../../common/lib/murmur3.js';
import { invalidArgument, isRollcallError, RollcallError } from '../../../common/model/errors.js';
import { asRevision } from '../../../common/model/id-types.js';
import type { Instance, RememberedSuspect } from '../../../common/model/instance.js';
import type { CreationOrder } from '../../../common/model/node.js';
import { LOCAL_ONLY } from '../../../common/model/regions.js';
import type { Release, RolloutChange } from '../../../common/model/release.js';
import type { WriteStamp } from '../../../common/model/settings.js';
import type { Outgoing } from '../../../common/rpc/message-types.js';
import {
  parseRolloutChange,
  parseSplitChange,
  toReleaseMessage,
} from '../../../common/rpc/release-messages.js';
import { codec } from '../../../common/rpc/service-definitions.js';
import type { MemberApi } from '../../../server/member/member-api.js';
import { getCallStats } from '../call-stats.js';
import { validateServiceName } from '../catalog-operations.js';
import type { CallContext } from '../fault-isolation.js';
import { type LocalClient, withLocalClient } from '../local-client.js';
import type { RequestContext } from '../member-fanout.js';
import { expectQueryResult } from '../operation.js';
import type { ChangeContext, ChangeResult, ServiceSnapshot } from './change-context.js';
import {
  changeRequirement,
  type RecentCalls,
  startRollout,
  undoRollout,
  updateRollout,
} from './rollout-changes.js';
import { changeSplit } from './split-changes.js';

/** Each conflict means that another write has succeeded, so this many clients can write at once. */
const ATTEMPTS_MAX = 100;

/** The audit log's reason for an action that has none. */
const DEFAULT_REASONS: Readonly<Partial<Record<RolloutChange['action'], string>>> = {
  pause: 'rollout paused',
  resume: 'rollout resumed',
};

type ChangeRequest = Pick<
  wire.SetSplitRequest,
  'service' | 'force' | 'dryRun' | 'releaseVersion' | 'actor' | 'reason'
>;

/** The state from which one attempt decides. Instances are read only if the change needs them. */
interface Attempt extends ChangeContext {
  readonly release: Release;
  readSnapshot(): Promise<ServiceSnapshot>;
}

interface ReleaseUpdate {
  readonly request: ChangeRequest;
  readonly defaultReason?: string | undefined;
  readonly mayCreateService?: boolean;
  /** Called again after a conflicting write. */
  readonly decide: (attempt: Attempt) => ChangeResult | Promise<ChangeResult>;
}

export async function setSplit(
  request: wire.SetSplitRequest,
  context: CallContext,
  requestContext: RequestContext,
): Promise<Outgoing<wire.SetSplitResponse>> {
  const change = parseSplitChange(request);
  checkArgument(validateSplitChange(change));
  return updateRelease(context, requestContext, {
    request,
    decide: async (attempt) => changeSplit(await attempt.readSnapshot(), change, attempt),
  });
}

export async function changeRollout(
  request: wire.ChangeRolloutRequest,
  context: CallContext,
  requestContext: RequestContext,
): Promise<Outgoing<wire.ChangeRolloutResponse>> {
  const change = parseRolloutChange(request);
  const { action } = change;
  checkArgument(validateRolloutChange(change));
  if (action === 'verify' && request.releaseVersion === undefined)
    throw invalidArgument('verify needs releaseVersion: that of the step that was tested');
  if (request.force && action !== 'start' && action !== 'undo')
    throw invalidArgument(`force applies only to start and undo, not to ${action}`);
  const readCalls = () => readRecentCalls(request.service, context.service, requestContext);
  return updateRelease(context, requestContext, {
    request,
    defaultReason: action === 'start' ? `rollout of ${change.version}` : DEFAULT_REASONS[action],
    mayCreateService: action === 'requireRollout',
    decide: createDecider(request.service, change, readCalls),
  });
}

function createDecider(
  service: string,
  change: RolloutChange,
  readCalls: () => Promise<RecentCalls>,
): ReleaseUpdate['decide'] {
  if (change.action === 'start') {
    // A member that hangs delays this read, so it is not repeated after a conflict.
    let calls: RecentCalls | undefined;
    return async (attempt) => {
      calls ??= await readCalls();
      return startRollout(await attempt.readSnapshot(), change, calls, attempt);
    };
  }
  if (change.action === 'requireRollout')
    return async (attempt) => changeRequirement(await attempt.readSnapshot(), change);
  if (change.action !== 'undo') return ({ release }) => updateRollout(service, release, change);
  let seed: string | undefined;
  return async (attempt) => {
    const { split } = requireRollout(service, attempt.release);
    seed ??= split.seed;
    if (split.seed === seed) return undoRollout(await attempt.readSnapshot(), attempt);
    throw failedPrecondition(
      `a rollout of ${formatVersionTag(split)} has started in the meantime`,
      'repeat the request to roll back that one',
    );
  };
}

function checkArgument(validationError: string | undefined): void {
  if (validationError !== undefined) throw invalidArgument(validationError);
}

async function updateRelease(
  context: CallContext,
  requestContext: RequestContext,
  update: ReleaseUpdate,
) {
  const nameError = validateServiceName(update.request.service);
  if (nameError !== undefined) throw nameError;
  return withLocalClient(context, requestContext, async (client) => {
    for (let attempt = 1; ; attempt++) {
      try {
        return await tryUpdate(client, context, update);
      } catch (error) {
        const isFinal = update.request.releaseVersion !== undefined || attempt === ATTEMPTS_MAX;
        if (isFinal || !isRollcallError(error, 'BAD_VERSION')) throw error;
      }
    }
  });
}

async function tryUpdate(client: LocalClient, { deps }: CallContext, update: ReleaseUpdate) {
  const { service, force, dryRun, releaseVersion, actor, reason } = update.request;
  const read = await client.read({ type: 'service', service });
  const { exists, settings } = expectQueryResult(read, 'service').service;
  if (!exists && !update.mayCreateService)
    throw new RollcallError('NO_NODE', `service ${service} not found`);
  const current = settings.release;
  if (releaseVersion !== undefined && releaseVersion !== current.version) {
    const text = `the release state of ${service} has version ${current.version}, not ${releaseVersion}`;
    throw new RollcallError('BAD_VERSION', text, { hint: 'read it again before you retry' });
  }
  const now = Math.floor(deps.wallMs());
  const { release, warning } = await update.decide({
    release: current,
    readSnapshot: async () => ({ service, settings, ...(await readInstances(client, service)) }),
    isForced: force,
    isDryRun: dryRun,
    reason,
    // Two splits of a service never begin from the same revision.
    seed: hash32(`${service} ${read.revision} ${now}`).toString(16),
    now,
  });
  const toResponse = (stamp: WriteStamp, revision: number) => {
    const message = toReleaseMessage({
      ...release,
      version: stamp.version,
      revision: stamp.revision,
    });
    return { release: message, warning, revision };
  };
  if (dryRun) return toResponse(current, read.revision);
  // A change without effect is written too: that authorizes it, and confirms what was read.
  const body = {
    kind: 'setRelease',
    service,
    revision: asRevision(current.revision),
    data: encodeRelease(release),
    actor,
    reason: reason || (update.defaultReason ?? ''),
  } as const;
  const written = await client.write(body, 0);
  const { revision } = written;
  const isChanged = written.type === 'outcome' && written.outcome.type === 'set';
  return toResponse(
    isChanged ? { version: written.outcome.stat.version, revision } : current,
    revision,
  );
}

async function readInstances(client: LocalClient, service: string) {
  const instances: Instance[] = [];
  for (let after: CreationOrder | undefined, more = true; more;) {
    const read = await client.read({ type: 'instances', service, after, limit: 0 });
    const { nodes = [], ...page } = expectQueryResult(read, 'nodes');
    for (const instance of applyFilter(decodeInstances(nodes), LOCAL_ONLY.filter))
      instances.push(instance);
    after = nodes.at(-1)?.stat;
    more = page.more && after !== undefined;
  }
  const suspects: RememberedSuspect[] = [];
  for (let more = true; more;) {
    const after = suspects.at(-1)?.instance.id ?? '';
    const read = await client.read({ type: 'suspects', service, after, limit: 0 });
    const page = expectQueryResult(read, 'suspects');
    suspects.push(...page.suspects);
    more = page.more;
  }
  return { instances, suspects };
}

async function readRecentCalls(
  service: string,
  member: MemberApi,
  requestContext: RequestContext,
): Promise<RecentCalls> {
  const request = { service, minutes: 0, localOnly: false, trendsUntil: 0 };
  const response = await getCallStats(request, { service: member }, requestContext);
  if (response instanceof RollcallError) throw response;
  const { encode, decode } = codec('TrafficResponse');
  return decode(encode(response));
}
