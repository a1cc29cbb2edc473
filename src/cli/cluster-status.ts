/**
 * Reads the cluster's status through one member, which forwards the requests to the others, so that
 * reaching one member is enough. Direct reachability from this machine is reported too, but decides
 * nothing, because the local network may be the broken part.
 */
import type * as api from '../client/index.js';
import { mergePast, tellStayed } from '../format/cluster-events.js';
import {
  isWithoutQuorum,
  type MemberView,
  type Picture,
  type Reach,
} from '../format/member-health.js';
import { type FailureOutcome, isRollcallError, RollcallError } from '../model/errors.js';
import { isHealthy } from '../model/instance.js';
import { compareHealth } from '../model/service-health.js';
import { note } from './output.js';

/** The timeout for a direct request to a member. */
const MEMBER_TIMEOUT_MS = 1_500;
/** The timeout for a forwarded request. The forwarding member gives half of it to the target. */
const PASSED_TIMEOUT_MS = 2_000;

export async function readPicture(
  client: api.Client,
  options: api.MemberCallOptions = {},
): Promise<Picture> {
  const first = await client.status(options);
  const known = await client.members(options);
  const rows = await Promise.all(known.map((member) => lookAt(client, member, first)));
  const own = rows.flatMap(({ view }) => view ?? []);
  // Prefer a member with a quorum, since a partitioned one does not know about it. Among several,
  // the highest term wins.
  const [standing = first] = [first, ...own]
    .filter(({ hasQuorum }) => hasQuorum)
    .sort((a, b) => b.term - a.term);
  const { leader } = standing;
  const ears = leader ?? standing.name;
  if (ears === first.name) return { standing, members: rows };
  // The leader knows best which members follow it; others may be unable to reach a member that it
  // can.
  const heard = await askMember(rows.find(({ member }) => member.name === ears)?.member, (to) =>
    client.members(to),
  ).catch(() => undefined);
  if (heard === undefined) return { standing, members: rows };
  const members = rows.map((row) => {
    const member = heard.find(({ id }) => id === row.member.id);
    return member === undefined ? row : { ...row, member, heardBy: ears };
  });
  return { standing, members };
}

/**
 * Sends a request to one member through the connected member, or directly to its address if
 * forwarding fails.
 */
export async function askMember<Answer>(
  member: Pick<api.MemberSummary, 'name' | 'address'> | undefined,
  ask: (options: api.MemberCallOptions) => Promise<Answer>,
  timeoutMs = PASSED_TIMEOUT_MS,
): Promise<Answer> {
  if (member === undefined) throw new Error('no such member');
  try {
    return await ask({ member: member.name, timeoutMs });
  } catch (error) {
    if (isRollcallError(error, 'DENIED')) throw error;
    return ask({ endpoint: member.address, timeoutMs: MEMBER_TIMEOUT_MS }).catch(() => {
      throw error;
    });
  }
}

async function lookAt(
  client: api.Client,
  member: api.MemberSummary,
  first: api.MemberStatusView,
): Promise<MemberView> {
  const ask = async (options: api.MemberCallOptions) => {
    const askedAt = Date.now();
    const view = await client.status(options);
    const withinMs = (Date.now() - askedAt) / 2;
    return { view, clock: { aheadMs: view.time - askedAt - withinMs, withinMs } };
  };
  const { name, address: endpoint } = member;
  const row = { member, heardBy: first.name };
  const asked = ask({ member: name, timeoutMs: PASSED_TIMEOUT_MS }).catch(() => undefined);
  // This member has just responded, even if only through a forwarded port, so it is reachable.
  if (name === first.name)
    return { ...row, clock: undefined, view: first, ...(await asked), fromHere: 'yes' };
  const [told, here] = await Promise.all([
    asked,
    ask({ endpoint, timeoutMs: MEMBER_TIMEOUT_MS }).catch((error: unknown) => reachOf(error)),
  ]);
  if (typeof here === 'string') return { ...row, ...said(told), fromHere: here };
  const { clusterId } = here.view;
  if (clusterId !== first.clusterId)
    return { ...row, ...said(told), fromHere: 'another cluster', stranger: clusterId };
  return { ...row, ...said(told ?? here), fromHere: 'yes' };
}

type Said = Pick<MemberView, 'view' | 'clock'>;

const said = (told: Said | undefined): Said => told ?? { view: undefined, clock: undefined };

/** Classifies a failed direct request. A member that rejects the request is running. */
function reachOf(error: unknown): Reach {
  const isRefusal = isRollcallError(error, 'UNAUTHENTICATED') || isRollcallError(error, 'DENIED');
  return isRefusal ? 'refused' : 'no answer';
}

interface Answers<Answer> {
  readonly answers: readonly Answer[];
  /** The names of the members that did not respond, each with the reason. */
  readonly unreachableMembers: readonly string[];
}

/**
 * Sends the same request to every member. Rejects with the first error if none responds, because an
 * empty result would wrongly suggest that there is nothing.
 */
