/** The commands that change the records of hosts. */
import type { AgentReport } from './agent-problems.js';
import type { ChangeAuthor } from './audit-records.js';

/** Records that the envelope's session is that of a host's agent, until the session ends. */
export interface AnnounceHost extends AgentReport {
  readonly kind: 'announceHost';
  readonly host: string;
  /** Distinguishes a new or reimaged machine from an earlier one with the same name. */
  readonly agentId: string;
  readonly address: string;
}

/** Drains the present and later instances of a host, and replaces its earlier drain. */
export interface DrainHost extends ChangeAuthor {
  readonly kind: 'drainHost';
  /** The name of the host, or an address that its agent advertises. */
  readonly host: string;
  /** When the drain expires, in Unix milliseconds. 0 keeps it until it is lifted. */
  readonly until: number;
  /** If true, the host may be unknown, or have the last capacity of a service. */
  readonly force: boolean;
  /** If set, the revision that the host's drain must have, or 0 if it must have none. */
  readonly overrideRevision?: number | undefined;
}

/** Lifts the drain of a host. The overrides of its instances stay. */
export interface UndrainHost extends ChangeAuthor {
  readonly kind: 'undrainHost';
  readonly host: string;
  /** If set, the command lifts only a drain with this revision. */
  readonly overrideRevision?: number | undefined;
}

/** Removes the record of a host that has no running agent, and with it the host's drain. */
export interface RemoveHost extends ChangeAuthor {
  readonly kind: 'removeHost';
  readonly host: string;
  /** If set, the revision that the host's drain must have, if it has one. */
  readonly overrideRevision?: number | undefined;
}

/**
 * Leader-only command that removes what has expired by the time of its log entry: a host's drain,
 * and its agents that have been down for too long.
 */
export interface ExpireHost {
  readonly kind: 'expireHost';
  /** The root of the host's namespace. */
  readonly root: string;
  readonly host: string;
}

export type HostCommand = AnnounceHost | DrainHost | UndrainHost | RemoveHost | ExpireHost;
