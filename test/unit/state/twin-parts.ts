/** Types and helpers of the reference model against which the production tree is tested. */
import type { AdvanceCounters, CommandBody, Guard } from '../../../src/model/command.js';
import type { AclEntry } from '../../../src/model/node.js';

export interface TwinNode {
  data: string;
  owner: number;
  kind: string;
  createRevision: number;
  modifyRevision: number;
  childrenRevision: number;
  version: number;
  createCount: number;
  ordinal: number;
  sequence: number;
  incarnation: number;
  address: string;
  acl: readonly AclEntry[];
  aclVersion: number;
}

/** Returns the initial state of a node that is created at the given revision. */
export function blank(data: string, at: number): TwinNode {
  const revisions = { createRevision: at, modifyRevision: at, childrenRevision: at };
  const counts = { version: 0, createCount: 0, ordinal: 0, sequence: 0, incarnation: 0 };
  const open = { acl: [], aclVersion: 0 };
  return { data, owner: 0, kind: 'persistent', address: '', ...open, ...revisions, ...counts };
}

export interface TwinDeparture {
  service: string;
  id: string;
  reason: string;
  who: string;
  address: string;
  session: number;
  revision: number;
}

export interface TwinSession {
  secret: string;
  epoch: number;
  graceMs: number;
  detached: boolean;
  lastSeq: number;
  lastRevision: number;
  acked: number;
  answers: Map<number, string>;
  /** True for a placeholder session, to which no client is attached. */
  isKeeper?: boolean;
}

export interface TwinSuspect extends Pick<TwinNode, 'data' | 'address' | 'acl'> {
  source: 'session' | 'probe';
  revision: number;
}

/** Parses node data as JSON. The reference model stores data as comma-separated byte values. */
export function jsonOf(data: string): Record<string, unknown> {
  return JSON.parse(Buffer.from(data.split(',').map(Number)).toString());
}

/**
 * Returns the data of a listed suspect or, with `down`, of an unlisted suspect whose probe timed
 * out.
 */
export function asSuspect(data: string, how: TwinSuspect['source'] | 'down'): string {
  const mark = how === 'down' ? { state: 'DOWN', timedOut: true } : { suspect: how };
  const json = { ...jsonOf(data), enabled: false, ...mark };
  return String(new Uint8Array(Buffer.from(JSON.stringify(json))));
}

export function plain(body: CommandBody): unknown {
  return JSON.parse(JSON.stringify(body));
}

/** Returns the length in bytes of node data that is stored as comma-separated byte values. */
export function lengthOf(data: string): number {
  return data === '' ? 0 : data.split(',').length;
}

/** Returns true if adding these nodes and bytes at the given path would exceed any quota. */
export function isOver(
  nodes: ReadonlyMap<string, TwinNode>,
  quotas: ReadonlyMap<string, { readonly nodes: number; readonly bytes: number }>,
  more: { readonly paths: readonly string[]; readonly bytes: number; readonly at: string },
): boolean {
  return [...quotas].some(([top, limits]) => {
    const isUnder = (path: string) => top === '/' || path === top || path.startsWith(`${top}/`);
    if (!isUnder(more.at)) return false;
    const standing = [...nodes].filter(([path]) => isUnder(path));
    const held = standing.reduce((sum, [, { data }]) => sum + lengthOf(data), 0);
    const added = more.paths.filter(isUnder).length;
    const isNodes = limits.nodes > 0 && added > 0 && standing.length + added > limits.nodes;
    return isNodes || (limits.bytes > 0 && more.bytes > 0 && held + more.bytes > limits.bytes);
  });
}

export function holds(guard: Guard, node: TwinNode | undefined): boolean {
  const { path: _, exists, ...rest } = guard;
  if (exists !== undefined && exists !== (node !== undefined)) return false;
  return Object.entries(rest).every(
    ([key, value]) => String(node?.[key as keyof TwinNode]) === String(value),
  );
}

export function allows(
  { acl }: TwinNode,
  permission: number,
  identities: readonly string[],
): boolean {
  if (acl.length === 0) return true;
  return acl.some(
    ({ scheme, id, permissions }) =>
      (permissions & permission) !== 0 &&
      (scheme === 'world' || identities.includes(`${scheme}:${id}`)),
  );
}

export function raise(
  node: TwinNode,
  { version, createCount }: AdvanceCounters,
  at: { readonly revision: number; readonly may: (permission: number) => boolean },
): 'set' | 'DENIED' {
  const isOurs = node.createRevision === at.revision;
  if (!isOurs && createCount > node.createCount && !at.may(4)) return 'DENIED';
  if (!isOurs && version > node.version && !at.may(2)) return 'DENIED';
  if (version > node.version) node.modifyRevision = at.revision;
  node.version = Math.max(version, node.version);
  node.createCount = Math.max(createCount, node.createCount);
  return 'set';
}
