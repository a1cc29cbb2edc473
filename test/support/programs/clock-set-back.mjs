/** Preloaded into a member: each SIGWINCH sets its wall clock back by one hour. */
const { now } = Date;
let backMs = 0;
Date.now = () => now() - backMs;
process.on('SIGWINCH', () => {
  backMs += 3_600_000;
});
