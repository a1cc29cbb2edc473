/**
 * Load generator of the subscribers in the deploy workload, each with its own connection. It does
 * not decode messages. Each instance ID contains the number of the change that adds or removes the
 * instance, and a subscriber has a change once it has received that number.
 */
import { until } from '../processes.mjs';
import { monotonicMs } from '../usage.mjs';
import { forEachChangeNumber } from './change-numbers.mjs';
import { ownCpu, serveSteps } from './generator.mjs';
import { GrpcStream } from './grpc-stream.mjs';

/** Number of subscribers that connect at the same time. */
const CONNECT_CONCURRENCY = 20;
/** Subscribers have their initial state when no large message has arrived for this long. */
const QUIET_MS = 1_000;
const LARGE_BYTES = 1_000;
const DELIVERY_MS_MAX = 30_000;

let subscriberCount = 0;
let lastLargeMessageMs = 0;
let closedCount = 0;
/** For each change, the number of subscribers that have it, and when the last one received it. */
let recipients;
let lastArrivalsMs;
let cpu;

async function open({ endpoints, count, changes, subscription }) {
  const subscribeRemaining = async () => {
    while (subscriberCount < count)
      await subscribe(endpoints[subscriberCount++ % endpoints.length], subscription, changes);
  };
  await Promise.all(Array.from({ length: CONNECT_CONCURRENCY }, subscribeRemaining));
  await until(() => monotonicMs() - lastLargeMessageMs > QUIET_MS, 'the snapshots have arrived');
  recipients = new Uint32Array(changes);
  lastArrivalsMs = new Float64Array(changes);
  cpu = ownCpu();
}

/** Opens a subscriber, and resolves when it has received its first message. */
function subscribe(address, { kind, path, message }, changes) {
  const hasChange = new Uint8Array(changes);
  const onChange = (number) => {
    if (hasChange[number] !== 0) return;
    hasChange[number] = 1;
    if (++recipients[number] === subscriberCount) lastArrivalsMs[number] = monotonicMs();
  };
  return new Promise((resolve, reject) => {
    const onMessage = (bytes) => {
      if (recipients !== undefined) return forEachChangeNumber(bytes, onChange);
      if (bytes.length >= LARGE_BYTES) lastLargeMessageMs = monotonicMs();
      resolve(undefined);
    };
    const onClose = () => {
      closedCount++;
      reject(new Error(`${address} closed a subscription`));
    };
    const stream = new GrpcStream(address, path, { onMessage, onClose });
    const request = Buffer.from(message, 'base64');
    if (kind === 'bidiStream') stream.send(request);
    else stream.sendLast(request);
  });
}

/** Waits until every subscriber has every change, and returns when the last one received each. */
async function collect() {
  const isDone = () => closedCount > 0 || recipients.every((count) => count === subscriberCount);
  await until(isDone, 'all subscribers have all changes', DELIVERY_MS_MAX);
  if (closedCount > 0) throw new Error(`${closedCount} subscriptions were closed`);
  return { lastArrivalsMs: [...lastArrivalsMs], generatorCpu: cpu() };
}

serveSteps({ open, collect });
