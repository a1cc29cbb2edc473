/**
 * The registration session of a client with a `sessionStore`, which a later process can resume.
 * Opening a session is idempotent by its secret, so the stored secret returns the same session
 * while it lives, and a new one after it has expired.
 *
 * Invariant: the secret is stored before the session owns an instance.
 */
import { decodeInstance, instancePath } from '../../common/codec/instance.js';
import type { Cancel, Time } from '../../common/lib/environment.js';
import { check } from '../../common/model/check-options.js';
import { ignoreErrorCodes, RollcallError } from '../../common/model/errors.js';
import type { InstanceSpec } from '../../common/model/instance.js';
import type { Connection } from '../core/connection.js';
import { clientClosedError } from '../core/errors.js';
import { planGet, planProbe } from '../core/requests.js';
import { readAllPages } from '../core/responses.js';
import type { SessionConfig } from '../core/session.js';
import { LINEARIZABLE, planDeregister, planGetSession } from '../discovery/catalog-operations.js';
import type { CallOptions, ClientLogger, SessionStore, StoredSession } from '../types.js';

interface ResumableSessionDeps {
  readonly time: Time;
  readonly log: ClientLogger;
  readonly connect: (sessionConfig: SessionConfig) => Connection;
}

/** Returns the options for the next request of a call that has one deadline. */
export type GetCallOptions = () => CallOptions;

const SECRET_PATTERN = /^(?:[0-9a-f]{2}){16,64}$/;
/** Delay before a lost session that has no registrations is replaced. */
const REOPEN_DELAY_MS = 5_000;

export class ResumableSession {
  readonly #deps: ResumableSessionDeps;
  readonly #store: SessionStore;
  /** The content of the store, as far as this process knows. */
  #stored: StoredSession | undefined;
  /** The stored session of the earlier process, until it has been opened once. */
  #resumable: StoredSession | undefined;
  /** The last write to the store. Writes are sequential, and this promise never rejects. */
  #lastSave: Promise<unknown> = Promise.resolve();
  #connection: Connection | undefined;
  /** The paths of inherited instances that were not adopted. Undefined until they are listed. */
  #inheritedPaths: Set<string> | undefined;
  #cancelReopen: Cancel | undefined;
  #isClosed = false;

  constructor(deps: ResumableSessionDeps, store: SessionStore) {
    this.#deps = deps;
    this.#store = store;
    const stored = store.load();
    if (stored === undefined || isStoredSession(stored)) this.#stored = stored;
    else deps.log.warn({}, 'ignoring a malformed stored session; opening a new one');
    this.#resumable = this.#stored;
  }

  get connections(): Connection[] {
    return this.#connection === undefined ? [] : [this.#connection];
  }

  /** Returns the session's connection, and replaces it first if its session was lost. */
  acquire(timeoutMs: number, graceMs: number): Connection {
    if (this.#isClosed) throw clientClosedError();
    const previous = this.#connection;
    if (previous !== undefined) {
      const { config } = previous.sessionManager;
      const text = 'the same for all registrations of a client with a sessionStore';
      check('sessionTimeoutMs', timeoutMs === config.timeoutMs, `${config.timeoutMs}, ${text}`);
      check('graceMs', graceMs === config.graceMs, `${config.graceMs}, ${text}`);
      if (previous.endError === undefined) return previous;
    }
    // A session that was lost is never resumed, because another process may be using it.
    if (previous?.sessionManager.id !== undefined) this.#resumable = undefined;
    const connection = this.#deps.connect({
      timeoutMs,
      graceMs,
      isLazy: false,
      isForRegistrations: true,
      isResumable: true,
      stored: this.#resumable,
    });
    this.#connection = connection;
    this.#inheritedPaths = undefined;
    connection.sessionManager.state.listen(() => this.#reopenIfLost(connection));
    return connection;
  }

  /** Does nothing: the session stays open without registrations, since it may own instances. */
  async release(): Promise<void> {}

