/**
 * What the page shows: each view whole, as a member makes it and a browser draws it. A member sends a view again when it has changed, so
 * the page keeps no state of its own but the place where somebody is. Times are milliseconds since 1970, latencies milliseconds.
 */

import type { Instance } from './instance.js';
import type { ServiceHealth } from './service-health.js';

/** Beside every view: through whom it is seen, and what whoever looks may do. */
export interface Frame {
  /** As its operator calls the cluster; "rollcall" where he gave it no name. */
  readonly cluster: string;
  /** Random, the same at all members for as long as the cluster lives. */
  readonly clusterId: string;
  readonly namespace: string;
  /** The member that answers, and where the page stands at the others. */
  readonly member: string;
  readonly others: readonly { readonly name: string; readonly url: string }[];
  /** Of the member's clock, when it made the view. */
  readonly time: number;
  readonly revision: number;
  /** Since when the member has had no leader; 0: it has one. */
  readonly leaderlessSince: number;
  /** How somebody is known, as "token:ann"; empty: nobody asked who he is. */
  readonly who: string;
  /** With what this view shows. */
  readonly may: {
    /** Drain, take off, end sessions. */
    readonly operate: boolean;
    readonly write: boolean;
    /** Where there are no rules, values are shown on the member's own machine only. */
    readonly readValues: boolean;
  };
  /** Whoever reaches the cluster may change everything. */
  readonly isOpen: boolean;
}

interface Framed {
  readonly frame: Frame;
}

export interface Problem {
  /** broken: somebody is hurt now. risk: the next fault will hurt. */
  readonly level: 'broken' | 'risk';
  /** A word in capitals, as SHORT, NO LEADER, LOST, SUSPECT, FAILING, SLOW, RISK. */
  readonly word: string;
  /** "web has 9 of 12 instances UP" */
  readonly text: string;
  readonly since: number;
  /** Where its cause is seen: a place of the page, as "services/web?tab=left". */
  readonly cause: string;
  /** The words of that link: "Who left, and why". */
  readonly causeText: string;
}

export interface Counts {
  readonly up: number;
  readonly starting: number;
  readonly draining: number;
  readonly down: number;
  readonly suspect: number;
  readonly missing: number;
}

/** As callers tell all members, of the last minute or two. */
export interface Calls {
  readonly perSecond: number;
  readonly failures: number;
  /** Of all requests, 0 to 1. */
  readonly failedShare: number;
  readonly medianMs: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  /** That tell; of all services together: those of the one that has most. */
  readonly callers: number;
}

/** One line of what has happened. */
export interface Happening {
  /** A key that stays the same, for lists. */
  readonly id: string;
  readonly time: number;
  /**
   * As `rollcall events` has it: joined, lost, left, replaced, suspect; leader, start, warning, error; and of people: drain, undrain,
   * deregister, revoke, settings, change (of a value), delete, access, …
   */
  readonly kind: string;
  /** "3 instances: all of host7; disconnected; web" */
  readonly text: string;
  /** Who did it, and why; empty: nobody's act. */
  readonly who: string;
  readonly why: string;
  /** Where more is seen, a place of the page; empty: nowhere. */
  readonly place: string;
}

export interface NowView extends Framed {
  /** The worst first, at most 50; empty: all is well. */
  readonly problems: readonly Problem[];
  readonly problemsInAll: number;
  readonly services: number;
  readonly counts: Counts;
  /** Undefined: no caller reports. */
  readonly calls?: Calls;
  /** Members that did not say how calls go: what callers told them is missing. */
  readonly callsSilent: readonly string[];
  /** "The cluster survives the loss of one.", "One more loss stops writes."; empty: he who looks may not know. */
  readonly survival: string;
  /** Of the last 15 minutes, newest first, at most 50. */
  readonly happenings: readonly Happening[];
  /** What cannot be seen by whoever looks, and who sees it, in a sentence; empty: everything is shown. */
  readonly unseen: string;
}

export interface ServiceRow extends Counts, ServiceHealth {
  readonly name: string;
  readonly instances: number;
  /** 0: nobody has said how many are to be UP. */
  readonly expected: number;
  /** Since when it has these counts; 0: nobody was ever there. */
  readonly since: number;
  readonly calls?: Calls;
  /** The reason for its health as text; empty if there is nothing to report. */
  readonly reasonText: string;
}

/** Query: find, problems=true, order (problems, name, calls, failed), from. */
export interface ServicesView extends Framed {
  /** At most 200. */
  readonly rows: readonly ServiceRow[];
  /** Of how many that match, and that are there. */
  readonly matching: number;
  readonly all: number;
  /** When nothing matches: names that are near. */
  readonly closest: readonly string[];
}

export interface InstanceRow
  extends Pick<Instance, 'id' | 'state' | 'address' | 'port' | 'url' | 'zone' | 'weight' | 'tags'> {
  readonly isSuspect: boolean;
  readonly version: string;
  readonly joined: number;
  /** 0: it is static. */
  readonly session: number;
  /** An operator's word, when one stands. `until` 0: until lifted. */
  readonly override?: {
    readonly action: 'drain' | 'deregister';
    readonly until: number;
    readonly who: string;
    readonly why: string;
  };
  readonly calls?: Calls;
}

