/**
 * What a member expects of a door and gives to it. Which doors there are is said by whoever starts the member; the
 * server knows none of them by name.
 */

import type { Logger, Time } from '../lib/environment.js';
import type { MemberDiagnostics, SlowRequest } from '../model/diagnostics.js';
import type { LogLine } from '../model/log-buffer.js';
import { fullPath, HIDDEN_COUNTS, rootOf } from '../model/namespace.js';
import type { CredentialSource, TlsMode } from '../security/tls/acceptor.js';
import type { LargestNodes } from './metrics/largest-nodes.js';
import type { Metrics } from './metrics/metrics.js';
import type { Access, Service } from './service.js';

export type DoorMetrics = Pick<
  Metrics,
  'request' | 'slow' | 'inFlight' | 'door' | 'plaintext' | 'loginFailed' | 'asked'
>;

/** By which a member proves itself to clients, and they to it. */
export interface DoorTls {
  readonly source: CredentialSource;
  /** `require`: nobody is served without TLS. */
  readonly mode: TlsMode;
  /** What its operator calls the cluster: certificates name their clients in it. */
  readonly cluster: string;
}

export interface DoorContext {
  readonly service: Service;
  readonly metrics: DoorMetrics;
  /** All that the member measures, for the door that shows it. */
  readonly registry: { readonly contentType: string; metrics(): Promise<string> };
  readonly logger: Logger;
  /** The member's clock. Adapters read no other; only socket timeouts use Node's timers. */
  readonly time: Time;
  /** Hash of the token in the data directory. Left out: there is none. */
  readonly ownerHash?: string | undefined;
  /** Everybody may read the metrics, whatever the rules of access say. */
  readonly isMetricsOpen?: boolean | undefined;
  /** Host names that HTTP clients may use without a token, besides those of the members. */
  readonly allowedHosts?: readonly string[] | undefined;
  /** Left out: clients come without TLS. */
  readonly tls?: DoorTls | undefined;
  /** Left out: the member lives in another's process, whose machine is not its business. */
  readonly examiner?: Examining | undefined;
  /** What the operator has chosen for this door, by the names of its settings in the list of doors. */
  readonly choices?: DoorChoices | undefined;
  /** Names of all doors that open at this member. */
  readonly beside?: readonly string[] | undefined;
  /** HOST:PORT; port 0 takes a free one. */
  readonly listen: string;
}

export interface MemberWork {
  /** Answered. */
  readonly requests: number;
  /** The longest answer of the last minute or two. */
  readonly longestMs: number;
  /** Of processors. */
  readonly cpuMs: number;
}

/** What a member finds out when an operator asks. */
export interface Examining {
  /** Costs nothing worth mentioning. */
  readonly work: MemberWork;
  examine(): Promise<MemberDiagnostics>;
  /** Warnings and errors of its log since then, milliseconds since 1970. */
  warnings(from: number): readonly LogLine[];
  /** Since then; the slowest first. */
  slowRequests(from: number): readonly SlowRequest[];
  /** As many of each kind; whoever may read them. */
  largestNodes(count: number): Promise<LargestNodes>;
}

export interface OpenDoor {
  /** HOST:PORT that it listens on. */
  readonly address: string;
  /** Takes no new work, tells its streams to move, and is gone within the time given. */
  close(withinMs: number): Promise<void>;
}

/** As text, checked. What is left out was left to the door. */
export type DoorChoices = Readonly<Record<string, string | undefined>>;

export interface DoorPlan {
  /** HOST:PORT. */
  readonly listen: string;
  readonly open: DoorOpener;
  readonly beside?: DoorContext['beside'];
  /** All its clients are in the `namespace` that stands there. Left out: each says so itself, or it is the default one. */
  readonly choices?: DoorChoices | undefined;
}

/** Called once in each life of a member, when it knows its cluster. */
export type DoorOpener = (context: DoorContext) => Promise<OpenDoor>;

/** The service as it is for a door whose clients are all in one namespace: their protocol has no word for it. */
export function inNamespace(service: Service, namespace: string): Service {
  const root = rootOf(namespace);
  const { access } = service;
  const ownAccess: Access = {
    isStranger: (identities) => access.isStranger(identities),
    whenCertain: (judge) => access.whenCertain(judge),
    isOperator: (identities) => access.isOperator(identities),
    expiringTokens: (identities, _, now) => access.expiringTokens(identities, root, now),
    problem: (identities, verb, path) => access.problem(identities, verb, fullPath(root, path)),
    allows: (identities, verb, path) => access.allows(identities, verb, fullPath(root, path)),
    isShown: (identities, path) => access.isShown(identities, fullPath(root, path)),
    strangerProblem: (identities) => access.strangerProblem(identities, root),
    token: (name) => access.token(name),
    sign: (said, identities) => access.sign(said, identities),
    get era() {
      return access.era;
    },
    get heedsAddresses() {
      return access.heedsAddresses;
    },
    get issuers() {
      return access.issuers;
    },
  };
  return {
    connections: service.connections,
    questions: service.questions,
    access: ownAccess,
    readers: service.readers,
    isUnrouted: (request, { identities }) => service.isUnrouted(request, { identities, namespace }),
    attach: (options, sink) => service.attach({ ...options, namespace }, sink),
    get clusterVersion() {
      return service.clusterVersion;
    },
    status: () => ({ ...service.status(), ...HIDDEN_COUNTS }),
    members: () => service.members(),
    callers: (request) => service.callers(request),
    calls: (request, { identities }) => service.calls(request, { identities, namespace }),
    timeline: (...asked) => service.timeline(...asked),
    changeMembers: (request, timeoutMs, answer) =>
      service.changeMembers(request, timeoutMs, answer),
    backup: () => service.backup(),
  };
}
