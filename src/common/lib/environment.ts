/**
 * Interfaces to the environment: time, randomness, logging and disk. Each has a real implementation
 * and an in-memory fake that simulates its failures. Code below `server` never accesses a clock,
 * random source, disk or socket directly.
 */

export interface Clock {
  /** Returns the monotonic time in fractional milliseconds. Only differences are meaningful. */
  nowMs(): number;
  /**
   * Returns the wall-clock time in milliseconds since the Unix epoch. It may jump, so use it for
   * timestamps and never for deadlines.
   */
  wallMs(): number;
}

/** A clock that also provides timers. */
export interface Time extends Clock {
  /** Runs the callback after pending I/O has been processed, like `setImmediate`. */
  defer(callback: () => void): void;
  /** Runs the callback once after `ms`. The timer does not keep the process alive. */
  after(ms: number, callback: () => void): Cancel;
  /** Runs the callback every `ms`. The timer keeps the process alive until it is cancelled. */
  every(ms: number, callback: () => void): Cancel;
}

export type Cancel = () => void;

export interface Random {
  /** Returns a uniformly distributed integer in [0, bound). `bound` must be at least 1. */
  below(bound: number): number;
}

/** Structured fields of a warning or error: a stable event name, plus any other details. */
export interface LogFields {
  readonly event: LogEvent;
  readonly [field: string]: unknown;
}

export interface Logger {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: LogFields, message: string): void;
  error(fields: LogFields, message: string): void;
}

/** An open file. Offsets are in bytes, and a read past the end returns fewer bytes. */
export interface DiskFile {
  /**
   * Writes durably: when it resolves, the data, the file size and any earlier truncation are
   * synced. After a rejection, the file must not be trusted again.
   */
  write(offset: number, parts: readonly Uint8Array[]): Promise<void>;
  read(offset: number, length: number): Promise<Uint8Array>;
  size(): Promise<number>;
  /** Truncates the file. Used only to remove a torn write during recovery. */
  truncate(length: number): Promise<void>;
  close(): Promise<void>;
}

/** One member's data directory. Names are plain file names without path separators. */
export interface Disk {
  open(name: string, mode: 'create' | 'existing'): Promise<DiskFile>;
  list(): Promise<string[]>;
  exists(name: string): Promise<boolean>;
  /** Renames a file. The change is durable only after `syncDirectory`. */
  rename(from: string, to: string): Promise<void>;
  remove(name: string): Promise<void>;
  syncDirectory(): Promise<void>;
}

