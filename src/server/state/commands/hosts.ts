/**
 * Applies the commands that change the records of hosts. They touch no instance of a service:
 * `annotations/host-annotations.ts` derives the effect on those at the end of the log entry.
 */

import type { HostRow, StoredAgent } from '../../../common/codec/host-row.js';
import { SERVICES_ROOT } from '../../../common/codec/instance.js';
import { parseIp } from '../../../common/lib/net/address.js';
import { isSameReport } from '../../../common/model/agent-problems.js';
import type {
  DoneOutcome,
  Outcome,
  RejectedOutcome,
} from '../../../common/model/command-outcome.js';
import { HOSTS_SERVICE } from '../../../common/model/host-checks.js';
import type {
  AnnounceHost,
  DrainHost,
  ExpireHost,
  RemoveHost,
  UndrainHost,
} from '../../../common/model/host-commands.js';
import { ALL_SERVICES, coversService, selectCoveredServices } from '../../../common/model/hosts.js';
import { qualifyName, qualifyPath } from '../../../common/model/namespace.js';
import { WRITE } from '../../../common/model/node.js';
import { comparePaths, lastPathSegment } from '../../../common/model/path.js';
import { isHostEntryPath } from '../annotations/host-checks.js';
import { type ApplyContext, DONE, rejected } from '../apply-context.js';
import { checkCapacity, checkOverrideRevision, checkReplacement } from '../drain-guard.js';
import { controlsService, hasPermissionsOf } from '../hosts/agent-permissions.js';
import {
  findHostRow,
  listCurrentAddresses,
  listReachedInstances,
} from '../hosts/host-resolution.js';
import {
  findAgents,
  getAgentExpiry,
  getExpiry,
  isAgentUp,
  isReplaced,
} from '../hosts/host-table.js';
import { AGENTS_PER_HOST_MAX, HOSTS_MAX } from '../limits.js';
import type { NodeRecord } from '../node-table.js';
import { checkStorage } from '../quota-checks.js';
import { findRevokedResources } from '../rbac/revocation.js';
import { OVERHEAD_BYTES } from '../storage-usage.js';
import { denyMember, isSentBy } from './managed-instances.js';

/** Any client that may register a service may run an agent. */
export function authorizeAnnounce(
  _: AnnounceHost,
  { state, envelope, root }: ApplyContext,
): RejectedOutcome | undefined {
  if (state.rbac.mayRegisterBelow(envelope.identities, qualifyPath(root, SERVICES_ROOT)))
    return undefined;
  return rejected('DENIED', 'announcing a host needs the permission to register a service');
}

/**
 * Requires `operate` on all that the host's present drain covers and, except to lift that drain, on
 * the service of every instance that a drain reaches. The denial names no service, because the
 * sender may not be allowed to read it.
 */
export function authorizeHostOperation(
  { kind, host }: DrainHost | UndrainHost | RemoveHost,
  context: ApplyContext,
): RejectedOutcome | undefined {
  const { state, envelope, root } = context;
  const operated = state.rbac.listServices(envelope.identities, 'operate', root);
  if (operated.includes(ALL_SERVICES)) return undefined;
  if (operated.length > 0) {
    const row = findHostRow(state, { root, name: host });
    const nodes = kind === 'undrainHost' ? [] : [...listReachedInstances(state, row)];
    const services = nodes
      .map(({ parent }) => lastPathSegment(parent!.path))
      .filter((service) => service !== HOSTS_SERVICE);
    const needed = [...services, ...(row.drain?.services ?? [])];
    if (needed.every((service) => coversService(operated, service))) return undefined;
  }
  const text = `this needs the permission "operate" on every service on host ${host}, and on every service that its drain covers`;
  return rejected('DENIED', text);
}

export function applyAnnounceHost(body: AnnounceHost, context: ApplyContext): Outcome {
  const { state, root, session, time, revision } = context;
  const { host: name, agentId: id, address, problems, refusals } = body;
  if (session === undefined) return rejected('NO_SESSION', name);
  const previous = state.hosts.get(root, name);
  const announced = state.hosts.findBySession(session.id);
  if (announced !== undefined && announced !== previous)
    return rejected('INVALID_ARGUMENT', `the session is already that of host ${announced.name}`);
  const denial =
    denyMember(context) ??
    (previous?.agents.length ? checkOwner(previous, context) : checkNewName(name, context));
  if (denial !== undefined) return denial;
  const own = previous?.agents.find((agent) => agent.session === session.id);
  const isOwner = isSentBy(previous, context);
  if (isOwner && own?.id === id && own.address === address && isSameReport(own, body)) return DONE;
  const others = isOwner ? previous!.agents.filter((it) => isAgentUp(it) && it !== own) : [];
  if (others.length >= AGENTS_PER_HOST_MAX) {
    const text = `${others.length} agents already run as host ${name}: give each machine a name of its own`;
    return rejected('TOO_LARGE', text);
  }
  const quotaError = checkStorage(context, 'registration', previous ? 0 : OVERHEAD_BYTES.row);
  if (quotaError !== undefined) return quotaError;
  const [earlier] = isOwner ? findAgents(previous, address) : [];
  const agent: StoredAgent = {
    id,
    address,
    session: session.id,
    since: own?.since ?? time,
    revision: earlier?.revision ?? revision,
    problems,
    refusals,
  };
  const identities = context.userIdentities!;
  const agents = [...others, agent];
  const row: HostRow = { ...previous, table: 'host', root, name, agents, identities };
  const drain = row.drain?.agentIds.length === 0 && { ...row.drain, agentIds: [id] };
  const rejection = storeHost(drain ? { ...row, drain } : row, context);
  if (previous !== undefined && !isOwner) removeRevokedChecks(row, context);
  return rejection ?? DONE;
}

