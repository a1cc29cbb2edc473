/** What may be asked of the state, and what is answered. When a read runs is another's: `clients/reads.ts`. */

import type { AccessMode, NamedRule, Verb, Verdict } from '../model/access.js';
import type { Departure, NodeVersion, ShownAct } from '../model/audit-records.js';
import type { Register } from '../model/command.js';
import type { Revision, SessionId } from '../model/ids.js';
import type { InstanceFilter, RememberedSuspect } from '../model/instance.js';
import type {
  AclEntry,
  Creation,
  NameList,
  NodeStat,
  OverrideOf,
  QuotaUsage,
  TreeNode,
} from '../model/node.js';
import type { Refused } from '../model/outcome.js';
import type { ServiceHealth } from '../model/service-health.js';
import type { SessionInfo, TtlSession } from '../model/session.js';
import type { ServiceSettings } from '../model/settings.js';
import type { RuleChange, ServiceLoss } from '../state/rbac/revocation.js';
import type { ClaimPreview } from '../state/state-machine.js';
import type { NamespaceView } from '../state/view.js';

interface About<Type> {
  readonly type: Type;
  readonly path: string;
}

interface AboutService<Type> {
  readonly type: Type;
  readonly service: string;
}

/** A page of them: as many as `limit`, after one of them. */
interface Page<After = string> {
  readonly after: After;
  readonly limit: number;
}

interface Routing {
  /** Also asks for the effective weights of the instances that match the filter. */
  readonly effective?: { readonly filter: InstanceFilter | undefined };
}

export type Query =
  | PointRead
  | (About<'list'> & Page & { readonly withData: boolean })
  /** A node and everything below, parents first; `after` is a path. */
  | (About<'subtree'> & Page & { readonly withData: boolean })
  /** How many nodes there are below. */
  | About<'count'>
  /** The ephemeral nodes of the asker's session whose paths begin so. */
  | { readonly type: 'owned'; readonly prefix: string }
  /** At one revision, each answered in its place as if alone. At most POINT_READS_MAX. */
  | { readonly type: 'several'; readonly queries: readonly PointRead[] }
  | About<'acl'>
  /** What stands at a path, and stood there. */
  | About<'history'>
  | { readonly type: 'quotas' }
  /** All of them, in the default one. */
  | { readonly type: 'namespaces' }
  /** Instances in the order of joining, after one of them. */
  | (AboutService<'instances'> & Page<Creation | undefined> & Routing)
  | (Page & { readonly type: 'services' })
  | AboutService<'service'>
  /** `service` empty: of all. `after` is "service/id". */
  | (AboutService<'overrides'> & Page)
  /** Sorted by id; `after` is an id. */
  | (AboutService<'suspects'> & Page)
  /** `id` empty: of all that were in the service. */
  | (AboutService<'departures'> & { readonly id: string })
  /** The TTL registration with this id. Internal: no adapter passes the result to a client. */
  | (AboutService<'ttlClaim'> & { readonly id: string })
  /** Of all services, the latest first: those with this text in their id or address. */
  | { readonly type: 'left'; readonly find: string }
  | (Page<SessionId> & { readonly type: 'sessions' })
  /** One session and the paths of its nodes. */
  | (Page & { readonly type: 'session'; readonly session: SessionId })
  /** Operators' acts, newest first; `before` 0: from the newest. */
  | {
      readonly type: 'audit';
      readonly before: Revision;
      readonly limit: number;
      /** Also changes that ended values which are kept. */
      readonly withValues: boolean;
    }
  /** Of access, all of them. */
  | { readonly type: 'rules' }
  /** What would come of a registration; `time`: milliseconds since 1970. */
  | { readonly type: 'previewRegister'; readonly body: Register; readonly time: number }
  /** What a change of the rules would take off the roll. */
  | { readonly type: 'preview'; readonly change: RuleChange }
  /** Whether somebody may do something, and by which rule. No identities: whether the asker may. */
  | (About<'explain'> & { readonly identities: readonly string[]; readonly verb: Verb });

/** What takes so little to answer that many may be asked together. */
export type PointRead =
  | About<'get'>
  /** Nothing but its stat, which a listing of its parent shows too: READ on either is enough. */
  | About<'stat'>
  /** All children by name and nothing else of them, at one revision. */
  | About<'names'>;

/** Of what is answered in pages: whether there are others after them. */
type Part = { readonly more: boolean };

