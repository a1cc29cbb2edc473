/**
 * Load generator of ADS or Subscribe streams, each on its own connection. A change counts as
 * delivered when a stream receives a message that contains the change's marker. ADS streams request
 * the Listener, the Cluster and the endpoints, and acknowledge every response as gRPC clients do.
 */
import { ADS_SERVICE, TYPE_URLS, xdsCodec } from '../../../dist/protocols/xds/schema.js';
import { codec, services } from '../../../dist/rpc/service-definitions.js';
import { monotonicMs } from '../usage.mjs';
import { ownCpu, serveSteps } from './generator.mjs';
import { GrpcStream } from './grpc-stream.mjs';

/** Number of connections opened concurrently, limited to avoid a connection storm at startup. */
const CONNECT_CONCURRENCY = 50;
/**
 * Acknowledgements are sent this much later, so that decoding and encoding them in this process
 * does not delay the streams that it reads next. Real clients run on separate machines.
 */
const ACK_DELAY_MS = 150;
const APIS = { xds: openAdsStream, subscribe: openSubscribeStream };

let streamCount = 0;
let marker;
let arrivals = [];
let pendingAcks = [];
let failure;
let wake = () => {};

function openSubscribeStream(address, service, callbacks) {
  const stream = new GrpcStream(address, services.Catalog.Subscribe.path, callbacks);
  stream.sendLast(codec('SubscribeRequest').encode({ service }));
}

function openAdsStream(address, service, { onMessage, onClose }) {
  const send = (fields) =>
    stream.send(xdsCodec('DiscoveryRequest').encode({ resourceNames: [service], ...fields }));
  const acknowledge = (bytes) => {
    const { typeUrl, versionInfo, nonce } = xdsCodec('DiscoveryResponse').decode(bytes);
    send({ typeUrl, versionInfo, responseNonce: nonce });
  };
  const stream = new GrpcStream(address, ADS_SERVICE.StreamAggregatedResources.path, {
    onClose,
    onMessage: (message) => {
      onMessage(message);
      const bytes = Buffer.from(message);
      if (pendingAcks.push(() => acknowledge(bytes)) === 1) setTimeout(sendAcks, ACK_DELAY_MS);
    },
  });
  const node = { id: `bench-${process.pid}-${streamCount}`, userAgentName: 'gRPC benchmark' };
  send({ typeUrl: TYPE_URLS.listener, node });
  send({ typeUrl: TYPE_URLS.cluster });
  send({ typeUrl: TYPE_URLS.assignment });
}

function sendAcks() {
  const acks = pendingAcks;
  pendingAcks = [];
  for (const acknowledge of acks) acknowledge();
}

function createCallbacks() {
  let lastMarker;
  return {
    onMessage: (message) => {
      if (marker === lastMarker || !message.includes(marker)) return;
      lastMarker = marker;
      arrivals.push(monotonicMs());
      wake();
    },
    onClose: () => {
      failure = new Error('the server ended a stream');
      wake();
    },
  };
}

/** Opens the streams, and resolves when all of them have received the current marker. */
async function open({ api, addresses, service, count }) {
  while (streamCount < count) {
    APIS[api](addresses[streamCount++ % addresses.length], service, createCallbacks());
    if (streamCount % CONNECT_CONCURRENCY === 0) await untilDelivered();
  }
  await untilDelivered();
}

/** @returns {Promise<void>} */
function untilDelivered() {
  return new Promise((resolve, reject) => {
    wake = () => {
      if (failure !== undefined) reject(failure);
      else if (arrivals.length === streamCount) resolve();
    };
    wake();
  });
}

/** Sets the marker to wait for. Call it before making the change. */
function expect(request) {
  marker = Buffer.from(request.marker);
  arrivals = [];
}

async function collect() {
  const cpu = ownCpu();
  await untilDelivered();
  return { lastArrivalMs: arrivals.at(-1), generatorCpu: cpu() };
}

serveSteps({ open, expect, collect });
