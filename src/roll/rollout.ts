/**
 * How a new version of a service gets its users, step by step, and what follows from how it fares. Where a rollout stands is written among
 * the service's settings, with the split that it sets, so whoever reads them can go on from there. A split that somebody else has set
 * since ends it. Pure. Invariant: a share grows only after the version has done well in enough answers under the share before.
 */
import { fieldProblem, ROLLOUT } from '../codec/balancing-fields.js';
import type { CallCounts } from '../types/calls.js';
import type { Rollout, RolloutState } from '../types/rollout.js';
import type { ServiceSettings } from '../types/settings.js';
import { fieldsOf, splitOf, stageOf } from './split.js';

export function rolloutOf(settings: Pick<ServiceSettings, 'fields'>): Rollout | undefined {
  const split = splitOf(settings);
  const texts = ROLLOUT.map((name) => settings.fields[name] ?? '');
  const isWhole = ROLLOUT.every((name, i) => fieldProblem(name, texts[i]!) === undefined);
  const [stage, state, steps, every, since, usual, why] = texts as string[];
  if (split === undefined || !isWhole || stage !== stageOf(split)) return undefined;
  const [failures, requests] = usual!.split('/').map(Number);
  return {
    split,
    state: state as RolloutState,
    steps: steps!.split(',').map(Number),
    everyMs: Number(every),
    since: Number(since),
    usual: { requests: requests!, failures: failures! },
    why: why!,
  };
}

/** Its split among them. */
export function rolloutFields(rollout: Rollout): Record<string, string> {
  const { split, state, steps, everyMs, since, usual, why } = rollout;
  const texts = [
    stageOf(split),
    state,
    steps.join(','),
    String(everyMs),
    String(since),
    `${usual.failures}/${usual.requests}`,
    why,
  ];
  return { ...fieldsOf(split), ...Object.fromEntries(ROLLOUT.map((name, i) => [name, texts[i]!])) };
}

export function isOver({ state }: Rollout): boolean {
  return state === 'done' || state === 'returned';
}

export function returned(rollout: Rollout, why: string, now: number): Rollout {
  return { ...rollout, split: { ...rollout.split, weight: 0 }, state: 'returned', since: now, why };
}

export type SideCounts = Readonly<Record<'old' | 'new', CallCounts>>;

interface Seen {
  /** Under the present share. */
  readonly reports: readonly SideCounts[];
  /** For how long it has been in force. */
  readonly forMs: number;
  readonly now: number;
}

/** What is to be written; undefined: it stays where it is. */
export function nextOf(rollout: Rollout, { reports, forMs, now }: Seen): Rollout | undefined {
  const { split, state, steps, everyMs } = rollout;
  const { verdict, ...sides } = judge(reports, rollout.usual);
  if (verdict === 'ill') return returned(rollout, complaintOf(sides), now);
  if (verdict === 'unknown' || state !== 'running' || forMs < everyMs) return undefined;
  const weight = steps.find((step) => step > split.weight);
  if (weight === undefined) return { ...rollout, state: 'done', since: now };
  const { old } = fairOf(reports);
  const usual = old.requests >= ANSWERS_MIN ? old : rollout.usual;
  return { ...rollout, split: { ...split, weight }, since: now, usual };
}

function complaintOf(sides: SideCounts): string {
  return `it failed ${describeFared(sides.new)}, the old version ${describeFared(sides.old)}`;
}

/** "12 of 240 calls (5 %)". */
export function describeFared({ requests, failures }: CallCounts): string {
  const share =
    failures === 0 ? '' : ` (${Number(((100 * failures) / requests).toPrecision(2))} %)`;
  return `${failures} of ${requests} calls${share}`;
}

export interface Judged extends SideCounts {
  readonly verdict: 'well' | 'ill' | 'unknown';
}

/** Fewer say nothing of a version that fails one call in a hundred. */
export const ANSWERS_MIN = 500;
const FAILURES_MIN = 5;
/**
 * Squared. A version is looked at every second, and each look may be wrong: with 4 a good one would be taken for ill in up to 20 of 5000
 * rollouts, with this in 3.
 */
const DEVIATIONS = 4.5 ** 2;
/** So much more often than the old one: less is nobody's reason to return, however certain it is. */
const RATIO_MIN = 1.5;

/**
 * Whether a new version of a service fails more often than the old one, by the word of their callers: well, ill, or not known yet.
 * Where more than two identities report, none counts for more than half of what decides. `usual`: how the old version fared before,
 * for when it has hardly any calls left.
 */
export function judge(reports: readonly SideCounts[], usual: CallCounts): Judged {
  const all = sumOf(reports);
  const fair = fairOf(reports);
  const isIll = (sides: SideCounts): boolean => isWorse(sides.new, known(sides.old, usual));
  if (isIll(fair)) return { ...all, verdict: 'ill' };
  // What one identity alone complains of returns no version, but holds it where it is.
  const isWell = fair.new.requests >= ANSWERS_MIN && !isIll(all);
  return { ...all, verdict: isWell ? 'well' : 'unknown' };
}

/** All that callers have seen. */
export function sumOf(reports: readonly SideCounts[]): SideCounts {
  return sidesOf(reports, sum);
}

/** What counts of them. */
export function fairOf(reports: readonly SideCounts[]): SideCounts {
  return reports.length > 2 ? sidesOf(reports, capped) : sumOf(reports);
}

/** Of which nothing is known either, the old version has done well. */
function known(old: CallCounts, usual: CallCounts): CallCounts {
  if (old.requests >= ANSWERS_MIN) return old;
  return { ...usual, requests: Math.max(usual.requests, ANSWERS_MIN) };
}

function isWorse(fresh: CallCounts, old: CallCounts): boolean {
  if (fresh.failures < FAILURES_MIN) return false;
  const isMore = fresh.failures * old.requests > RATIO_MIN * old.failures * fresh.requests;
  return isMore && surprise(fresh, old) >= DEVIATIONS;
}

/**
 * How little two such counts go together if both fail equally often, as the square of standard deviations. By the ratio of likelihoods:
 * where few failures are expected, a difference divided by its deviation takes three bad calls in a row for a proof.
 */
function surprise(a: CallCounts, b: CallCounts): number {
  const total = a.requests + b.requests;
  const failures = a.failures + b.failures;
  const part = (seen: number, expected: number): number =>
    seen === 0 ? 0 : 2 * seen * Math.log(seen / expected);
  return [a, b].reduce((deviance, { requests, failures: failed }) => {
    const share = requests / total;
    const good = part(requests - failed, (total - failures) * share);
    return deviance + part(failed, failures * share) + good;
  }, 0);
}

type Add = (counts: readonly number[]) => number;

function sidesOf(reports: readonly SideCounts[], add: Add): SideCounts {
  const side = (which: keyof SideCounts): CallCounts => {
    const requests = add(reports.map((report) => report[which].requests));
    const failures = add(reports.map((report) => report[which].failures));
    return { requests, failures: Math.min(failures, requests) };
  };
  return { old: side('old'), new: side('new') };
}

const sum: Add = (counts) => counts.reduce((total, count) => total + count, 0);

/** The largest counts for no more than all others together. */
const capped: Add = (counts) => {
  const total = sum(counts);
  return Math.min(total, 2 * (total - Math.max(...counts)));
};
