/**
 * Lab contenders for grpc-js: its round_robin over a static address list, and over the live
 * instance list from the resolver of `rollcall/grpc`. grpc-js has retries with one overall
 * deadline, but no per-attempt timeout.
 */
import { promisify } from 'node:util';
import { credentials, makeGenericClientConstructor } from '@grpc/grpc-js';
import { connect } from '../../../../dist/client/index.js';
import { installResolver } from '../../../../dist/client/integrations/grpc/index.js';
import { LAB } from '../grpc-service.mjs';
import { ATTEMPTS_MAX, TIMEOUT_MS } from './names.mjs';

const Caller = makeGenericClientConstructor(LAB, 'lab.Lab');
const METHOD = {
  name: [{}],
  retryPolicy: {
    maxAttempts: ATTEMPTS_MAX,
    initialBackoff: '0.001s',
    maxBackoff: '0.001s',
    backoffMultiplier: 1,
    retryableStatusCodes: ['UNAVAILABLE'],
  },
};

export async function openRollcallGrpc({ endpoints, cacheDir, slots: servers }, reporter) {
  installResolver(connect(endpoints, { cacheDir }));
  const trackAttempt = createAttemptTracker(servers, reporter);
  return openClient('rollcall:///lab-grpc', { methodConfig: [METHOD] }, trackAttempt);
}

export async function openFixedGrpc({ fixed }, reporter) {
  const target = `ipv4:${fixed.map(({ grpcPort }) => `127.0.0.1:${grpcPort}`).join()}`;
  const loadBalancingConfig = [{ round_robin: {} }];
  return openClient(
    target,
    { loadBalancingConfig, methodConfig: [METHOD] },
    createAttemptTracker(fixed, reporter),
  );
}

async function openClient(target, serviceConfig, trackAttempt) {
  const caller = new Caller(target, credentials.createInsecure(), {
    'grpc.service_config': JSON.stringify(serviceConfig),
  });
  await promisify(caller.waitForReady).call(caller, Date.now() + 10_000);
  return { request: () => sendCall(caller, trackAttempt) };
}

function sendCall(caller, trackAttempt) {
  return new Promise((resolve, reject) => {
    const recordAttempt = trackAttempt();
    const call = caller.request(
      '?',
      { deadline: Date.now() + TIMEOUT_MS },
      (error, serverIndex) => {
        recordAttempt(call);
        if (error === null) resolve(Number(serverIndex));
        else reject(error);
      },
    );
  });
}

/**
 * Counts attempts per server. A call's peer is only known after it was sent, and with retries it is
 * that of the last attempt.
 */
function createAttemptTracker(servers, { attemptFromNow }) {
  const byPort = new Map(servers.map(({ slot, grpcPort }) => [String(grpcPort), slot]));
  return () => {
    const count = attemptFromNow();
    return (call) => {
      const serverIndex = byPort.get(call.getPeer().split(':').at(-1));
      if (serverIndex !== undefined) count(serverIndex);
    };
  };
}
