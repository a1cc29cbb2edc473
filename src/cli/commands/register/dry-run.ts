/**
 * `rollcall register --dry-run`: shows the instance that would be registered, the current holder of
 * its ID, and whether the cluster would accept it. The result is only a snapshot; another client
 * may register first.
 */

import type { Client, RegistrationPreview, SessionSummary } from '../../../client/index.js';
import { advertisedPlace } from '../../../client/registration/address/advertise.js';
import { type Cluster, Whereabouts } from '../../../client/registration/address/detect.js';
import { thisMachine } from '../../../client/registration/address/interfaces.js';
import { resolveTarget, type Target } from '../../../client/registration/target.js';
import { instancePath, instanceUrl } from '../../../codec/instance.js';
import { describeSession, place } from '../../../format/names.js';
import { describeDuration } from '../../../format/units.js';
import {
  type ErrorCode,
  isRollcallError,
  REFUSAL_CODES,
  type RollcallError,
} from '../../../model/errors.js';
import type { Instance, InstanceSpec } from '../../../model/instance.js';
import { SESSION_GRACE_MS_DEFAULT, SESSION_TIMEOUT_MS_DEFAULT } from '../../../model/limits.js';
import { plainText } from '../../../rpc/failure.js';
import { describeFailure, Exit } from '../../errors.js';
import { describeTags } from '../../instance-event-format.js';
import { printLine, renderFields } from '../../output.js';
import type { Wanted } from './request.js';

export interface Holder {
  readonly instance: Instance;
  /** The session that owns the instance, or undefined for a static registration. */
  readonly session: Pick<SessionSummary, 'id' | 'label' | 'detached'> | undefined;
}

/**
 * Prints the preview. Throws if the registration would be rejected or the cluster does not respond.
 * `endpoints` is used in error messages.
 */
export async function dryRun(client: Client, wanted: Wanted, where: string): Promise<void> {
  try {
    await preview(client, wanted);
  } catch (error) {
    const { message, hint, exitCode } = describeFailure(error, where);
    // The command line is validated before the cluster is contacted, so at this point the local
    // checks have passed.
    if (!isRollcallError(error) || !UNHEARD.has(error.code)) throw error;
    const text = `the local checks passed, but the cluster did not respond: ${message}`;
    throw new Exit(exitCode, text, hint);
  }
}

const UNHEARD: ReadonlySet<string> = new Set(['UNAVAILABLE', 'TIMEOUT', 'NO_QUORUM']);

async function preview(client: Client, wanted: Wanted): Promise<void> {
  const { service, options } = wanted;
  const whereabouts = new Whereabouts(() => askCluster(client), thisMachine);
  const terms = { service, options, whereabouts, registeredAt: Date.now(), zone: undefined };
  const target = await resolveTarget(wanted.target, terms);
  const { spec, answer } = await ask(client, target, wanted);
  const holder = await findHolder(client, spec).catch(hidden);
  const [at, ...rest] = describeSpec(spec);
  const because = target.chosen?.why ?? `set by ${placeFlag(wanted)}`;
  const refusal = 'code' in answer ? describeFailure(answer, '') : undefined;
  const so = 'code' in answer ? plainText(answer) : describeAnswer(answer, spec, holder);
  printLine(`would register ${service}/${spec.id}`);
  const fields = [at!, ['address', because], ...rest, ['lifetime', describeStay(wanted)]] as const;
  for (const line of renderFields([...fields, ['ID', describeHolder(holder)], ['result', so]]))
    printLine(`  ${line}`);
  if (refusal === undefined) return;
  throw new Exit(refusal.exitCode, `the registration would be rejected: ${so}`, refusal.hint);
}

/** Returns the flag that specified the address, for use when it was not auto-detected. */
export function placeFlag({ options: { advertise } }: Pick<Wanted, 'options'>): string {
  const place = advertise === undefined ? undefined : advertisedPlace(advertise);
  return typeof place === 'object' && place.address !== undefined ? '--advertise' : '--address';
}