/** The stable names of all warning and error log events, with their descriptions. */
export const LOG_EVENTS = {
  'access.denied': 'A request was denied because the client lacks a grant.',
  'access.issuer_keys_failed':
    'The keys of a JWT issuer cannot be fetched. Cached keys remain valid.',
  'access.issuer_keys_not_saved':
    'The fetched keys of the JWT issuers cannot be saved, so a restart needs the issuers.',
  'access.issuer_keys_unreadable':
    'The saved keys of the JWT issuers are unreadable, and are ignored.',
  'access.login_failed': 'A client presented an invalid token or password.',
  'access.no_admin':
    'Access control is enforced, and no identity is an administrator yet. The message has the command that creates one.',
  'access.not_enforced':
    'Other machines can reach the member, and access control is not enforced, so they have full access.',
  'access.would_deny': 'A client lacks a grant, and would be denied if rules were enforced.',
  'agent.client': "One of the agent's clients of the cluster reported a problem.",
  'agent.config_invalid': 'A service file of the agent is invalid, or its port cannot be opened.',
  'agent.container_invalid':
    'A labeled container is not registered, because of its labels or its ports.',
  'agent.engine_unreadable':
    'The agent cannot read the container engine, and keeps the instances of its containers.',
  'agent.registration_ended':
    'An instance of the agent was removed by an operator, for a refused token, or for a check that stayed critical.',
  'agent.registration_failed':
    'The agent cannot register a service, because it is invalid or the cluster refuses it.',
  'agent.reload_failed': 'The agent refused a reload, and keeps its previous services.',
  'agent.state_damaged':
    'A state file of the agent is damaged or belongs to another host, and is ignored.',
  'agent.state_write_failed':
    'The agent cannot store registrations, check states or session secrets.',
  'backup.failed': 'An automatic backup failed. It is retried soon.',
  'backup.prune_failed': 'An old backup could not be deleted.',
  'call.failed': 'A request failed with an internal error, which indicates a bug.',
  'certificate.expiring': 'The certificate in use expires soon.',
  'certificate.refused': 'New certificate files were rejected. The previous ones stay in use.',
  'check.skipped':
    'A health check could not run, because the member lacks a resource such as file descriptors.',
  'client.refused':
    'A client was rejected because of TLS, its certificate, its token, or a connection limit.',
  'config.ignored':
    "The configured initial members differ from those of the data directory's cluster, and are ignored.",
  'config.unreachable': 'This member advertises an address at which others cannot reach it.',
  'data_dir.insecure_permissions':
    'Other users of the machine can read the data directory, because its file system does not support permissions.',
  'disk.low': 'The disk of the data directory is nearly full.',
  'disk.stalled':
    'A write to the Raft log is taking too long. The member gives up leadership if a quorum has faster disks.',
  'drain.lags_not_saved':
    'The lags of polling clients cannot be saved, so a restart of all members would forget them.',
  'drain.lags_unreadable': 'The saved lags of polling clients are unreadable, and are ignored.',
  'expiry.mass':
    'The leader expired at least 100 sessions within ten seconds. It logs this ten seconds later, with the total until then.',
  'expiry.postponed':
    'The leader has postponed expiry for five seconds, because a member is overloaded.',
  'expiry.resumed': 'This member has not postponed expiry for 30 seconds.',
  'join.ambiguous':
    'Members of several clusters responded to a joining member. It waits until only one cluster remains.',
  'listener.insecure': 'Ports are exposed to a network without authentication or encryption.',
  'log.dropped': 'Log lines were dropped, because standard error was not read fast enough.',
  'log.truncated': 'A torn, unacknowledged write at the end of the log was truncated at startup.',
  'member.failed': 'The member hit a fatal error and is stopping.',
  'member.fenced':
    "This member's state differs from the majority's, or its data directory is an old copy. It refetches the state.",
  'member.forced_exit': 'The member received a second stop signal and exited immediately.',
  'member.forked': 'The leader contradicts committed entries. The member stops and keeps its data.',
  'member.restarted': 'The member is restarting in the same process after it was fenced.',
  'member.superseded': 'The cluster was recovered without this member, which stops permanently.',
  'member.unsupported_platform': 'The member does not run on Linux, so it is only for development.',
  'overload.ended': 'This member has not been overloaded for 30 seconds.',
  'overload.started': 'This member has been overloaded for five seconds.',
  'owner_token.write_failed':
    'The owner token could not be written to the data directory, so it is unavailable.',
  'peer.down': 'Another member has become unreachable.',
  'peer.misdirected': 'Peer messages with a wrong sender or recipient were dropped.',
  'peer.refused': 'A connection between this member and another was rejected.',
  'peer.resolve_failed':
    'The host name of another member cannot be resolved. Its last known address is used.',
  'peer.slow': 'Another member reads messages too slowly, so some are dropped.',
  'peer.unauthenticated':
    'Another member has a different join secret, and is admitted because none is required.',
  'peer.up': 'Another member is reachable again.',
  'proxy.connection_failed':
    'The agent closed a connection to its proxy or a fixed port, because it could not forward it, or because slow readers held too much memory.',
  'quarantine.halted': 'Too many voters have damaged disks, so no leader can be elected.',
  'quarantine.started':
    'The disk was damaged. The member does not vote or serve clients until it has refetched its state.',
  'state.converged': 'A majority of the members agrees on the state again.',
  'state.diverged':
    'Member states have diverged and no majority agrees, so no requests are served.',
  'state.fetch_failed': 'Fetching the state from the leader failed. It is retried.',
  'xds.unweighted_client':
    'An xDS client uses a library that may ignore weights and traffic splits.',
  'xds.update_rejected': 'An xDS client rejected an update, and keeps its previous configuration.',
} as const;

export type LogEvent = keyof typeof LOG_EVENTS;
