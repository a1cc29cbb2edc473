/** No member has answered: who does listen at each address, and what to do about it. */

import { connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { type HostPort, parseHostPort } from '../../lib/net/address.js';
import { EXIT, Exit, FIND_MEMBERS } from '../errors.js';

/** More addresses would not say more. */
const ENDPOINTS_MAX = 8;
const OTHER_ADDRESS =
  'name the client addresses (port 8655) of the members with --endpoints or ROLLCALL_ENDPOINTS';

/** Another program listens there: waiting mends nothing. */
export class WrongAddress extends Exit {}

/** undefined: a member listens at one of them after all. */
export async function nobodyAnswers(endpoints: readonly string[]): Promise<Exit | undefined> {
  const asked = endpoints.slice(0, ENDPOINTS_MAX);
  const found = await Promise.all(asked.map(findListener));
  const listeners = found.filter((listener) => listener !== undefined);
  if (listeners.length < found.length) return undefined;
  const where = `no member has answered in time at ${asked.join(', ')}`;
  const lines = listeners.map(({ why }, i) => `  ${asked[i]}: ${why}`);
  const message =
    lines.length === 1 ? `${where}: ${listeners[0]!.why}` : [where, ...lines].join('\n');
  return listeners.some(({ isStranger }) => isStranger)
    ? new WrongAddress(EXIT.noQuorum, message, OTHER_ADDRESS)
    : new Exit(EXIT.noQuorum, message, FIND_MEMBERS);
}

const CONNECT_MS_MAX = 1_000;
const ANSWER_MS_MAX = 500;
/** Enough to know a page of metrics by. */
const ANSWER_BYTES_MAX = 65_536;
const UNIMPLEMENTED = '12';
/** An empty message, as gRPC frames it. */
const NO_MESSAGE = Buffer.alloc(5);

/** Nothing has come, and the connection is still open. */
const NOTHING = Buffer.alloc(0);
/** A process that is stopped or stuck still has its connections accepted, by the system. */
const SILENT =
  'it accepts connections but does not answer: a member that hangs or is overloaded, or another program';
const CLIENT_PORT = 'clients connect to another port (8655 unless it was set)';

/**
 * The cause, instead of a guess. Asks what does no harm to anybody: a connection, a page, a call that every member
 * knows. Never rejects, and takes two seconds at most. undefined: a member listens there after all. `isStranger`: another
 * program does: the address is wrong, not the member.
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
  ECONNREFUSED: 'nothing listens there',
  ENOTFOUND: 'unknown host name',
  EAI_AGAIN: 'host name lookup failed',
  EHOSTUNREACH: 'no route to host',
  ENETUNREACH: 'no route to network',
};

/** Undefined: it is accepted. */
export function connectionProblem(place: HostPort): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = connect(place);
    const settle = (problem: string | undefined): void => {
      socket.destroy();
      resolve(problem);
    };
    const silent =
      'no connection in time: the machine is down or too busy, or a firewall drops the packets';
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
      ? `this is a member's port for metrics and health: ${CLIENT_PORT}`
      : 'an HTTP server listens there, not a member';
  }
  if ((await answerTo(place, 'ruok')).toString('latin1') === 'imok') {
    return `this is a port for ZooKeeper's clients: ${CLIENT_PORT}`;
  }
  if (await speaksTls(place))
    return 'the server there expects TLS: name the file of its CA with --ca';
  if (answer === NOTHING) return SILENT;
  return 'something else listens there, not a member';
}

/** It begins with its settings, unasked. */
function isHttp2(answer: Buffer): boolean {
  return answer.length >= 9 && answer[3] === 4 && answer.readUInt32BE(5) === 0;
}

/** Every member, of whatever version, says how it is. */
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
        settle(`this looks like the port that members use among themselves: ${CLIENT_PORT}`);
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

/** Its first words, as far as they come in time. */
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

/** Whoever it is: nothing is sent to it. */
function speaksTls(place: HostPort): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connectTls({ ...place, rejectUnauthorized: false });
    const settle = (speaks: boolean): void => {
      socket.destroy();
      resolve(speaks);
    };
    socket.setTimeout(CONNECT_MS_MAX, () => settle(false));
    socket.once('secureConnect', () => settle(true));
    // One that wants a certificate of ours has spoken TLS to say so.
    socket.once('error', ({ code = '' }: NodeJS.ErrnoException) => settle(/ALERT/.test(code)));
  });
}
