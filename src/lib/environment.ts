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
  defer(run: () => void): void;
  /** Runs the callback once after `ms`. The timer does not keep the process alive. */
  after(ms: number, run: () => void): Cancel;
  /** Runs the callback every `ms`. The timer keeps the process alive until it is cancelled. */
  every(ms: number, run: () => void): Cancel;
}

export type Cancel = () => void;

export interface Random {
  /** Returns a uniformly distributed integer in [0, bound). `bound` must be at least 1. */
  below(bound: number): number;
}

/** Structured fields of a warning or error: a stable event name, plus any other details. */
export interface Noted {
  readonly event: LogEvent;
  readonly [field: string]: unknown;
}

export interface Logger {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: Noted, message: string): void;
  error(fields: Noted, message: string): void;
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
  'access.denied': 'Somebody lacks a grant, and was refused.',
  'access.issuer_keys_failed':
    'The keys of an issuer of JWTs cannot be read. Those known stay good.',
  'access.login_failed': 'A token or a password was shown that is worth nothing.',
  'access.would_deny': 'Somebody lacks a grant, and would be refused if rules were enforced.',
  'backup.failed': 'No backup was taken. The next is tried soon.',
  'backup.prune_failed': 'An old backup cannot be removed, and stays.',
  'call.failed': 'A request ended by an internal error of the member: a bug.',
  'certificate.expiring': 'The certificate in use ends soon.',
  'certificate.refused': 'New certificate files are not taken, and the old ones stay in use.',
  'client.refused':
    'A client was turned away: by TLS, its certificate, its token, or for want of room.',
  'config.ignored':
    'Members named on the command line are not those of the cluster that the disk belongs to.',
  'config.unreachable': 'Others are told an address at which they cannot reach this member.',
  'data_dir.insecure_permissions':
    'Other users of the machine can read the data directory: its file system keeps no permissions.',
  'disk.low': 'The disk of the data directory is nearly full.',
  'disk.stalled': 'A write to the log has been under way too long. The member gives up the lead.',
  'join.ambiguous': 'Members of several clusters answer a newcomer. It waits until one is left.',
  'listener.insecure': 'Ports are open to a network without any protection.',
  'log.truncated': 'A torn end of the log, which nobody was told of, was cut off at the start.',
  'member.failed': 'The member has failed and stops.',
  'member.fenced': 'What this member holds contradicts the majority. It fetches its state anew.',
  'member.forced_exit': 'It was asked twice to stop, and ended at once.',
  'member.restarted': 'It starts again in place, after it was fenced.',
  'member.superseded': 'The cluster was recovered without this member: it stops for good.',
  'owner_token.write_failed':
    'The token in the data directory cannot be written: nobody is let in by it.',
  'peer.down': 'Another member does not answer any more.',
  'peer.misdirected': 'Messages came that were for somebody else, and were dropped.',
  'peer.refused': 'This member and another one refuse each other.',
  'peer.resolve_failed': 'The name of another member cannot be resolved. Its last address is used.',
  'peer.slow': 'Another member takes messages too slowly: some are dropped.',
  'peer.unauthenticated':
    'Another member has another join secret, and is let in while none is required.',
  'peer.up': 'Another member answers again.',
  'quarantine.halted': 'Too many disks were damaged: no leader can be elected.',
  'quarantine.started':
    'The disk was damaged. The member neither votes nor serves until its state is fetched anew.',
  'state.converged': 'A majority of the members holds the same state again.',
  'state.diverged': 'The members hold different states, and no majority agrees: nothing is served.',
  'state.fetch_failed': 'Fetching the state from the leader has failed. It is tried again.',
} as const;

export type LogEvent = keyof typeof LOG_EVENTS;
