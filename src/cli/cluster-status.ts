/**
 * The cluster as one of its members knows it: whom that one hears, and what each says to it of itself, so that it is enough to
 * reach one. What is reached from here stands beside it, and decides nothing: our own way to a member may be the one that is cut.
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

/** One that takes longer is not waited for. */
const MEMBER_TIMEOUT_MS = 1_500;
/** The member that is asked gives the other half of it. */
const PASSED_TIMEOUT_MS = 2_000;

export async function readPicture(
  client: api.Client,
  options: api.MemberCallOptions = {},
): Promise<Picture> {
  const first = await client.status(options);
  const known = await client.members(options);
  const rows = await Promise.all(known.map((member) => lookAt(client, member, first)));
  const own = rows.flatMap(({ view }) => view ?? []);
  // One that is cut off knows nothing of the quorum on the other side. Of two the later leader counts.
  const [standing = first] = [first, ...own]
    .filter(({ hasQuorum }) => hasQuorum)
    .sort((a, b) => b.term - a.term);
  const { leader } = standing;
  const ears = leader ?? standing.name;
  if (ears === first.name) return { standing, members: rows };
  // Who follows is known best to the leader: others may not hear somebody whom it hears.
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

/** A question to one member: through the one in use, or at its own address where that one cannot pass it on. */
export async function askMember<Answer>(
  member: Pick<api.MemberSummary, 'name' | 'address'> | undefined,
  ask: (options: api.MemberCallOptions) => Promise<Answer>,
  timeoutMs = PASSED_TIMEOUT_MS,
): Promise<Answer> {
  if (member === undefined) throw new Error('there is no such member');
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
  // It has just answered, be it through a forwarded port.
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

/** Whoever refuses us is there. */
function reachOf(error: unknown): Reach {
  const isRefusal = isRollcallError(error, 'UNAUTHENTICATED') || isRollcallError(error, 'DENIED');
  return isRefusal ? 'refused' : 'no answer';
}

interface Answers<Answer> {
  readonly answers: readonly Answer[];
  /** Names of those that gave none, each with the reason. */
  readonly unreachableMembers: readonly string[];
}

/**
 * The same question to every member, each of which answers for itself. Rejects with the first refusal when no member
 * answers: an empty list would say that there is nothing.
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

/** What is shown may lack something: whoever reads it must know. */
export function noteSilent({
  unreachableMembers,
}: Pick<Answers<unknown>, 'unreachableMembers'>): void {
  if (unreachableMembers.length > 0)
    note(`incomplete, since these members told nothing: ${unreachableMembers.join(', ')}`);
}

/** The answer comes from a member's own memory. */
const MEMBERS_MS_MAX = 1_000;

/**
 * Every member that answers has its say: one alone may be cut off from the others, which work. `error`: the cluster, or
 * the member that was asked, did not answer as it should.
 */
export async function byAllMembers(
  client: api.Client,
  error: RollcallError,
): Promise<RollcallError> {
  const word = await ask(client);
  if (word.quorate.length === 0) return noQuorum(word, error.outcome) ?? error;
  if (error.code !== 'NO_QUORUM') return error;
  const text = `the member that was asked is cut off from the others, of which ${word.quorate.join(', ')} work`;
  return new RollcallError('BEHIND', text, { outcome: error.outcome, cause: error });
}

/** undefined: there is a quorum, or no member answers. */
export async function missingQuorum(client: api.Client): Promise<RollcallError | undefined> {
  const word = await ask(client);
  return word.quorate.length === 0 ? noQuorum(word) : undefined;
}

type Word = Awaited<ReturnType<typeof ask>>;

async function ask(client: api.Client) {
  const picture = await readPicture(client, { timeoutMs: MEMBERS_MS_MAX }).catch(() => undefined);
  const views = picture?.members.flatMap(({ view }) => view ?? []) ?? [];
  return {
    /** Names of the members that answer. */
    answering: views.map(({ name }) => name),
    /** Of them, those that are in touch with a majority. */
    quorate: views.filter(({ hasQuorum }) => hasQuorum).map(({ name }) => name),
    /** A majority has none. Otherwise the members that do not answer may have one. */
    isSure: picture !== undefined && isWithoutQuorum(picture.standing, picture.members),
  };
}

function noQuorum(
  { answering, isSure }: Word,
  outcome?: FailureOutcome,
): RollcallError | undefined {
  if (answering.length === 0) return undefined;
  const names = answering.join(', ');
  const verbs = answering.length === 1 ? 'answers, but knows' : 'answer, but know';
  const where = isSure ? '' : ` at ${names}`;
  const text = `no quorum${where}: ${names} ${verbs} of no leader with a majority behind it now`;
  return new RollcallError('NO_QUORUM', text, { ...(outcome && { outcome }) });
}

/** `since`: milliseconds since 1970. */
export async function readPast(client: api.Client, since: number) {
  const { diagnosis } = client.admin;
  const [{ answers: members, unreachableMembers }, acts] = await Promise.all([
    askEach(client, (options) => diagnosis.events({ ...options, since })),
    actsSince(client, since),
  ]);
  // What this member knows will do: there may be no quorum.
  const readRoll = async (service: string) =>
    (await client.instances(service, { consistency: 'session' })).instances;
  return {
    events: await tellStayed(readRoll, mergePast({ members, acts, since })),
    unreachableMembers,
  };
}

/** From what the member in use has, which it also tells while there is no quorum. */
async function actsSince(client: api.Client, since: number): Promise<api.AuditView[]> {
  const acts: api.AuditView[] = [];
  for await (const act of client.admin.audit({ consistency: 'session' })) {
    if (act.time < since) break;
    acts.push(act);
  }
  return acts;
}

/** The unhealthy services, the worst first. Undefined without a quorum or permission to read. */
export async function readUnhealthy(client: api.Client, hasQuorum: boolean) {
  if (!hasQuorum) return undefined;
  return client.services().then(
    (all) => all.filter(({ health }) => health !== 'healthy').sort(compareHealth),
    () => undefined,
  );
}

/** Of a suspect nobody knows whether it is still UP. */
export function countUp(instances: readonly api.Instance[]): number {
  return instances.filter(isHealthy).length;
}