/** Removes the checks of a host's former agent, which would otherwise fail its next machine. */
function removeRevokedChecks({ root, name }: HostRow, context: ApplyContext): void {
  const { state, time } = context;
  for (const path of [...state.hostIndex.find(root, name)]
    .filter(isHostEntryPath)
    .sort(comparePaths)) {
    const node = state.nodes.get(path)!;
    const session = state.ownerOf(node);
    if (session !== undefined && findRevokedResources(session, state, time).nodes.includes(node))
      context.delete(node, 'denied');
  }
}

/**
 * Another identity may take over a host that is not drained if it has the permissions of its agent.
 * While that agent runs, it needs more, so that a narrow token cannot keep a name from its machine.
 */
function checkOwner(row: HostRow, context: ApplyContext): RejectedOutcome | undefined {
  if (isSentBy(row, context)) return undefined;
  const { state, root, envelope } = context;
  const sender = { root, identities: envelope.identities };
  const subject = `host ${row.name} belongs to an agent with another token or certificate`;
  const isRunning = row.agents.some((it) => isAgentUp(it) && it.session !== envelope.session);
  // A new machine need not have the roles of its predecessor's address.
  const identities = row.identities.filter((it) => isRunning || !it.startsWith('ip:'));
  const isPermitted = hasPermissionsOf(state, sender, { root, identities });
  if (isRunning && (!isPermitted || hasPermissionsOf(state, row, sender)))
    return rejected('DENIED', `${subject}: stop that agent, or choose another name`);
  if (row.drain !== undefined)
    return rejected('DENIED', `${subject}, and is drained: undrain or remove it first`);
  if (isPermitted) return undefined;
  const text = `${subject}, which may register other services: use a token with its roles, or run \`rollcall hosts remove\``;
  return rejected('DENIED', text);
}

/** A host that is named by an IP address would take the instances of the agent at that address. */
function checkNewName(name: string, context: ApplyContext): RejectedOutcome | undefined {
  if (parseIp(name) === undefined) return undefined;
  const {
    state,
    root,
    envelope: { identities },
  } = context;
  const isTaken = state.hosts
    .listByAddress(root, name)
    .some(
      (row) =>
        findAgents(row, name).some(isAgentUp) &&
        !isSentBy(row, context) &&
        hasPermissionsOf(state, row, { root, identities }),
    );
  const text = `${name} is the address of an agent with another token or certificate: stop that agent, or choose another name`;
  return isTaken ? rejected('DENIED', text) : undefined;
}

function storeHost(row: HostRow, { state: { hosts } }: ApplyContext): RejectedOutcome | undefined {
  if (hosts.get(row.root, row.name) === undefined && !hosts.hasCapacity(row)) {
    const text = `there are ${hosts.size} hosts, and this client has its share of the limit of ${HOSTS_MAX}: remove hosts that are down`;
    return rejected('TOO_LARGE', text);
  }
  hosts.set(row);
  return undefined;
}

/** A host that an operator has named, with the instances that its drain reaches. */
export interface HostTarget {
  readonly row: HostRow;
  readonly nodes: readonly NodeRecord[];
}

/** Rejects a sender without the permission in a service's ACL that an instance drain needs. */
function findTarget(
  name: string,
  context: ApplyContext,
  isAffected?: (path: string) => boolean,
): HostTarget | RejectedOutcome {
  const row = findHostRow(context.state, { root: context.root, name });
  const nodes = [...listReachedInstances(context.state, row, { isCandidate: isAffected })];
  if (nodes.every(({ parent }) => context.hasPermission(WRITE, parent!))) return { row, nodes };
  return rejected('DENIED', `the ACL of a service on host ${row.name} does not allow this`);
}

/** Like `findTarget`, but an unknown host needs `force`, because its name is probably mistyped. */
export function findDrainTarget(
  { host, force }: Pick<DrainHost, 'host' | 'force'>,
  context: ApplyContext,
): HostTarget | RejectedOutcome {
  const target = findTarget(host, context);
  if ('type' in target || force || target.nodes.length > 0) return target;
  return isStored(target.row) ? target : rejected('NO_NODE', `host ${host}`);
}

