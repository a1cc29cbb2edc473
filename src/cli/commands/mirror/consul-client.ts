/**
 * A read-only HTTP client for Consul, configured by the environment variables of Consul's CLI. It
 * follows no redirect and uses no proxy, so the token goes only to the given address.
 */

import { readdirSync, readFileSync, statSync } from 'node:fs';
import { Agent } from 'node:http';
import { Agent as TlsAgent } from 'node:https';
import { join } from 'node:path';
import { loadSecureContext } from '../../../client/core/secure-context.js';
import { CONSUL_RESPONSE_CHARACTERS_MAX } from '../../../common/model/client-limits.js';
import { fetchDirectly } from '../../../common/security/direct-fetch.js';
import { listSystemCas } from '../../../common/security/tls/client-trust.js';
import { CERTIFICATE_PATTERN } from '../../../common/security/tls/credentials.js';
import type { ConsulPort, ConsulServiceData } from '../../../protocols/consul-common/metadata.js';
import { readBodyUpTo } from './source-interface.js';
import { readSourceToken } from './source-token.js';

/** A non-blocking request fails if Consul sends nothing for this long. */
const REQUEST_TIMEOUT_MS = 20_000;
const STATUS_HINTS: Readonly<Record<number, string>> = {
  400: '; if it requires TLS, set CONSUL_HTTP_SSL=true',
  403: '; set CONSUL_HTTP_TOKEN to a valid token with service:read, node:read and acl:read',
};

/** An instance as returned by `/v1/health/service/NAME`. */
export interface ConsulHealthEntry {
  readonly Node: {
    readonly Node: string;
    readonly Address: string;
    readonly ID?: string;
    readonly Meta?: Readonly<Record<string, string>> | null;
    readonly TaggedAddresses?: Readonly<Record<string, string>> | null;
  };
  readonly Service: {
    readonly ID: string;
    readonly Service: string;
    readonly Kind?: string;
    readonly Connect?: { readonly Native?: boolean } | null;
    readonly Address?: string;
    readonly Port: number;
    readonly Ports?: readonly ConsulPort[] | null;
    readonly EnableTagOverride?: boolean;
    readonly Tags?: readonly string[] | null;
    readonly Meta?: Readonly<Record<string, string>> | null;
    readonly Weights?: ConsulServiceData['weights'] | null;
    readonly TaggedAddresses?: ConsulServiceData['taggedAddresses'] | null;
  };
  readonly Checks?: readonly ConsulCheck[] | null;
}

export interface ConsulCheck {
  readonly ServiceID?: string;
  readonly CheckID: string;
  readonly Status: string;
  readonly Type?: string;
  readonly Notes?: string;
  readonly Output?: string;
}

export class ConsulStatusError extends Error {
  readonly status: number;

  constructor(status: number, body: string) {
    super(`it responded with status ${status}: ${body.trim()}${STATUS_HINTS[status] ?? ''}`);
    this.status = status;
  }
}

export class ConsulClient implements Disposable {
  readonly #env: NodeJS.ProcessEnv;
  readonly #origin: string;
  readonly #agent: Agent;
  #token = '';

  /** Throws if a variable is invalid or a file is unreadable. */
  constructor(endpoint: string, env: NodeJS.ProcessEnv) {
    const usesTls =
      parseBoolean(env, 'CONSUL_HTTP_SSL') || env.CONSUL_HTTP_ADDR?.startsWith('https://');
    this.#env = env;
    this.#origin = `${usesTls ? 'https' : 'http'}://${endpoint}`;
    this.#agent = usesTls ? createTlsAgent(env) : new Agent({ keepAlive: true });
    this.reloadToken();
  }

  /** The ACL token, or an empty string. */
  get token(): string {
    return this.#token;
  }

  reloadToken(): void {
    this.#token = readSourceToken(this.#env, 'CONSUL_HTTP_TOKEN');
  }

  /** Without a leader Consul returns an error, which is preferable to possibly stale data. */
  async get<Body>(path: string, signal: AbortSignal, idleTimeoutMs = REQUEST_TIMEOUT_MS) {
    const login = this.#env.CONSUL_HTTP_AUTH;
    const basic =
      login && Buffer.from(login.includes(':') ? login : `${login}:`).toString('base64');
    const response = await fetchDirectly(`${this.#origin}${path}`, {
      agent: this.#agent,
      signal,
      idleTimeoutMs,
      headers: {
        ...(this.#token && { 'x-consul-token': this.#token }),
        ...(basic && { authorization: `Basic ${basic}` }),
      },
    }).catch((error: Error) => {
      throw new Error(`no response: ${error.message.trim()}`);
    });
    const text = await readBodyUpTo(response, CONSUL_RESPONSE_CHARACTERS_MAX);
    if (text.length >= CONSUL_RESPONSE_CHARACTERS_MAX)
      throw new Error('its response exceeds the size limit');
    if (!response.ok) throw new ConsulStatusError(response.status, text);
    return {
      index: Number(response.headers.get('x-consul-index')),
      body: JSON.parse(text) as Body,
    };
  }

  /** Returns the body, or undefined if the response has one of the `absentStatuses`. */
  async find<Body>(path: string, signal: AbortSignal, absentStatuses: readonly number[]) {
    try {
      return (await this.get<Body>(path, signal)).body;
    } catch (error) {
      if (error instanceof ConsulStatusError && absentStatuses.includes(error.status))
        return undefined;
      throw error;
    }
  }

  [Symbol.dispose](): void {
    this.#agent.destroy();
  }
}

function createTlsAgent(env: NodeJS.ProcessEnv): Agent {
  const { CONSUL_CLIENT_CERT: certificate, CONSUL_CLIENT_KEY: key, CONSUL_CAPATH: caDir } = env;
  if (!certificate !== !key)
    throw new Error('CONSUL_CLIENT_CERT and CONSUL_CLIENT_KEY require each other: set both');
  const ca = env.CONSUL_CACERT || (caDir ? concatenateFiles(caDir) : undefined);
  return new TlsAgent({
    keepAlive: true,
    secureContext: loadSecureContext(
      { ca, ...(certificate && { certificate, key }) },
      ca === undefined ? listSystemCas(env) : undefined,
    ),
    rejectUnauthorized: parseBoolean(env, 'CONSUL_HTTP_SSL_VERIFY') ?? true,
    ...(env.CONSUL_TLS_SERVER_NAME && { servername: env.CONSUL_TLS_SERVER_NAME }),
  });
}

function concatenateFiles(dir: string): Uint8Array {
  const names = readdirSync(dir, { recursive: true, encoding: 'utf8' });
  const files = names.map((name) => join(dir, name)).filter((path) => statSync(path).isFile());
  // Such a directory may have binary files too, such as Java's key store.
  const blocks = files.flatMap(
    (file) => readFileSync(file, 'utf8').match(CERTIFICATE_PATTERN) ?? [],
  );
  return Buffer.from(blocks.join('\n'));
}

function parseBoolean(env: NodeJS.ProcessEnv, variable: string): boolean | undefined {
  const text = env[variable];
  if (!text) return undefined;
  if (/^(1|t|true)$/i.test(text)) return true;
  if (/^(0|f|false)$/i.test(text)) return false;
  throw new Error(`${variable} is "${text}": set it to true or false`);
}
