/**
 * ZooKeeper's four-letter words, in the version 3.8 formats that monitoring tools parse. Values
 * that a member does not have are omitted. Long responses are generated line by line, as the client
 * reads them. Words that reset counters only return a confirmation here; the connection does the
 * reset.
 */
import { SESSION_TIMEOUT_MS_MIN } from '../../../common/model/limits.js';
import type { ConnectionStats, FourLetterStats } from './stats.js';

/** The ZooKeeper version that the adapter reports. Clients use it to detect server features. */
const EMULATED_VERSION = '3.8.0';
const NOT_SERVING = 'This ZooKeeper instance is not currently serving requests\n';

const READ_ONLY = 'READ-ONLY mode; serving only read-only clients\n';

/**
 * Formats the response to a ZooKeeper four-letter word, in chunks of about one line. A formatter
 * emits empty chunks during long computations, so that the writer can yield to the event loop.
 */
type WordFormatter = (stats: FourLetterStats) => string | Iterable<string>;

/** ZooKeeper's abbreviations for a connection's last operation. */
const OPERATION_ABBREVIATIONS: Readonly<Record<string, string>> = {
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
const WORDS_WHILE_SERVING: ReadonlyMap<string, WordFormatter> = new Map<string, WordFormatter>([
  ['srvr', (stats) => versionLine(stats) + formatSummary(stats)],
  ['stat', stat],
  ['mntr', mntr],
  ['conf', conf],
  ['cons', (stats) => formatClients(stats, formatConnectionFull)],
  ['wchs', wchs],
  ['wchc', wchc],
  ['wchp', wchp],
  ['dump', dump],
  ['srst', () => 'Server stats reset.\n'],
  ['crst', () => 'Connection stats reset.\n'],
  ['dirs', ({ stateBytes, logBytes }) => `datadir_size: ${stateBytes}\nlogdir_size: ${logBytes}\n`],
]);

const WORDS_ALWAYS_AVAILABLE: ReadonlyMap<string, WordFormatter> = new Map<string, WordFormatter>([
  ['ruok', () => 'imok'],
  ['isro', ({ mode }) => (mode === undefined ? 'null' : mode === 'read-only' ? 'ro' : 'rw')],
  ['envi', envi],
]);

/**
 * Returns whether the word needs no permission. These words reveal only whether the member is alive
 * and accepts writes.
 */
export function isPublicWord(word: string): boolean {
  return word === 'ruok' || word === 'isro';
}

/**
 * Returns ZooKeeper's exact error message for a four-letter command that is not on the allowlist.
 * Monitoring tools match this text.
 */
export function notWhitelistedMessage(word: string): string {
  return `${word} is not executed because it is not in the whitelist.\n`;
}

/**
 * Interprets the first four bytes of a connection, which were read as a frame length, as a
 * ZooKeeper four-letter word such as "ruok". Returns undefined if they are not one.
 */
export function parseFourLetterWord(length: number): string | undefined {
  const word = String.fromCharCode(
    length >>> 24,
    (length >>> 16) & 0xff,
    (length >>> 8) & 0xff,
    length & 0xff,
  );
  return WORDS_WHILE_SERVING.has(word) || WORDS_ALWAYS_AVAILABLE.has(word) ? word : undefined;
}

/** Returns the response to a four-letter word, or undefined if the word is unknown. */
export function formatWordResponse(
  word: string,
  stats: FourLetterStats,
): Iterable<string> | undefined {
  const formatter = WORDS_ALWAYS_AVAILABLE.get(word) ?? WORDS_WHILE_SERVING.get(word);
  if (formatter === undefined) return undefined;
  const isServed = stats.mode !== undefined || WORDS_ALWAYS_AVAILABLE.has(word);
  const output = isServed ? formatter(stats) : NOT_SERVING;
  return typeof output === 'string' ? [output] : output;
}

function formatVersion({ version }: FourLetterStats): string {
  return `${EMULATED_VERSION}-rollcall-${version}`;
}

function versionLine(stats: FourLetterStats): string {
  const version = `Zookeeper version: ${formatVersion(stats)}\n`;
  return stats.mode === 'read-only' ? version + READ_ONLY : version;
}

function formatSummary(stats: FourLetterStats): string {
  const { min, max } = stats.latency;
  return [
    `Latency min/avg/max: ${min}/${formatAverageLatency(stats)}/${max}`,
    `Received: ${stats.received}`,
    `Sent: ${stats.sent}`,
    `Connections: ${stats.connections.length}`,
    `Outstanding: ${stats.outstanding}`,
    `Zxid: ${hex(stats.zxid)}`,
    `Mode: ${stats.mode}`,
    `Node count: ${stats.nodes}\n`,
  ].join('\n');
}

/** Formats the average latency as Java does, with one to four decimal places. */
function formatAverageLatency({ latency }: FourLetterStats): string {
  const average = Math.round(latency.average * 10_000) / 10_000;
  return Number.isInteger(average) ? average.toFixed(1) : String(average);
}

function hex(value: number): string {
  return `0x${value.toString(16)}`;
}

function* stat(stats: FourLetterStats): Iterable<string> {
  yield `${versionLine(stats)}Clients:\n`;
  yield* formatClients(stats, formatConnectionBrief);
  yield formatSummary(stats);
}

function* formatClients(
  { connections }: FourLetterStats,
  describe: (connection: ConnectionStats) => string,
): Iterable<string> {
  for (const connection of connections) yield ` /${describe(connection)})\n`;
  yield '\n';
}

function formatConnectionBrief({
  address,
  isReading,
  queued,
  received,
  sent,
}: ConnectionStats): string {
  return `${address}[${isReading ? 1 : 0}](queued=${queued},recved=${received},sent=${sent}`;
}

function formatConnectionFull(connection: ConnectionStats): string {
  const { session, establishedAt, timeoutMs, lastZxid, last, latency } = connection;
  if (session === 0) return formatConnectionBrief(connection);
  const { min, average, max } = latency;
  const values: [string, string | number][] = [
    ['sid', hex(session)],
    ['lop', last === undefined ? 'SESS' : (OPERATION_ABBREVIATIONS[last.type ?? 'ping'] ?? 'NA')],
    ['est', establishedAt],
    ['to', timeoutMs],
    ['lcxid', last === undefined || last.xid < 0 ? '' : hex(last.xid)],
    ['lzxid', hex(lastZxid)],
    ['lresp', Math.floor(last?.atMs ?? 0)],
    ['llat', Math.floor(last?.latencyMs ?? 0)],
    ['minlat', min],
    ['avglat', Math.floor(average)],
    ['maxlat', max],
  ];
  const presentValues = values.filter(([, value]) => value !== '');
  return [
    formatConnectionBrief(connection),
    ...presentValues.map(([name, value]) => `${name}=${value}`),
  ].join();
}

function mntr(stats: FourLetterStats): string {
  const values: [string, string | number][] = [
    ['version', formatVersion(stats)],
    ['server_state', String(stats.mode)],
    ...peerState(stats),
    ['ephemerals_count', stats.ephemerals],
    ['num_alive_connections', stats.connections.length],
    ['avg_latency', formatAverageLatency(stats)],
    ['outstanding_requests', stats.outstanding],
    ['znode_count', stats.nodes],
    ['global_sessions', stats.sessions],
    ['packets_sent', stats.sent],
    ['packets_received', stats.received],
    ['watch_count', stats.watches],
    ['min_latency', stats.latency.min],
    ...sizeMetrics(stats),
    ['uptime', stats.uptimeMs],
    ['max_latency', stats.latency.max],
    ['quorum_size', stats.members],
  ];
  const { mode, syncedFollowers, members, proposals } = stats;
  if (mode === 'leader') {
    values.push(['synced_followers', syncedFollowers], ['learners', members - 1]);
    for (const statistic of ['last', 'min', 'max'] as const)
      values.push([`${statistic}_proposal_size`, proposals[statistic]]);
    // Report zero pending syncs, because this server never queues a follower's sync request.
    values.push(['pending_syncs', 0]);
  }
  return values.map(([name, value]) => `zk_${name}\t${value}\n`).join('');
}

function sizeMetrics({ descriptors, dataBytes }: FourLetterStats): readonly [string, number][] {
  const data: [string, number] = ['approximate_data_size', dataBytes];
  if (descriptors === undefined) return [data];
  const { open, max } = descriptors;
  return [['max_file_descriptor_count', max], data, ['open_file_descriptor_count', open]];
}

/** Returns the `peer_state` metric as a serving ZooKeeper member reports it. */
function peerState({ mode }: FourLetterStats): readonly [string, string][] {
  if (mode === 'leader') return [['peer_state', 'leading - broadcast']];
  return mode === 'follower' ? [['peer_state', 'following - broadcast']] : [];
}

function conf({ host, sessionTimeoutMsMax }: FourLetterStats): string {
  return [
    `clientPort=${host.port}`,
    'secureClientPort=-1',
    'maxClientCnxns=0',
    `minSessionTimeout=${SESSION_TIMEOUT_MS_MIN}`,
    `maxSessionTimeout=${sessionTimeoutMsMax}`,
  ].join('\n');
}

function* wchs({ watchers }: FourLetterStats): Iterable<string> {
  const watchedPaths = new Set<string>();
  let [connections, watches] = [0, 0];
  for (const { paths } of watchers) {
    connections++;
    for (const path of paths) {
      watchedPaths.add(path);
      watches++;
      yield '';
    }
  }
  yield `${connections} connections watching ${watchedPaths.size} paths\nTotal watches:${watches}\n`;
}

function* wchc({ watchers }: FourLetterStats): Iterable<string> {
  for (const { session, paths } of watchers) yield* formatIndentedList(hex(session), paths);
  yield '\n';
}

function* wchp({ watchers }: FourLetterStats): Iterable<string> {
  const sessions = new Map<string, number[]>();
  for (const { session, paths } of watchers)
    for (const path of paths) {
      sessions.getOrInsertComputed(path, () => []).push(session);
      yield '';
    }
  for (const [path, ids] of sessions) yield* formatIndentedList(path, ids.map(hex));
  yield '\n';
}

function* formatIndentedList(title: string, lines: Iterable<string>): Iterable<string> {
  yield `${title}\n`;
  for (const line of lines) yield `\t${line}\n`;
}

/**
 * Formats `dump` as a ZooKeeper follower does, without expiry times, which only the leader knows.
 */
function* dump({ owners, connections }: FourLetterStats): Iterable<string> {
  const sessionsWithEphemerals = owners.filter(({ paths }) => paths.length > 0);
  yield `SessionTracker dump:\nGlobal Sessions(${owners.length}):\n`;
  for (const { session, timeoutMs } of owners) yield `${hex(session)}\t${timeoutMs}ms\n`;
  yield `ephemeral nodes dump:\nSessions with Ephemerals (${sessionsWithEphemerals.length}):\n`;
  for (const { session, paths } of sessionsWithEphemerals)
    yield* formatIndentedList(`${hex(session)}:`, paths);
  yield `Connections dump:\nConnections Sets (0)/(${connections.length}):\n`;
  for (const { address, session } of connections)
    yield `\tip: /${address} sessionId: ${hex(session)}\n`;
}

function envi(stats: FourLetterStats): string {
  const { name, os, architecture, release } = stats.host;
  return [
    'Environment:',
    `zookeeper.version=${formatVersion(stats)}`,
    `host.name=${name}`,
    `os.name=${os}`,
    `os.arch=${architecture}`,
    `os.version=${release}\n`,
  ].join('\n');
}