function isStored({ agents, drain }: HostRow): boolean {
  return agents.length > 0 || drain !== undefined;
}

function listDrainedServices(
  { row, nodes }: HostTarget,
  { state: { rbac }, envelope, root }: ApplyContext,
): readonly string[] {
  const operated =
    rbac.mode === 'enforce'
      ? rbac.listServices(envelope.identities, 'operate', root)
      : [ALL_SERVICES];
  if (row.agents.length > 0) return operated;
  const present = nodes
    .map(({ parent }) => lastPathSegment(parent!.path))
    .filter((service) => coversService(operated, service));
  return selectCoveredServices(present, row.drain?.services) ?? operated;
}

export function applyDrainHost(body: DrainHost, context: ApplyContext): Outcome {
  const { state, revision } = context;
  const { identities } = context.envelope;
  const target = findDrainTarget(body, context);
  if ('type' in target) return target;
  const { row, nodes } = target;
  const { actor, reason, until } = body;
  const services = listDrainedServices(target, context);
  const addresses = listCurrentAddresses(state, row);
  const agentIds = row.agents.map(({ id }) => id);
  const drain = { actor, reason, until, revision, services, identities, addresses, agentIds };
  const warning = body.force
    ? undefined
    : (checkReplacement(`host ${row.name}`, row.drain, until) ?? checkCapacity(state, nodes));
  const rejection =
    checkOverrideRevision(`host ${row.name}`, row.drain, body.overrideRevision) ??
    warning ??
    storeHost({ ...row, drain }, context);
  if (rejection !== undefined) return rejection;
  context.audit('hostDrain', row.name, body);
  return DONE;
}

/** Like the undrain of an instance, it succeeds if there is no drain, so that it can be repeated. */
export function applyUndrainHost(body: UndrainHost, context: ApplyContext): Outcome {
  const isDrained = (path: string) =>
    context.state.extensions.get(path)?.health.annotations?.drainedHost !== undefined;
  const target = findTarget(body.host, context, isDrained);
  if ('type' in target) return target;
  const { drain, ...row } = target.row;
  if (drain === undefined) return DONE;
  const rejection = checkOverrideRevision(`host ${row.name}`, drain, body.overrideRevision);
  if (rejection !== undefined) return rejection;
  context.state.hosts.set(row);
  context.audit('hostUndrain', row.name, body);
  return DONE;
}

export function applyRemoveHost(body: RemoveHost, context: ApplyContext): Outcome {
  const target = findTarget(body.host, context);
  if ('type' in target) return target;
  const { drain, ...row } = target.row;
  if (!isStored(target.row)) return rejected('NO_NODE', `the record of host ${body.host}`);
  if (row.agents.some(isAgentUp))
    return rejected('INVALID_ARGUMENT', `host ${row.name} has a running agent: stop it first`);
  const rejection =
    drain && checkOverrideRevision(`host ${row.name}`, drain, body.overrideRevision);
  if (rejection !== undefined) return rejection;
  context.state.hosts.set({ ...row, agents: [] });
  removeRevokedChecks(row, context);
  context.audit('hostRemove', row.name, body);
  return DONE;
}

export function applyExpireHost({ root, host }: ExpireHost, context: ApplyContext): DoneOutcome {
  const { state, time } = context;
  const stored = state.hosts.get(root, host);
  if (stored === undefined || getExpiry(stored) > time) return DONE;
  const { drain, ...row } = stored;
  const remaining = isReplaced(stored) ? findRemainingDrain(stored, context) : undefined;
  const agents = row.agents.filter((agent) => getAgentExpiry(agent) > time);
  state.hosts.set({ ...row, agents, ...(remaining && { drain: remaining }) });
  removeRevokedChecks(row, context);
  const author = isReplaced(stored) ? { actor: '', reason: 'the host has a new agent ID' } : drain;
  if (author !== undefined) context.audit('hostDrainExpired', qualifyName(root, row.name), author);
  return DONE;
}

/**
 * A new agent ID is an unverified claim that the machine was replaced. The drain therefore stays for
 * the services that the agent does not control, if instances from before the drain still exist.
 */
function findRemainingDrain(row: HostRow, { state }: ApplyContext): HostRow['drain'] {
  const drain = row.drain!;
  const services = [...listReachedInstances(state, row)]
    .filter(
      ({ stat, parent }) =>
        stat.createRevision < drain.revision && !controlsService(state, row, parent!.path),
    )
    .map(({ parent }) => lastPathSegment(parent!.path))
    .filter((service) => service !== HOSTS_SERVICE && coversService(drain.services, service));
  if (services.length === 0) return undefined;
  return { ...drain, services: [...new Set(services)], agentIds: row.agents.map(({ id }) => id) };
}
