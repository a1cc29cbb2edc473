/** The gRPC probe, which calls grpc.health.v1.Health/Check. Only SERVING is passing. */
import { isIP } from 'node:net';
import { checkServerIdentity, createSecureContext } from 'node:tls';
import { type Client, credentials, type ServiceError, status } from '@grpc/grpc-js';
import { formatHostPort } from '../../lib/net/address.js';
import { findResourceLimitHint } from '../../model/error-classification.js';
import type { CheckResult, ProbeTarget } from '../../model/health-check.js';
import { closeClient, openClient } from '../../rpc/dedicated-channel.js';
import { healthService } from '../../rpc/health-service.js';
import { getSystemContext } from '../../security/tls/client-trust.js';
import { abandonOnAbort } from '../check-loop.js';
import { PROBE_BODY_BYTES_MAX } from '../limits.js';
import { createResult, type ProbeContext } from './probe-policy.js';

type GrpcTarget = Extract<ProbeTarget, { readonly kind: 'grpc' }>;

/** TLS does not allow an IP address as the server name, and grpc-js always sends one. */
const PLACEHOLDER_SERVER_NAME = 'unnamed.invalid';
/** grpc-js reports the error of a connection attempt only as text. */
const CONNECT_ERROR_PATTERN =
  /\bconnect (ETIMEDOUT|EHOSTUNREACH|EHOSTDOWN|ENETUNREACH|EINVAL|EACCES|EPERM|ECONNREFUSED)\b/;

export async function probeGrpc(
  target: GrpcTarget,
  { policy, signal }: ProbeContext,
): Promise<CheckResult> {
  const address = await abandonOnAbort(() => policy.resolve(target.host), signal);
  signal.throwIfAborted();
  const client = connect(target, address);
  try {
    const servingStatus = await callCheck(client, target.service, signal);
    if (servingStatus === 'SERVING') return createResult('passing', servingStatus);
    return createResult('critical', `the server reports ${servingStatus}`);
  } catch (error) {
    if (signal.aborted || findResourceLimitHint(error) !== undefined) throw error;
    const { code, details } = error as ServiceError;
    const [, socketCode] = CONNECT_ERROR_PATTERN.exec(details) ?? [];
    if (code === status.UNAVAILABLE && socketCode !== undefined)
      throw Object.assign(new Error(socketCode), { code: socketCode });
    const quote = policy.mayQuote(address) ? details : '';
    return createResult('critical', describeStatus(code, quote));
  } finally {
    closeClient(client);
  }
}

function connect({ host, port, tls, tlsSkipVerify }: GrpcTarget, address: string): Client {
  const endpoint = formatHostPort(address, port);
  const options = {
    'grpc.default_authority': formatHostPort(host, port),
    'grpc.max_receive_message_length': PROBE_BODY_BYTES_MAX,
  };
  if (!tls) return openClient(endpoint, credentials.createInsecure(), options);
  const context = tlsSkipVerify ? createSecureContext() : getSystemContext();
  const tlsCredentials = credentials.createFromSecureContext(context, {
    rejectUnauthorized: !tlsSkipVerify,
    checkServerIdentity: (_, certificate) =>
      tlsSkipVerify ? undefined : checkServerIdentity(host, certificate),
  });
  const serverName = isIP(host) === 0 ? host : PLACEHOLDER_SERVER_NAME;
  const tlsOptions = { ...options, 'grpc.ssl_target_name_override': serverName };
  return openClient(endpoint, tlsCredentials, tlsOptions);
}

/** Resolves with the name of the serving status. */
function callCheck(client: Client, service: string, signal: AbortSignal): Promise<string> {
  const { path, requestSerialize, responseDeserialize } = healthService().Check!;
  return new Promise((resolve, reject) => {
    const onResponse = (error: ServiceError | null, response?: { readonly status?: unknown }) => {
      signal.removeEventListener('abort', onAbort);
      if (error === null) resolve(String(response?.status));
      else reject(error);
    };
    const call = client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      { service },
      onResponse,
    );
    const onAbort = () => call.cancel();
    signal.addEventListener('abort', onAbort, { once: true });
  });
}

function describeStatus(code: status, details: string): string {
  if (code === status.UNAVAILABLE) return 'connection failed';
  if (code === status.NOT_FOUND) return 'the server does not know this service';
  if (code === status.UNIMPLEMENTED) return 'the server does not implement grpc.health.v1';
  const name = status[code] ?? String(code);
  return details === '' ? name : `${name}: ${details}`;
}
