/**
 * `rollcall register --dry-run`: shows the instance that would be registered, any instance that
 * already uses its ID, and whether the cluster would accept it. Nothing is reserved, so another
 * client may still register first.
 */

import type { Client, RegistrationPreview, SessionSummary } from '../../../client/index.js';
import {
  AddressDetector,
  type ClusterAddresses,
} from '../../../client/registration/address/address-detector.js';
import { parseAdvertisedAddress } from '../../../client/registration/address/advertise.js';
import { systemHostNetwork } from '../../../client/registration/address/host-network.js';
import { type ResolvedTarget, resolveTarget } from '../../../client/registration/resolve-target.js';
import { instancePath, instanceUrl } from '../../../codec/instance.js';
import { describeSession, formatAddress } from '../../../format/addresses-and-ids.js';
import { describeDuration } from '../../../format/units.js';
import {
  type ErrorCode,
  isRollcallError,
  REJECTION_CODES,
  type RollcallError,
} from '../../../model/errors.js';
import type { Instance, InstanceSpec } from '../../../model/instance.js';
import { SESSION_GRACE_MS_DEFAULT, SESSION_TIMEOUT_MS_DEFAULT } from '../../../model/limits.js';
import { messageWithoutCode } from '../../../rpc/error-conversion.js';
import { describeFailure, Exit } from '../../errors.js';
import { describeTags } from '../../instance-event-format.js';
import { printLine, renderFields } from '../../output.js';
import type { RegisterArgs } from './arguments.js';

export interface IdHolder {
  readonly instance: Instance;
  /** The session that owns the instance, or undefined for a static registration. */
  readonly session: Pick<SessionSummary, 'id' | 'label' | 'detached'> | undefined;
}

/**
 * Prints the preview. Throws if the registration would be rejected or the cluster does not respond.
 * `endpoints` is used in error messages.
 */
export async function dryRun(
  client: Client,
  registerArgs: RegisterArgs,
  endpoints: string,
): Promise<void> {
  try {
    await preview(client, registerArgs);
  } catch (error) {
    const { message, hint, exitCode } = describeFailure(error, endpoints);
    // The command line is validated before the cluster is contacted, so at this point the local
    // checks have passed.
    if (!isRollcallError(error) || !NO_RESPONSE_CODES.has(error.code)) throw error;
    const text = `the local checks passed, but the cluster did not respond: ${message}`;
    throw new Exit(exitCode, text, hint);
  }
}

const NO_RESPONSE_CODES: ReadonlySet<string> = new Set(['UNAVAILABLE', 'TIMEOUT', 'NO_QUORUM']);

async function preview(client: Client, registerArgs: RegisterArgs): Promise<void> {
  const { service, options } = registerArgs;
  const addressDetector = new AddressDetector(
    () => fetchClusterAddresses(client),
    systemHostNetwork,
  );
  const targetOptions = {
    service,
    options,
    addressDetector,
    registeredAt: Date.now(),
    zone: undefined,
  };
  const target = await resolveTarget(registerArgs.target, targetOptions);
  const { spec, response } = await previewCandidateIds(client, target, registerArgs);
  const holder = await findHolder(client, spec).catch(hideIfDenied);
  const [urlField, ...otherFields] = describeSpec(spec);
  const addressReason = target.detectedAddress?.reason ?? `set by ${getAddressFlag(registerArgs)}`;
  const rejection = 'code' in response ? describeFailure(response, '') : undefined;
  const outcome =
    'code' in response ? messageWithoutCode(response) : describePreview(response, spec, holder);
  printLine(`would register ${service}/${spec.id}`);
  const fields = [
    urlField!,
    ['address', addressReason],
    ...otherFields,
    ['lifetime', describeLifetime(registerArgs)],
  ] as const;
  for (const line of renderFields([...fields, ['ID', describeHolder(holder)], ['result', outcome]]))
    printLine(`  ${line}`);
  if (rejection === undefined) return;
  throw new Exit(
    rejection.exitCode,
    `the registration would be rejected: ${outcome}`,
    rejection.hint,
  );
}

/** Returns the flag that specified the address, for use when it was not auto-detected. */
export function getAddressFlag({ options: { advertise } }: Pick<RegisterArgs, 'options'>): string {
  const advertised = advertise === undefined ? undefined : parseAdvertisedAddress(advertise);
  return typeof advertised === 'object' && advertised.address !== undefined
    ? '--advertise'
    : '--address';
}