async function askCluster(client: Client): Promise<Cluster> {
  const [{ endpoint }, members] = await Promise.all([client.status(), client.members()]);
  return { endpoint, members: members.map(({ address }) => address) };
}

/**
 * Previews the candidate IDs in order, like a real registration: if a generated ID is in use, the
 * next one is tried.
 */
async function ask(client: Client, { spec: first, ids }: Target, { options }: Wanted) {
  const { takeover, static: isStatic } = options;
  for (let i = 0; ; i++) {
    const spec = { ...first, id: ids[i]! };
    const asked = client.admin.previewRegister(spec, { takeover, static: isStatic });
    const answer = await asked.catch(refusalIn);
    if (i === ids.length - 1 || !isRollcallError(answer, 'ID_IN_USE')) return { spec, answer };
  }
}

/**
 * Returns the error if it is the cluster's rejection of the registration. Rethrows anything else,
 * which is either unrelated or a usage error.
 */
function refusalIn(error: unknown): RollcallError {
  const codes: readonly ErrorCode[] = REFUSAL_CODES;
  const isRefusal = isRollcallError(error) && codes.includes(error.code);
  if (isRefusal && error.code !== 'INVALID_ARGUMENT') return error;
  throw error;
}

async function findHolder(client: Client, { service, id }: InstanceSpec) {
  const { instances } = await client.instances(service);
  const instance = instances.find((found) => found.id === id);
  if (instance === undefined) return undefined;
  const owner = (await client.get(instancePath(service, id)))?.stat.owner ?? 0;
  const session = owner === 0 ? undefined : await client.admin.session(owner);
  return { instance, session };
}

/**
 * Maps DENIED to 'hidden', because a client may be allowed to register without being allowed to
 * list other instances.
 */
function hidden(error: unknown): 'hidden' {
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

function describeStay({ options }: Wanted): string {
  if (options.static === true) return 'static: until it is deregistered';
  const timeout = describeDuration(options.sessionTimeoutMs ?? SESSION_TIMEOUT_MS_DEFAULT);
  const grace = describeDuration(options.graceMs ?? SESSION_GRACE_MS_DEFAULT);
  return `while the registering process runs: session ${timeout}, grace ${grace}`;
}

function describeHolder(holder: Holder | 'hidden' | undefined): string {
  if (holder === 'hidden') return 'unknown: no permission to see its holder';
  if (holder === undefined) return 'free';
  const { instance, session } = holder;
  const by = session === undefined ? 'static' : describeOwner(session);
  return `held by ${place(instance)}, ${instance.state} since rev ${instance.createRevision}, ${by}`;
}

function describeOwner({ id, label, detached }: NonNullable<Holder['session']>): string {
  const name = label === '' ? '' : ` (${label})`;
  return `session ${describeSession(id)}${name}${detached ? ', disconnected' : ''}`;
}

export function describeAnswer(
  { takesOver, override }: Pick<RegistrationPreview, 'takesOver' | 'override'>,
  spec: InstanceSpec,
  holder: Holder | 'hidden' | undefined,
): string {
  const text = takesOver ? describeTaking(spec, holder) : 'it would be registered';
  if (override === undefined) return text;
  const by = override.actor === '' ? '' : ` by ${override.actor}`;
  const why = override.reason === '' ? '' : ` (${override.reason})`;
  return `${text}; it would be DRAINING: drained${by}${why}`;
}

function describeTaking(spec: InstanceSpec, holder: Holder | 'hidden' | undefined): string {
  if (holder === undefined || holder === 'hidden') return 'it would replace the current holder of the ID';
  const held = place(holder.instance);
  if (held === place(spec)) return 'it would renew its registration: same address and port';
  return `it would replace ${holder.session?.detached === true ? 'a disconnected instance' : held}`;
}
