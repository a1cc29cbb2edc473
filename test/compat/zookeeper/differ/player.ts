/**
 * Runs a sequence against one server, each step after the responses to the previous one, and
 * records what every client receives. Events are sorted where their order is not guaranteed (the
 * end of a session with several ephemeral nodes). Otherwise they stay in arrival order.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type ClientObservation,
  type Handshake,
  type HandshakeResponse,
  RawClient,
} from '../../../support/zookeeper/raw-client.js';
import { getOpcode, OPCODES, type ZkRequest } from '../../../support/zookeeper/requests.js';
import type { Value } from '../../../support/zookeeper/responses.js';
import { Janitor, OPEN_ACL } from './janitor.js';
import { type HandshakeVariant, resolvePaths, type Step } from './steps.js';

export type Entry = { readonly step: number } & (
  | ClientObservation
  | { readonly what: 'welcome'; readonly body: Value }
);

/** The messages received on one connection, in order. */
export interface ConnectionLog {
  readonly client: number;
  entries: readonly Entry[];
}

/** The logs of all connections, in the order in which the connections were opened. */
export type Recording = readonly Readonly<ConnectionLog>[];

interface Client {
  readonly number: number;
  connection: RawClient | undefined;
  session: Pick<Handshake, 'session' | 'password'>;
  /** The zxids of all responses that the client has received. */
  zxids: bigint[];
}

const NO_SESSION = { session: 0n, password: Buffer.alloc(16) };
const TIMEOUT_MS = 60_000;
/**
 * Timeout of a session that is meant to expire: long enough for its few requests to complete first.
 */
const EXPIRING_SESSION_TIMEOUT_MS = 4_000;
const POLL_MS = 50;
const OPCODES_WITHOUT_ZXID: ReadonlySet<number> = new Set([OPCODES.auth, OPCODES.ping]);
const UNIMPLEMENTED = -6;
const HANDSHAKE_OVERRIDES: Readonly<
  Record<Exclude<HandshakeVariant, 'wrong password'>, Partial<Handshake>>
> = {
  'unknown session': { session: 12_345n },
  'from the future': { lastZxid: 2n ** 52n },
  'old client': { isReadOnly: undefined },
  'short timeout': { timeoutMs: 1 },
  'long timeout': { timeoutMs: 2 ** 31 - 1 },
};

export function play(port: number, root: string, steps: readonly Step[]): Promise<Recording> {
  return new Player(port, root).play(resolvePaths(steps, root));
}

class Player {
  readonly #port: number;
  readonly #root: string;
  readonly #clients = new Map<number, Client>();
  readonly #logs: ConnectionLog[] = [];
  /** Stable names for session IDs, used in the recording. */
  readonly #sessions = new Map<bigint, string>([[0n, 'none']]);
  #janitor!: Janitor;
  #step = 0;

  constructor(port: number, root: string) {
    this.#port = port;
    this.#root = root;
  }

  async play(steps: readonly Step[]): Promise<Recording> {
    this.#janitor = await Janitor.connect(this.#port, this.#root);
    for (const step of steps) {
      await this.#runStep(step, this.#client(step.client));
      this.#step++;
    }
    await this.#flushEvents(this.#allClients);
    const recording = this.#logs.map((log) => ({ ...log }));
    for (const client of this.#allClients) await this.#close(client);
    await this.#janitor.cleanUp();
    return recording;
  }

  #runStep(step: Step, client: Client): Promise<void> {
    switch (step.do) {
      case 'ask':
        return this.#send(client, step.asks);
      case 'drop':
        return this.#drop(client);
      case 'take over':
        return this.#takeOver(client);
      case 'close':
        return this.#withSortedEvents(() => this.#close(client));
      case 'expire':
        return this.#withSortedEvents(() => this.#expire(client, step.asks));
      case 'outlive':
        return this.#withSortedEvents(() => this.#awaitNodeExpiry(client, step));
      case 'greet':
        return this.#tryHandshake(client, step.as);
      case 'spoil':
        return this.#sendCorruptBytes(client, step.bytes);
    }
  }