async function fetchClusterAddresses(client: Client): Promise<ClusterAddresses> {
  const [{ endpoint }, members] = await Promise.all([client.status(), client.members()]);
  return { endpoint, members: members.map(({ address }) => address) };
}

/**
 * Previews the candidate IDs in order, like a real registration: if a generated ID is in use, the
 * next one is tried.
 */
async function previewCandidateIds(
  client: Client,
  { spec: baseSpec, ids }: ResolvedTarget,
  { options }: RegisterArgs,
) {
  const { takeover, static: isStatic } = options;
  for (let i = 0; ; i++) {
    const spec = { ...baseSpec, id: ids[i]! };
    const pendingPreview = client.admin.previewRegister(spec, { takeover, static: isStatic });
    const response = await pendingPreview.catch(asRejection);
    if (i === ids.length - 1 || !isRollcallError(response, 'ID_IN_USE')) return { spec, response };
  }
}

/**
 * Returns the error if it is the cluster's rejection of the registration. Rethrows anything else,
 * which is either unrelated or a usage error.
 */
function asRejection(error: unknown): RollcallError {
  const codes: readonly ErrorCode[] = REJECTION_CODES;
  const isRejection = isRollcallError(error) && codes.includes(error.code);
  if (isRejection && error.code !== 'INVALID_ARGUMENT') return error;
  throw error;
}

async function findHolder(client: Client, { service, id }: InstanceSpec) {
  const { instances } = await client.instances(service);
  const instance = instances.find((candidate) => candidate.id === id);
  if (instance === undefined) return undefined;
  const owner = (await client.get(instancePath(service, id)))?.stat.owner ?? 0;
  const session = owner === 0 ? undefined : await client.admin.session(owner);
  return { instance, session };
}

/**
 * Maps DENIED to 'hidden', because a client may be allowed to register without being allowed to
 * list other instances.
 */
function hideIfDenied(error: unknown): 'hidden' {
  if (isRollcallError(error, 'DENIED')) return 'hidden';
  throw error;
}

function describeSpec(spec: InstanceSpec): (readonly [string, string])[] {
  const fields = [
    ['url', instanceUrl(spec)],
    ['state', spec.state],
    ['weight', String(spec.weight)],
    ['zone', spec.zone],
    ['tags', describeTags(spec.tags)],
    ['ports', describeTags(spec.ports)],
  ] as const;
  return fields.filter(([, value]) => value !== '');
}

function describeLifetime({ options }: RegisterArgs): string {
  if (options.static === true) return 'static: until it is deregistered';
  const timeout = describeDuration(options.sessionTimeoutMs ?? SESSION_TIMEOUT_MS_DEFAULT);
  const grace = describeDuration(options.graceMs ?? SESSION_GRACE_MS_DEFAULT);
  return `while the registering process runs: session ${timeout}, grace ${grace}`;
}

function describeHolder(holder: IdHolder | 'hidden' | undefined): string {
  if (holder === 'hidden') return 'unknown: no permission to see its holder';
  if (holder === undefined) return 'free';
  const { instance, session } = holder;
  const owner = session === undefined ? 'static' : describeOwner(session);
  return `held by ${formatAddress(instance)}, ${instance.state} since rev ${instance.createRevision}, ${owner}`;
}

function describeOwner({ id, label, detached }: NonNullable<IdHolder['session']>): string {
  const name = label === '' ? '' : ` (${label})`;
  return `session ${describeSession(id)}${name}${detached ? ', disconnected' : ''}`;
}

export function describePreview(
  { takesOver, override }: Pick<RegistrationPreview, 'takesOver' | 'override'>,
  spec: InstanceSpec,
  holder: IdHolder | 'hidden' | undefined,
): string {
  const text = takesOver ? describeTakeover(spec, holder) : 'it would be registered';
  if (override === undefined) return text;
  const actorSuffix = override.actor === '' ? '' : ` by ${override.actor}`;
  const reasonSuffix = override.reason === '' ? '' : ` (${override.reason})`;
  return `${text}; it would be DRAINING: drained${actorSuffix}${reasonSuffix}`;
}

function describeTakeover(spec: InstanceSpec, holder: IdHolder | 'hidden' | undefined): string {
  if (holder === undefined || holder === 'hidden')
    return 'it would replace the current holder of the ID';
  const holderAddress = formatAddress(holder.instance);
  if (holderAddress === formatAddress(spec))
    return 'it would renew its registration: same address and port';
  return `it would replace ${holder.session?.detached === true ? 'a disconnected instance' : holderAddress}`;
}
