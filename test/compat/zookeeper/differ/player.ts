/**
 * Runs a sequence against one server, each step after the responses to the previous one, and
 * records what every client receives. Events are sorted where their order is not guaranteed (the
 * end of a session with several ephemeral nodes). Otherwise they stay in arrival order.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Value } from '../../../support/zookeeper/answers.js';
import { getOpcode, OPCODES, type ZkRequest } from '../../../support/zookeeper/asks.js';
import {
  type ClientObservation,
  type Handshake,
  type HandshakeResponse,
  RawClient,
} from '../../../support/zookeeper/raw-client.js';
import { Janitor, OPEN } from './janitor.js';
import { type Greeting, rooted, type Step } from './steps.js';

export type Entry = { readonly step: number } & (
  | ClientObservation
  | { readonly what: 'welcome'; readonly body: Value }
);

/** The messages received on one connection, in order. */
export interface Log {
  readonly client: number;
  entries: readonly Entry[];
}

/** The logs of all connections, in the order in which the connections were opened. */
export type Recording = readonly Readonly<Log>[];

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
const MORTAL_TIMEOUT_MS = 4_000;
const POLL_MS = 50;
const STATELESS: ReadonlySet<number> = new Set([OPCODES.auth, OPCODES.ping]);
const UNIMPLEMENTED = -6;
const GREETINGS: Readonly<Record<Exclude<Greeting, 'wrong password'>, Partial<Handshake>>> = {
  'unknown session': { session: 12_345n },
  'from the future': { lastZxid: 2n ** 52n },
  'old client': { isReadOnly: undefined },
  'short timeout': { timeoutMs: 1 },
  'long timeout': { timeoutMs: 2 ** 31 - 1 },
};

export function play(port: number, root: string, steps: readonly Step[]): Promise<Recording> {
  return new Player(port, root).play(rooted(steps, root));
}

class Player {
  readonly #port: number;
  readonly #root: string;
  readonly #clients = new Map<number, Client>();
  readonly #logs: Log[] = [];
  /** Stable names for session IDs, used in the recording. */
  readonly #sessions = new Map<bigint, string>([[0n, 'none']]);
  #janitor!: Janitor;
  #step = 0;

  constructor(port: number, root: string) {
    this.#port = port;
    this.#root = root;
  }

  async play(steps: readonly Step[]): Promise<Recording> {
    this.#janitor = await Janitor.hire(this.#port, this.#root);
    for (const step of steps) {
      await this.#do(step, this.#client(step.client));
      this.#step++;
    }
    await this.#settle(this.#all);
    const recording = this.#logs.map((log) => ({ ...log }));
    for (const client of this.#all) await this.#close(client);
    await this.#janitor.cleanUp();
    return recording;
  }

  #do(step: Step, client: Client): Promise<void> {
    switch (step.do) {
      case 'ask':
        return this.#ask(client, step.asks);
      case 'drop':
        return this.#drop(client);
      case 'take over':
        return this.#takeOver(client);
      case 'close':
        return this.#unordered(() => this.#close(client));
      case 'expire':
        return this.#unordered(() => this.#expire(client, step.asks));
      case 'outlive':
        return this.#unordered(() => this.#outlive(client, step));
      case 'greet':
        return this.#greetAs(client, step.as);
      case 'spoil':
        return this.#spoil(client, step.bytes);
    }
  }

  get #all(): readonly Client[] {
    return [...this.#clients.values()];
  }

