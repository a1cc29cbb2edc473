/** The interface through which an integration adds a kind of server to `register`. */
import type { GracefulShutdown } from './graceful-shutdown.js';

/** The key under which a registration target carries its adapter. */
export const SERVER_ADAPTER = Symbol.for('rollcall.serverAdapter');

export interface ServerAdapter {
  /** The default protocol of the server's instances. */
  readonly protocol: string;
  /** Prepares the server for callers. It is awaited before each registration. */
  prepare(): Promise<void>;
  /** Returns the shutdown that all registrations of the server share. */
  getShutdown(): GracefulShutdown;
  /** Returns the Node.js servers that receive the requests. */
  listNodeServers(): readonly object[];
  /** Publishes the result of the health checks to callers that query the server directly. */
  setServing(isServing: boolean): void;
}
