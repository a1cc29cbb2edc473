/**
 * Dials members as the SDK does (`client/core/member-connections.ts`): if the first member has not
 * accepted the connection after a short delay, another is dialed in parallel, and the faster one wins.
 */
import { services } from '../../../dist/rpc/service-definitions.js';
import { GrpcStream } from './grpc-stream.mjs';

const HEDGE_DELAY_MS = 250;
const CONNECT_TIMEOUT_MS = 1_500;
const RETRY_JITTER_MS = 200;
export const RECONNECT_WINDOW_MS = 10_000;

export function pickOtherMember(endpoints, member) {
  const { length } = endpoints;
  return (member + 1 + Math.floor(Math.random() * (length - 1))) % length;
}

/**
 * Dials `firstMember`, and others until one accepts. Then calls `onReady(stream, member)`, and
 * passes that stream's events to `onMessage(stream, bytes)` and `onClose(stream)`.
 */
export function dialMembers(endpoints, firstMember, { onReady, onMessage, onClose }) {
  const pending = new Set();
  let isDone = false;
  let lastMember = firstMember;
  const dial = (member, timeoutMs) => {
    if (isDone) return;
    lastMember = member;
    const stream = new GrpcStream(endpoints[member], services.Sessions.Stream.path, {
      onReady: () => {
        isDone = true;
        clearTimeout(timer);
        pending.delete(stream);
        for (const other of pending) other.close();
        onReady(stream, member);
      },
      onMessage: (bytes) => onMessage(stream, bytes),
      onClose: () => {
        clearTimeout(timer);
        if (!pending.delete(stream)) return onClose(stream);
        if (!isDone) setTimeout(dialNext, Math.random() * RETRY_JITTER_MS);
      },
    });
    const timer = setTimeout(() => stream.close(), timeoutMs);
    pending.add(stream);
  };
  const dialNext = () => dial(pickOtherMember(endpoints, lastMember), CONNECT_TIMEOUT_MS);
  dial(firstMember, RECONNECT_WINDOW_MS);
  setTimeout(dialNext, HEDGE_DELAY_MS);
}