  /**
   * Waits until the session is open and stored. Returns the paths of the instances that it has from
   * an earlier process. The caller deletes a path from this set once it has taken charge of it.
   */
  async prepare(connection: Connection, getOptions: GetCallOptions): Promise<Set<string>> {
    if (this.#inheritedPaths === undefined) {
      // Any response means that the handshake has completed, so the session has an ID.
      await connection.call(planProbe(), getOptions());
      const paths = await listPaths(connection, getOptions);
      if (connection.endError !== undefined) throw connection.endError;
      this.#inheritedPaths ??= paths;
    }
    if (connection.endError !== undefined) throw connection.endError;
    const paths = this.#inheritedPaths;
    await this.#save(connection.sessionManager.toStored(connection.seen.clusterEpoch));
    return paths;
  }

  /** Deregisters the inherited instances, except those that are being adopted. */
  async prune(
    connection: Connection,
    getRegistered: () => Iterable<Pick<InstanceSpec, 'service' | 'id'>>,
    getOptions: GetCallOptions,
  ): Promise<void> {
    const paths = await this.prepare(connection, getOptions);
    const inUse = new Set([...getRegistered()].map(({ service, id }) => instancePath(service, id)));
    const remove = async (path: string): Promise<void> => {
      await removeIfOwned(connection, path, getOptions());
      paths.delete(path);
    };
    await Promise.all([...paths].filter((path) => !inUse.has(path)).map(remove));
  }

  /** Closes the connection. Unless the connection is detached, this ends the session too. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelReopen?.();
    const connection = this.#connection;
    await connection?.close();
    if (connection?.isDetached === false) {
      // A failed delete is safe, because resuming a closed session opens a new one.
      await this.#save(undefined).catch((error: unknown) =>
        this.#deps.log.warn({ error }, 'failed to delete the stored session'),
      );
    }
    await this.#lastSave;
  }

  #save(session: StoredSession | undefined): Promise<void> {
    const save = this.#lastSave.then(async () => {
      const stored = this.#stored;
      if (session?.secret === stored?.secret && session?.clusterEpoch === stored?.clusterEpoch)
        return;
      try {
        await this.#store.save(session);
      } catch (cause) {
        const text = `failed to store the session: ${(cause as Error).message}`;
        throw new RollcallError('UNAVAILABLE', text, { cause, outcome: 'not-applied' });
      }
      this.#stored = session;
    });
    this.#lastSave = save.catch(() => undefined);
    return save;
  }

  #reopenIfLost(connection: Connection): void {
    const { state, config } = connection.sessionManager;
    if (state.value !== 'LOST' || this.#isClosed) return;
    this.#cancelReopen?.();
    this.#cancelReopen = this.#deps.time.after(REOPEN_DELAY_MS, () => {
      const reopened = this.acquire(config.timeoutMs, config.graceMs);
      // Ignore errors: the session owns nothing, and the next registration stores it.
      this.prepare(reopened, () => ({})).catch(() => undefined);
    });
  }
}

function isStoredSession(value: Partial<StoredSession> | null): boolean {
  const { secret, clusterEpoch } = value ?? {};
  return (
    typeof secret === 'string' && SECRET_PATTERN.test(secret) && typeof clusterEpoch === 'string'
  );
}

async function listPaths(connection: Connection, getOptions: GetCallOptions): Promise<Set<string>> {
  const pages = await readAllPages((after) =>
    connection.call(planGetSession(connection.sessionManager.id!, after), getOptions()),
  );
  return new Set(pages.flatMap(({ paths }) => paths));
}

/** Deregisters the instance at a path, unless another session has taken it over. */
async function removeIfOwned(
  connection: Connection,
  path: string,
  options: CallOptions,
): Promise<void> {
  const node = await connection.call(planGet(path, LINEARIZABLE), options);
  const instance = node && decodeInstance(node);
  if (instance === undefined || node?.stat.owner !== connection.sessionManager.id) return;
  const { service, id, incarnation } = instance;
  const plan = planDeregister({ service, id, incarnation, inSession: true });
  await connection.call(plan, options).catch(ignoreErrorCodes('NO_NODE', 'REPLACED'));
}
