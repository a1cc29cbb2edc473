/**
 * Preloaded into a member: each SIGWINCH starts or ends the saturation of its event loop. The loop
 * blocks briefly in every iteration, so it is never idle, but still serves and uses little CPU.
 */
const BLOCK_MS = 2;
const cell = new Int32Array(new SharedArrayBuffer(4));
let immediate;

function block() {
  Atomics.wait(cell, 0, 0, BLOCK_MS);
  immediate = setImmediate(block);
}

process.on('SIGWINCH', () => {
  clearImmediate(immediate);
  immediate = immediate === undefined ? setImmediate(block) : undefined;
});