  #client(number: number): Client {
    const known = this.#clients.get(number);
    if (known !== undefined) return known;
    const client = { number, connection: undefined, session: NO_SESSION, zxids: [] };
    this.#clients.set(number, client);
    return client;
  }

  async #ask(client: Client, asks: readonly ZkRequest[]): Promise<void> {
    const connection = await this.#connected(client);
    if (asks.some((ask) => 'seen' in ask && ask.seen === 'everything')) {
      await this.#settle([client]);
    }
    await connection.ask(asks, (ask) => lastSeen(client, ask));
  }

  /**
   * Returns the client's connection. Reconnects with the previous session if needed, or with a new
   * one if that has expired.
   */
  async #connected(client: Client): Promise<RawClient> {
    if (client.connection !== undefined && !client.connection.isClosed) return client.connection;
    const hadSession = client.session !== NO_SESSION;
    // As in every client library, a new session starts with no last-seen zxid.
    if (!hadSession) client.zxids = [];
    const welcome = await this.#greet(client, { ...client.session });
    if (welcome !== undefined) client.session = welcome.session === 0n ? NO_SESSION : welcome;
    const isOver = welcome?.session === 0n && hadSession;
    if (isOver) await client.connection!.untilClosed();
    return isOver ? this.#connected(client) : client.connection!;
  }

  async #greet(
    client: Client,
    changes: Partial<Handshake>,
  ): Promise<HandshakeResponse | undefined> {
    const log: Log = { client: client.number, entries: [] };
    this.#logs.push(log);
    const connection = this.#dial(client, log);
    client.connection = connection;
    const lastZxid = client.zxids.at(-1) ?? 0n;
    const usual = { ...NO_SESSION, timeoutMs: TIMEOUT_MS, lastZxid, isReadOnly: false };
    const welcome = await connection.sendHandshake({ ...usual, ...changes });
    if (welcome !== undefined) this.#note(log, { what: 'welcome', body: this.#tell(welcome) });
    return welcome;
  }

  #dial(client: Client, log: Log): RawClient {
    return new RawClient(this.#port, {
      nameSession: (id) => this.#sessions.get(id) ?? `unknown ${id}`,
      onObservation: (heard) => {
        if (heard.what === 'answer' && showsState(heard)) client.zxids.push(heard.zxid);
        this.#note(log, heard);
      },
    });
  }

  #note(log: Log, heard: ClientObservation | { what: 'welcome'; body: Value }): void {
    log.entries = [...log.entries, { step: this.#step, ...heard }];
  }

  #tell({ session, password, timeoutMs, isReadOnly }: HandshakeResponse): Value {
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
    await this.#settle([client]);
    await client.connection?.abandon();
  }

  async #takeOver(client: Client): Promise<void> {
    const first = await this.#connected(client);
    await this.#settle([client]);
    await this.#greet(client, client.session);
    await first.untilClosed();
  }

  async #close(client: Client): Promise<void> {
    const connection = await this.#connected(client);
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
    const welcome = await this.#greet(client, { timeoutMs: MORTAL_TIMEOUT_MS });
    client.session = welcome ?? NO_SESSION;
    const path = `${this.#root}-mortal-${this.#step}`;
    const mark: ZkRequest = { op: 'create', path, data: '', acl: OPEN, flags: 1 };
    await this.#ask(client, [...asks, mark]);
    await client.connection!.abandon();
    await this.#untilGone(path);
  }

  async #outlive(client: Client, { asks, path }: Extract<Step, { do: 'outlive' }>): Promise<void> {
    await this.#ask(client, asks);
    await this.#untilGone(path);
  }

  async #untilGone(path: string): Promise<void> {
    while (await this.#janitor.exists(path)) await sleep(POLL_MS);
  }

  /**
   * Tries an unusual handshake on a separate connection. If the server accepts it, the session is
   * closed immediately.
   */
  async #greetAs(client: Client, greeting: Greeting): Promise<void> {
    await this.#connected(client);
    await this.#drop(client);
    const own = { ...client.session, password: Buffer.alloc(16, 7) };
    const changes = greeting === 'wrong password' ? own : GREETINGS[greeting];
    const welcome = await this.#greet(client, changes);
    const { connection } = client;
    if (welcome !== undefined && welcome.session !== 0n) {
      await connection!.ask([{ op: 'closeSession' }], () => 0n);
    }
    await connection!.untilClosed();
  }

  async #spoil(client: Client, bytes: string): Promise<void> {
    const connection = await this.#connected(client);
    await this.#settle([client]);
    await connection.sendInvalidBytes(Buffer.from(bytes, 'hex'));
  }

  /**
   * Sends a sync from each connected client. Once it completes, all events caused by earlier
   * requests have arrived.
   */
  async #settle(clients: readonly Client[]): Promise<void> {
    const open = clients.filter(({ connection }) => connection?.isClosed === false);
    await Promise.all(open.map((client) => this.#ask(client, [{ op: 'sync', path: '/' }])));
  }

  async #unordered(act: () => Promise<void>): Promise<void> {
    await this.#settle(this.#all);
    const before = this.#logs.map(({ entries }) => entries.length);
    await act();
    await this.#settle(this.#all);
    this.#logs.forEach((log, i) => {
      const from = before[i] ?? 0;
      log.entries = [...log.entries.slice(0, from), ...eventsSorted(log.entries.slice(from))];
    });
  }
}

/**
 * Returns whether a response carries a zxid that clients track. ZooKeeper puts none in auth, ping
 * and "unimplemented" responses.
 */
function showsState({ ask, kind }: Extract<ClientObservation, { what: 'answer' }>): boolean {
  return !STATELESS.has(getOpcode(ask)) && kind !== UNIMPLEMENTED;
}

/** Sorts the events among themselves and leaves the responses in their positions. */
function eventsSorted(entries: readonly Entry[]): Entry[] {
  const events = entries.filter(({ what }) => what === 'event');
  const byBody = (entry: Entry): string => ('body' in entry ? JSON.stringify(entry.body) : '');
  events.sort((a, b) => (byBody(a) < byBody(b) ? -1 : 1));
  return entries.map((entry) => (entry.what === 'event' ? events.shift()! : entry));
}

function lastSeen(client: Client, ask: ZkRequest): bigint {
  if (!('seen' in ask) || ask.seen === 'nothing') return 0n;
  return client.zxids.at(ask.seen === 'everything' ? -1 : -1 - ask.seen) ?? 0n;
}
