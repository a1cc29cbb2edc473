/** The settings and dependencies that all parts of the agent share. */

import type { Socket } from 'node:net';
import type { Registry } from 'prom-client';
import type { InternalClient } from '../client/api/internal.js';
import type { ClientOptions } from '../client/index.js';
import type { Logger, Time } from '../common/lib/environment.js';
import type { Delegator } from '../common/model/session.js';
import type { InheritedSockets } from '../common/rpc/inherited-sockets.js';

export interface AgentSettings {
  /** The name of this host. It identifies the agent, and is the node of Consul's model. */
  readonly host: string;
  /** The address at which other hosts reach this one. Default: detected as by the SDK. */
  readonly address: string | undefined;
  /** The directory of service files. */
  readonly servicesDir: string | undefined;
  /** The container engine whose labeled containers are registered, and the token for them. */
  readonly containers?:
    | {
        readonly socketPath: string;
        readonly tokenFile: string;
        /** The engine's network on which callers reach the ports that are not published. */
        readonly network?: string | undefined;
      }
    | undefined;
  /** The directory for session secrets, registrations, check states and the catalog cache. */
  readonly dataDir: string;
  /** The timeout of the agent's sessions, which have no disconnect grace period. */
  readonly sessionTimeoutMs: number;
  /** If true, a local client without a token registers with the agent's own. */
  readonly allowsLocalRegistration: boolean;
  /** The token for Consul's KV, session and catalog write requests that have none. */
  readonly consulTokenFile?: string | undefined;
  /** The host names that the HTTP APIs and fixed ports accept besides `localhost` and IP addresses. */
  readonly allowedHosts?: readonly string[] | undefined;
  /** The request header whose value keeps a caller on one side of a traffic split. */
  readonly stickyHeader: string;
}

/** The restriction of listeners whose clients are not trusted like programs on loopback. */
export interface NetworkAccess {
  /** The IP address of the listeners. */
  readonly host: string;
  /** Comma-separated CIDR ranges. */
  readonly allowedNetworks: string;
  /** Returns whether the client is in those ranges, and rejects its connection otherwise. */
  admit(socket: Socket): boolean;
}

export interface AgentClientOptions extends ClientOptions {
  /** The expired token for which the client registers instances with the agent's credentials. */
  readonly delegator?: Delegator | undefined;
  /** If true, the client loses its lists when its own `token` is unknown or has expired. */
  readonly needsValidToken?: boolean;
}

export interface AgentContext {
  /** Set for the `--listen` address, where `client` and `connect` have that address's token. */
  readonly network?: NetworkAccess | undefined;
  /** Returns the default token of forwarded Consul requests. It is never the agent's own. */
  readonly readConsulToken?: (() => string) | undefined;
  readonly settings: AgentSettings;
  readonly time: Time;
  readonly logger: Logger;
  /** The listening sockets from systemd, if the process was socket-activated. */
  readonly inheritedSockets?: InheritedSockets | undefined;
  /** The registry that `/metrics` serves. Names start with `rollcall_agent_`. */
  readonly metrics: Registry;
  /** The agent's own client, with its token and the disk cache. */
  readonly client: InternalClient;
  /**
   * Opens another client with the agent's endpoints, TLS settings and namespace. It has the agent's
   * credentials unless `options.token` is set; then it has only that token.
   */
  connect(options: AgentClientOptions): InternalClient;
}

export interface Listener {
  /** The bound address, as HOST:PORT. */
  readonly address: string;
  /** Stops accepting connections, and closes the open ones within the timeout. */
  close(timeoutMs: number): Promise<void>;
}

/** A local port whose TCP connections are forwarded to a service. */
export interface FixedPort {
  readonly service: string;
  /** The loopback port. */
  readonly listen: number;
  /** If set, only instances with this role are used, such as `primary`. */
  readonly select?: string | undefined;
  /** `tcp` balances connections. `http` balances requests, as the HTTP proxy does. */
  readonly protocol: 'tcp' | 'http';
}

/** A validated configuration change that has not taken effect yet. */
export interface PreparedChange {
  commit(): Promise<void>;
  /** Releases what the preparation acquired, such as bound ports. */
  rollback(): Promise<void>;
}
