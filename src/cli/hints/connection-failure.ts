/**
 * Diagnoses why no member responded: probes each endpoint to find out what listens there, and
 * suggests what to do.
 */

import { connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { type HostPort, parseHostPort } from '../../common/lib/net/address.js';
import { EXIT, Exit, FIND_MEMBERS_HINT } from '../errors.js';

/** Maximum number of endpoints to probe. More would not add information. */
const ENDPOINTS_MAX = 8;
const WRONG_ADDRESS_HINT =
  'specify the client addresses (port 8655) of the members with --endpoints or ROLLCALL_ENDPOINTS';

/** Another program listens at the endpoint, so retrying does not help. */
export class WrongAddressError extends Exit {}

/**
 * Returns an error that explains what is wrong with each endpoint, or undefined if a member listens
 * at one of them.
 */
export async function diagnoseEndpoints(endpoints: readonly string[]): Promise<Exit | undefined> {
  const probedEndpoints = endpoints.slice(0, ENDPOINTS_MAX);
  const results = await Promise.all(probedEndpoints.map(identifyListener));
  const listeners = results.filter((listener) => listener !== undefined);
  if (listeners.length < results.length) return undefined;
  const summary = `no member responded in time at ${probedEndpoints.join(', ')}`;
  const lines = listeners.map(({ reason }, i) => `  ${probedEndpoints[i]}: ${reason}`);
  const message =
    lines.length === 1 ? `${summary}: ${listeners[0]!.reason}` : [summary, ...lines].join('\n');
  return listeners.some(({ isOtherProgram }) => isOtherProgram)
    ? new WrongAddressError(EXIT.noQuorum, message, WRONG_ADDRESS_HINT)
    : new Exit(EXIT.noQuorum, message, FIND_MEMBERS_HINT);
}

const CONNECT_MS_MAX = 1_000;
const RESPONSE_MS_MAX = 500;
/** Enough of a response to recognize a member's metrics page. */
const RESPONSE_BYTES_MAX = 65_536;
const UNIMPLEMENTED = '12';
/** The gRPC frame of an empty message. */
const EMPTY_GRPC_MESSAGE = Buffer.alloc(5);

/** Sentinel for a probe that timed out with no data while the connection stayed open. */
const NO_RESPONSE = Buffer.alloc(0);
/**
 * The diagnosis for an endpoint that accepts connections but never responds, as happens when its
 * process is stopped or stuck.
 */
const UNRESPONSIVE_MESSAGE =
  'it accepts connections but does not respond: a hung or overloaded member, or another program';
const CLIENT_PORT_HINT = 'clients use a different port (8655 by default)';

/**
 * Finds out what listens at an endpoint, using only harmless probes: a TCP connection, an HTTP GET,
 * and an RPC that every member supports. Never rejects, and takes at most two seconds. Returns
 * undefined if a member listens there. `isOtherProgram` means that the address is wrong, not that
 * the member is down.
 */
export async function identifyListener(endpoint: string) {
  const address = parseHostPort(endpoint)!;
  const connectError = await probeConnection(address);
  if (connectError !== undefined) return { reason: connectError, isOtherProgram: false };
  const response = await sendProbe(address, 'GET /metrics HTTP/1.1\r\nHost: rollcall\r\n\r\n');
  const reason = isHttp2(response)
    ? await identifyHttp2Server(endpoint)
    : await identifyOtherServer(address, response);
  return reason === undefined
    ? undefined
    : { reason, isOtherProgram: reason !== UNRESPONSIVE_MESSAGE };
}

const CONNECT_ERROR_MESSAGES: Readonly<Record<string, string>> = {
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
export function probeConnection(address: HostPort): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = connect(address);
    const settle = (error: string | undefined): void => {
      socket.destroy();
      resolve(error);
    };
    const timeoutMessage =
      'connection timed out: the machine is down or overloaded, or a firewall drops the packets';
    socket.setTimeout(CONNECT_MS_MAX, () => settle(timeoutMessage));
    // Closing with an unread greeting would reset the connection, which ends some servers.
    socket.once('connect', () => {
      socket.end().resume().unref();
      resolve(undefined);
    });
    socket.once('error', ({ code = '', message }: NodeJS.ErrnoException) =>
      settle(CONNECT_ERROR_MESSAGES[code] ?? message),
    );
  });
}

async function identifyOtherServer(address: HostPort, response: Buffer): Promise<string> {
  if (response.subarray(0, 5).toString('latin1') === 'HTTP/') {
    return response.includes('rollcall_')
      ? `this is a member's HTTP port for metrics and health checks: ${CLIENT_PORT_HINT}`
      : 'an HTTP server listens there, not a member';
  }
  if ((await sendProbe(address, 'ruok')).toString('latin1') === 'imok') {
    return `this is a ZooKeeper client port: ${CLIENT_PORT_HINT}`;
  }
  if (await acceptsTls(address))
    return 'the server there expects TLS: specify its CA certificate with --ca';
  if (response === NO_RESPONSE) return UNRESPONSIVE_MESSAGE;
  return 'another program listens there, not a member';
}

/**
 * Returns whether the response starts with a SETTINGS frame, which an HTTP/2 server sends first.
 */
function isHttp2(response: Buffer): boolean {
  return response.length >= 9 && response[3] === 4 && response.readUInt32BE(5) === 0;
}

/**
 * Identifies an HTTP/2 server by calling `Cluster.Status`, which members of every version
 * implement.
 */
function identifyHttp2Server(endpoint: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    const session = connectHttp2(`http://${endpoint}`);
    const settle = (reason: string | undefined): void => {
      session.destroy();
      resolve(reason);
    };
    const onHeaders = (headers: Readonly<Record<string, unknown>>): void => {
      const { ':status': status = 200, 'grpc-status': code } = headers;
      if (status !== 200) settle('an HTTP server listens there, not a member');
      else if (code === UNIMPLEMENTED) {
        settle(`this looks like a member's peer port: ${CLIENT_PORT_HINT}`);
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
    request.on('response', onHeaders).on('trailers', onHeaders);
    request.once('error', () => settle(undefined));
    request.resume().end(EMPTY_GRPC_MESSAGE);
  });
}

/**
 * Sends `text` and returns the beginning of the response, as much as arrives before the timeout.
 */
function sendProbe(address: HostPort, text: string): Promise<Buffer> {
  return new Promise((resolve) => {
    const chunks: Buffer[] = [];
    let bytes = 0;
    const socket: Socket = connect(address, () => socket.write(text));
    const settle = (): void => {
      socket.destroy();
      resolve(Buffer.concat(chunks));
    };
    socket.setTimeout(RESPONSE_MS_MAX, () => {
      if (bytes === 0) resolve(NO_RESPONSE);
      settle();
    });
    socket.on('data', (chunk: Buffer) => {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes >= RESPONSE_BYTES_MAX || isHttp2(chunk)) settle();
    });
    socket.once('end', settle).once('error', settle);
  });
}

/**
 * Returns whether the server speaks TLS. Its certificate is not verified, which is safe because no
 * data is sent.
 */
function acceptsTls(address: HostPort): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connectTls({ ...address, rejectUnauthorized: false });
    const settle = (isTls: boolean): void => {
      socket.destroy();
      resolve(isTls);
    };
    socket.setTimeout(CONNECT_MS_MAX, () => settle(false));
    socket.once('secureConnect', () => settle(true));
    // A TLS alert, such as a demand for a client certificate, also proves that the server speaks
    // TLS.
    socket.once('error', ({ code = '' }: NodeJS.ErrnoException) => settle(/ALERT/.test(code)));
  });
}
