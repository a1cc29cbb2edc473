/**
 * Lab contenders for grpc-js: its round_robin over a static address list, and over the live
 * instance list from the resolver of `rollcall/grpc`. grpc-js has retries with one overall
 * deadline, but no per-attempt timeout.
 */
import { credentials, makeGenericClientConstructor } from '@grpc/grpc-js';
import { connect } from '../../../../dist/client/index.js';
import { installResolver } from '../../../../dist/integrations/grpc/index.js';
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

export async function openRollGrpc({ endpoints, cacheDir, places }, told) {
  installResolver(connect(endpoints, { cacheDir }));
  const sent = sentTo(places, told);
  return opened('rollcall:///lab-grpc', { methodConfig: [METHOD] }, sent);
}

export async function openFixedGrpc({ fixed }, told) {
  const target = `ipv4:${fixed.map(({ grpcPort }) => `127.0.0.1:${grpcPort}`).join()}`;
  const loadBalancingConfig = [{ round_robin: {} }];
  return opened(target, { loadBalancingConfig, methodConfig: [METHOD] }, sentTo(fixed, told));
}

async function opened(target, serviceConfig, sent) {
  const caller = new Caller(target, credentials.createInsecure(), {
    'grpc.service_config': JSON.stringify(serviceConfig),
  });
  const ready = (done) => caller.waitForReady(Date.now() + 10_000, done);
  await new Promise((resolve, reject) => ready((e) => (e === undefined ? resolve() : reject(e))));
  return { ask: () => ask(caller, sent) };
}

function ask(caller, sent) {
  return new Promise((resolve, reject) => {
    const begun = sent();
    const call = caller.ask('?', { deadline: Date.now() + TIMEOUT_MS }, (error, place) => {
      begun(call);
      if (error === null) resolve(Number(place));
      else reject(error);
    });
  });
}

/**
 * Counts attempts per server. A call's peer is only known after it was sent, and with retries it is
 * that of the last attempt.
 */
function sentTo(places, { attemptFromNow }) {
  const byPort = new Map(places.map(({ place, grpcPort }) => [String(grpcPort), place]));
  return () => {
    const count = attemptFromNow();
    return (call) => {
      const place = byPort.get(call.getPeer().split(':').at(-1));
      if (place !== undefined) count(place);
    };
  };
}
