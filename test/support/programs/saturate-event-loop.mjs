/**
 * Preloaded into a member: each SIGWINCH starts or ends the saturation of its event loop. The loop
 * blocks briefly in every iteration, so it is never idle, but still serves and uses little CPU.
 * Several times per second it blocks for long enough to delay heartbeats.
 */
const BLOCK_MS = 2;
const STALL_MS = 170;
const STALL_INTERVAL_MS = 350;
let stalledAtMs = 0;
const cell = new Int32Array(new SharedArrayBuffer(4));
let immediate;

function block() {
  const isStall = performance.now() - stalledAtMs >= STALL_INTERVAL_MS;
  if (isStall) stalledAtMs = performance.now();
  Atomics.wait(cell, 0, 0, isStall ? STALL_MS : BLOCK_MS);
  immediate = setImmediate(block);
}

process.on('SIGWINCH', () => {
  clearImmediate(immediate);
  immediate = immediate === undefined ? setImmediate(block) : undefined;
});
