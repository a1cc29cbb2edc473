/**
 * Diagnoses why no member responded: probes each endpoint to find out what listens there, and
 * suggests what to do.
 */

import { connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { type HostPort, parseHostPort } from '../../lib/net/address.js';
import { EXIT, Exit, FIND_MEMBERS } from '../errors.js';

/** Maximum number of endpoints to probe. More would not add information. */
const ENDPOINTS_MAX = 8;
const OTHER_ADDRESS =
  'specify the client addresses (port 8655) of the members with --endpoints or ROLLCALL_ENDPOINTS';

/** Another program listens at the endpoint, so retrying does not help. */
export class WrongAddress extends Exit {}

/**
 * Returns an error that explains what is wrong with each endpoint, or undefined if a member listens
 * at one of them.
 */
export async function nobodyAnswers(endpoints: readonly string[]): Promise<Exit | undefined> {
  const asked = endpoints.slice(0, ENDPOINTS_MAX);
  const found = await Promise.all(asked.map(findListener));
  const listeners = found.filter((listener) => listener !== undefined);
  if (listeners.length < found.length) return undefined;
  const where = `no member responded in time at ${asked.join(', ')}`;
  const lines = listeners.map(({ why }, i) => `  ${asked[i]}: ${why}`);
  const message =
    lines.length === 1 ? `${where}: ${listeners[0]!.why}` : [where, ...lines].join('\n');
  return listeners.some(({ isStranger }) => isStranger)
    ? new WrongAddress(EXIT.noQuorum, message, OTHER_ADDRESS)
    : new Exit(EXIT.noQuorum, message, FIND_MEMBERS);
}

const CONNECT_MS_MAX = 1_000;
const ANSWER_MS_MAX = 500;
/** Enough of a response to recognize a member's metrics page. */
const ANSWER_BYTES_MAX = 65_536;
const UNIMPLEMENTED = '12';
/** The gRPC frame of an empty message. */
const NO_MESSAGE = Buffer.alloc(5);

/** Sentinel for a probe that timed out with no data while the connection stayed open. */
const NOTHING = Buffer.alloc(0);
/** The kernel still accepts connections for a process that is stopped or stuck. */
const SILENT =
  'it accepts connections but does not respond: a hung or overloaded member, or another program';
const CLIENT_PORT = 'clients use a different port (8655 by default)';

/**
 * Finds out what listens at an endpoint, using only harmless probes: a TCP connection, an HTTP GET,
 * and an RPC that every member supports. Never rejects, and takes at most two seconds. Returns
 * undefined if a member listens there. `isOtherProgram` means that the address is wrong, not that
 * the member is down.
 */
export async function findListener(endpoint: string) {
  const place = parseHostPort(endpoint)!;
  const refusal = await connectionProblem(place);
  if (refusal !== undefined) return { why: refusal, isStranger: false };
  const answer = await answerTo(place, 'GET /metrics HTTP/1.1\r\nHost: rollcall\r\n\r\n');
  const why = isHttp2(answer) ? await whichHttp2(endpoint) : await whichOther(place, answer);
  return why === undefined ? undefined : { why, isStranger: why !== SILENT };
}

const PROBLEMS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ENOTFOUND: 'unknown host name',
  EAI_AGAIN: 'host name lookup failed',
  EHOSTUNREACH: 'no route to host',
  ENETUNREACH: 'no route to network',
};

/**
 * Opens a TCP connection. Returns the reason for a failure, or undefined if the connection is
 * accepted.
 */
export function connectionProblem(place: HostPort): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = connect(place);
    const settle = (problem: string | undefined): void => {
      socket.destroy();
      resolve(problem);
    };
    const silent =
      'connection timed out: the machine is down or overloaded, or a firewall drops the packets';
    socket.setTimeout(CONNECT_MS_MAX, () => settle(silent));
    socket.once('connect', () => settle(undefined));
    socket.once('error', ({ code = '', message }: NodeJS.ErrnoException) =>
      settle(PROBLEMS[code] ?? message),
    );
  });
}

async function whichOther(place: HostPort, answer: Buffer): Promise<string> {
  if (answer.subarray(0, 5).toString('latin1') === 'HTTP/') {
    return answer.includes('rollcall_')
      ? `this is a member's HTTP port for metrics and health checks: ${CLIENT_PORT}`
      : 'an HTTP server listens there, not a member';
  }
  if ((await answerTo(place, 'ruok')).toString('latin1') === 'imok') {
    return `this is a ZooKeeper client port: ${CLIENT_PORT}`;
  }
  if (await speaksTls(place))
    return 'the server there expects TLS: specify its CA certificate with --ca';
  if (answer === NOTHING) return SILENT;
  return 'another program listens there, not a member';
}

/**
 * Returns whether the response starts with a SETTINGS frame, which an HTTP/2 server sends first.
 */
function isHttp2(answer: Buffer): boolean {
  return answer.length >= 9 && answer[3] === 4 && answer.readUInt32BE(5) === 0;
}

/**
 * Identifies an HTTP/2 server by calling `Cluster.Status`, which members of every version
 * implement.
 */
function whichHttp2(endpoint: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    const session = connectHttp2(`http://${endpoint}`);
    const settle = (why: string | undefined): void => {
      session.destroy();
      resolve(why);
    };
    const read = (headers: Readonly<Record<string, unknown>>): void => {
      const { ':status': status = 200, 'grpc-status': code } = headers;
      if (status !== 200) settle('an HTTP server listens there, not a member');
      else if (code === UNIMPLEMENTED) {
        settle(`this looks like a member's peer port: ${CLIENT_PORT}`);
      } else if (code !== undefined) settle(undefined);
    };
    session.once('error', () => settle(undefined));
    const request = session.request({
      ':method': 'POST',
      ':path': '/rollcall.v1.Cluster/Status',
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    request.setTimeout(CONNECT_MS_MAX, () => settle(undefined));
    request.on('response', read).on('trailers', read);
    request.once('error', () => settle(undefined));
    request.resume().end(NO_MESSAGE);
  });
}

/**
 * Sends `text` and returns the beginning of the response, as much as arrives before the timeout.
 */
function answerTo(place: HostPort, text: string): Promise<Buffer> {
  return new Promise((resolve) => {
    const parts: Buffer[] = [];
    let bytes = 0;
    const socket: Socket = connect(place, () => socket.write(text));
    const settle = (): void => {
      socket.destroy();
      resolve(Buffer.concat(parts));
    };
    socket.setTimeout(ANSWER_MS_MAX, () => {
      if (bytes === 0) resolve(NOTHING);
      settle();
    });
    socket.on('data', (part) => {
      parts.push(part);
      bytes += part.length;
      if (bytes >= ANSWER_BYTES_MAX || isHttp2(part)) settle();
    });
    socket.once('end', settle).once('error', settle);
  });
}

/**
 * Returns whether the server speaks TLS. Its certificate is not verified, which is safe because no
 * data is sent.
 */
function speaksTls(place: HostPort): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connectTls({ ...place, rejectUnauthorized: false });
    const settle = (speaks: boolean): void => {
      socket.destroy();
      resolve(speaks);
    };
    socket.setTimeout(CONNECT_MS_MAX, () => settle(false));
    socket.once('secureConnect', () => settle(true));
    // A TLS alert, such as a demand for a client certificate, also proves that the server speaks
    // TLS.
    socket.once('error', ({ code = '' }: NodeJS.ErrnoException) => settle(/ALERT/.test(code)));
  });
}
