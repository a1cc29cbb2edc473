/**
 * What a command needs from its process: the clock, a client, signals and the output streams. The
 * simulator replaces them, to run several commands at once in virtual time.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Client, ClientOptions } from '../client/index.js';
import type { Time } from '../common/lib/environment.js';
import type { HostPort } from '../common/lib/net/address.js';
import { systemTime } from '../common/lib/time/system-clock.js';
import type { Exit } from './errors.js';

export interface CommandDeps {
  readonly time: Time;
  connect(endpoints: string | readonly string[], options: ClientOptions): Promise<Client>;
  /** Explains why no member responds at the endpoints, or returns undefined if one does. */
  diagnoseEndpoints(endpoints: readonly string[]): Promise<Exit | undefined>;
  /** Returns why a TCP connection to an instance cannot be opened, or undefined if it can. */
  findConnectError(address: HostPort, timeoutMs: number): Promise<string | undefined>;
  write(stream: 'stdout' | 'stderr', text: string): void;
  readonly signals: Pick<NodeJS.EventEmitter, 'on' | 'off'>;
  /** Runs a `--verify` command instead of the shell, and resolves with its exit code. */
  readonly runHook?:
    | ((command: string, input: { readonly variables: Record<string, string> }) => Promise<number>)
    | undefined;
}

const ignore = (): void => undefined;
/** Commands print their own errors. Without a logger, the SDK would repeat them as warnings. */
export const SILENT_LOGGER = { debug: ignore, info: ignore, warn: ignore, error: ignore };

/** The SDK is loaded only when a command runs, so that help is instant. */
const SYSTEM_DEPS: CommandDeps = {
  time: { ...systemTime, wallMs: () => Date.now() },
  connect: async (endpoints, options) =>
    (await import('../client/index.js')).connect(endpoints, { logger: SILENT_LOGGER, ...options }),
  diagnoseEndpoints: async (endpoints) =>
    (await import('./hints/connection-failure.js')).diagnoseEndpoints(endpoints),
  findConnectError: async (address, timeoutMs) =>
    (await import('../common/health/probes/probe.js')).findConnectError(address, timeoutMs),
  write: (stream, text) => void process[stream].write(text),
  signals: process,
};

/** Holds the dependencies of the commands that do not use those of the process. */
export const commandDepsStorage = new AsyncLocalStorage<CommandDeps>();

/** Returns the dependencies of the running command. */
export function getCommandDeps(): CommandDeps {
  return commandDepsStorage.getStore() ?? SYSTEM_DEPS;
}

/** Returns the current time in Unix milliseconds. Commands use it instead of `Date.now`. */
export function wallMs(): number {
  return getCommandDeps().time.wallMs();
}
