/**
 * The transitions of a service's primary record. Where the truth cannot be known, they choose no
 * primary instead of one that may be outdated. Each returns the same record if nothing changes.
 *
 * Invariant: the primary is not among the excluded servers, and none of those is listed twice.
 */
import { NO_INDEX, type Revision } from '../../model/id-types.js';
import { hasPort } from '../../model/instance.js';
import type {
  Claimant,
  ExcludedClaimant,
  PrimaryRecord,
  PrimaryStatus,
} from '../../model/primary.js';
import { EXCLUDED_CLAIMANTS_MAX } from '../limits.js';

export const EMPTY_RECORD: PrimaryRecord = {
  excluded: [],
  isIncomplete: false,
  isContested: false,
  isUnconfirmed: false,
  promotionRevision: NO_INDEX,
};

type Comparison = (a: Claimant, b: Claimant) => boolean;

const hasSameId: Comparison = (a, b) => a.id === b.id;
export const hasSameEndpoint: Comparison = (a, b) =>
  a.address === b.address && a.port === b.port && (hasPort(a) || hasSameId(a, b));
/** A generated id contains the port, so a server that restarts on a free port changes both. */
const mayHaveChangedPort: Comparison = (a, b) =>
  a.address === b.address && [a, b].every(({ id, port }) => id.includes(`-${port}`));

const TRAITS = [hasSameId, hasSameEndpoint, mayHaveChangedPort];

export function isSameClaimant(a: Claimant | undefined, b: Claimant): boolean {
  return a !== undefined && hasSameId(a, b) && hasSameEndpoint(a, b);
}

/** Returns the annotation of an instance that has the tag. */
export function getStatus(record: PrimaryRecord, claimant: Claimant): PrimaryStatus {
  if (isSameClaimant(record.primary, claimant))
    return record.isUnconfirmed ? 'unconfirmed' : 'current';
  return findExcluded(record, claimant)?.status ?? 'refused';
}

function findExcluded({ excluded }: PrimaryRecord, claimant: Claimant) {
  return excluded.find((other) => isSameClaimant(other, claimant));
}

/**
 * Returns the excluded server that a claimant may be, under another id, address or port. A trait
 * that the primary has too says nothing, because the claimant may just as well be the primary.
 */
function findSimilarExcluded(record: PrimaryRecord, claimant: Claimant) {
  const { primary, excluded } = record;
  const comparisons = TRAITS.filter(
    (matches) => primary === undefined || !matches(primary, claimant),
  );
  return (
    findExcluded(record, claimant) ??
    excluded.find((other) => comparisons.some((matches) => matches(other, claimant)))
  );
}

/** Makes a server the primary because an operator said so, or because it has gained the tag. */
export function promote(
  record: PrimaryRecord,
  claimant: Claimant,
  promotionRevision: Revision,
): PrimaryRecord {
  return { ...elect(record, claimant), isContested: false, promotionRevision };
}

export interface ClaimFacts {
  /** True if the recorded primary is DOWN, a suspect or gone. */
  readonly hasPrimaryFailed: boolean;
  /** True if a restore may have lost a later promotion than the record has. */
  readonly mayBeOutdated: boolean;
}

/** Decides the claim of a server that has registered with the tag. */
export function decideClaim(
  record: PrimaryRecord,
  claimant: Claimant,
  { hasPrimaryFailed, mayBeOutdated }: ClaimFacts,
): PrimaryRecord {
  const { primary, isContested, isIncomplete } = record;
  if (isSameClaimant(primary, claimant)) return record;
  if (mayBeOutdated && primary !== undefined) return contest(record, [claimant]);
  const similar = findSimilarExcluded(record, claimant);
  if (similar !== undefined) return exclude(record, claimant, similar.status);
  const isVacant = primary === undefined || hasPrimaryFailed;
  // It is the primary under a second id, so it may take the role when the first one has ended.
  if (!isVacant && hasSameEndpoint(primary, claimant)) return record;
  if (!isVacant || isContested || isIncomplete) return exclude(record, claimant, 'refused');
  return { ...elect(record, claimant), isUnconfirmed: mayBeOutdated };
}

/**
 * Decides among all current claims at once, after a time in which their order was not recorded. A
 * single claim wins, unless it comes from a server that was excluded before.
 */
export function decideUnorderedClaims(
  record: PrimaryRecord,
  claimants: readonly Claimant[],
): PrimaryRecord {
  const candidates = claimants.filter(
    (claimant) =>
      isSameClaimant(record.primary, claimant) || !findSimilarExcluded(record, claimant),
  );
  if (candidates.length > 1) return contest(record, candidates);
  const facts = { hasPrimaryFailed: true, mayBeOutdated: false };
  const initial = candidates.length === 0 ? dismissPrimary(record, 'refused') : record;
  return claimants.reduce((current, claimant) => decideClaim(current, claimant, facts), initial);
}

/** Ends the role or the exclusion of a server that has been seen without the tag. */
export function withdraw(record: PrimaryRecord, claimant: Claimant): PrimaryRecord {
  if (isSameClaimant(record.primary, claimant)) return withoutPrimary(record);
  const entry = findExcluded(record, claimant);
  if (entry === undefined) return record;
  return { ...record, excluded: record.excluded.filter((other) => other !== entry) };
}

/** Carries the decision about a registration over to its new address or port. */
export function move(record: PrimaryRecord, from: Claimant, to: Claimant): PrimaryRecord {
  if (isSameClaimant(from, to) || isSameClaimant(record.primary, to)) return record;
  if (isSameClaimant(record.primary, from)) return { ...withdraw(record, to), primary: to };
  return exclude(record, to, findExcluded(record, from)?.status ?? 'refused');
}

function elect(record: PrimaryRecord, claimant: Claimant): PrimaryRecord {
  return { ...dismissPrimary(withdraw(record, claimant), 'superseded'), primary: claimant };
}

function contest(record: PrimaryRecord, claimants: readonly Claimant[]): PrimaryRecord {
  const contested = { ...dismissPrimary(record, 'refused'), isContested: true };
  return claimants.reduce<PrimaryRecord>(
    (current, claimant) => exclude(current, claimant, 'refused'),
    contested,
  );
}

function dismissPrimary(record: PrimaryRecord, status: ExcludedClaimant['status']): PrimaryRecord {
  return record.primary ? exclude(withoutPrimary(record), record.primary, status) : record;
}

function withoutPrimary({ primary: _, ...record }: PrimaryRecord): PrimaryRecord {
  return { ...record, isUnconfirmed: false };
}

function exclude(
  record: PrimaryRecord,
  claimant: Claimant,
  status: ExcludedClaimant['status'],
): PrimaryRecord {
  if (findExcluded(record, claimant) !== undefined) return record;
  const excluded = [...record.excluded, { ...claimant, status }];
  if (excluded.length <= EXCLUDED_CLAIMANTS_MAX) return { ...record, excluded };
  // A server that keeps changing its id or its address must not displace the entries of others.
  const earlier = record.excluded.find((other) =>
    TRAITS.some((matches) => matches(other, claimant)),
  );
  const dropped = earlier ?? excluded[0];
  return {
    ...record,
    excluded: excluded.filter((other) => other !== dropped),
    isIncomplete: record.isIncomplete || earlier === undefined,
  };
}