export async function askEach<Answer extends object>(
  client: api.Client,
  ask: (options: api.MemberCallOptions) => Promise<Answer>,
): Promise<Answers<Answer>> {
  const members = await client.members();
  const all = await Promise.all(
    members.map((member) =>
      askMember(member, ask).then(
        (answer) => ({ answer }),
        (error: Error) => ({ name: member.name, error }),
      ),
    ),
  );
  const answers = all.flatMap((one) => ('answer' in one ? [one.answer] : []));
  const refusals = all.flatMap((one) => ('error' in one ? [one] : []));
  if (answers.length === 0 && refusals[0] !== undefined) throw refusals[0].error;
  return {
    answers,
    unreachableMembers: refusals.map(({ name, error }) => `${name} (${error.message})`),
  };
}

/** Warns the user that the output may be incomplete because some members did not respond. */
export function noteSilent({
  unreachableMembers,
}: Pick<Answers<unknown>, 'unreachableMembers'>): void {
  if (unreachableMembers.length > 0)
    note(`the output is incomplete because these members did not respond: ${unreachableMembers.join(', ')}`);
}

/** The timeout for the quorum check. It is short because members respond from memory. */
const MEMBERS_MS_MAX = 1_000;

/**
 * Refines the `error` of a failed request by checking the quorum at every reachable member, since a
 * single member may be partitioned while the others work.
 */
export async function byAllMembers(
  client: api.Client,
  error: RollcallError,
): Promise<RollcallError> {
  const word = await ask(client);
  if (word.quorate.length === 0) return noQuorum(word, error.outcome) ?? error;
  if (error.code !== 'NO_QUORUM') return error;
  const text = `the member that received the request is partitioned from the others, of which ${word.quorate.join(', ')} still have a quorum`;
  return new RollcallError('BEHIND', text, { outcome: error.outcome, cause: error });
}

/**
 * Returns a NO_QUORUM error if no responding member has a quorum. Returns undefined if one has, or
 * if none responds.
 */
export async function missingQuorum(client: api.Client): Promise<RollcallError | undefined> {
  const word = await ask(client);
  return word.quorate.length === 0 ? noQuorum(word) : undefined;
}

type Word = Awaited<ReturnType<typeof ask>>;

async function ask(client: api.Client) {
  const picture = await readPicture(client, { timeoutMs: MEMBERS_MS_MAX }).catch(() => undefined);
  const views = picture?.members.flatMap(({ view }) => view ?? []) ?? [];
  return {
    /** The names of the members that respond. */
    answering: views.map(({ name }) => name),
    /** The names of the responding members that have a quorum. */
    quorate: views.filter(({ hasQuorum }) => hasQuorum).map(({ name }) => name),
    /**
     * Whether a majority reports no quorum. Otherwise the members that do not respond may have one.
     */
    isSure: picture !== undefined && isWithoutQuorum(picture.standing, picture.members),
  };
}

function noQuorum(
  { answering, isSure }: Word,
  outcome?: FailureOutcome,
): RollcallError | undefined {
  if (answering.length === 0) return undefined;
  const names = answering.join(', ');
  const verbs = answering.length === 1 ? 'responds, but has' : 'respond, but have';
  const where = isSure ? '' : ` at ${names}`;
  const text = `no quorum${where}: ${names} ${verbs} no leader backed by a majority`;
  return new RollcallError('NO_QUORUM', text, { ...(outcome && { outcome }) });
}

/** Reads the merged events of all members since `since`, in Unix milliseconds. */
export async function readPast(client: api.Client, since: number) {
  const { diagnosis } = client.admin;
  const [{ answers: members, unreachableMembers }, acts] = await Promise.all([
    askEach(client, (options) => diagnosis.events({ ...options, since })),
    actsSince(client, since),
  ]);
  // Use the member's local state, since there may be no quorum.
  const readRoll = async (service: string) =>
    (await client.instances(service, { consistency: 'session' })).instances;
  return {
    events: await tellStayed(readRoll, mergePast({ members, acts, since })),
    unreachableMembers,
  };
}

/**
 * Reads recent audit entries from the connected member's local state, which works even without a
 * quorum.
 */
async function actsSince(client: api.Client, since: number): Promise<api.AuditView[]> {
  const acts: api.AuditView[] = [];
  for await (const act of client.admin.audit({ consistency: 'session' })) {
    if (act.time < since) break;
    acts.push(act);
  }
  return acts;
}

/**
 * Returns the unhealthy services, worst first. Returns undefined without a quorum or read
 * permission.
 */
export async function readUnhealthy(client: api.Client, hasQuorum: boolean) {
  if (!hasQuorum) return undefined;
  return client.services().then(
    (all) => all.filter(({ health }) => health !== 'healthy').sort(compareHealth),
    () => undefined,
  );
}

/** Counts the instances that are UP. Suspects are excluded, because their state is unknown. */
export function countUp(instances: readonly api.Instance[]): number {
  return instances.filter(isHealthy).length;
}