export type Answer =
  | { readonly type: 'node'; readonly node: TreeNode | undefined }
  /** undefined: there is no such node. */
  | { readonly type: 'stat'; readonly stat: NodeStat | undefined }
  | {
      readonly type: 'nodes';
      /** undefined: the parent does not exist. */
      readonly nodes: readonly TreeNode[] | undefined;
      readonly more: boolean;
      /** The effective instances of the whole service by id, if routing may change the list. */
      readonly weights?: ReadonlyMap<string, number>;
    }
  | {
      readonly type: 'names';
      /** Of the parent; undefined: it does not exist. */
      readonly stat: NodeStat | undefined;
      readonly names: NameList;
    }
  | {
      readonly type: 'count';
      /** undefined: there is no such node. What is below one that may not be read is not counted. */
      readonly count: number | undefined;
      /** They are more than can be counted in one piece: the count is 0. */
      readonly isTooLarge: boolean;
    }
  /** In no order. */
  | { readonly type: 'owned'; readonly paths: readonly string[]; readonly isTooLarge: boolean }
  | {
      readonly type: 'several';
      readonly answers: readonly Answer[];
      /** They are more than WHOLE_ANSWER_BYTES_MAX, and left out. */
      readonly isTooLarge: boolean;
    }
  | {
      readonly type: 'services';
      readonly services: readonly {
        readonly name: string;
        readonly instances: number;
        /** To be UP; 0: nobody has said. */
        readonly expected: number;
        readonly counts: StateCounts;
        readonly health: ServiceHealth;
      }[];
      readonly more: boolean;
    }
  | {
      readonly type: 'acl';
      /** undefined: the node does not exist. */
      readonly found: { readonly acl: readonly AclEntry[]; readonly stat: NodeStat } | undefined;
    }
  /** The latest first. */
  | { readonly type: 'history'; readonly values: readonly NodeVersion[] }
  | { readonly type: 'quotas'; readonly quotas: readonly QuotaUsage[] }
  | { readonly type: 'namespaces'; readonly namespaces: readonly NamespaceView[] }
  | { readonly type: 'service'; readonly service: ServiceView }
  | (Part & { readonly type: 'overrides'; readonly overrides: readonly OverrideOf[] })
  | (Part & { readonly type: 'suspects'; readonly suspects: readonly RememberedSuspect[] })
  /** `claim` is undefined if the id is free, or registered in another way. */
  | { readonly type: 'ttlClaim'; readonly claim: TtlClaim | undefined }
  /** Oldest first. */
  | { readonly type: 'departures'; readonly departures: readonly Departure[] }
  | (Part & { readonly type: 'sessions'; readonly sessions: readonly SessionInfo[] })
  | {
      readonly type: 'session';
      /** undefined: there is none. */
      readonly session: SessionInfo | undefined;
      readonly paths: readonly string[];
      readonly more: boolean;
    }
  /** Newest first. */
  | { readonly type: 'audit'; readonly entries: readonly ShownAct[]; readonly more: boolean }
  | { readonly type: 'rules'; readonly rules: readonly NamedRule[] }
  | { readonly type: 'registration'; readonly preview: Refused | ClaimPreview }
  | { readonly type: 'losses'; readonly losses: readonly ServiceLoss[] }
  | {
      readonly type: 'verdict';
      /** Of whom. */
      readonly identities: readonly string[];
      readonly verdict: Verdict;
      readonly mode: AccessMode;
    }
  /** The asker may not read that path, or lacks that grant. */
  | { readonly type: 'denied'; readonly what: string };

export interface TtlClaim {
  readonly node: TreeNode;
  readonly session: TtlSession;
  /** The addresses of the id's earlier registrations that are still on record. */
  readonly formerAddresses: readonly string[];
}

/** Of a service's instances. */
export interface StateCounts {
  readonly up: number;
  readonly starting: number;
  readonly draining: number;
  readonly down: number;
  /** Nobody knows whether they are still UP. */
  readonly suspect: number;
  /** These counts, and how many are to be UP, have been so since then: milliseconds since 1970. */
  readonly since: number;
}

export interface ServiceView {
  readonly service: string;
  readonly exists: boolean;
  readonly settings: ServiceSettings;
  /** Of the settings: for compare-and-set. */
  readonly version: number;
  /** Of the latest change of the settings; 0: never set. */
  readonly settingsRevision: Revision;
  readonly instances: number;
  readonly counts: StateCounts;
  readonly health: ServiceHealth;
  /** Subscribers and watches of the service at this member. */
  readonly subscribers: number;
}
