/**
 * Runs the default probe, which finds out whether a server's process reacts to a new connection.
 * The kernel accepts connections for a process that is frozen or still loading, so an open port is
 * enough only for protocols that Rollcall does not know.
 *
 * An HTTP server gets one request when it starts. Later connections are empty: the probe ends its
 * side, and waits until the server closes the other. That needs the server's process, but reaches
 * no application and no access log. Many frameworks would log an error for every request, and
 * `http` is also the protocol of every server whose owner has named none.
 */
import { formatHostPort } from '../../lib/net/address.js';
import { systemTime } from '../../lib/time/system-clock.js';
import { withTimeout } from '../../lib/time/timeout.js';
import type { CheckResult } from '../../model/health-check.js';
import type { DefaultTarget, ProbeMemory } from '../default-probe.js';
import { CLOSE_WAIT_MS } from '../limits.js';
import { ProbeConnections, type Reaction } from './probe-connections.js';

const HTTP_PROTOCOLS: ReadonlySet<string> = new Set(['http', 'https', 'ws', 'wss']);
const GRPC_PROTOCOLS: ReadonlySet<string> = new Set(['grpc', 'grpcs']);

/** The connection preface, an empty SETTINGS frame and a PING frame. */
const HTTP2_PING = Buffer.concat([
  Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
  Buffer.from('000000040000000000', 'hex'),
  Buffer.from('000008060000000000', 'hex'),
  Buffer.from('rollcall'),
]);

const RESPONDED: CheckResult = { status: 'passing', output: 'the server responds' };
const CONNECTED: CheckResult = { status: 'passing', output: 'connected' };
const NOT_REPEATED: CheckResult = {
  status: 'passing',
  output: 'the server has responded, and would block a client that keeps probing it',
};
/** A forwarder such as docker-proxy does this while nothing listens behind it. */
const TURNED_AWAY: CheckResult = {
  status: 'critical',
  output: 'the connection was closed before a request was sent',
  connectFailed: true,
};

/** Rejects with the error of the connection attempt, or when `signal` aborts. */
export async function probeResponse(
  target: DefaultTarget,
  memory: ProbeMemory,
  signal: AbortSignal,
): Promise<CheckResult> {
  if (memory.server === 'counts-connections') return NOT_REPEATED;
  const isGrpc = GRPC_PROTOCOLS.has(target.protocol);
  const isPortEnough = !isGrpc && !HTTP_PROTOCOLS.has(target.protocol);
  const isFirst = memory.server === undefined;
  const connections = new ProbeConnections(target, isGrpc ? ['h2'] : [], signal);
  const contact = (): Promise<Reaction> => {
    if (isPortEnough) return connections.open({ silenceMs: CLOSE_WAIT_MS });
    if (!isFirst && !isGrpc) return contactHttpServer(connections, target);
    const request = isGrpc ? HTTP2_PING : encodeHttpPing(target);
    return connections.open({ request, awaitsGreeting: isFirst });
  };
  memory.server = 'known';
  try {
    let reaction = await contact();
    // The kernel also resets the waiting connections of a process that exits.
    if (reaction === 'reset' && !isPortEnough) reaction = await connections.open({});
    if (reaction === 'turned-away') {
      memory.server = undefined;
      return TURNED_AWAY;
    }
    if (!countsConnections(reaction)) return isPortEnough ? CONNECTED : RESPONDED;
    memory.server = 'counts-connections';
    return NOT_REPEATED;
  } catch (error) {
    if (!signal.aborted) memory.server = undefined;
    throw error;
  } finally {
    connections.close();
  }
}

/** Some servers and forwarders ignore the end of a connection, so silence is put to a request. */
async function contactHttpServer(
  connections: ProbeConnections,
  target: DefaultTarget,
): Promise<Reaction> {
  const empty = connections.open({});
  return (
    (await withTimeout(systemTime, CLOSE_WAIT_MS, empty)) ??
    Promise.race([empty, connections.open({ request: encodeHttpPing(target) })])
  );
}

/**
 * Returns the ping of RFC 9110. Some handlers crash without a Host. No space follows its colon,
 * because Redis reports the word `Host:` as an attack.
 */
function encodeHttpPing({ host, port }: DefaultTarget): Buffer {
  const headers = `Host:${formatHostPort(host, port)}\r\nUser-Agent: rollcall-check`;
  return Buffer.from(`OPTIONS * HTTP/1.0\r\n${headers}\r\n\r\n`);
}

/**
 * Recognizes the greetings of MySQL and SSH. MySQL and MariaDB block an address after 100
 * connections without a login, and OpenSSH after fewer. Local callers have the probe's address.
 */
function countsConnections(reaction: Reaction): boolean {
  if (typeof reaction === 'string') return false;
  const start = reaction.toString('latin1', 0, 6);
  // A packet of MySQL begins with its length and number. The protocol's version, 10, follows.
  return start.startsWith('SSH-') || start.slice(1, 5) === '\0\0\0\n';
}
