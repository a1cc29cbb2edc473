/**
 * Probes over HTTP, TCP and gRPC. Each probe opens its own connection, so that it sees what a new
 * caller would, and leaves nothing open.
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import { formatHostPort, type HostPort } from '../../lib/net/address.js';
import { findResourceLimitHint } from '../../model/error-classification.js';
import type { CheckResult, ProbeTarget } from '../../model/health-check.js';
import { abandonOnAbort, type Check, runCheck } from '../check-loop.js';
import type { DefaultTarget, ProbeMemory } from '../default-probe.js';
import { probeGrpc } from './grpc-probe.js';
import { probeHttp } from './http-probe.js';
import { createResult, type ProbeContext, UNRESTRICTED } from './probe-policy.js';
import { ResponseProbe } from './response-probe.js';

/** Errors that mean no response at all, not even a refusal, so that the network may be at fault. */
const NO_RESPONSE_MESSAGES: Readonly<Record<string, string>> = {
  EHOSTUNREACH: 'no route to host',
  EHOSTDOWN: 'no route to host',
  ENETUNREACH: 'no route to host',
  // Linux reports these for a blackhole route, a prohibited route and a local firewall.
  EINVAL: 'no route to host',
  EACCES: 'no route to host',
  EPERM: 'no route to host',
  ETIMEDOUT: 'timed out',
  ETIMEOUT: 'host name lookup timed out',
  EAI_AGAIN: 'host name lookup failed',
};

const CONNECT_FAILURE_MESSAGES: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ENOTFOUND: 'unknown host name',
};

export function createProbe(target: ProbeTarget, policy = UNRESTRICTED): Check {
  return withFailureResults((signal) => {
    if (target.kind === 'http') return probeHttp(target, { policy, signal });
    if (target.kind === 'grpc') return probeGrpc(target, { policy, signal });
    return probeTcp(target, { policy, signal });
  });
}

/** All runs for one server share `memory`. */
export function createDefaultProbe(target: DefaultTarget, memory: ProbeMemory): Check {
  // The address of the agent's host can change.
  const probe =
    memory.probe?.target.host === target.host ? memory.probe : new ResponseProbe(target);
  memory.probe = probe;
  const check = withFailureResults((signal) => probe.run(signal));
  // Nobody has configured this check, so a failure says what it has tried.
  return async (signal) => {
    const result = await check(signal);
    if (result.status === 'passing') return result;
    const endpoint = formatHostPort(target.host, target.port);
    return { ...result, output: `${result.output} (the default probe of ${endpoint})` };
  };
}

/** Turns the errors of connections into critical results. */
function withFailureResults(probe: Check): Check {
  return async (signal) => {
    try {
      return await probe(signal);
    } catch (error) {
      signal.throwIfAborted();
      const resourceLimit = findResourceLimitHint(error);
      if (resourceLimit !== undefined) throw new Error(resourceLimit);
      return toFailure(error as NodeJS.ErrnoException);
    }
  };
}

/** Returns why a TCP connection cannot be opened, or undefined if it can. Never rejects. */
export async function findConnectError(
  { host, port }: HostPort,
  timeoutMs: number,
  stopSignal: AbortSignal = new AbortController().signal,
): Promise<string | undefined> {
  return runCheck(createProbe({ kind: 'tcp', host, port }), timeoutMs, stopSignal).then(
    ({ status, output }) => (status === 'passing' ? undefined : output),
    ({ message }: Error) => message,
  );
}

async function probeTcp(
  { host, port }: HostPort,
  { policy, signal }: ProbeContext,
): Promise<CheckResult> {
  const address = await abandonOnAbort(() => policy.resolve(host), signal);
  const socket = connect({ host: address, port });
  try {
    await once(socket, 'connect', { signal });
    return createResult('passing', 'connected');
  } finally {
    socket.on('error', () => {}).destroy();
  }
}

function toFailure({ code = '', message }: NodeJS.ErrnoException): CheckResult {
  const noResponse = NO_RESPONSE_MESSAGES[code];
  if (noResponse !== undefined) return { status: 'critical', output: noResponse, timedOut: true };
  const output = CONNECT_FAILURE_MESSAGES[code];
  if (output !== undefined) return { status: 'critical', output, connectFailed: true };
  return createResult('critical', code === 'ECONNRESET' ? 'connection reset' : message || code);
}
