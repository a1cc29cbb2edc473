/**
 * Limits the data that Linux queues for a socket before it can be sent (`TCP_NOTSENT_LOWAT`). By
 * default that is megabytes for each slow reader, which arrive faster than they can be measured.
 * Data in flight is not limited, so a distant peer keeps its throughput. `node:net` lacks the option.
 */
import type { Socket } from 'node:net';
import { UNSENT_BYTES_MAX } from './limits.js';

const IPPROTO_TCP = 6;
const TCP_NOTSENT_LOWAT = 25;
const VALUE = Buffer.from(Int32Array.of(UNSENT_BYTES_MAX).buffer);

const setsockopt = process.platform === 'linux' ? loadSetsockopt() : undefined;

/** Does nothing on other systems, and in a build of Node.js without `node:ffi`. */
export function limitUnsentBytes(socket: Socket): void {
  const { _handle: handle } = socket as Socket & { readonly _handle: { fd: number } | null };
  if (handle) setsockopt?.(handle.fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, VALUE, VALUE.length);
}

function loadSetsockopt() {
  // The module warns that it is experimental, which would put plain text into the agent's log.
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    const setsockopt = {
      arguments: ['i32', 'i32', 'i32', 'buffer', 'u32'],
      return: 'i32',
    } as const;
    return process.getBuiltinModule('node:ffi')?.dlopen(null, { setsockopt }).functions.setsockopt;
  } finally {
    process.emitWarning = emitWarning;
  }
}
