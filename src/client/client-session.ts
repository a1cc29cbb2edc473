/** The `Session` implementation, over a connection of its own. */

import { EndSignal } from '../common/lib/async/async-context.js';
import { RollcallError } from '../common/model/errors.js';
import type { Connection } from './core/connection.js';
import { type DeadlineOptions, withDeadline } from './core/deadline.js';
import { abortedError, clientClosedError, sessionEndedError } from './core/errors.js';
import { TreeCalls, type TreeCallsOptions } from './core/node-operations.js';
import type { ShareListener, ShareStream, ShareTarget } from './core/share-streams.js';
import { checkOptions } from './core/validate-arguments.js';
import type * as api from './types.js';

interface SessionHooks {
  /** Called when the session is lost or closed. */
  readonly onEnd: () => void;
  /** Called by `close`, even if the session was lost before. */
  readonly onClose?: () => void;
}

/**
 * The public `Session` object. It offers the node operations, creates ephemeral nodes by default,
 * and has a signal that aborts when the session is lost or closed.
 */
export class ClientSession extends TreeCalls implements api.Session {
  readonly #connection: Connection;
  readonly #root: TreeCallsOptions['root'];
  readonly #endSignal = new EndSignal();
  readonly #listener: Disposable;
  readonly #hooks: SessionHooks;

  constructor(connection: Connection, config: TreeCallsOptions, hooks: SessionHooks) {
    super(connection, config);
    this.#connection = connection;
    this.#root = config.root;
    this.#hooks = hooks;
    this.#listener = connection.sessionManager.state.listen(() => this.#checkEnded());
    this.#checkEnded();
  }

  get id(): number {
    return this.#connection.sessionManager.id ?? 0;
  }

  get timeoutMs(): number {
    return this.#connection.sessionManager.timeoutMs;
  }

  get state(): api.SessionState {
    this.#connection.hasEnded();
    return this.#connection.sessionManager.state.value;
  }

  get signal(): AbortSignal {
    return this.#endSignal.signal;
  }

  states(options: { readonly signal?: AbortSignal | undefined } = {}) {
    checkOptions('states', options);
    return this.#connection.sessionManager.state.iterate(options.signal);
  }

  override create(
    path: string,
    data: api.Bytes = '',
    options: api.CreateOptions = {},
  ): Promise<api.CreateResult> {
    return super.create(path, data, { kind: 'ephemeral', ...options });
  }

  /** Opens the stream of a group's participant whose node this session owns. */
  openShare({ path, createRevision }: ShareTarget, listener: ShareListener): ShareStream {
    const target = { path: this.#root.toFullPath(path), createRevision };
    return this.#connection.shares.open(target, listener);
  }

  /** Makes the session LOST, so that its users stop before `close` deletes its nodes. */
  abandon(reason: string): void {
    this.#connection.abandon(sessionEndedError(reason));
  }

  async close(): Promise<void> {
    await this.#connection.close();
    this.#hooks.onClose?.();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  #checkEnded(): void {
    if (this.state !== 'LOST' && this.state !== 'CLOSED') return;
    this.#listener?.[Symbol.dispose]();
    const reason =
      this.#connection.endError ?? new RollcallError('CLOSED', 'the session was closed');
    this.#endSignal.end(reason);
    this.#hooks.onEnd();
  }
}

/**
 * Waits until the session is open. On failure or timeout, closes the connection and throws the
 * cause.
 */
export async function waitUntilOpen(
  connection: Connection,
  { time, timeoutMs, signal }: DeadlineOptions & { readonly timeoutMs: number },
): Promise<void> {
  const isSettled = (state: api.SessionState): boolean => state !== 'SUSPENDED';
  const state = await withDeadline({ time, timeoutMs, signal }, (limit) =>
    connection.sessionManager.state.waitFor(isSettled, limit),
  );
  if (state === 'CONNECTED') return;
  if (state === 'CLOSED') throw clientClosedError();
  await connection.close();
  if (signal?.aborted === true) throw abortedError(signal);
  throw connection.getFailureCause(`timed out after ${timeoutMs} ms while opening the session`);
}
