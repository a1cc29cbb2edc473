/**
 * Identifier types. All numeric ids are safe integers, branded so that a term cannot be passed
 * where an index is expected. Member and cluster ids are hex strings.
 */

type Brand<T, Name extends string> = T & { readonly __brand: Name };

/** Raft's logical clock (thesis 3.3). 0 before the first election. */
export type Term = Brand<number, 'Term'>;

/**
 * Position in the Raft log. The first entry is 1; 0 means "before the log".
 *
 * @hidden
 */
export type Index = Brand<number, 'Index'>;

/**
 * The Raft index of the entry that made a change. Revisions give all changes a total order
 * (docs/design/consensus.md, "Revisions are Raft indexes").
 */
export type Revision = Index;

/** A session id is the revision of the entry that opened the session. 0 means "no session". */
export type SessionId = Brand<number, 'SessionId'>;

/** A random member id of 16 hex digits, generated once per data directory and never reused. */
export type MemberId = Brand<string, 'MemberId'>;

/**
 * The cluster id: a hash of the sorted (name, id) list of the initial members, as 32 hex digits.
 */
export type ClusterId = Brand<string, 'ClusterId'>;

export const asTerm = (n: number): Term => n as Term;
export const asIndex = (n: number): Index => n as Index;
export const asRevision = (n: number): Revision => n as Revision;
export const asSessionId = (n: number): SessionId => n as SessionId;
export const asMemberId = (s: string): MemberId => s as MemberId;
export const asClusterId = (s: string): ClusterId => s as ClusterId;

/**
 * The session id that means "no session". Persistent nodes have it as their owner, and sessionless
 * requests as their sender.
 */
export const NO_SESSION = asSessionId(0);
export const NO_INDEX = asIndex(0);
export const NO_TERM = asTerm(0);

/**
 * Parses a decimal revision, or returns undefined. Any safe integer is valid, because a restore
 * derives revisions of 16 digits from the clock.
 */
export function parseRevisionText(text = ''): Revision | undefined {
  return /^\d+$/.test(text) && Number.isSafeInteger(Number(text))
    ? asRevision(Number(text))
    : undefined;
}
