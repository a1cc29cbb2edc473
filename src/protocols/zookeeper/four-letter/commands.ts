/**
 * ZooKeeper's four-letter words, in the version 3.8 formats that monitoring tools parse. Values
 * that a member does not have are omitted. Long responses are generated line by line, as the client
 * reads them. Words that reset counters only return a confirmation here; the connection does the
 * reset.
 */
import { SESSION_TIMEOUT_MS_MIN } from '../../../model/limits.js';
import type { ConnectionFacts, WordFacts } from './stats.js';

/** The ZooKeeper version that the adapter reports. Clients use it to detect server features. */
const SPOKEN = '3.8.0';
const NOT_SERVING = 'This ZooKeeper instance is not currently serving requests\n';

const READ_ONLY = 'READ-ONLY mode; serving only read-only clients\n';

/**
 * Formats a word's response, in chunks of about one line. Empty chunks mark work done, so that the
 * writer can yield to the event loop.
 */
type Answer = (facts: WordFacts) => string | Iterable<string>;

/** ZooKeeper's abbreviations for a connection's last operation. */
const OPERATIONS: Readonly<Record<string, string>> = {
  create: 'CREA',
  delete: 'DELE',
  setData: 'SETD',
  exists: 'EXIS',
  getData: 'GETD',
  getChildren: 'GETC',
  getAcl: 'GETA',
  setAcl: 'SETA',
  setWatches: 'SETW',
  sync: 'SYNC',
  multi: 'MULT',
  multiRead: 'MLTR',
  addWatch: 'ADDW',
  checkWatches: 'CHKW',
  removeWatches: 'REMW',
  getEphemerals: 'GETE',
  closeSession: 'CLOS',
};

/** The words that are available only while the member is serving requests. */
const SERVING: ReadonlyMap<string, Answer> = new Map<string, Answer>([
  ['srvr', (facts) => versionLine(facts) + summary(facts)],
  ['stat', stat],
  ['mntr', mntr],
  ['conf', conf],
  ['cons', (facts) => clients(facts, full)],
  ['wchs', wchs],
  ['wchc', wchc],
  ['wchp', wchp],
  ['dump', dump],
  ['srst', () => 'Server stats reset.\n'],
  ['crst', () => 'Connection stats reset.\n'],
  ['dirs', ({ stateBytes, logBytes }) => `datadir_size: ${stateBytes}\nlogdir_size: ${logBytes}\n`],
]);

const ALWAYS: ReadonlyMap<string, Answer> = new Map<string, Answer>([
  ['ruok', () => 'imok'],
  ['isro', ({ mode }) => (mode === undefined ? 'null' : mode === 'read-only' ? 'ro' : 'rw')],
  ['envi', envi],
]);

/**
 * Returns whether the word needs no permission. These words reveal only whether the member is alive
 * and accepts writes.
 */
export function isForAnybody(word: string): boolean {
  return word === 'ruok' || word === 'isro';
}

/** Returns ZooKeeper's exact message for a disallowed word, which monitoring tools recognize. */
export function notListed(word: string): string {
  return `${word} is not executed because it is not in the whitelist.\n`;
}

/**
 * Interprets the length prefix of the first frame as a four-letter word. Returns undefined if it is
 * not one.
 */
export function wordOf(length: number): string | undefined {
  const word = String.fromCharCode(
    length >>> 24,
    (length >>> 16) & 0xff,
    (length >>> 8) & 0xff,
    length & 0xff,
  );
  return SERVING.has(word) || ALWAYS.has(word) ? word : undefined;
}

/** Returns the response to a four-letter word, or undefined if the word is unknown. */
export function answerWord(word: string, facts: WordFacts): Iterable<string> | undefined {
  const answer = ALWAYS.get(word) ?? SERVING.get(word);
  if (answer === undefined) return undefined;
  const isServed = facts.mode !== undefined || ALWAYS.has(word);
  const said = isServed ? answer(facts) : NOT_SERVING;
  return typeof said === 'string' ? [said] : said;
}

function versionOf({ version }: WordFacts): string {
  return `${SPOKEN}-rollcall-${version}`;
}

function versionLine(facts: WordFacts): string {
  const version = `Zookeeper version: ${versionOf(facts)}\n`;
  return facts.mode === 'read-only' ? version + READ_ONLY : version;
}

function summary(facts: WordFacts): string {
  const { min, max } = facts.latency;
  return [
    `Latency min/avg/max: ${min}/${averageOf(facts)}/${max}`,
    `Received: ${facts.received}`,
    `Sent: ${facts.sent}`,
    `Connections: ${facts.connections.length}`,
    `Outstanding: ${facts.outstanding}`,
    `Zxid: ${hex(facts.zxid)}`,
    `Mode: ${facts.mode}`,
    `Node count: ${facts.nodes}\n`,
  ].join('\n');
}

/** Formats the average latency as Java does, with one to four decimal places. */
function averageOf({ latency }: WordFacts): string {
  const average = Math.round(latency.average * 10_000) / 10_000;
  return Number.isInteger(average) ? average.toFixed(1) : String(average);
}

function hex(value: number): string {
  return `0x${value.toString(16)}`;
}

function* stat(facts: WordFacts): Iterable<string> {
  yield `${versionLine(facts)}Clients:\n`;
  yield* clients(facts, brief);
  yield summary(facts);
}

function* clients(
  { connections }: WordFacts,
  describe: (one: ConnectionFacts) => string,
): Iterable<string> {
  for (const one of connections) yield ` /${describe(one)})\n`;
  yield '\n';
}

function brief({ address, isRead, queued, received, sent }: ConnectionFacts): string {
  return `${address}[${isRead ? 1 : 0}](queued=${queued},recved=${received},sent=${sent}`;
}

