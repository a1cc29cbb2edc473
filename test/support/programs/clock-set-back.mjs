/** Preloaded into a member: each SIGWINCH sets its wall clock back by one hour. */
const { now } = Date;
let offsetMs = 0;
Date.now = () => now() - offsetMs;
process.on('SIGWINCH', () => {
  offsetMs += 3_600_000;
});