export interface GoneRow {
  readonly id: string;
  readonly address: string;
  readonly port: number;
  readonly time: number;
  /** disconnected, expired, closed, … */
  readonly reason: string;
  /** The same in a sentence, with what to do. */
  readonly text: string;
  readonly who: string;
  /** It has come again, and is on the roll. */
  readonly isBack: boolean;
}

/** Query: find, state, tag, zone, from. */
export interface ServiceView extends Framed {
  readonly service: ServiceRow;
  /** At most 200, those with a problem first, else by id. */
  readonly instances: readonly InstanceRow[];
  readonly matching: number;
  /** Of the last 15 minutes, newest first, each once. */
  readonly gone: readonly GoneRow[];
  /** At most 200, the worst off first. */
  readonly callers: readonly {
    readonly name: string;
    readonly address: string;
    /** What it knows is old. */
    readonly isBehind: boolean;
  }[];
  /** As in NowView. */
  readonly callsSilent: readonly string[];
  /** Members that did not say who calls. */
  readonly silent: readonly string[];
  /** As in NowView, of its callers. */
  readonly unseen: string;
  /** Its settings as JSON text, as `rollcall services show` has them. */
  readonly settings: string;
  /** Where its rollout stands, and since when. */
  readonly rollout?: {
    readonly text: string;
    readonly since: number;
    /** The results of both versions, and what blocks a promotion. Empty once it is over. */
    readonly details: readonly string[];
  };
}

export interface ValueVersion {
  /** Revision that wrote it: what `restore` names. */
  readonly revision: number;
  readonly version: number;
  readonly time: number;
  readonly who: string;
  readonly why: string;
  readonly bytes: number;
}

/** Query: path, or find with a part of a name or, below `path`, of a value; after: the last path that was shown. */
export interface ValuesView extends Framed {
  readonly path: string;
  /** Undefined: there is no such node, or it may not be known. */
  readonly value?: ValueVersion & {
    readonly kind: string;
    /** Undefined: it is no text, may not be read, or is longer than 64 KiB: the API gives its bytes. */
    readonly text?: string;
    readonly mayRead: boolean;
    readonly mayWrite: boolean;
  };
  /** Newest first; the first is what stands now. */
  readonly history: readonly ValueVersion[];
  /** Names of nodes below, or with `find` whole paths: at most 200. */
  readonly children: readonly {
    readonly path: string;
    readonly children: number;
    readonly bytes: number;
  }[];
  readonly hasMore: boolean;
}

/** Query: kind (people, instances, members), find, before (a time). At most 200 at once. */
export interface EventsView extends Framed {
  readonly happenings: readonly Happening[];
  /** Members that did not answer. */
  readonly silent: readonly string[];
  /** All that answered have seen everything since then. */
  readonly since: number;
  readonly hasMore: boolean;
  /** As in NowView. */
  readonly unseen: string;
}

export interface MemberRow {
  readonly name: string;
  readonly address: string;
  /** "leader", "follows r1", "no answer" */
  readonly role: string;
  readonly isWell: boolean;
  /** It does not answer: somebody should look at its machine. */
  readonly isAbsent: boolean;
  readonly trouble: string;
  readonly version: string;
  /** Changes that it has not applied yet; undefined: nobody knows. */
  readonly behind?: number;
}

export interface ClusterView extends Framed {
  readonly members: readonly MemberRow[];
  readonly survival: string;
  /** Which tokens expire soon, and what to do. Absent if the viewer may see none. */
  readonly tokenWarning?: string;
  /** At most 200, the oldest first. */
  readonly sessions: readonly {
    readonly id: number;
    /** As the command line writes it: 0x14c. */
    readonly name: string;
    /** What its client says of itself. */
    readonly label: string;
    /** Member through which it is attached. */
    readonly member: string;
    readonly nodes: number;
    readonly opened: number;
    /** Its connection is closed: it ends soon. */
    readonly isDetached: boolean;
  }[];
  readonly sessionsInAll: number;
  /** As in NowView, of sessions. */
  readonly unseen: string;
  readonly nodes: number;
  readonly watches: number;
}

/** Query: text, a part of a name, a host or a port. What there is much of comes cut short. */
export interface FindView extends Framed {
  readonly services: readonly ServiceRow[];
  readonly instances: readonly { readonly service: string; readonly id: string }[];
  /** Who has left and is not back, the latest first. */
  readonly gone: readonly (GoneRow & { readonly service: string })[];
  /** Paths. */
  readonly values: readonly string[];
  readonly happenings: readonly Happening[];
}

/** By the name under which each is asked for: GET ui/views/NAME. */
export interface Views {
  readonly overview: NowView;
  readonly services: ServicesView;
  readonly service: ServiceView;
  readonly values: ValuesView;
  readonly events: EventsView;
  readonly cluster: ClusterView;
  readonly find: FindView;
}