  get #allClients(): readonly Client[] {
    return [...this.#clients.values()];
  }

  #client(number: number): Client {
    const existing = this.#clients.get(number);
    if (existing !== undefined) return existing;
    const client = { number, connection: undefined, session: NO_SESSION, zxids: [] };
    this.#clients.set(number, client);
    return client;
  }

  async #send(client: Client, asks: readonly ZkRequest[]): Promise<void> {
    const connection = await this.#ensureConnected(client);
    if (asks.some((request) => 'seen' in request && request.seen === 'everything')) {
      await this.#flushEvents([client]);
    }
    await connection.ask(asks, (request) => lastSeenZxid(client, request));
  }

  /**
   * Returns the client's connection. Reconnects with the previous session if needed, or with a new
   * one if that has expired.
   */
  async #ensureConnected(client: Client): Promise<RawClient> {
    if (client.connection !== undefined && !client.connection.isClosed) return client.connection;
    const hadSession = client.session !== NO_SESSION;
    // As in every client library, a new session starts with no last-seen zxid.
    if (!hadSession) client.zxids = [];
    const handshakeResponse = await this.#handshake(client, { ...client.session });
    if (handshakeResponse !== undefined)
      client.session = handshakeResponse.session === 0n ? NO_SESSION : handshakeResponse;
    const isExpired = handshakeResponse?.session === 0n && hadSession;
    if (isExpired) await client.connection!.untilClosed();
    return isExpired ? this.#ensureConnected(client) : client.connection!;
  }

  async #handshake(
    client: Client,
    overrides: Partial<Handshake>,
  ): Promise<HandshakeResponse | undefined> {
    const log: ConnectionLog = { client: client.number, entries: [] };
    this.#logs.push(log);
    const connection = this.#dial(client, log);
    client.connection = connection;
    const lastZxid = client.zxids.at(-1) ?? 0n;
    const defaults = { ...NO_SESSION, timeoutMs: TIMEOUT_MS, lastZxid, isReadOnly: false };
    const handshakeResponse = await connection.sendHandshake({ ...defaults, ...overrides });
    if (handshakeResponse !== undefined)
      this.#record(log, { what: 'welcome', body: this.#normalizeHandshake(handshakeResponse) });
    return handshakeResponse;
  }

  #dial(client: Client, log: ConnectionLog): RawClient {
    return new RawClient(this.#port, {
      nameSession: (id) => this.#sessions.get(id) ?? `unknown ${id}`,
      onObservation: (message) => {
        if (message.what === 'answer' && carriesZxid(message)) client.zxids.push(message.zxid);
        this.#record(log, message);
      },
    });
  }

  #record(log: ConnectionLog, message: ClientObservation | { what: 'welcome'; body: Value }): void {
    log.entries = [...log.entries, { step: this.#step, ...message }];
  }

  #normalizeHandshake({ session, password, timeoutMs, isReadOnly }: HandshakeResponse): Value {
    const name = this.#sessions.get(session) ?? `session ${this.#sessions.size}`;
    this.#sessions.set(session, name);
    const hasPassword = password.some((byte) => byte !== 0);
    return {
      session: name,
      passwordLength: password.length,
      hasPassword,
      timeoutMs,
      isReadOnly: isReadOnly ?? null,
    };
  }

  async #drop(client: Client): Promise<void> {
    await this.#flushEvents([client]);
    await client.connection?.abandon();
  }

  async #takeOver(client: Client): Promise<void> {
    const first = await this.#ensureConnected(client);
    await this.#flushEvents([client]);
    await this.#handshake(client, client.session);
    await first.untilClosed();
  }

  async #close(client: Client): Promise<void> {
    const connection = await this.#ensureConnected(client);
    await connection.ask([{ op: 'closeSession' }], () => 0n);
    await connection.untilClosed();
    client.session = NO_SESSION;
  }

  /**
   * Lets a short session expire. The deletion of an ephemeral marker node shows when that has
   * happened.
   */
  async #expire(client: Client, asks: readonly ZkRequest[]): Promise<void> {
    await this.#close(client);
    const handshakeResponse = await this.#handshake(client, {
      timeoutMs: EXPIRING_SESSION_TIMEOUT_MS,
    });
    client.session = handshakeResponse ?? NO_SESSION;
    const path = `${this.#root}-mortal-${this.#step}`;
    const createMarker: ZkRequest = { op: 'create', path, data: '', acl: OPEN_ACL, flags: 1 };
    await this.#send(client, [...asks, createMarker]);
    await client.connection!.abandon();
    await this.#untilGone(path);
  }

  async #awaitNodeExpiry(
    client: Client,
    { asks, path }: Extract<Step, { do: 'outlive' }>,
  ): Promise<void> {
    await this.#send(client, asks);
    await this.#untilGone(path);
  }

  async #untilGone(path: string): Promise<void> {
    while (await this.#janitor.exists(path)) await sleep(POLL_MS);
  }

  /**
   * Tries an unusual handshake on a separate connection. If the server accepts it, the session is
   * closed immediately.
   */
  async #tryHandshake(client: Client, variant: HandshakeVariant): Promise<void> {
    await this.#ensureConnected(client);
    await this.#drop(client);
    const wrongPassword = { ...client.session, password: Buffer.alloc(16, 7) };
    const overrides = variant === 'wrong password' ? wrongPassword : HANDSHAKE_OVERRIDES[variant];
    const handshakeResponse = await this.#handshake(client, overrides);
    const { connection } = client;
    if (handshakeResponse !== undefined && handshakeResponse.session !== 0n) {
      await connection!.ask([{ op: 'closeSession' }], () => 0n);
    }
    await connection!.untilClosed();
  }

  async #sendCorruptBytes(client: Client, bytes: string): Promise<void> {
    const connection = await this.#ensureConnected(client);
    await this.#flushEvents([client]);
    await connection.sendInvalidBytes(Buffer.from(bytes, 'hex'));
  }

  /**
   * Sends a sync from each connected client. Once it completes, all events caused by earlier
   * requests have arrived.
   */
  async #flushEvents(clients: readonly Client[]): Promise<void> {
    const open = clients.filter(({ connection }) => connection?.isClosed === false);
    await Promise.all(open.map((client) => this.#send(client, [{ op: 'sync', path: '/' }])));
  }

  async #withSortedEvents(action: () => Promise<void>): Promise<void> {
    await this.#flushEvents(this.#allClients);
    const before = this.#logs.map(({ entries }) => entries.length);
    await action();
    await this.#flushEvents(this.#allClients);
    this.#logs.forEach((log, i) => {
      const from = before[i] ?? 0;
      log.entries = [...log.entries.slice(0, from), ...sortEvents(log.entries.slice(from))];
    });
  }
}

/**
 * Returns whether a response carries a zxid that clients track. ZooKeeper puts none in auth, ping
 * and "unimplemented" responses.
 */
function carriesZxid({ ask, kind }: Extract<ClientObservation, { what: 'answer' }>): boolean {
  return !OPCODES_WITHOUT_ZXID.has(getOpcode(ask)) && kind !== UNIMPLEMENTED;
}

/** Sorts the events among themselves and leaves the responses in their positions. */
function sortEvents(entries: readonly Entry[]): Entry[] {
  const events = entries.filter(({ what }) => what === 'event');
  const byBody = (entry: Entry): string => ('body' in entry ? JSON.stringify(entry.body) : '');
  events.sort((a, b) => (byBody(a) < byBody(b) ? -1 : 1));
  return entries.map((entry) => (entry.what === 'event' ? events.shift()! : entry));
}

function lastSeenZxid(client: Client, request: ZkRequest): bigint {
  if (!('seen' in request) || request.seen === 'nothing') return 0n;
  return client.zxids.at(request.seen === 'everything' ? -1 : -1 - request.seen) ?? 0n;
}