function full(connection: ConnectionFacts): string {
  const { session, establishedAt, timeoutMs, lastZxid, last, latency } = connection;
  if (session === 0) return brief(connection);
  const { min, average, max } = latency;
  const values: [string, string | number][] = [
    ['sid', hex(session)],
    ['lop', last === undefined ? 'SESS' : (OPERATIONS[last.type ?? 'ping'] ?? 'NA')],
    ['est', establishedAt],
    ['to', timeoutMs],
    ['lcxid', last === undefined || last.xid < 0 ? '' : hex(last.xid)],
    ['lzxid', hex(lastZxid)],
    ['lresp', Math.floor(last?.atMs ?? 0)],
    ['llat', Math.floor(last?.tookMs ?? 0)],
    ['minlat', min],
    ['avglat', Math.floor(average)],
    ['maxlat', max],
  ];
  const told = values.filter(([, value]) => value !== '');
  return [brief(connection), ...told.map(([name, value]) => `${name}=${value}`)].join();
}

function mntr(facts: WordFacts): string {
  const values: [string, string | number][] = [
    ['version', versionOf(facts)],
    ['server_state', String(facts.mode)],
    ...peerState(facts),
    ['ephemerals_count', facts.ephemerals],
    ['num_alive_connections', facts.connections.length],
    ['avg_latency', averageOf(facts)],
    ['outstanding_requests', facts.outstanding],
    ['znode_count', facts.nodes],
    ['global_sessions', facts.sessions],
    ['packets_sent', facts.sent],
    ['packets_received', facts.received],
    ['watch_count', facts.watches],
    ['min_latency', facts.latency.min],
    ...sizes(facts),
    ['uptime', facts.uptimeMs],
    ['max_latency', facts.latency.max],
    ['quorum_size', facts.members],
  ];
  const { mode, syncedFollowers, members, proposals } = facts;
  if (mode === 'leader') {
    values.push(['synced_followers', syncedFollowers], ['learners', members - 1]);
    for (const which of ['last', 'min', 'max'] as const)
      values.push([`${which}_proposal_size`, proposals[which]]);
    // Always 0, because a follower's sync request is served immediately.
    values.push(['pending_syncs', 0]);
  }
  return values.map(([name, value]) => `zk_${name}\t${value}\n`).join('');
}

function sizes({ descriptors, dataBytes }: WordFacts): readonly [string, number][] {
  const data: [string, number] = ['approximate_data_size', dataBytes];
  if (descriptors === undefined) return [data];
  const { open, max } = descriptors;
  return [['max_file_descriptor_count', max], data, ['open_file_descriptor_count', open]];
}

/** Returns the `peer_state` metric as a serving ZooKeeper member reports it. */
function peerState({ mode }: WordFacts): readonly [string, string][] {
  if (mode === 'leader') return [['peer_state', 'leading - broadcast']];
  return mode === 'follower' ? [['peer_state', 'following - broadcast']] : [];
}

function conf({ host, sessionTimeoutMsMax }: WordFacts): string {
  return [
    `clientPort=${host.port}`,
    'secureClientPort=-1',
    'maxClientCnxns=0',
    `minSessionTimeout=${SESSION_TIMEOUT_MS_MIN}`,
    `maxSessionTimeout=${sessionTimeoutMsMax}`,
  ].join('\n');
}

function* wchs({ watchers }: WordFacts): Iterable<string> {
  const seen = new Set<string>();
  let [connections, watches] = [0, 0];
  for (const { paths } of watchers) {
    connections++;
    for (const path of paths) {
      seen.add(path);
      watches++;
      yield '';
    }
  }
  yield `${connections} connections watching ${seen.size} paths\nTotal watches:${watches}\n`;
}

function* wchc({ watchers }: WordFacts): Iterable<string> {
  for (const { session, paths } of watchers) yield* listed(hex(session), paths);
  yield '\n';
}

function* wchp({ watchers }: WordFacts): Iterable<string> {
  const sessions = new Map<string, number[]>();
  for (const { session, paths } of watchers)
    for (const path of paths) {
      const known = sessions.get(path);
      if (known === undefined) sessions.set(path, [session]);
      else known.push(session);
      yield '';
    }
  for (const [path, ids] of sessions) yield* listed(path, ids.map(hex));
  yield '\n';
}

function* listed(title: string, lines: Iterable<string>): Iterable<string> {
  yield `${title}\n`;
  for (const line of lines) yield `\t${line}\n`;
}

/**
 * Formats `dump` as a ZooKeeper follower does, without expiry times, which only the leader knows.
 */
function* dump({ owners, connections }: WordFacts): Iterable<string> {
  const owning = owners.filter(({ paths }) => paths.length > 0);
  yield `SessionTracker dump:\nGlobal Sessions(${owners.length}):\n`;
  for (const { session, timeoutMs } of owners) yield `${hex(session)}\t${timeoutMs}ms\n`;
  yield `ephemeral nodes dump:\nSessions with Ephemerals (${owning.length}):\n`;
  for (const { session, paths } of owning) yield* listed(`${hex(session)}:`, paths);
  yield `Connections dump:\nConnections Sets (0)/(${connections.length}):\n`;
  for (const { address, session } of connections)
    yield `\tip: /${address} sessionId: ${hex(session)}\n`;
}

function envi(facts: WordFacts): string {
  const { name, os, architecture, release } = facts.host;
  return [
    'Environment:',
    `zookeeper.version=${versionOf(facts)}`,
    `host.name=${name}`,
    `os.name=${os}`,
    `os.arch=${architecture}`,
    `os.version=${release}\n`,
  ].join('\n');
}
