/**
 * Limits and measures the kernel's buffers of a socket, for which `node:net` has no options. Both
 * need Linux and the permission to use `node:ffi`; otherwise the buffers are unlimited, and count as
 * empty.
 */
import type { Socket } from 'node:net';
import { UNSENT_BYTES_MAX } from './limits.js';

const [SOL_SOCKET, SO_MEMINFO] = [1, 55];
const [IPPROTO_TCP, TCP_NOTSENT_LOWAT] = [6, 25];
/** Positions in the result of `SO_MEMINFO`. */
const [RMEM_ALLOC, WMEM_QUEUED] = [0, 5];

const unsentBytesMax = Int32Array.of(UNSENT_BYTES_MAX);
const memoryInfo = new Uint32Array(WMEM_QUEUED + 1);
const memoryInfoBytes = Uint32Array.of(memoryInfo.byteLength);

// `process.permission` exists only under `--permission`.
const mayUseFfi = process.permission?.has('ffi') !== false;
const libc = process.platform === 'linux' && mayUseFfi ? loadLibc() : undefined;

/**
 * Limits the data that waits to be sent, which is otherwise megabytes for each slow reader. Data in
 * flight is not limited, so a distant peer keeps its throughput.
 */
export function limitUnsentBytes(socket: Socket): void {
  const { byteLength } = unsentBytesMax;
  libc?.setsockopt(getFd(socket), IPPROTO_TCP, TCP_NOTSENT_LOWAT, unsentBytesMax, byteLength);
}

/** Returns the memory of the socket's unread and unacknowledged data. */
export function readBufferedBytes(socket: Socket): number {
  const status = libc?.getsockopt(
    getFd(socket),
    SOL_SOCKET,
    SO_MEMINFO,
    memoryInfo,
    memoryInfoBytes,
  );
  return status === 0 ? memoryInfo[RMEM_ALLOC]! + memoryInfo[WMEM_QUEUED]! : 0;
}

/** Returns an invalid descriptor once the socket is closed. */
function getFd(socket: Socket & { readonly _handle?: { readonly fd: number } | null }): number {
  return socket._handle?.fd ?? -1;
}

function loadLibc() {
  // The module warns that it is experimental, which would put plain text into the agent's log.
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return process.getBuiltinModule('node:ffi')?.dlopen(null, {
      setsockopt: { arguments: ['i32', 'i32', 'i32', 'buffer', 'u32'], return: 'i32' },
      getsockopt: { arguments: ['i32', 'i32', 'i32', 'buffer', 'buffer'], return: 'i32' },
    }).functions;
  } finally {
    process.emitWarning = emitWarning;
  }
}
